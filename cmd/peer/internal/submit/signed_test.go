package submit

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
)

func TestSignedJSONMayBeIndented(t *testing.T) {
	tx := sig.NewKey([32]byte{1}).SignTx(block.ID{1}, block.TxFields{Expiry: 1})
	encoded := base64.StdEncoding.EncodeToString(tx.Bytes())
	element := fmt.Sprintf("    %q", encoded)
	opening := "{\r\n  \"txs\": [\r\n" + element + ",\r\n"
	object := opening + element + "\r\n  ]\r\n}\r\n"

	lines, err := readSigned(strings.NewReader(object + object))
	if err != nil || len(lines) != 4 || string(lines[3].Payload) != encoded || lines[3].Number != 7 {
		t.Errorf("two objects have %v, %v", lines, err)
	}
	if size := Signed.complete([]byte(object + opening)); size != len(object) {
		t.Errorf("a pipe takes %d bytes, want the %d of the first object", size, len(object))
	}
	if !LooksSigned([]byte(element + ",")) {
		t.Error("its lines would be signed again without a warning")
	}

	for text, remedy := range map[string]string{
		opening: "truncated", encoded[:50]: "truncated", object + opening: "truncated", `{"order": 1}`: "leave --signed out",
	} {
		if _, err := readSigned(strings.NewReader(text)); !strings.Contains(fmt.Sprint(err), remedy) {
			t.Errorf("%q: got %v, want %q", text, err, remedy)
		}
	}
}
