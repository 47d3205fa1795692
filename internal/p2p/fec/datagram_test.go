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

func FuzzDatagrams(f *testing.F) {
	f.Add([]byte{4, 0, 0x20, 1}, []byte{4, 0, 0x25, 2})
	f.Fuzz(func(t *testing.T, a, b []byte) {
		var r Receiver[[]byte]
		for _, raw := range [][]byte{a, b} {
			if d, err := Decode(raw); err == nil && !d.IsAck && r.Add(d.Piece) == nil && r.Ready() {
				if size := len(Join(r.Take())); size < 1 || size > MaxMessage {
					t.Errorf("a message of %d bytes", size)
				}
			}
		}
	})
}
