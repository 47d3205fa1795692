package transfer

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/iotest"

	"grapevine/internal/test/testkit"
)

func TestChunksDoNotDependOnTheSizesOfWrites(t *testing.T) {
	stream := make([]byte, 2*ChunkSize+1)
	testkit.Must(rand.NewChaCha8([32]byte{}).Read(stream))

	for _, size := range []int{0, 1, ChunkSize, len(stream)} {
		for _, step := range []int{999, len(stream)} {
			write := func(w io.Writer) error {
				for piece := range slices.Chunk(stream[:size], step) {
					testkit.Must(w.Write(piece))
				}
				return nil
			}
			var chunks [][]byte
			testkit.NoError(t, Cut(write, func(chunk []byte) error {
				chunks = append(chunks, bytes.Clone(chunk))
				return nil
			}))

			if !slices.EqualFunc(chunks, slices.Collect(slices.Chunk(stream[:size], ChunkSize)), bytes.Equal) {
				t.Errorf("%d bytes in writes of %d give %d wrong chunks", size, step, len(chunks))
			}
		}
	}
}

func TestCutEndsAtTheFirstError(t *testing.T) {
	ofWrite, ofEmit := errors.New("write"), errors.New("emit")
	for _, c := range []struct {
		size, calls    int
		returned, want error
	}{
		{size: 1, calls: 0, returned: ofWrite, want: ofWrite},
		{size: 1, calls: 1, want: ofEmit},
		{size: ChunkSize + 1, calls: 1, want: ofEmit},
		{size: ChunkSize + 1, calls: 1, returned: ofWrite, want: ofEmit},
	} {
		calls := 0
		write := func(w io.Writer) error {
			_, _ = w.Write(make([]byte, c.size))
			return c.returned
		}
		err := Cut(write, func([]byte) error {
			calls++
			return ofEmit
		})
		if !errors.Is(err, c.want) || calls != c.calls {
			t.Errorf("%+v: the error is %v, after %d chunks", c, err, calls)
		}
	}
}

func TestJoinSkipsEmptyChunks(t *testing.T) {
	parts := []string{"", "one", "", "two", ""}
	chunks := func(i int) ([]byte, error) { return []byte(parts[i]), nil }
	testkit.NoError(t, Join(len(parts), chunks, func(r io.Reader) error { return iotest.TestReader(r, []byte("onetwo")) }))
}

func TestJoinWithholdsADamagedChunkAndReportsIt(t *testing.T) {
	damage := errors.New("damaged")
	chunks := func(int) ([]byte, error) { return []byte("false"), damage }
	var got []byte
	err := Join(2, chunks, func(r io.Reader) error {
		got, _ = io.ReadAll(r)
		return nil
	})
	if !errors.Is(err, damage) || len(got) > 0 {
		t.Errorf("the application has read %q, and the error is %v", got, err)
	}
}
