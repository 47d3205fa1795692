package fec

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
	"sync"

	"github.com/klauspost/reedsolomon"

	"grapevine/p2p/wire"
)

// The first byte of a datagram has the lane, and either ackBit or the message's padding.
const (
	laneBits = 3
	ackBit   = 0x80
)

// PieceSize returns the size of each datagram of a message.
func PieceSize(number uint64, s Shape) int { return AckSize(number) + 1 + s.pieceSize() }

// CanSharePacket reports whether two datagrams of a size may fit into one packet.
func CanSharePacket(size int) bool { return 2*size <= packetBytes }

// AckSize returns the size of an acknowledgement.
func AckSize(count uint64) int { return 1 + max(1, (bits.Len64(count)+6)/7) }

// codes has the code for each number of data pieces. A parity piece does not depend on how many others are sent.
var codes = sync.OnceValue(func() (codes [maxData + 1]reedsolomon.Encoder) {
	for data := 1; data <= maxData; data++ {
		var err error
		codes[data], err = reedsolomon.New(data, maxParity, reedsolomon.WithCauchyMatrix(), reedsolomon.WithInversionCache(false), reedsolomon.WithMaxGoroutines(1))
		must(err)
	}
	return codes
})

// must panics with an error of the library, which depends only on numbers and sizes that this package has checked.
func must(err error) {
	if err != nil {
		panic("fec: " + err.Error())
	}
}

// EncodeAck returns the datagram that acknowledges a lane's first count messages.
func EncodeAck(lane wire.Lane, count uint64) []byte {
	return binary.AppendUvarint([]byte{ackBit | byte(lane)}, count)
}

// EncodePieces returns the datagrams of a message.
func EncodePieces(lane wire.Lane, x Out[[]byte]) [][]byte {
	s, size := x.Shape, PieceSize(x.Number, x.Shape)
	padding := s.Data*s.pieceSize() - s.Size
	datagrams := slices.Collect(slices.Chunk(make([]byte, (s.Data+maxParity)*size), size))
	pieces := make([][]byte, len(datagrams))
	for i, d := range datagrams {
		header := append(binary.AppendUvarint(append(d[:0], byte(padding<<laneBits)|byte(lane)), x.Number), byte(s.Data<<4|i))
		pieces[i] = d[len(header):]
		copy(pieces[i], x.Msg[min(i*s.pieceSize(), s.Size):])
	}
	must(codes()[s.Data].Encode(pieces))
	return datagrams[:s.Pieces()]
}

// Datagram is a piece or an acknowledgement.
type Datagram struct {
	Lane  wire.Lane
	IsAck bool // Number is the count of messages, and the rest of Piece is empty
	Piece[[]byte]
}

// Decode decodes a datagram. The result shares its memory.
func Decode(b []byte) (Datagram, error) {
	if len(b) < 2 || !Covers(wire.Lane(b[0]%(1<<laneBits))) {
		return Datagram{}, fmt.Errorf("%w: a datagram of %d bytes that names no lane with pieces", wire.ErrMalformed, len(b))
	}
	number, n := binary.Uvarint(b[1:])
	if 1+n != AckSize(number) {
		return Datagram{}, fmt.Errorf("%w: a datagram whose number is no shortest uvarint", wire.ErrMalformed)
	}
	d := Datagram{Lane: wire.Lane(b[0] % (1 << laneBits)), IsAck: b[0]&ackBit != 0, Piece: Piece[[]byte]{Number: number}}
	padding, rest := int(b[0]&^ackBit>>laneBits), b[1+n:]
	if d.IsAck && padding == 0 && len(rest) == 0 {
		return d, nil
	}
	if !d.IsAck && len(rest) > 1 {
		d.Data, d.Index, d.Content = int(rest[0]>>4), int(rest[0]&0xf), rest[1:]
		d.Size = d.Data*len(d.Content) - padding
	}
	if padding >= d.Data || d.Data > maxData || d.Index >= d.Data+maxParity || d.Size > MaxMessage {
		return Datagram{}, fmt.Errorf("%w: a datagram of %d bytes as piece %d of a message of %d bytes in %d pieces", wire.ErrMalformed, len(b), d.Index, d.Size, d.Data)
	}
	return d, nil
}

// Join returns the message whose pieces Receiver.Take has returned.
func Join(have []Piece[[]byte]) []byte {
	size, data := have[0].Size, have[0].Data
	pieces := make([][]byte, data+maxParity)
	for _, p := range have {
		pieces[p.Index] = p.Content
	}
	must(codes()[data].ReconstructData(pieces))
	return slices.Concat(pieces[:data]...)[:size]
}
