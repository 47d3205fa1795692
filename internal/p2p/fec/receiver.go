package fec

import (
	"fmt"

	"grapevine/p2p/wire"
)

// Piece is a piece of a message. P is the type of its content.
type Piece[P any] struct {
	Number  uint64 // of the message on its lane
	Size    int    // of the message
	Data    int    // the message's number of data pieces
	Index   int    // the data pieces come first
	Content P
}

// Receiver puts the messages of one lane from one neighbour in order, and drops duplicates. It holds pieces of at most window
// messages. The zero value is ready for use.
type Receiver[P any] struct {
	next     uint64 // number of the next message to deliver
	streamed uint64 // number after that of the last message on the stream
	pieces   map[uint64][]Piece[P]
}

// Add adds a piece, unless it is of no use, or too far ahead. A repeated piece is no error, since QUIC lets a packet that the network has
// duplicated pass if many others were lost meanwhile.
func (r *Receiver[P]) Add(p Piece[P]) error {
	if p.Number < r.next || p.Number-r.next >= window {
		return nil
	}
	have := r.pieces[p.Number]
	for _, other := range have {
		if other.Size != p.Size || other.Data != p.Data {
			return fmt.Errorf("%w: piece %d of message %d contradicts piece %d", wire.ErrMalformed, p.Index, p.Number, other.Index)
		}
		if other.Index == p.Index {
			return nil
		}
	}
	if r.pieces == nil {
		r.pieces = map[uint64][]Piece[P]{}
	}
	if len(have) < p.Data {
		r.pieces[p.Number] = append(have, p)
	}
	return nil
}

// Ready reports whether Take would return pieces.
func (r *Receiver[P]) Ready() bool {
	have := r.pieces[r.next]
	return len(have) > 0 && len(have) == have[0].Data
}

// Take returns the pieces of the next message if they suffice, and otherwise nil. The driver delivers that message, and acknowledges Count.
func (r *Receiver[P]) Take() []Piece[P] {
	if !r.Ready() {
		return nil
	}
	have := r.pieces[r.next]
	r.advance()
	return have
}

// Count returns the number of delivered messages.
func (r *Receiver[P]) Count() uint64 { return r.next }

// Streamed handles the stream's next message, before which the stream has left out skip others. It reports whether the driver has to
// deliver the message.
func (r *Receiver[P]) Streamed(skip int) (isNew bool, err error) {
	number := r.streamed + uint64(skip)
	if number > r.next {
		return false, fmt.Errorf("%w: the stream skips to message %d, but only %d have arrived", wire.ErrMalformed, number, r.next)
	}
	r.streamed, isNew = number+1, number == r.next
	if isNew {
		r.advance()
	}
	return isNew, nil
}

func (r *Receiver[P]) advance() {
	delete(r.pieces, r.next)
	r.next++
}
