package malicious

import (
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/dissemination/message/messagepb"
	"grapevine/p2p"
	"grapevine/p2p/membership"
	"grapevine/p2p/membership/memberpb"
	"grapevine/p2p/wire"
	"grapevine/p2p/wire/wirepb"
)

// envelopes has the message that a frame of each lane contains. The lanes for shards carry that of wire.Bodies.
var envelopes = map[wire.Lane]proto.Message{
	wire.Control: &wirepb.Control{},
	wire.Blocks:  &messagepb.Blocks{},
	wire.Bodies:  &messagepb.Bodies{},
	wire.Catchup: &messagepb.Catchup{},
	wire.Txs:     &messagepb.Pool{},
}

// The types that need more than their descriptors.
const (
	membershipType = "Control.membership" // contains a memberpb.Message, whose types count in its place
	orderingType   = "Blocks.ordering"    // contains a bftMessage, a raftMessage or a raftSignature
	evidenceType   = "Blocks.evidence"    // contains one of the kinds that chain.Evidence lists
	txsType        = "Pool.txs"           // may also be gossiped
)

// The message types, such as "Blocks.seal", are the members of every oneof in the .proto files.
var (
	fieldCounts  = countFields()
	messageTypes = slices.Sorted(maps.Keys(fieldCounts))
)

// countFields returns the number of fields of each message type.
func countFields() map[string]int {
	counts := map[string]int{}
	for _, m := range []proto.Message{&wirepb.Control{}, &messagepb.Blocks{}, &memberpb.Message{}} {
		inFile := m.ProtoReflect().Descriptor().ParentFile().Messages()
		for i := range inFile.Len() {
			for k := range inFile.Get(i).Fields().Len() {
				switch f := inFile.Get(i).Fields().Get(k); {
				case f.ContainingOneof() == nil || nameOf(f) == membershipType:
				case f.Message() == nil:
					counts[nameOf(f)] = 1
				default:
					counts[nameOf(f)] = f.Message().Fields().Len()
				}
			}
		}
	}
	return counts
}

func nameOf(f protoreflect.FieldDescriptor) string {
	return string(f.Parent().Name()) + "." + string(f.Name())
}

// frame is an encoded message.
type frame struct {
	lane wire.Lane
	data []byte
}

// decoded is a message whose fields can be changed.
type decoded struct {
	lane     wire.Lane
	envelope protoreflect.Message
	chosen   protoreflect.FieldDescriptor // the member of the envelope's oneof
}

// decode decodes a well-formed frame.
func (f frame) decode() decoded {
	unmarshal := func(like proto.Message, data []byte) decoded {
		m := like.ProtoReflect().New()
		if err := proto.Unmarshal(data, m.Interface()); err != nil {
			panic(fmt.Sprintf("a message of the lane %s: %v", f.lane, err))
		}
		return decoded{f.lane, m, m.WhichOneof(m.Descriptor().Oneofs().Get(0))}
	}
	lane := f.lane
	if lane >= wire.Shards {
		lane = wire.Bodies
	}
	d := unmarshal(envelopes[lane], f.data)
	if d.name() == membershipType {
		return unmarshal(&memberpb.Message{}, d.envelope.Get(d.chosen).Bytes())
	}
	return d
}

func (d decoded) name() string { return nameOf(d.chosen) }

// encode returns the frame of a message. The error means that a string is not UTF-8.
func (d decoded) encode() (frame, error) {
	data, err := proto.Marshal(d.envelope.Interface())
	if _, ok := d.envelope.Interface().(*memberpb.Message); ok {
		data = wire.EncodeControl(wire.Membership(data))
	}
	return frame{d.lane, data}, err
}

// shape distinguishes the uses of a type, such as a request from its reply, or an append from a heartbeat.
func (d decoded) shape() (shape uint64) {
	value := d.envelope.Get(d.chosen)
	if d.chosen.Message() == nil {
		if data := value.Bytes(); d.name() == orderingType && isBFT(data) {
			return 1<<32 | uint64(data[1]) | uint64(len(data)/len(block.Signature{}))<<8
		}
		if data := value.Bytes(); d.name() == orderingType && len(data) > raftKindOffset {
			return uint64(data[raftKindOffset]) | uint64(len(data)/block.SignedHeaderSize)<<8
		}
		if data := value.Bytes(); d.name() == evidenceType && len(data) > 1 {
			return uint64(data[1]) // the kind
		}
		return 0
	}
	for f := range value.Message().Range {
		shape |= 1 << f.Number()
	}
	return shape
}

// wellFormed reports whether the decoders accept a frame. What they refuse is the subject of their fuzz tests.
func (f frame) wellFormed(w *world) bool {
	limits := w.limits
	if len(f.data) > p2p.MaxMessage(f.lane, limits) {
		return false
	}
	if f.lane == wire.Control {
		m, err := wire.DecodeControl(f.data)
		if inner, ok := m.(wire.Membership); ok && err == nil {
			_, err = membership.Decode(inner)
		}
		return err == nil
	}
	m, err := message.Decoder{Limits: limits}.Decode(f.lane, f.data)
	if inner, ok := m.(*message.Ordering); ok && err == nil {
		err = w.decodeOrdering(inner.Data)
	}
	return err == nil
}
