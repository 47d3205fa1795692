package survey

import (
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/testnet/scenario"
)

const (
	minAway, maxAway = 3, 15           // seconds
	faultAfter       = 2 * time.Second // from the beginning of the load
)

// Fault is the absence of one peer.
type Fault struct {
	Kind    string `json:"kind"` // crash or cut
	Peer    int    `json:"peer"`
	Seconds int    `json:"seconds"`
}

func (f *Fault) away() time.Duration { return time.Duration(f.Seconds) * time.Second }

// drawFault draws the absence of a peer without which the others can serve all clients: it is not the leader, the quorum does not
// need it, and no client submits to it.
func (n *Network) drawFault(rng *rand.Rand) {
	first := 1
	if block.Quorum(n.Orderers) == n.Orderers {
		first = n.Orderers
	}
	n.Fault = &Fault{
		Kind:    []string{scenario.Crash, scenario.Cut}[rng.IntN(2)],
		Peer:    uniform(rng, first, n.Peers-1),
		Seconds: uniform(rng, minAway, maxAway),
	}

	others := slices.DeleteFunc(rng.Perm(n.Peers), func(peer int) bool { return peer == n.Fault.Peer })
	if n.Origins != nil {
		others = others[:len(n.Origins)]
	}
	slices.Sort(others)
	n.Origins = others
}

// rejoinBound returns how long the absent peer may need to rejoin. It allows for headers, and for connections to recover.
func (n Network) rejoinBound() time.Duration {
	transfer := float64(n.Fault.away()) * n.share() / (1 - n.share()) // the missed bytes over the link's spare rate
	return time.Duration(1.5*transfer).Round(time.Second/10) + 10*time.Second
}

// loadTime returns for how long clients submit. After a fault, the series' duration begins when the peer has to have rejoined.
func (n Network) loadTime() time.Duration {
	if n.Fault == nil {
		return n.series.Duration
	}
	return min(faultAfter+n.Fault.away()+n.rejoinBound()+n.series.Duration, MaxDuration)
}
