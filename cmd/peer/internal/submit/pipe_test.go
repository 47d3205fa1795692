package submit

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block/sig"
	"grapevine/testnet/traffic"
)

// However the writer splits an input, a pipe gives the payloads and the errors of a file.
func TestPipeReadsLikeAFile(t *testing.T) {
	tx := string(traffic.Signer{Key: sig.Generate()}.Sign([]byte("a\nb")).Bytes())
	for _, c := range []struct {
		format  Format
		content string
	}{
		{Text, "\uFEFFZoë\r\n\n \ntwo\nend"},
		{Text, "one\n\nZo\xeb\n"},
		{Text, "one\ntwo\nfar too long\n"},
		{RawLines, "\xff\r\n\n \n\x00"},
		{Signed, tx + tx + tx},
		{Signed, fmt.Sprintf("%x\n\nnonsense\n", tx)},
	} {
		want, wantErr := ReadPayloads("-", strings.NewReader(c.content), c.format, 8)
		for size := 1; size < 10; size++ {
			synctest.Test(t, func(t *testing.T) {
				got, err := readInPieces(t, c.content, c.format, size)
				if fmt.Sprint(err) != fmt.Sprint(wantErr) || err == nil && fmt.Sprint(got) != fmt.Sprint(want) {
					t.Errorf("%q in pieces of %d: %v, %v: want %v, %v", c.content, size, got, err, want, wantErr)
				}
			})
		}
	}
}

func readInPieces(t *testing.T, content string, format Format, size int) (all []traffic.Line, err error) {
	r, w := io.Pipe()
	go func() {
		for piece := range slices.Chunk([]byte(content), size) {
			w.Write(piece)
			time.Sleep(time.Second)
		}
		w.Close()
	}()

	p := OpenPipe(t.Context(), "-", r, format, 8, 1<<30)
	defer p.Rest(t.Context())
	for !p.Done() {
		lines, err := p.Next(t.Context())
		if err != nil {
			return nil, err
		}
		all = append(all, lines...)
	}
	return all, nil
}
