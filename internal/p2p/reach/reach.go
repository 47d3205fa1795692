// Package reach describes who reaches whom: the outcomes of visits, the messages of an inquiry, and what their answers
// mean for a set of orderers. Package visit has the connections, and docs/spec/transport.md the protocol.
//
// This package is for contributors.
package reach

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/p2p/wire"
)

// Outcome is what came of a visit to one address.
type Outcome uint8

// The outcomes that peers report to each other.
const (
	Untried      Outcome = iota // not needed, since another way works
	Reached                     // the peer has sent a compatible Hello, and has answered full packets
	Failed                      // for a reason that is not known, or not told
	Unresolved                  // the name has no IP address
	NotAdmitted                 // the peer has closed the connection after the handshake
	Incompatible                // the peer has another genesis, or no common version
	Stalled                     // the handshake passes, and then data does not
	Checking                    // the peer does not run, and its operator's check has answered
	numReported
)

// The outcomes that only the visitor knows. Reports of them would let a member map another organisation's network.
const (
	Silent    Outcome = numReported + iota // no packet has come back
	Refused                                // nothing listens on the TCP port
	NoRoute                                // the system or a router has no route, or forbids it
	Mute                                   // the TCP port is open, and no handshake follows
	Foreign                                // another kind of server has the port
	WrongPeer                              // a peer with another key has the port
	BadClock                               // one side has refused the other's certificate
	Full                                   // the peer has too many connections
)

// String describes the outcome.
func (o Outcome) String() string {
	return [...]string{
		Untried: "not tried", Reached: "reached", Failed: "no connection", Unresolved: "the name cannot be resolved",
		NotAdmitted: "turned away after the handshake", Incompatible: "another network or version",
		Stalled: "the handshake passes, but full packets do not", Checking: "only its peer check runs",
		Silent: "no answer", Refused: "connection refused", NoRoute: "no route",
		Mute: "the port is open, but nothing answers", Foreign: "what answers is no peer",
		WrongPeer: "another peer answers", BadClock: "the clocks differ by an hour or more",
		Full: "it has too many connections",
	}[o]
}

// Attempt is a visit to one address.
type Attempt struct {
	Addr    string // without the peer ID
	Outcome Outcome

	// Only the visitor knows the rest.
	Dialled    string        // Addr with an IP address in place of a name
	Detail     string        // the error, or with WrongPeer that peer's ID
	Lookup     time.Duration // how long the name server has taken
	Hello      *wire.Hello   // nil: none has come
	ClockAhead time.Duration // by how much the peer's clock is ahead at least; negative if it is behind
}

// IsReached reports whether the peer has answered.
func (a Attempt) IsReached() bool { return a.Outcome == Reached }

// MostTelling returns the first of the attempts that have come furthest.
func MostTelling(attempts []Attempt) Attempt {
	for _, outcome := range []Outcome{
		Reached, Checking, Incompatible, NotAdmitted, Stalled, BadClock, Full,
		WrongPeer, Foreign, Mute, Refused, Unresolved, NoRoute, Silent, Failed,
	} {
		for _, a := range attempts {
			if a.Outcome == outcome {
				return a
			}
		}
	}
	return Attempt{Outcome: Failed}
}

// Inquiry asks a peer to test its connections.
type Inquiry struct {
	Peers []block.PublicKey // none: the orderers in the receiver's rules, the receiver and the sender
	Addrs []string          // where to visit the sender
}

// Finding is what a peer claims about its way to another one.
type Finding struct {
	Peer        block.PublicKey
	IsOrderer   bool
	IsConnected bool // it is a neighbour, and has just answered
	Attempts    []Attempt
	SeenAt      string // if Peer is the inquirer: where the inquiry came from
}

// HasWay reports whether there is a connection to the peer, or could be one.
func (f Finding) HasWay() bool {
	return f.IsConnected || slices.ContainsFunc(f.Attempts, Attempt.IsReached)
}

// Answer is the result of an inquiry. The zero value means that the peer has not answered.
type Answer struct {
	Findings []Finding
	IsOld    bool // the peer runs, and its software knows no inquiries
}

// About returns the finding about a peer.
func (a Answer) About(peer block.PublicKey) (Finding, bool) {
	for _, f := range a.Findings {
		if f.Peer == peer {
			return f, true
		}
	}
	return Finding{}, false
}
