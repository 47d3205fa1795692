package fec

import "math"

const (
	// MaxMessage is the size of the largest message that travels as pieces.
	MaxMessage = 8 << 10
	// A message has √(size / pieceCost) data pieces, which takes about the fewest bytes: smaller pieces need less parity, but each costs
	// the headers of a packet. The largest piece then fits into the smallest packet that QUIC allows.
	pieceCost = 100
	// maxData and maxParity are the greatest numbers of pieces.
	maxData   = 12
	maxParity = 4
	// maxFailures is the share of messages that may lose more pieces than they have parity. It is small because a block waits for the
	// last of several messages, and a network for the last of many peers.
	maxFailures = 0.005
)

// Shape says how a message is divided. Any Data of its pieces give the message.
type Shape struct {
	Size         int // of the message
	Data, Parity int // numbers of pieces
}

// shapeFor returns the shape with the least parity that suffices for a share of lost packets.
func shapeFor(size int, loss float64) Shape {
	s := Shape{Size: size, Data: max(int(math.Sqrt(float64(size/pieceCost))), 1), Parity: 1}
	for s.Parity < maxParity && s.failures(loss) > maxFailures {
		s.Parity++
	}
	return s
}

// Pieces returns the number of all pieces.
func (s Shape) Pieces() int { return s.Data + s.Parity }

// pieceSize returns the size of each piece.
func (s Shape) pieceSize() int { return (s.Size + s.Data - 1) / s.Data }

// failures returns the probability that more pieces are lost than there is parity.
func (s Shape) failures(loss float64) float64 {
	lostSoFar := [maxParity + 1]float64{1} // the probability of each number of losses
	for range s.Pieces() {
		for n := s.Parity; n > 0; n-- {
			lostSoFar[n] = lostSoFar[n]*(1-loss) + lostSoFar[n-1]*loss
		}
		lostSoFar[0] *= 1 - loss
	}
	failures := 1.0
	for _, p := range lostSoFar {
		failures -= p
	}
	return failures
}
