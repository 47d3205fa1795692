package wire

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/block"
	"grapevine/p2p/wire/wirepb"
)

// DomainProbeReply is the domain of signatures of a ProbeReply.
const DomainProbeReply block.Domain = "grapevine alive 1\x00"

// Probe checks whether the node at the other end of a connection still runs. A peer sends a Probe
// over each of two connections to the same peer ID.
type Probe struct {
	Rival uint64 // Instance in the Hello of the other connection
}

// ProbeReply answers a Probe. If the two connections lead to two nodes with the same identity, the
// reply of one node proves to the other node, the rival, that the first node is running: the reply is
// signed and contains the rival's instance. Since instances are random, the reply cannot have been
// signed before the rival started. The proof does not depend on clocks.
type ProbeReply struct {
	Instance  uint64          // the Instance of the sender's Hello
	Started   time.Time       // when the sender started
	Rival     uint64          // the Rival of the Probe
	Signature block.Signature // the sender's signature over SignedBytes
}

// SignedBytes returns the signed content, without the domain and the genesis ID.
func (a *ProbeReply) SignedBytes() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 24), a.Instance)
	b = binary.BigEndian.AppendUint64(b, uint64(a.Started.UnixNano()))
	return binary.BigEndian.AppendUint64(b, a.Rival)
}

// maxProbeReply is the maximum size of an encoded ProbeReply: two fixed-size integers, a varint and a signature.
const maxProbeReply = 96

var probeRules = []FieldRule{{1, protowire.Fixed64Type, 0}}

var probeReplyRules = []FieldRule{
	{1, protowire.Fixed64Type, 0},
	{2, protowire.VarintType, math.MaxUint64},
	{3, protowire.Fixed64Type, 0},
	{4, protowire.BytesType, 64},
}

func (a *ProbeReply) proto() *wirepb.ProbeReply {
	return &wirepb.ProbeReply{
		Instance:  a.Instance,
		Started:   a.Started.UnixNano(),
		Rival:     a.Rival,
		Signature: a.Signature[:],
	}
}

func decodeProbe(b []byte) (ControlMessage, error) {
	var m wirepb.Probe
	if err := unmarshal(b, probeRules, &m); err != nil {
		return nil, fmt.Errorf("probe: %w", err)
	}
	return Probe{Rival: m.Rival}, nil
}

func decodeProbeReply(b []byte) (ProbeReply, error) {
	var m wirepb.ProbeReply
	if err := unmarshal(b, probeReplyRules, &m); err != nil {
		return ProbeReply{}, fmt.Errorf("probe reply: %w", err)
	}
	if len(m.Signature) != len(block.Signature{}) {
		return ProbeReply{}, fmt.Errorf("probe reply: %w: signature of %d bytes, want 64", ErrMalformed, len(m.Signature))
	}
	return ProbeReply{
		Instance:  m.Instance,
		Started:   time.Unix(0, m.Started),
		Rival:     m.Rival,
		Signature: block.Signature(m.Signature),
	}, nil
}

// asMessage converts the results of decodeProbeReply. If err is not nil, it returns a nil interface instead of a zero
// ProbeReply.
func asMessage(a ProbeReply, err error) (ControlMessage, error) {
	if err != nil {
		return nil, err
	}
	return a, nil
}
