package membership

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"grapevine/block"
	"grapevine/p2p/membership/memberpb"
	"grapevine/p2p/wire"
)

// The types of some fields of messages and records.
type (
	ChainLink = chainLink // a link of a hash chain
	Anchor    = anchor    // identifies a hash chain
	RangeSet  = rangeSet  // a bit set of ranges of names
	Shares    = shares    // the shares of a weight and of four sums
)

// Message is a message between members: a Check, RangeSums, Digest, Delta, Liveness, Flow or Tags.
//
//sumtype:decl
type Message interface{ message() }

// Check begins an exchange with a checksum of the sender's view.
type Check struct {
	Sum   Sum    // checksum of the gossiped records
	Count uint32 // number of gossiped records
	Beats Beats
	Reply bool // the message answers a Check, because the checksums agree or the rate limit of digests is reached
}

// Digest answers a Check or RangeSums with the versions of the sender's records.
type Digest struct {
	Salt    Salt          // key of the names and fingerprints in Entries
	Ranges  rangeSet      // the ranges that the digest covers
	Entries []DigestEntry // sorted by name
	Beats   Beats
}

// DigestEntry identifies an owner's record. From the entry, a peer cannot always determine which of two records supersedes
// the other. So a peer may send an outdated record. The receiver then answers with the current one.
type DigestEntry struct {
	Owner       uint32 // name of the owner's key
	Version     uint64 // version of the record; 0: the sender does not gossip the member
	Fingerprint uint16 // hash of the record
}

// Delta contains records, and requests other records.
type Delta struct {
	Records []*Record
	Salt    Salt     // key of the names in Want
	Want    []uint32 // sorted names of the owners whose records are requested
}

// Liveness is the message of the failure detector, which is sent outside of exchanges. It probes for silent members,
// announces suspects, or answers a probe with heartbeats.
type Liveness struct {
	Silent  []Mark          // the silent members, sorted by owner
	Suspect bool            // the members in Silent are suspects: the sender has probed them without success
	Beats   []RequestedBeat // the answer to a probe, sorted by owner
}

// RequestedBeat is a heartbeat that answers a probe.
type RequestedBeat struct {
	Owner uint64 // prefix of the owner's key
	Index uint32 // index of the heartbeat in the chain
	Link  chainLink
	Age   Age
}

// Mark is a high-water mark: the latest heartbeat that the sender has of a member.
type Mark struct {
	Owner uint64 // prefix of the member's key; an attacker must generate 2⁶⁴ keys to find another key with the same prefix
	Chain uint16 // prefix of the anchor
	Index uint32 // index of the heartbeat in the chain
}

// Salt is the key of the hashes in one message. In a message, a 24-bit hash serves as the name of an owner or of a hash
// chain. The salt changes with each message. So nobody can make a key or a chain whose name always collides with another
// name.
type Salt uint64

func (s Salt) hash(id block.ID) uint64 { return block.SipKey{K0: uint64(s)}.Sum64(id) }

// name returns the lowest 24 bits of the hash of id.
func (s Salt) name(id block.ID) uint32 { return uint32(s.hash(id)) & (1<<(8*nameSize) - 1) }

// owner returns the name of a member's key.
func (s Salt) owner(m *member) uint32 { return s.name(block.ID(m.Owner)) }

// chain returns the name of a hash chain, given its member.chainID. Computing these names takes most of the time for handling
// heartbeats. So the hash function is a multiplication with an odd factor, of which the highest bits are the name. With a
// random factor, two numbers collide with a probability of at most 1 in 2²³ (Dietzfelbinger, Hagerup, Katajainen and
// Penttonen 1997).
func (s Salt) chain(id uint64) uint32 { return uint32(uint64(s|1) * id >> (64 - 8*nameSize)) }

// fingerprint returns the lowest 16 bits of the keyed hash of a record, given the record's SHA-256 hash.
func (s Salt) fingerprint(record block.ID) uint16 { return uint16(s.hash(record)) }

