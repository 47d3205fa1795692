// Package fec is forward error correction for the small, urgent messages of a lossy connection.
//
// This package is for contributors.
//
// On a stream, a lost packet delays its message and all later ones of the lane by more than a round trip. So while packets are lost, a
// message travels as pieces with some parity, each in a QUIC datagram. A message that is not acknowledged in time follows on the
// stream. A copy on another stream would double the bytes, and QUIC might put both into one packet. docs/spec/transport.md has the formats.
//
// Invariants:
//
//   - A lane delivers each message once, and in order, whichever way it took. So the layers above see no duplicate.
//   - A network without loss sends no datagram.
//   - A neighbour that feigns loss gets at most extraRate more on a lane, and alone changes nothing for other neighbours.
//
// Meter, Sender and Receiver are sans-IO, and hold no bytes. Package p2p and the event world drive them.
package fec

import "grapevine/p2p/wire"

// Covers reports whether messages of a lane may travel as pieces. Shards have their own parity.
func Covers(lane wire.Lane) bool {
	return lane == wire.Blocks || lane == wire.Bodies || lane == wire.Txs
}

// Lanes is the length of an array that is indexed by the covered lanes.
const Lanes = wire.Txs + 1
