package wire

import (
	"fmt"
	"math"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"grapevine/block"
	"grapevine/p2p/wire/wirepb"
)

// MaxControl is the maximum size of a message of the control lane.
const MaxControl = 64 << 10

// Maximum sizes of the human-readable texts in messages of the control lane.
const (
	MaxSoftware = 64
	MaxText     = 256
)

// Hello is the first message that each side of a connection sends.
type Hello struct {
	Genesis     block.ID  // ID of the genesis, which identifies the network
	VersionLow  uint32    // lowest protocol version that the sender supports
	VersionHigh uint32    // highest protocol version that the sender supports
	Software    string    // name and version of the software, for display; at most MaxSoftware bytes
	Tip         uint64    // height of the tip of the sender's ledger
	Base        uint64    // lowest height in the sender's ledger
	Clock       time.Time // the sender's wall clock
	Instance    uint64    // random number of the sender's start, which distinguishes two nodes with the same identity
	Started     time.Time // when the sender started
}

// Goodbye contains the reason why its sender closes the connection.
type Goodbye struct {
	Code  Code
	Text  string      // description for display; at most MaxText bytes
	Rival *ProbeReply // only with SameIdentity: proof that another node runs with the receiver's identity
}

// Begin selects one of several connections between two peers: the connection over which Begin is sent.
type Begin struct{}

// Keepalive keeps a connection active. It contains the times of two clocks, from which the receiver estimates the clock offset.
type Keepalive struct {
	SenderClock   time.Time // the sender's wall clock
	ReceiverClock time.Time // the receiver's wall clock, extrapolated from the latest time that the receiver has sent; zero: none
}

// KeepaliveEvery is the interval of keepalives, and SilentKeepaliveEvery the interval while nothing is received. The interval
// is shorter then because QUIC retransmits with exponential back-off, but sends new data at once. After an outage of 20
// seconds, a connection without new data could remain silent until its idle time-out of 30 seconds.
const (
	KeepaliveEvery       = 3 * SilentKeepaliveEvery // keepalives to a hundred neighbours take 1 kB/s
	SilentKeepaliveEvery = 3 * time.Second
)

// Code is the machine-readable reason of a Goodbye.
type Code uint32

// The codes. A peer treats an unknown code as Unspecified.
const (
	Unspecified  Code = iota
	Leaving           // the sender stops
	WrongNetwork      // the two peers have different genesis files
	WrongVersion      // the two peers have no protocol version in common
	SameIdentity      // an older node runs with the receiver's identity; Rival proves this
	Misbehaved        // the receiver's score is too low
	TooSlow           // the receiver reads messages of the control lane too slowly
	Full              // the sender has the maximum number of neighbours
	Surplus           // the two peers use another connection, or need none
	NotAdmitted       // the network's rules do not admit the receiver
	numCodes
)

// String returns the code's name, as logs and metrics spell it.
func (c Code) String() string {
	if c >= numCodes {
		c = Unspecified
	}
	return [...]string{"unspecified", "leaving", "wrong network", "wrong version",
		"same identity", "misbehaved", "too slow", "full", "surplus connection", "not admitted"}[c]
}

// ControlMessage is a message of the control lane: a Hello, Goodbye, Membership, Begin,
// Probe, ProbeReply or Keepalive.
//
//sumtype:decl
type ControlMessage interface{ control() }

// Membership is an encoded message of p2p/membership.
type Membership []byte

// MembershipSize returns the size of an encoded message of the control lane that contains a Membership of n bytes.
func MembershipSize(n int) int { return protowire.SizeTag(fieldMembership) + protowire.SizeBytes(n) }

func (Hello) control()      {}
func (Goodbye) control()    {}
func (Membership) control() {}
func (Begin) control()      {}
func (Probe) control()      {}
func (ProbeReply) control() {}
func (Keepalive) control()  {}

