package message

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	pb "grapevine/dissemination/message/messagepb"
	"grapevine/p2p/wire"
)

// Observe subscribes an observer to the receiver's Arrivals, renews the subscription, or ends it.
type Observe struct {
	Observer uint64 // ID of the subscription: the end of a hash chain
	Round    int    // 1 for the subscription, and one more for each renewal
	Key      uint64 // link of the hash chain, Round steps before its end; only the observer knows the link for the next renewal

	// Txs are transactions to be reported as soon as they are in the receiver's pool. They are not forwarded.
	Txs []block.ID
	Hop int  // number of peers that have forwarded the message
	End bool // the subscription ends
}

// Arrivals reports to an observer how blocks arrived at peers.
type Arrivals struct {
	Observer uint64 // ID of the subscription
	List     []Arrived
	Pooled   []Pooled
}

// Pooled is a transaction in the sender's pool.
type Pooled struct {
	ShortTxID uint64        // first 8 bytes of the transaction's ID
	Ago       time.Duration // time since the transaction arrived, in whole microseconds, at most MaxLatency
}

// Arrived describes how a block arrived at a peer. Peers are identified by ShortPeerID.
type Arrived struct {
	Peer         uint64 // 0: the sender of the message
	Height       uint64
	ShortBlockID uint64 // first 8 bytes of the block's ID
	Via          arrival.Via
	From         uint64 // the peer that announced or sent the block; 0: the peer produced it
	Hop          int
	Latency      time.Duration // in whole microseconds, at most MaxLatency
	Details      Details
}

// Details is what protocol version 23 adds to an Arrived.
type Details struct {
	Known    bool          // false: the peer or a forwarder is older, and the other fields are zero
	Newcomer bool          // the block was made before the peer first started
	Wait     time.Duration // from the arrival of the whole block until its acceptance, in whole microseconds, at most Latency
}

// Follow returns the link of a hash chain that is a number of steps after key.
func Follow(key uint64, steps int) uint64 {
	for range steps {
		sum := sha256.Sum256(binary.LittleEndian.AppendUint64(nil, key))
		key = binary.LittleEndian.Uint64(sum[:])
	}
	return key
}

const (
	// MaxRounds is the length of an observer's hash chain. Computing the whole chain takes as long as verifying a few
	// signatures.
	MaxRounds = 512
	// MaxWatchedTxs is the maximum number of transactions in an Observe, and in an Arrivals.
	MaxWatchedTxs = 32
	// maxPooled is the maximum size of an encoded Pooled: the short ID, and a uvarint of up to MaxLatency in
	// microseconds.
	maxPooled = 8 + 5
	// MaxArrivals is the maximum number of arrivals in an Arrivals: enough for the reports of 256 peers in a quarter
	// of a second.
	MaxArrivals = 256
	// MaxLatency is the maximum of Arrived.Latency. Arrivals with a longer latency are not reported.
	MaxLatency = time.Hour
	// maxArrival is the maximum size of an encoded Arrived: height, short ID and number of arrivals of a group with
	// one arrival, then the first number, two short peer IDs, and the latency.
	maxArrival       = 8 + 8 + 2 + 2 + 2*shortPeerIDBytes + 5
	shortPeerIDBytes = 6
	// maxDetails is the maximum size of encoded Details: a uvarint of about twice MaxLatency in microseconds.
	maxDetails = 5
)

// ShortPeerID returns the short ID of a peer in arrivals: 6 bytes of a hash of its peer ID.
func ShortPeerID(p wire.PeerID) uint64 {
	sum := sha256.Sum256([]byte(p))
	return binary.LittleEndian.Uint64(sum[:]) >> (64 - 8*shortPeerIDBytes)
}

// Layout of an arrival's first number: Via in the low three bits, then two flags, then the hop count.
const (
	viaMask  = 7
	hasPeer  = 8  // the arrival contains Peer
	hasFrom  = 16 // the arrival contains From
	hopShift = 5
)