// entry returns the digest entry of a member's record.
func (s Salt) entry(m *member) DigestEntry {
	return DigestEntry{s.owner(m), m.Version, s.fingerprint(m.facts().hash)}
}

// Beats is a list of heartbeats.
type Beats struct {
	Salt Salt   // key of the names in List
	List []Beat // sorted by name
}

// Beat is a heartbeat: a link of the chain that an owner's record anchors.
type Beat struct {
	Name  uint32 // name of the chain
	Index uint32 // index of the heartbeat in the chain
	Link  chainLink
	Age   Age
}

// match calls f for each heartbeat whose chain is in a list. i is the index of the chain in the list. To find a name, match
// divides the name space into 1,024 equal ranges, and uses a table with the first heartbeat of each range. Since names are
// uniformly distributed, only a few heartbeats of the range have to be searched.
func (b *Beats) match(chains []uint64, f func(i int, b Beat)) {
	const rangeBits = 10
	const shift = 8*nameSize - rangeBits // name >> shift is the index of the range
	var first [1 << rangeBits]uint16     // index of the first heartbeat of each range, plus one; 0: there is none
	for i := len(b.List) - 1; i >= 0; i-- {
		first[b.List[i].Name>>shift] = uint16(i + 1)
	}
	for i, chain := range chains {
		name := b.Salt.chain(chain)
		at := int(first[name>>shift]) - 1
		if at < 0 {
			continue
		}
		for at < len(b.List) && b.List[at].Name < name {
			at++
		}
		if at < len(b.List) && b.List[at].Name == name {
			f(i, b.List[at])
		}
	}
}

// find returns the index of an owner's entry.
func (d *Digest) find(owner uint32) (int, bool) {
	return slices.BinarySearchFunc(d.Entries, owner, func(k DigestEntry, owner uint32) int { return cmp.Compare(k.Owner, owner) })
}

func (*Check) message()     {}
func (*Digest) message()    {}
func (*Delta) message()     {}
func (*Liveness) message()  {}
func (*Flow) message()      {}
func (*RangeSums) message() {}

const (
	saltBytes = 8
	// nameSize is the size of a name in bytes. Among 16,384 members, one in a thousand has the same name as another
	// member in the same message.
	nameSize = 3
)

// Size limits of the lists in a message, in bytes. An encoded message fits into a message of the control lane.
const (
	maxBeats          = 16 << 10
	maxDigestBytes    = 40 << 10
	maxRecords        = 56 << 10
	maxWant           = saltBytes + 256*nameSize // the answer has no room for more than 256 records
	maxMarks          = 16 << 10
	maxRequestedBeats = 26 << 10 // enough to answer maxMarks bytes of marks
)

// Field numbers of memberpb.Message.
const (
	fieldCheck     protowire.Number = 1
	fieldDigest    protowire.Number = 2
	fieldDelta     protowire.Number = 3
	fieldLiveness  protowire.Number = 4
	fieldFlow      protowire.Number = 5
	fieldRangeSums protowire.Number = 6
	fieldTags      protowire.Number = 7
)

// maxSmallFields is an upper bound of the size of a message's tags, lengths and small fields.
const maxSmallFields = 64

// The rules of the messages in memberpb, by field number.

var messageRules = []wire.FieldRule{
	{Number: fieldCheck, Type: protowire.BytesType, Max: maxBeats + maxSmallFields},
	{Number: fieldDigest, Type: protowire.BytesType, Max: maxBeats + maxDigestBytes + maxRanges/8 + maxSmallFields},
	{Number: fieldDelta, Type: protowire.BytesType, Max: maxRecords + maxWant + maxSmallFields},
	{Number: fieldLiveness, Type: protowire.BytesType, Max: maxMarks + maxRequestedBeats + maxSmallFields},
	{Number: fieldFlow, Type: protowire.BytesType, Max: 8*uint64(len(shares{})) + maxSmallFields},
	{Number: fieldRangeSums, Type: protowire.BytesType, Max: maxBeats + saltBytes + sumSize*maxRanges + maxSmallFields},
	{Number: fieldTags, Type: protowire.BytesType, Max: maxRecords + saltBytes + nameSize*MaxTagsWanted + maxSmallFields},
}