// Upper bounds of the sizes of encoded messages.
const (
	maxHello     = 256
	maxGoodbye   = 2 * MaxText
	maxProbe     = 16
	maxKeepalive = 2 * (1 + 8) // two fixed-size fields with their tags
)

// Field numbers of wirepb.Control.
const (
	fieldHello      protowire.Number = 1
	fieldGoodbye    protowire.Number = 2
	fieldMembership protowire.Number = 3
	fieldBegin      protowire.Number = 4
	fieldProbe      protowire.Number = 5
	fieldProbeReply protowire.Number = 6
	fieldKeepalive  protowire.Number = 7
)

// The rules of the messages in wirepb, by field number.

var controlRules = []FieldRule{
	{fieldHello, protowire.BytesType, maxHello},
	{fieldGoodbye, protowire.BytesType, maxGoodbye},
	{fieldMembership, protowire.BytesType, MaxControl},
	{fieldBegin, protowire.BytesType, 0},
	{fieldProbe, protowire.BytesType, maxProbe},
	{fieldProbeReply, protowire.BytesType, maxProbeReply},
	{fieldKeepalive, protowire.BytesType, maxKeepalive},
}

var helloRules = []FieldRule{
	{1, protowire.BytesType, 32},
	{2, protowire.VarintType, math.MaxUint32},
	{3, protowire.VarintType, math.MaxUint32},
	{4, protowire.BytesType, MaxSoftware},
	{5, protowire.VarintType, math.MaxUint64},
	{6, protowire.VarintType, math.MaxUint64},
	{7, protowire.VarintType, math.MaxUint64},
	{8, protowire.Fixed64Type, 0},
	{9, protowire.VarintType, math.MaxUint64},
}

var keepaliveRules = []FieldRule{
	{1, protowire.Fixed64Type, 0},
	{2, protowire.Fixed64Type, 0},
}

var goodbyeRules = []FieldRule{
	{1, protowire.VarintType, math.MaxUint32},
	{2, protowire.BytesType, MaxText},
	{3, protowire.BytesType, maxProbeReply},
}

// DecodeControl decodes a message of the control lane. If it returns an error, the
// sender has violated the protocol.
func DecodeControl(b []byte) (ControlMessage, error) {
	if len(b) > MaxControl {
		return nil, fmt.Errorf("control: %w: %d bytes, want at most %d", ErrOversize, len(b), MaxControl)
	}
	field, inner, err := ScanOneof(b, controlRules)
	if err != nil {
		return nil, fmt.Errorf("control: %w", err)
	}
	switch field {
	case fieldHello:
		return decodeHello(inner)
	case fieldGoodbye:
		return decodeGoodbye(inner)
	case fieldBegin:
		return Begin{}, nil
	case fieldProbe:
		return decodeProbe(inner)
	case fieldProbeReply:
		return asMessage(decodeProbeReply(inner))
	case fieldKeepalive:
		return decodeKeepalive(inner)
	default:
		return Membership(inner), nil
	}
}

// EncodeControl encodes a message of the control lane. It truncates texts that are too long, and
// replaces invalid UTF-8, since a receiver would refuse the message.
func EncodeControl(c ControlMessage) []byte {
	switch c := c.(type) {
	case Hello:
		return wrap(fieldHello, marshal(c.proto()))
	case Goodbye:
		return wrap(fieldGoodbye, marshal(c.proto()))
	case Begin:
		return wrap(fieldBegin, nil)
	case Probe:
		return wrap(fieldProbe, marshal(&wirepb.Probe{Rival: c.Rival}))
	case ProbeReply:
		return wrap(fieldProbeReply, marshal(c.proto()))
	case Keepalive:
		return wrap(fieldKeepalive, marshal(&wirepb.Keepalive{SenderClock: nanoOf(c.SenderClock), ReceiverClock: nanoOf(c.ReceiverClock)}))
	case Membership:
		return wrap(fieldMembership, c)
	default:
		panic(fmt.Sprintf("wire: control message of type %T", c))
	}
}

