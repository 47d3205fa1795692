package archive

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"

	"grapevine/chain"
	"grapevine/internal/text/errkind"
)

// The limits of the blocks that checkBlocks reads before it uses the first of them.
const (
	maxAheadBlocks = 256
	maxAheadBytes  = 16 << 20
)

// checkBlocks checks the blocks of an archive between two heights, both inclusive, by themselves, on all processors. It calls take for
// each, in order. Rules returns the rules for the next block that take gets.
func checkBlocks(r *Reader, heights span, rules func() *chain.Rules, take func(*chain.Checked) error) error {
	for {
		ahead, end := readAhead(r, heights)
		now := rules()
		checked := make([]*chain.Checked, len(ahead)) // nil: invalid by the rules of now, which one of these blocks may change
		var running sync.WaitGroup
		processors := runtime.GOMAXPROCS(0)
		for worker := range processors {
			running.Go(func() {
				for i := worker; i < len(ahead); i += processors {
					checked[i], _ = now.CheckSealed(ahead[i].Block, ahead[i].Seal, chain.Verified{}) // on an error the block is checked again
				}
			})
		}
		running.Wait()
		for i, b := range ahead {
			c := checked[i]
			if c == nil {
				var err error
				if c, err = rules().CheckSealed(b.Block, b.Seal, chain.Verified{}); err != nil {
					return errkind.Invalidf("height %d: %w", b.Height, err)
				}
			}
			if err := take(c); err != nil {
				return fmt.Errorf("height %d: %w", b.Height, err)
			}
		}
		if errors.Is(end, io.EOF) {
			return nil
		}
		if end != nil {
			return end
		}
	}
}

// readAhead reads the next blocks between two heights, both inclusive. If the error is not nil, there are no more blocks after them.
func readAhead(r *Reader, heights span) (blocks []chain.Sealed, err error) {
	for size := 0; len(blocks) < maxAheadBlocks && size < maxAheadBytes; {
		b, err := r.Next()
		if err != nil {
			return blocks, err
		}
		if b.Height >= heights.first && b.Height <= heights.last {
			blocks, size = append(blocks, b), size+int(b.BodySize)
		}
	}
	return blocks, nil
}
