package membership

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"grapevine/block"
)

// State is a member's state.
type State uint8

// The states.
const (
	Tentative State = iota // known only from gossip, and not verified
	Alive
	Suspect // silent for longer than usual, and probed without success
	Dead    // suspected by most voters, or a suspect for too long
	Left    // left the network, according to its own record
	probing // silent for longer than usual; publicState returns Alive
)

// String returns the state's name, as the API shows it.
func (s State) String() string {
	return [...]string{"tentative", "alive", "suspect", "dead", "left", "probing"}[s]
}

// member is a row of the table. The peer itself has a row too. In a large network the rows take up most of the core's
// memory. To save memory, times are stored as durations since the core was created.
type member struct {
	*Record
	state       State
	verified    bool          // the member exists: a connection has succeeded, or in a permissioned network a heartbeat was valid
	reached     bool          // the member has answered at an address
	linked      bool          // there is a connection to the member
	selected    bool          // the member is selected as a neighbour
	wasEligible bool          // the member was eligible at the last selection
	hidden      bool          // the member departed long ago and is no longer gossiped: see reap
	forked      bool          // the owner has made two hash chains with one anchor
	relayBeat   bool          // the latest heartbeat has to be forwarded
	failedDials uint8         // number of failed dials since the member last answered
	lastHeard   time.Duration // when the member sent its latest sign of life: a heartbeat, a newer record or a connection
	intervals   intervalStats // statistics of the intervals between signs of life; zero: no sign of life was received
	chainID     uint64        // hash of the anchor and the owner, from which Salt.chain derives the chain's name
	beat        beat          // the latest heartbeat of the record's chain
	addrGroup   uint32        // hash of the group of the last address that has answered, or of the record's first address if none has
	beatFrom    uint64        // prefix of the key of the neighbour that first sent the latest heartbeat
	beatAge     Age           // age of the latest heartbeat when it was received
	beatRelays  uint8         // number of times that the latest heartbeat was forwarded, counted up to minBeatRelays
	reporter    uint32        // hash of the reporter of a tentative member: see reporterOf
	stateSince  time.Duration // when state last changed
	tags        *heldTags     // nil: the member has never published tags
	askers      []asker       // neighbours that have probed for the member or suspect it
}

func (m *member) departed() bool { return m.state == Dead || m.state == Left }

func (m *member) isLive() bool { return m.verified && !m.departed() }

// Sum is a checksum of a set of records: the sum of the hashes, which does not depend on the order of the records.
type Sum struct{ a, b uint64 }

func (s Sum) plus(t Sum) Sum { return Sum{s.a + t.a, s.b + t.b} }

func (s Sum) minus(t Sum) Sum { return Sum{s.a - t.a, s.b - t.b} }

// sumBytes is the size of an encoded Sum.
const sumBytes = 16

func (s Sum) bytes() []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, s.a), s.b)
}