// compareBlocks compares the blocks of two arrivals by height, and at the same height by ID.
func compareBlocks(a, b Arrived) int {
	return cmp.Or(cmp.Compare(a.Height, b.Height), cmp.Compare(a.ShortBlockID, b.ShortBlockID))
}

// packArrivals encodes arrivals grouped by block. The groups are in ascending order of height. A group begins with the
// block's height, the first 8 bytes of the block's ID, and the number of arrivals in the group. Each arrival consists
// of a number (hop count, flags and Via), the peers' short IDs, and the latency in microseconds.
func packArrivals(list []Arrived) []byte {
	list = sortedByBlock(list)
	out := make([]byte, 0, 14+22*len(list)) // large enough for the arrivals of one block
	for len(list) > 0 {
		n := slices.IndexFunc(list, func(a Arrived) bool { return compareBlocks(a, list[0]) != 0 })
		if n < 0 {
			n = len(list)
		}
		out = binary.AppendUvarint(out, list[0].Height)
		out = binary.LittleEndian.AppendUint64(out, list[0].ShortBlockID)
		out = binary.AppendUvarint(out, uint64(n))
		for _, a := range list[:n] {
			out = a.append(out)
		}
		list = list[n:]
	}
	return out
}

func sortedByBlock(list []Arrived) []Arrived {
	list = slices.Clone(list)
	slices.SortStableFunc(list, compareBlocks)
	return list
}

func hasDetails(a Arrived) bool { return a.Details.Known }

// packDetails encodes a number for each arrival, in the order of packArrivals. If no arrival has details, the result is empty.
func packDetails(list []Arrived) (out []byte) {
	if !slices.ContainsFunc(list, hasDetails) {
		return nil
	}
	for _, a := range sortedByBlock(list) {
		out = binary.AppendUvarint(out, a.Details.number())
	}
	return out
}

// number is 0 for unknown details. Otherwise it is twice the wait in microseconds, plus 1 for a member or 2 for a newcomer.
func (d Details) number() uint64 {
	twiceWait := 2 * uint64(d.Wait/time.Microsecond)
	switch {
	case !d.Known:
		return 0
	case d.Newcomer:
		return twiceWait + 2
	}
	return twiceWait + 1
}

// unpackDetails decodes the output of packDetails into the arrivals.
func unpackDetails(b []byte, list []Arrived) error {
	if len(b) == 0 {
		return nil
	}

	r := reader{b: b}
	for i, a := range list {
		greatest := Details{Known: true, Newcomer: true, Wait: a.Latency}
		if n := r.number(greatest.number()); n > 0 {
			list[i].Details = Details{Known: true, Newcomer: n%2 == 0, Wait: time.Duration((n-1)/2) * time.Microsecond}
		}
	}
	if r.malformed || len(r.b) > 0 || !slices.ContainsFunc(list, hasDetails) {
		return malformed("%d bytes of details for %d arrivals", len(b), len(list))
	}
	return nil
}

func (a Arrived) append(out []byte) []byte {
	first := uint64(a.Hop)<<hopShift | uint64(a.Via)
	if a.Peer != 0 {
		first |= hasPeer
	}
	if a.From != 0 {
		first |= hasFrom
	}
	out = binary.AppendUvarint(out, first)
	for _, id := range [...]uint64{a.Peer, a.From} {
		if id != 0 {
			out = append(out, binary.LittleEndian.AppendUint64(nil, id)[:shortPeerIDBytes]...)
		}
	}
	return binary.AppendUvarint(out, uint64(a.Latency/time.Microsecond))
}