var flowRules = []wire.FieldRule{
	{Number: 1, Type: protowire.VarintType, Max: math.MaxUint64},
	{Number: 2, Type: protowire.Fixed64Type, Max: math.MaxUint64},
	{Number: 3, Type: protowire.BytesType, Max: 8 * uint64(len(shares{}))},
	{Number: 4, Type: protowire.VarintType, Max: math.MaxUint64},
	{Number: 5, Type: protowire.VarintType, Max: 1},
	{Number: 6, Type: protowire.VarintType, Max: 1},
}

var checkRules = []wire.FieldRule{
	{Number: 1, Type: protowire.BytesType, Max: sumBytes},
	{Number: 2, Type: protowire.VarintType, Max: math.MaxUint32},
	{Number: 3, Type: protowire.BytesType, Max: maxBeats},
	{Number: 4, Type: protowire.VarintType, Max: 1},
}

var digestRules = []wire.FieldRule{
	{Number: 1, Type: protowire.BytesType, Max: saltBytes + maxDigestBytes},
	{Number: 2, Type: protowire.BytesType, Max: maxRanges / 8},
	{Number: 3, Type: protowire.BytesType, Max: maxBeats},
}

var rangeSumsRules = []wire.FieldRule{
	{Number: 1, Type: protowire.BytesType, Max: saltBytes + sumSize*maxRanges},
	{Number: 2, Type: protowire.BytesType, Max: maxBeats},
}

var deltaRules = []wire.FieldRule{
	{Number: 1, Type: protowire.BytesType, Max: maxRecords},
	{Number: 2, Type: protowire.BytesType, Max: maxWant},
}

var livenessRules = []wire.FieldRule{
	{Number: 1, Type: protowire.BytesType, Max: maxMarks},
	{Number: 2, Type: protowire.VarintType, Max: 1},
	{Number: 3, Type: protowire.BytesType, Max: maxRequestedBeats},
}

// Encode encodes a message.
func Encode(m Message) []byte {
	switch m := m.(type) {
	case *Check:
		return wrap(fieldCheck, &memberpb.Check{Sum: m.Sum.bytes(), Count: m.Count, Beats: appendBeats(nil, m.Beats), Reply: m.Reply})
	case *Digest:
		return wrap(fieldDigest, &memberpb.Digest{Entries: appendEntries(nil, m.Salt, m.Entries), Ranges: m.Ranges, Beats: appendBeats(nil, m.Beats)})
	case *Delta:
		return wrap(fieldDelta, &memberpb.Delta{Records: appendRecords(nil, m.Records), Want: appendWant(nil, m.Salt, m.Want)})
	case *Liveness:
		return wrap(fieldLiveness, &memberpb.Liveness{Silent: appendMarks(nil, m.Silent), Suspect: m.Suspect, Beats: appendRequestedBeats(nil, m.Beats)})
	case *Flow:
		return wrap(fieldFlow, &memberpb.Flow{Epoch: m.Epoch, Label: m.Label, Sums: m.Sums[:], MaxLag: m.MaxLag, Reply: m.Reply, OwnLabel: m.OwnLabel})
	case *RangeSums:
		return wrap(fieldRangeSums, &memberpb.RangeSums{Sums: appendSums(nil, m.Salt, m.Sums), Beats: appendBeats(nil, m.Beats)})
	case *Tags:
		return wrap(fieldTags, m.proto())
	default:
		panic(fmt.Sprintf("membership: message of type %T", m))
	}
}

