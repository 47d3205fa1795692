// Package arrival describes how blocks arrive at peers, in terms that cores, logs, the API and reports share.
//
// This package is for contributors, and for programs that assemble a node from its parts; most embedders need only package node.
package arrival

import (
	"fmt"
	"math"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/p2p/wire"
)

// Via is the way by which a block arrived at a peer.
type Via uint8

// The ways.
const (
	Unknown Via = iota // the way is unknown
	Own                // the peer produced the block: the header names it
	Push               // a neighbour announced the block without a request, and the peer rebuilt it mostly from its pool
	Shards             // the peer rebuilt the block mostly from shards
	Pull               // a neighbour announced the block in answer to a pull
	CatchUp            // the peer fetched the whole block in a range of blocks
)

var names = [...]string{Unknown: "", Own: "own", Push: "push", Shards: "shards", Pull: "pull", CatchUp: "catch-up"}

// String returns the name that logs and reports use.
func (v Via) String() string { return names[v] }

// MarshalText implements encoding.TextMarshaler, for logs in JSON.
func (v Via) MarshalText() ([]byte, error) { return []byte(v.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (v *Via) UnmarshalText(text []byte) error {
	i := slices.Index(names[:], string(text))
	if i < 0 {
		return fmt.Errorf("unknown way %q by which a block arrived: want one of %q", text, names)
	}
	*v = Via(i)
	return nil
}

// IsDelivery reports whether an arrival counts in latencies: a peer that was a member when the block was made has got it from another
// peer, in a known way.
func IsDelivery(via Via, isNewcomer bool) bool { return via != Own && via != Unknown && !isNewcomer }

// Facts describe how a block arrived at a peer.
type Facts struct {
	Via                    Via
	From                   wire.PeerID // the neighbour that announced the block first, or sent the whole block; empty: the peer produced the block
	Hop                    int         // number of peers that relayed the block
	FirstSeen              time.Time   // time of the first announcement; zero: the block was never announced
	CompletedAt            time.Time   // when the peer had the whole block, which may not have been final; zero: unknown
	Missing                int         // number of transactions that had to be fetched
	DuplicateBytes         int         // size of received transactions and shards that the peer already had
	DuplicateAnnouncements int         // number of announcements after the first

	ShardsIn            int // number of messages with new shards
	ShardsFrom          int // number of neighbours that sent these messages
	RedundantShardBytes int // size of received shards that the peer already had

	// Deprecated: use DuplicateBytes, DuplicateAnnouncements and RedundantShardBytes.
	Again, Repeats, ShardsVain int
}

// WithDeprecated returns the facts with their deprecated fields set.
func (f Facts) WithDeprecated() Facts {
	f.Again, f.Repeats, f.ShardsVain = f.DuplicateBytes, f.DuplicateAnnouncements, f.RedundantShardBytes
	return f
}

// Accepted is a block that a peer has accepted, and how it arrived.
type Accepted struct {
	Height  uint64
	ID      block.ID
	Txs     int
	Bytes   int           // size of the body
	Latency time.Duration // time from the header's time until the acceptance, corrected for the known difference of the clocks
	At      time.Time     // time of the acceptance, by the local clock
	Facts

	Producer wire.PeerID // the peer that the header names
	Newcomer bool        // the block was made before the peer first started
}

// Arrived returns the time from the header's time until the peer had the whole block, or false if that is unknown. The acceptance
// follows when the peer also has all earlier blocks and, with several orderers, the seal.
func (a Accepted) Arrived() (time.Duration, bool) {
	if a.CompletedAt.IsZero() {
		return 0, false
	}
	wait := max(a.At.Sub(a.CompletedAt), 0)
	return a.Latency - wait, true
}

// Reported is the arrival of a block at another peer, according to a report.
type Reported struct {
	Peer     wire.PeerID // the peer that accepted the block
	Reporter wire.PeerID // the neighbour that sent the report: Peer itself, or a peer that forwarded the report
	Accepted             // only Height, Latency, Via, From, Hop, Newcomer and the first 8 bytes of ID are set

	HasDetails bool          // Wait and Newcomer are known; releases before 0.9.0 neither report nor forward them
	Wait       time.Duration // time from the arrival of the whole block until its acceptance
}

// Arrived is like Accepted.Arrived.
func (r Reported) Arrived() (time.Duration, bool) { return r.Latency - r.Wait, r.HasDetails }

// Pooled is a transaction in a peer's pool, according to that peer.
type Pooled struct {
	Peer wire.PeerID
	Tx   block.ID
	At   time.Time // when the transaction entered the pool, by the local clock
}

// Attrs returns alternating keys and values for the log line of an accepted block, logline.BlockAccepted, which
// testnet/report parses.
func (a Accepted) Attrs() []any {
	waste := a.Waste()
	attrs := append(make([]any, 0, maxAttrs),
		"height", a.Height, "id", a.ID, "txs", a.Txs, "bytes", a.Bytes, "via", a.Via, "from", a.From, "hop", a.Hop,
		"latency", a.Latency, "missing", a.Missing, "waste", waste, "duplicates", waste,
		"shards_in", a.ShardsIn, "shards_from", a.ShardsFrom, "shards_vain", a.RedundantShardBytes, "producer", a.Producer,
	)
	if arrived, isKnown := a.Arrived(); isKnown {
		attrs = append(attrs, "arrived", arrived)
	}
	if a.Newcomer {
		attrs = append(attrs, "newcomer", true)
	}
	return attrs
}

// maxAttrs is the greatest length of the result of Attrs.
const maxAttrs = 2 * 17

// Waste returns how many bytes the peer has received in vain for each byte of the body, rounded to two decimal places.
func (a Accepted) Waste() float64 {
	return math.Round(100*float64(a.DuplicateBytes)/float64(max(a.Bytes, 1))) / 100
}

// Duplicates is the former name of Waste.
//
// Deprecated: use Waste.
func (a Accepted) Duplicates() float64 { return a.Waste() }
