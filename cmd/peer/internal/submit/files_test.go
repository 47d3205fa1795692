package submit

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/testnet/traffic"
)

// Each line of any bytes is a payload, as in release bc0ae02, and survives the file of rejected lines.
func TestRawLines(t *testing.T) {
	lines, err := ReadPayloads("-", strings.NewReader("\uFEFFZo\xeb\r\n\n \na\x00b"), RawLines, 6)
	want := []traffic.Line{{Number: 1, Payload: []byte("\uFEFFZo\xeb")}, {Number: 3, Payload: []byte(" ")}, {Number: 4, Payload: []byte("a\x00b")}}
	if err != nil || !reflect.DeepEqual(lines, want) {
		t.Fatalf("the lines are %v, %v", lines, err)
	}
	rejects := Rejects{Path: filepath.Join(t.TempDir(), "rejects")}
	if err := rejects.Write(lines, nil); err != nil {
		t.Fatal(err)
	}
	again, err := ReadPayloads(rejects.Path, nil, RawLines, 6)
	if err != nil || !slices.EqualFunc(again, want, func(a, b traffic.Line) bool { return bytes.Equal(a.Payload, b.Payload) }) {
		t.Errorf("the rejected lines are %v, %v", again, err)
	}
	if _, err := ReadPayloads(rejects.Path, nil, RawLines, 5); err == nil || !strings.Contains(err.Error(), "line 1 has 6 bytes") {
		t.Errorf("the error for a long line is %v", err)
	}
}

// Lists of IDs are read as editors and peer tx submit leave them. Other lines are named, and never skipped.
func TestReadIDs(t *testing.T) {
	a, b, path := block.ID{1}.String(), block.ID{2}.String(), filepath.Join(t.TempDir(), "ids")
	for file, wantErr := range map[string]string{
		"\uFEFF" + a + "\r\n" + b + "\r\n": "",
		a + " \n\n " + b + "\n\n":          "",
		a + "  block 1\n" + b + "  block 2\n2 accepted, 0 known already, 0 refused\nnote: slow\n": "",
		a + "\n" + b[1:] + "\n": "line 2",
		"\xFF\xFE0\x00":         "UTF-16",
	} {
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		ids, err := ReadIDs(path)
		if wantErr == "" && !slices.Equal(ids, []block.ID{{1}, {2}}) || wantErr != "" && !strings.Contains(fmt.Sprint(err), wantErr) {
			t.Errorf("%q has the IDs %v, %v", file, ids, err)
		}
	}
}