// Decode decodes a message. If it returns an error, the sender has violated the protocol. The caller has to verify the
// signatures of the records.
func Decode(b []byte) (Message, error) {
	field, inner, err := wire.ScanOneof(b, messageRules)
	if err != nil {
		return nil, fmt.Errorf("membership: %w", err)
	}
	switch field {
	case fieldCheck:
		return decodeCheck(inner)
	case fieldDigest:
		return decodeDigest(inner)
	case fieldDelta:
		return decodeDelta(inner)
	case fieldLiveness:
		return decodeLiveness(inner)
	case fieldRangeSums:
		return decodeRangeSums(inner)
	case fieldTags:
		return decodeTags(inner)
	default:
		return decodeFlow(inner)
	}
}

func decodeFlow(b []byte) (Message, error) {
	var m memberpb.Flow
	if err := unmarshal("flow", b, flowRules, &m); err != nil {
		return nil, err
	}
	f := &Flow{Epoch: m.Epoch, Label: m.Label, MaxLag: m.MaxLag, Reply: m.Reply, OwnLabel: m.OwnLabel}
	if copy(f.Sums[:], m.Sums) != len(f.Sums) {
		return nil, malformed("flow", fmt.Errorf("%d sums", len(m.Sums)))
	}
	for _, x := range f.Sums {
		if math.IsNaN(x) || math.Abs(x) > maxSum {
			return nil, malformed("flow", fmt.Errorf("a sum of %v", x))
		}
	}
	return f, nil
}

// wrap encodes a memberpb.Message whose field n is m.
func wrap(n protowire.Number, m proto.Message) []byte {
	inner, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic(err) // cannot happen: encoding fails only for invalid strings, and the messages have no strings
	}
	const maxTagAndLength = 8
	b := protowire.AppendTag(make([]byte, 0, len(inner)+maxTagAndLength), n, protowire.BytesType)
	return protowire.AppendBytes(b, inner)
}

// unmarshal checks and decodes a message. what names the message in errors.
func unmarshal(what string, b []byte, rules []wire.FieldRule, m proto.Message) error {
	if err := wire.Scan(b, rules); err != nil {
		return fmt.Errorf("membership: %s: %w", what, err)
	}
	if err := proto.Unmarshal(b, m); err != nil {
		return malformed(what, err)
	}
	return nil
}

func malformed(what string, err error) error {
	return fmt.Errorf("membership: %s: %w: %w", what, wire.ErrMalformed, err)
}

func decodeCheck(b []byte) (Message, error) {
	var m memberpb.Check
	if err := unmarshal("check", b, checkRules, &m); err != nil {
		return nil, err
	}
	if len(m.Sum) != sumBytes {
		return nil, malformed("check", fmt.Errorf("sum of %d bytes", len(m.Sum)))
	}
	beats, err := decodeBeats(m.Beats)
	if err != nil {
		return nil, malformed("check", err)
	}
	return &Check{Sum: sumOf(m.Sum), Count: m.Count, Beats: beats, Reply: m.Reply}, nil
}

func decodeDigest(b []byte) (Message, error) {
	var m memberpb.Digest
	if err := unmarshal("digest", b, digestRules, &m); err != nil {
		return nil, err
	}
	d := &Digest{Ranges: m.Ranges}
	if n := len(d.Ranges); n > 0 && !isPowerOfTwo(n) {
		return nil, malformed("digest", fmt.Errorf("of %d ranges", 8*n))
	}
	var err error
	if d.Salt, d.Entries, err = decodeEntries(m.Entries); err != nil {
		return nil, malformed("digest", err)
	}
	if d.Beats, err = decodeBeats(m.Beats); err != nil {
		return nil, malformed("digest", err)
	}
	return d, nil
}

