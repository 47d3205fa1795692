package proof

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// apiAnswer returns a proof as GET /v1/txs/{id}/proof does.
func apiAnswer(p *Proof) []byte {
	return fmt.Appendf(nil, "{\"proof\":%q}\n", base64.StdEncoding.EncodeToString(p.Encode()))
}

// The API's answer is the same proof as the file.
func TestAnswerOfTheAPIIsAProof(t *testing.T) {
	want := changing(t).prove(3, 2, 3)
	if got, err := ParseText(apiAnswer(want)); err != nil || !bytes.Equal(got.Encode(), want.Encode()) {
		t.Errorf("the answer is not read: %v", err)
	}
	if _, err := ParseText([]byte(`{"code":"not_found","message":"block 1 is no longer held"}`)); !strings.Contains(fmt.Sprint(err), "no complete proof") {
		t.Errorf("an error of the API: %v", err)
	}
}

// Whichever line is lost, the error says that the file is damaged, and what to do.
func TestLostLineIsCalledDamage(t *testing.T) {
	lines := strings.SplitAfter(string(changing(t).prove(14, 2, 4).Text()), "\n")
	for i := slices.Index(lines, beginMark+"\n") + 1; lines[i] != endMark+"\n"; i++ {
		_, err := ParseText([]byte(strings.Join(slices.Delete(slices.Clone(lines), i, i+1), "")))
		if text := fmt.Sprint(err); !strings.Contains(text, "damaged") || !strings.Contains(text, "get the file again") {
			t.Errorf("without line %d: %v", i+1, err)
		}
	}
}