// wrap encodes a wirepb.Control whose field n contains an encoded message.
func wrap(n protowire.Number, inner []byte) []byte {
	const maxTagAndLength = 8
	b := protowire.AppendTag(make([]byte, 0, len(inner)+maxTagAndLength), n, protowire.BytesType)
	return protowire.AppendBytes(b, inner)
}

func marshal(m proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic(err) // cannot happen: encoding fails only for strings with invalid UTF-8, and truncate returns valid UTF-8
	}
	return b
}

func (h Hello) proto() *wirepb.Hello {
	return &wirepb.Hello{
		Genesis:     h.Genesis[:],
		VersionLow:  h.VersionLow,
		VersionHigh: h.VersionHigh,
		Software:    truncate(h.Software, MaxSoftware),
		Tip:         h.Tip,
		Base:        h.Base,
		Clock:       h.Clock.UnixNano(),
		Instance:    h.Instance,
		Started:     h.Started.UnixNano(),
	}
}

func decodeHello(b []byte) (ControlMessage, error) {
	var m wirepb.Hello
	if err := unmarshal(b, helloRules, &m); err != nil {
		return nil, fmt.Errorf("hello: %w", err)
	}
	if len(m.Genesis) != len(block.ID{}) {
		return nil, fmt.Errorf("hello: %w: genesis of %d bytes, want 32", ErrMalformed, len(m.Genesis))
	}
	if m.VersionLow == 0 || m.VersionLow > m.VersionHigh {
		return nil, fmt.Errorf("hello: %w: versions %d to %d", ErrMalformed, m.VersionLow, m.VersionHigh)
	}
	return Hello{
		Genesis:     block.ID(m.Genesis),
		VersionLow:  m.VersionLow,
		VersionHigh: m.VersionHigh,
		Software:    m.Software,
		Tip:         m.Tip,
		Base:        m.Base,
		Clock:       time.Unix(0, m.Clock),
		Instance:    m.Instance,
		Started:     time.Unix(0, m.Started),
	}, nil
}

func decodeKeepalive(b []byte) (ControlMessage, error) {
	var m wirepb.Keepalive
	if err := unmarshal(b, keepaliveRules, &m); err != nil {
		return nil, fmt.Errorf("keepalive: %w", err)
	}
	return Keepalive{timeOf(m.SenderClock), timeOf(m.ReceiverClock)}, nil
}

// nanoOf returns the nanoseconds from 1970 to t, or 0 for the zero time.
func nanoOf(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

// timeOf is the inverse of nanoOf.
func timeOf(nano int64) time.Time {
	if nano == 0 {
		return time.Time{}
	}
	return time.Unix(0, nano)
}

func (g Goodbye) proto() *wirepb.Goodbye {
	m := &wirepb.Goodbye{Code: uint32(g.Code), Text: truncate(g.Text, MaxText)}
	if g.Rival != nil {
		m.Rival = marshal(g.Rival.proto())
	}
	return m
}

func decodeGoodbye(b []byte) (ControlMessage, error) {
	var m wirepb.Goodbye
	if err := unmarshal(b, goodbyeRules, &m); err != nil {
		return nil, fmt.Errorf("goodbye: %w", err)
	}
	g := Goodbye{Code: Code(m.Code), Text: m.Text}
	if len(m.Rival) > 0 {
		rival, err := decodeProbeReply(m.Rival)
		if err != nil {
			return nil, fmt.Errorf("goodbye: %w", err)
		}
		g.Rival = &rival
	}
	return g, nil
}

// unmarshal decodes b into m, if Scan accepts it.
func unmarshal(b []byte, rules []FieldRule, m proto.Message) error {
	if err := Scan(b, rules); err != nil {
		return err
	}
	if err := proto.Unmarshal(b, m); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return nil
}
