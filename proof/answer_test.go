package proof

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
)

func TestAnswerMustAgreeWithItsProof(t *testing.T) {
	w, p := someResult(t)
	tx := w.prove(1, 1, 1)
	fill := strings.NewReplacer(
		"$RESULT", fmt.Sprintf("%q", base64.StdEncoding.EncodeToString(p.Encode())),
		"$TX", fmt.Sprintf("%q", base64.StdEncoding.EncodeToString(tx.Encode())),
		"$FILE", string(bytes.ReplaceAll(p.Text(), []byte("\n"), []byte(" "))),
		"$HASH", fmt.Sprintf(`"%x"`, p.StateHash),
	)

	const valid, contradicts = "<nil>", "contradicts the proof"
	cases := map[string]string{
		`{"height":1,"app_hash":$HASH,"result":{"code":5},"result_proof":$RESULT}`: valid,
		`{"height":"1","appHash":$HASH,"resultProof":$RESULT,"later":true}`:        valid,
		`{"height":1,"Proof":$TX}`: valid,
		`[External] $FILE`:         valid,

		`{"app_hash":"00","app_hash":$HASH,"result_proof":$RESULT}`: contradicts,
		`{"app_hash":$HASH,"result_proof":$RESULT,"app_hash":"00"}`: contradicts,
		`{"result":{"code":0},"result_proof":$RESULT}`:              contradicts,
		`{"height":2,"proof":$TX}`:                                  contradicts,
		`{"tx":{"payload":"AA=="},"proof":$TX}`:                     contradicts,
		`{"app_hash":"00","proof":$TX}`:                             "needs a result proof",
		`{"result":{"code":7},"proof":$TX}`:                         "needs a result proof",

		`{"result_proof":"AA==","RESULT_PROOF":$RESULT}`: "several proofs",
		`{"proof":"AA==","proof":$TX}`:                   "several proofs",
		`{"proof":"AA==","result_proof":$RESULT}`:        "several proofs",
		`$FILE {"result_proof":"AA=="}`:                  "several proofs",
		`{"result_proof":$RESULT} {"app_hash":"00"}`:     "not one value",
		`{"app_hash":"00"} $FILE`:                        "not one value",
		`{"app_hash":"00","note":"$FILE"}`:               "no complete proof",
		`[{"app_hash":"00"},"$FILE"]`:                    "no complete proof",
	}
	for _, name := range strings.Fields(`height time block_id app_hash results_root digest rules signers appHash APP_HASH app\u005fhash app_haſh`) {
		for _, value := range []string{`"00"`, `7`, `null`, `[]`, `{}`} {
			cases[`{"`+name+`":`+value+`,"result_proof":$RESULT}`] = contradicts
		}
	}

	for pattern, want := range cases {
		text := []byte(fill.Replace(pattern))
		_, err := ParseResultText(text)
		if strings.Contains(pattern, "$TX") {
			_, err = ParseText(text)
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: the error is %v, want %q", pattern, err, want)
		}
	}
}
