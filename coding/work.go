package coding

import (
	"sync"

	"github.com/klauspost/reedsolomon"
)

// Prepare builds the tables for the Galois field, which takes a third of a second. The tables take 72 MiB.
// Without Prepare, the first call of New or Rebuild builds them. Further calls of Prepare return at once.
func Prepare() { geometry(minSymbol, 1).encoder() }

// buffers is a pool of working memory for the library, which needs twice the size of the parity. All encoders share
// this pool. The library's own pool belongs to a single encoder, and each geometry needs an encoder of its own.
type buffers struct{ pool sync.Pool } // contains *[][]byte; all buffers in one element have the same size

var workBuffers buffers

// Get returns n buffers. Size is the size of each buffer.
func (b *buffers) Get(n, size int) [][]byte {
	kept, ok := b.pool.Get().(*[][]byte)
	if !ok || len(*kept) < n || cap((*kept)[0]) < size {
		return reedsolomon.AllocAligned(n, size)
	}
	work := *kept
	for i := range work[:n] {
		work[i] = work[i][:size] // the library clears whole buffers, so that longer buffers would only cost time
	}
	return work[:n]
}

// Put returns buffers to the pool.
func (b *buffers) Put(work [][]byte) {
	work = work[:cap(work)]
	b.pool.Put(&work)
}