// unpackArrivals decodes the output of packArrivals, up to MaxArrivals arrivals.
func unpackArrivals(b []byte) ([]Arrived, error) {
	var out []Arrived
	r := reader{b: b}
	for len(r.b) > 0 {
		group := Arrived{Height: r.number(block.MaxHeight), ShortBlockID: r.fixed(8)}
		n := r.number(MaxArrivals)
		ascending := len(out) == 0 || compareBlocks(group, out[len(out)-1]) > 0
		if r.malformed || n == 0 || len(out)+int(n) > MaxArrivals || !ascending {
			return nil, malformed("%d arrivals of a block at height %d, after %d", n, group.Height, len(out))
		}
		for range n {
			out = append(out, r.arrived(group))
		}
	}
	if r.malformed {
		return nil, malformed("an arrival that no encoder produces")
	}
	return out, nil
}

func packPooled(list []Pooled) []byte {
	var out []byte
	for _, p := range list {
		out = binary.LittleEndian.AppendUint64(out, p.ShortTxID)
		out = binary.AppendUvarint(out, uint64(p.Ago/time.Microsecond))
	}
	return out
}

// unpackPooled decodes the output of packPooled, up to MaxWatchedTxs transactions.
func unpackPooled(b []byte) (out []Pooled, err error) {
	r := reader{b: b}
	for len(r.b) > 0 && !r.malformed {
		out = append(out, Pooled{r.fixed(8), time.Duration(r.number(uint64(MaxLatency/time.Microsecond))) * time.Microsecond})
	}
	if r.malformed || len(out) > MaxWatchedTxs {
		return nil, malformed("%d bytes of transactions in a pool", len(b))
	}
	return out, nil
}

// reader decodes packed numbers. It sets malformed at the first number that no encoder produces.
type reader struct {
	b         []byte
	malformed bool
}

// arrived decodes an arrival, and returns a with the decoded fields. The argument a already contains the height and
// the ID of the block.
func (r *reader) arrived(a Arrived) Arrived {
	first := r.number((MaxHop+1)<<hopShift - 1)
	a.Via, a.Hop = arrival.Via(first&viaMask), int(first>>hopShift)
	r.malformed = r.malformed || a.Via == arrival.Unknown || a.Via > arrival.CatchUp
	if first&hasPeer != 0 {
		a.Peer = r.shortPeerID()
	}
	if first&hasFrom != 0 {
		a.From = r.shortPeerID()
	}
	a.Latency = time.Duration(r.number(uint64(MaxLatency/time.Microsecond))) * time.Microsecond
	return a
}

func (r *reader) shortPeerID() uint64 {
	id := r.fixed(shortPeerIDBytes)
	r.malformed = r.malformed || id == 0
	return id
}

// number decodes a uvarint. The number must be at most max, and must have its shortest encoding.
func (r *reader) number(max uint64) uint64 {
	x, n := binary.Uvarint(r.b)
	isLonger := n > 1 && r.b[n-1] == 0 // without the last byte, the number would be the same
	if n <= 0 || isLonger || x > max {
		r.malformed, r.b = true, nil
		return 0
	}
	r.b = r.b[n:]
	return x
}

// fixed decodes a little-endian number of up to 8 bytes.
func (r *reader) fixed(bytes int) uint64 {
	if len(r.b) < bytes {
		r.malformed, r.b = true, nil
		return 0
	}
	var padded [8]byte
	copy(padded[:], r.b[:bytes])
	r.b = r.b[bytes:]
	return binary.LittleEndian.Uint64(padded[:])
}

func decodeObserve(m *pb.Observe, _ block.Limits) (Message, error) {
	txs, err := unpackIDs[block.ID](m.Txs)
	return &Observe{Observer: m.Observer, Round: int(m.Round), Hop: int(m.Hop), End: m.End, Key: m.Key, Txs: txs}, err
}

func decodeArrivals(m *pb.Arrivals, _ block.Limits) (Message, error) {
	list, err := unpackArrivals(m.List)
	if err != nil {
		return nil, err
	}
	if err := unpackDetails(m.Details, list); err != nil {
		return nil, err
	}
	pooled, err := unpackPooled(m.Pooled)
	if err == nil && len(list)+len(pooled) == 0 {
		err = malformed("no arrivals")
	}
	return &Arrivals{Observer: m.Observer, List: list, Pooled: pooled}, err
}