func sumOf(b []byte) Sum {
	return Sum{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
}

// view is the table of members. Members are always traversed in the order of their keys.
type view struct {
	self     *member   // this peer
	started  time.Time // when the core was created
	order    []*member // sorted by key
	prefixes []uint64  // prefixes of the members' keys, in the same order; a binary search in prefixes is faster than in order
	chains   []uint64  // the members' chainIDs, in the same order

	// The following sums over all members are updated with each change of a member. Computing them when they are needed would
	// be slow, since traversals of the view take most of the core's run time.
	live        int            // number of verified members that have not departed
	suspects    int            // number of members in state Suspect
	departed    int            // number of members in state Dead or Left
	tentative   int            // number of members that are not verified
	tentativeBy map[uint32]int // number of members that are not verified, by reporter
	sum         Sum            // checksum of the gossiped records
	gossiped    uint32         // number of gossiped records
	tagSets     int            // number of gossiped tag sets

	permissioned bool                          // see Config.Permissioned
	equivocators map[block.PublicKey]time.Time // members that have signed two records with the same version, with the expiry times
}

// gossipsRecordOf reports whether a member is gossiped. In a permissionless network tentative members are not gossiped. So
// only the neighbours of an attacker learn of the members that the attacker invents.
func (v *view) gossipsRecordOf(m *member) bool { return !m.hidden && (m.verified || v.permissioned) }

// setPermissioned sets permissioned. It updates the sums, since permissioned determines which members are gossiped.
func (v *view) setPermissioned(permissioned bool) {
	for _, m := range v.order {
		v.count(m, -1)
	}
	v.permissioned = permissioned
	for _, m := range v.order {
		v.count(m, 1)
	}
}

// change calls a function that changes a member, and updates the sums.
func (v *view) change(m *member, apply func()) {
	v.count(m, -1)
	apply()
	v.count(m, 1)
}

// count adds a member to the sums if sign is 1, and subtracts it if sign is −1.
func (v *view) count(m *member, sign int) {
	if m.isLive() {
		v.live += sign
	}
	if m.state == Suspect {
		v.suspects += sign
	}
	if m.departed() {
		v.departed += sign
	}
	if !m.verified {
		v.tentative += sign
		v.tentativeBy[m.reporter] += sign
		if v.tentativeBy[m.reporter] == 0 {
			delete(v.tentativeBy, m.reporter)
		}
	}
	if !v.gossipsRecordOf(m) {
		return
	}
	if m.tagSet() != nil {
		v.tagSets += sign
	}
	hash := sumOf(m.facts().hash[:])
	if sign > 0 {
		v.sum, v.gossiped = v.sum.plus(hash), v.gossiped+1
	} else {
		v.sum, v.gossiped = v.sum.minus(hash), v.gossiped-1
	}
}

// prefix returns the first eight bytes of a key.
func prefix(k block.PublicKey) uint64 { return binary.BigEndian.Uint64(k[:]) }

// search returns the index of a key in order, and whether the key was found.
func (v *view) search(k block.PublicKey) (int, bool) {
	i, _ := slices.BinarySearch(v.prefixes, prefix(k))
	for ; i < len(v.order) && v.prefixes[i] == prefix(k); i++ {
		if c := compareKeys(v.order[i].Owner, k); c >= 0 {
			return i, c == 0
		}
	}
	return i, false
}

func (v *view) get(k block.PublicKey) *member {
	if i, ok := v.search(k); ok {
		return v.order[i]
	}
	return nil
}

// filter returns the members that match, in the order of their keys.
func (v *view) filter(matches func(*member) bool) (out []*member) {
	for _, m := range v.order {
		if matches(m) {
			out = append(out, m)
		}
	}
	return out
}

// byPrefix returns the first member whose key has a given prefix, or nil.
func (v *view) byPrefix(prefix uint64) *member {
	if i, ok := slices.BinarySearch(v.prefixes, prefix); ok {
		return v.order[i]
	}
	return nil
}

// put adds a member with its record, or replaces a member's record. It reports whether the record has a new chain
// of heartbeats.
func (v *view) put(m *member, r *Record) (chainChanged bool) {
	i, _ := v.search(r.Owner)
	if m.Record != nil {
		v.change(m, func() { chainChanged = m.replace(r) })
		v.chains[i] = m.chainID
		return chainChanged
	}
	m.replace(r)
	v.order = slices.Insert(v.order, i, m)
	v.prefixes = slices.Insert(v.prefixes, i, prefix(r.Owner))
	v.chains = slices.Insert(v.chains, i, m.chainID)
	v.count(m, 1)
	return true
}

func (v *view) remove(k block.PublicKey) {
	if i, ok := v.search(k); ok {
		v.count(v.order[i], -1)
		v.order = slices.Delete(v.order, i, i+1)
		v.prefixes = slices.Delete(v.prefixes, i, i+1)
		v.chains = slices.Delete(v.chains, i, i+1)
	}
}

// mark identifies the member's latest known heartbeat.
func (m *member) mark() Mark {
	return Mark{prefix(m.Owner), binary.BigEndian.Uint16(m.Anchor[:]), m.beat.index}
}

// replace replaces the member's record. It reports whether the record has a new chain of heartbeats.
func (m *member) replace(r *Record) (chainChanged bool) {
	chainChanged = m.Record == nil || m.Incarnation != r.Incarnation || m.Anchor != r.Anchor
	if chainChanged {
		m.beat, m.forked, m.relayBeat = r.Anchor.first(), false, false
		hash := sha256.Sum256(append(r.Anchor[:], r.Owner[:]...)) // an owner can copy another owner's anchor, but not its key
		m.chainID = binary.BigEndian.Uint64(hash[:])
	}
	m.Record = r
	if !m.reached {
		m.addrGroup = r.facts().group
	}
	return chainChanged
}

// sinceStart converts a time to the duration since the core was created, which is how member stores times.
func (v *view) sinceStart(now time.Time) time.Duration { return now.Sub(v.started) }

func (v *view) isEquivocator(m *member) bool {
	_, found := v.equivocators[m.Owner]
	return found
}