func decodeDelta(b []byte) (Message, error) {
	var m memberpb.Delta
	if err := unmarshal("delta", b, deltaRules, &m); err != nil {
		return nil, err
	}
	d := &Delta{}
	var err error
	if d.Records, err = decodeRecords(m.Records); err != nil {
		return nil, malformed("delta", err)
	}
	if d.Salt, d.Want, err = decodeWant(m.Want); err != nil {
		return nil, malformed("delta", err)
	}
	return d, nil
}

func decodeLiveness(b []byte) (Message, error) {
	var m memberpb.Liveness
	if err := unmarshal("liveness", b, livenessRules, &m); err != nil {
		return nil, err
	}
	p := &Liveness{Suspect: m.Suspect}
	var err error
	if p.Silent, err = decodeMarks(m.Silent); err != nil {
		return nil, malformed("liveness", err)
	}
	if p.Beats, err = decodeRequestedBeats(m.Beats); err != nil {
		return nil, malformed("liveness", err)
	}
	return p, nil
}

func appendSalt(b []byte, s Salt) []byte { return binary.BigEndian.AppendUint64(b, uint64(s)) }

func appendName(b []byte, n uint32) []byte { return append(b, byte(n>>16), byte(n>>8), byte(n)) }

func appendEntries(b []byte, salt Salt, list []DigestEntry) []byte {
	b = appendSalt(b, salt)
	for _, k := range list {
		b = binary.AppendUvarint(appendName(b, k.Owner), k.Version)
		b = binary.BigEndian.AppendUint16(b, k.Fingerprint)
	}
	return b
}

func appendMarks(b []byte, list []Mark) []byte {
	for _, m := range list {
		b = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64(b, m.Owner), m.Chain)
		b = binary.AppendUvarint(b, uint64(m.Index))
	}
	return b
}

func appendRequestedBeats(b []byte, list []RequestedBeat) []byte {
	for _, w := range list {
		b = binary.AppendUvarint(binary.BigEndian.AppendUint64(b, w.Owner), uint64(w.Index))
		b = append(append(b, w.Link[:]...), byte(w.Age))
	}
	return b
}

func appendWant(b []byte, salt Salt, list []uint32) []byte {
	if len(list) == 0 {
		return b
	}
	b = appendSalt(b, salt)
	for _, n := range list {
		b = appendName(b, n)
	}
	return b
}

// size returns the size of the encoded entry.
func (k DigestEntry) size() int { return nameSize + uvarintSize(k.Version) + fingerprintSize }

const (
	fingerprintSize = 2
	prefixSize      = 8 // size of the prefix of a key
	chainPrefixSize = 2 // size of the prefix of an anchor
	maxIndexSize    = 2 // maximum size of the index of a heartbeat, which is a varint
	ageSize         = 1

	// beatSize, markSize and requestedBeatSize are the maximum sizes of an encoded Beat, Mark and RequestedBeat.
	beatSize          = nameSize + maxIndexSize + len(chainLink{}) + ageSize
	markSize          = prefixSize + chainPrefixSize + maxIndexSize
	requestedBeatSize = prefixSize + maxIndexSize + len(chainLink{}) + ageSize
)

func appendBeats(b []byte, beats Beats) []byte {
	if len(beats.List) == 0 {
		return b
	}
	b = slices.Grow(b, saltBytes+beatSize*len(beats.List))
	b = appendSalt(b, beats.Salt)
	for _, x := range beats.List {
		b = binary.AppendUvarint(appendName(b, x.Name), uint64(x.Index))
		b = append(append(b, x.Link[:]...), byte(x.Age))
	}
	return b
}

// packedSize returns the size of an encoded record in a list, its length prefix included.
func (r *Record) packedSize() int {
	size := int(r.facts().size)
	return uvarintSize(uint64(size)) + size
}

func appendRecords(b []byte, list []*Record) []byte {
	for _, r := range list {
		raw := r.Bytes()
		b = binary.AppendUvarint(b, uint64(len(raw)))
		b = append(b, raw...)
	}
	return b
}
