package reach

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"grapevine/block"
	"grapevine/internal/p2p/address"
	"grapevine/internal/p2p/reach/reachpb"
	"grapevine/p2p/wire"
)

// The limits of the messages.
const (
	MaxPeers    = block.MaxSigners
	MaxFindings = MaxPeers + 2             // the orderers, and both ends of the inquiry
	MaxAddrs    = 2 * address.MaxPublished // with their fallbacks
	MaxMessage  = 8 << 10

	keySize     = len(block.PublicKey{})
	maxAddrList = MaxAddrs * (address.MaxLength + 1)
)

var (
	inquiryRules = []wire.FieldRule{
		{Number: 1, Type: protowire.BytesType, Max: uint64(MaxPeers * keySize)},
		{Number: 2, Type: protowire.BytesType, Max: maxAddrList},
	}
	findingRules = []wire.FieldRule{
		{Number: 1, Type: protowire.BytesType, Max: uint64(keySize)},
		{Number: 2, Type: protowire.VarintType, Max: 1},
		{Number: 3, Type: protowire.VarintType, Max: 1},
		{Number: 4, Type: protowire.BytesType, Max: maxAddrList},
		{Number: 5, Type: protowire.BytesType, Max: MaxAddrs},
		{Number: 6, Type: protowire.BytesType, Max: address.MaxLength},
	}
)

// Sendable returns those of some addresses that a message can have.
func Sendable(addrs []string) []string {
	valid := slices.DeleteFunc(slices.Clone(addrs), isInvalid)
	return valid[:min(len(valid), MaxAddrs)]
}

// isInvalid reports whether an address is too long, cannot be dialled, or is not safe to display.
func isInvalid(addr string) bool {
	isInvisible := func(r rune) bool { return r <= ' ' || r > '~' }
	return len(addr) > address.MaxLength || strings.ContainsFunc(addr, isInvisible) || address.Split(addr).Transport == ""
}

// Encode returns the message, which may be empty.
func (q Inquiry) Encode() []byte {
	var m reachpb.Inquiry
	for _, key := range q.Peers {
		m.Peers = append(m.Peers, key[:]...)
	}
	for _, addr := range Sendable(q.Addrs) {
		m.Addrs += addr + "\n"
	}
	return marshal(&m)
}

// DecodeInquiry decodes an inquiry. Its errors match wire.ErrMalformed.
func DecodeInquiry(b []byte) (q Inquiry, err error) {
	var m reachpb.Inquiry
	if err := unmarshal(b, inquiryRules, &m); err != nil {
		return q, err
	}

	for key := range slices.Chunk(m.Peers, keySize) {
		if len(key) < keySize || slices.Contains(q.Peers, block.PublicKey(key)) {
			return q, fmt.Errorf("%w: an inquiry has a part of a key, or a key twice", wire.ErrMalformed)
		}
		q.Peers = append(q.Peers, block.PublicKey(key))
	}
	q.Addrs, err = decodeAddrs(m.Addrs)
	return q, err
}

// Encode returns the message, without what only the visitor may know. The addresses must be Sendable.
func (f Finding) Encode() []byte {
	m := reachpb.Finding{Peer: f.Peer[:], Orderer: f.IsOrderer, Connected: f.IsConnected}
	if !isInvalid(f.SeenAt) {
		m.SeenAt = f.SeenAt
	}
	for _, a := range f.Attempts {
		m.Addrs += a.Addr + "\n"
		m.Outcomes = append(m.Outcomes, byte(a.Outcome.Reported()))
	}
	return marshal(&m)
}

// Reported returns the outcome as others may learn it.
func (o Outcome) Reported() Outcome {
	if o >= numReported {
		return Failed
	}
	return o
}

// DecodeFinding decodes a finding. Its errors match wire.ErrMalformed.
func DecodeFinding(b []byte) (Finding, error) {
	var m reachpb.Finding
	if err := unmarshal(b, findingRules, &m); err != nil {
		return Finding{}, err
	}
	addrs, err := decodeAddrs(m.Addrs)
	switch {
	case err != nil:
		return Finding{}, err
	case len(m.Peer) != keySize || len(m.Outcomes) != len(addrs):
		return Finding{}, fmt.Errorf("%w: a finding lacks its key, or one outcome for each address", wire.ErrMalformed)
	case m.SeenAt != "" && isInvalid(m.SeenAt):
		return Finding{}, fmt.Errorf("%w: a finding has the address %q", wire.ErrMalformed, m.SeenAt)
	}

	f := Finding{Peer: block.PublicKey(m.Peer), IsOrderer: m.Orderer, IsConnected: m.Connected, SeenAt: m.SeenAt}
	for i, addr := range addrs {
		f.Attempts = append(f.Attempts, Attempt{Addr: addr, Outcome: Outcome(m.Outcomes[i]).Reported()})
	}
	return f, nil
}

func decodeAddrs(list string) (addrs []string, err error) {
	for line := range strings.Lines(list) {
		addr, isComplete := strings.CutSuffix(line, "\n")
		if !isComplete || isInvalid(addr) || len(addrs) == MaxAddrs {
			return nil, fmt.Errorf("%w: address %d of a list is %.140q", wire.ErrMalformed, len(addrs)+1, line)
		}
		addrs = append(addrs, addr)
	}
	return addrs, nil
}

func marshal(m proto.Message) []byte {
	b, err := proto.Marshal(m)
	if err != nil {
		panic(err) // the strings are ASCII
	}
	return b
}

func unmarshal(b []byte, rules []wire.FieldRule, m proto.Message) error {
	if err := wire.Scan(b, rules); err != nil {
		return err
	}
	if err := proto.Unmarshal(b, m); err != nil {
		return fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	return nil
}
