package fec

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math/bits"
	"testing"

	"grapevine/p2p/wire"
)

// The parity was computed from the specification, without the library.
func TestDatagramVectors(t *testing.T) {
	pieces := EncodePieces(wire.Txs, Out[[]byte]{Msg: []byte("grape"), Number: 300, Shape: Shape{5, 2, 2}})
	if got, want := fmt.Sprintf("%x", append(pieces, EncodeAck(wire.Txs, 301))), "[0cac0220677261 0cac0221706500 0cac0222661abe 0cac0223ee92d4 84ad02]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAnySufficientPiecesGiveTheMessage(t *testing.T) {
	const smallestPayload = 1150 // of a DATAGRAM frame in QUIC's smallest packet
	for _, size := range []int{1, 399, 401, 2503, MaxMessage - 100, MaxMessage} {
		msg, shape := bytes.Repeat([]byte("0123456789abc"), size)[:size], shapeFor(size, 1)
		datagrams := EncodePieces(wire.Blocks, Out[[]byte]{Msg: msg, Shape: shape})
		for arrived := range uint(1) << len(datagrams) {
			if bits.OnesCount(arrived) != shape.Data {
				continue
			}
			var have []Piece[[]byte]
			for i, b := range datagrams {
				d, err := Decode(b)
				if err != nil || len(b) != PieceSize(0, shape) || len(b) > smallestPayload {
					t.Fatalf("%+v: piece %d has %d bytes: %v", shape, i, len(b), err)
				} else if arrived>>i&1 == 1 {
					have = append(have, d.Piece)
				}
			}
			if !bytes.Equal(Join(have), msg) {
				t.Fatalf("%+v: the pieces %b give another message", shape, arrived)
			}
		}
	}
}

var malformedDatagrams = map[string]string{
	"empty": "", "no number": "04", "the control lane": "000010ff", "a shard lane": "050010ff", "a long number": "04800010ff",
	"an endless number": "04ffff", "no content": "040010", "no data pieces": "040000ff", "too many": "0400d0ff", "an index beyond the parity": "040015ff",
	"padding of a whole piece": "0c0010ff", "an acknowledgement with content": "840010ff", "one with padding": "8c00",
	"too large": "0400c0" + hex.EncodeToString(make([]byte, 700)),
}

func TestMalformedDatagramsAreRefused(t *testing.T) {
	for name, text := range malformedDatagrams {
		b, _ := hex.DecodeString(text)
		if d, err := Decode(b); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: got %+v and %v, want it malformed", name, d, err)
		}
	}
}

// The input is a sequence of datagrams, each after a byte with its length. A length of 0 stands for a message on the stream, and the next
// byte is its skip.
func FuzzDatagrams(f *testing.F) {
	f.Add([]byte{4, 4, 1, 0x20, 1, 4, 4, 1, 0x25, 2, 0, 0, 2, 0x84, 1, 0, 1})
	f.Fuzz(func(t *testing.T, input []byte) {
		var r Receiver[[]byte]
		var delivered uint64
		for len(input) > 1 {
			n := min(max(int(input[0]), 1), len(input)-1)
			if input[0] == 0 {
				if isNew, _ := r.Streamed(int(input[1])); isNew {
					delivered++
				}
			} else if d, err := Decode(input[1 : 1+n]); err == nil && !d.IsAck {
				_ = r.Add(d.Piece) // a refused piece must leave no trace
			}
			for input = input[1+n:]; r.Ready(); delivered++ {
				have := r.Take()
				if size := len(Join(have)); size < 1 || size > MaxMessage || have[0].Number != delivered {
					t.Fatalf("message %d has %d bytes, and follows %d others", have[0].Number, size, delivered)
				}
			}
			if r.Count() != delivered || len(r.pieces) > window {
				t.Fatalf("counts %d of %d messages, and holds pieces of %d", r.Count(), delivered, len(r.pieces))
			}
		}
	})
}
