package p2p

import "grapevine/internal/p2p/penalty"

// Offence is a kind of misbehaviour, for which a peer's score is lowered.
type Offence uint8

// The offences, sorted by severity. An offence that no honest peer commits leads to disconnection
// the second time. Honest peers occasionally commit the other offences, which lead to disconnection
// only if a peer commits them repeatedly.
const (
	Forged    = Offence(penalty.Forged)    // an invalid signature, root or proof
	Malformed = Offence(penalty.Malformed) // a message that cannot be decoded, or that is too large
	Invalid   = Offence(penalty.Invalid)   // a well-formed and signed message that violates the network's rules
	Unasked   = Offence(penalty.Unasked)   // a response without a request, or a request that cannot be served
	Flooding  = Offence(penalty.Flooding)  // more messages than the rate limit allows
	Silent    = Offence(penalty.Silent)    // no response before the time-out
)

// String returns the offence's name, as logs and metrics spell it.
func (o Offence) String() string { return penalty.Offence(o).String() }
