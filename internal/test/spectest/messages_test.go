package spectest

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/dissemination/message/messagepb"
	"grapevine/genesis"
	"grapevine/internal/app/exchange"
	"grapevine/internal/app/exchange/exchangepb"
	"grapevine/internal/p2p/reach"
	"grapevine/internal/p2p/reach/reachpb"
	"grapevine/internal/test/testkit"
	"grapevine/p2p"
	"grapevine/p2p/membership"
	"grapevine/p2p/membership/memberpb"
	"grapevine/p2p/wire"
	"grapevine/p2p/wire/wirepb"
)

// decoder returns the error of the code that decodes a message.
type decoder func([]byte) error

func laneDecoder(lane wire.Lane) decoder {
	return func(b []byte) error {
		_, err := message.Decoder{Limits: genesis.MaxLimits()}.Decode(lane, b)
		return err
	}
}

// envelopeDecoders has the decoder of each envelope, by its name.
var envelopeDecoders = map[protoreflect.Name]decoder{
	"Control": func(b []byte) error { _, err := wire.DecodeControl(b); return err },
	"Message": func(b []byte) error { _, err := membership.Decode(b); return err },
	"Inquiry": func(b []byte) error { _, err := reach.DecodeInquiry(b); return err },
	"Finding": func(b []byte) error { _, err := reach.DecodeFinding(b); return err },
	"Blocks":  laneDecoder(wire.Blocks), "Bodies": laneDecoder(wire.Bodies), "Catchup": laneDecoder(wire.Catchup), "Pool": laneDecoder(wire.Txs),

	"StateRequest": func(b []byte) error { _, err := exchange.ReadRequest(inFrames(b)); return err },
	"StateAnswer":  func(b []byte) error { _, err := exchange.ReadAnswer(inFrames(b)); return err },
	"StateOffer":   func(b []byte) error { _, err := exchange.ReadAnswer(inFrames(oneOfferFollows, b)); return err },
}

var oneOfferFollows = protowire.AppendVarint(protowire.AppendTag(nil, 4, protowire.VarintType), 1)

func inFrames(messages ...[]byte) io.Reader {
	var stream bytes.Buffer
	for _, m := range messages {
		_ = wire.NewWriter(&stream).Write(m) // a buffer does not fail
	}
	return &stream
}

// messageTypes returns all types of messages between peers.
func messageTypes() (all []protoreflect.MessageDescriptor) {
	for _, m := range []protoreflect.ProtoMessage{&wirepb.Control{}, &memberpb.Message{}, &messagepb.Blocks{}, &reachpb.Inquiry{}, &exchangepb.StateRequest{}} {
		list := m.ProtoReflect().Descriptor().ParentFile().Messages()
		for i := range list.Len() {
			all = append(all, list.Get(i))
		}
	}
	return all
}

func appendBytesField(n protowire.Number, content []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, n, protowire.BytesType), content)
}

// decoderOf returns a decoder that puts a message of a type into its envelope.
func decoderOf(m protoreflect.MessageDescriptor) decoder {
	if decode := envelopeDecoders[m.Name()]; decode != nil {
		return decode
	}
	for _, envelope := range messageTypes() {
		for i := range envelope.Fields().Len() {
			if f := envelope.Fields().Get(i); f.Message() == m {
				return func(b []byte) error { return decoderOf(envelope)(appendBytesField(f.Number(), b)) }
			}
		}
	}
	panic("no envelope has " + m.FullName())
}

func typeOf(f protoreflect.FieldDescriptor) string {
	switch {
	case f.Message() != nil:
		return string(f.Message().Name())
	case f.IsList():
		return "repeated " + f.Kind().String()
	}
	return f.Kind().String()
}

var statedCap = regexp.MustCompile(`want at most (\d+)$`)

// capOf returns the cap that a decoder names when a field is too large, or "" if the field has only that of its type. For a field with a size, it tries
// one byte more than the specified cap.
func capOf(decode decoder, f protoreflect.FieldDescriptor, specified int64) string {
	var tooLarge []byte
	switch typeOf(f) {
	case "bool", "fixed32", "fixed64", "sfixed64":
		return ""
	case "uint32", "uint64", "int64":
		tooLarge = protowire.AppendVarint(protowire.AppendTag(nil, f.Number(), protowire.VarintType), math.MaxUint64)
	default:
		if specified == 0 && f.Message() == nil {
			return "missing"
		}
		tooLarge = appendBytesField(f.Number(), make([]byte, specified+1))
	}
	m := statedCap.FindStringSubmatch(fmt.Sprint(decode(tooLarge)))
	if m == nil || m[1] == strconv.Itoa(math.MaxUint32) {
		return ""
	}
	return m[1]
}

// wrongTable returns a complaint for each difference between a type of message and its table in a text.
func wrongTable(text string, m protoreflect.MessageDescriptor) (complaints []string) {
	body, found := section(text, "`"+string(m.Name())+"`")
	rows := firstTable(body)
	if !found || len(rows) != m.Fields().Len() {
		return []string{fmt.Sprintf("want a heading `%s`, and a table of its %d fields", m.Name(), m.Fields().Len())}
	}
	for i, row := range rows {
		var limit int64
		if row[3] != "" {
			limit = testkit.Must(parseNumber(row[3]))
			row[3] = strconv.FormatInt(limit, 10)
		}
		f := m.Fields().Get(i)
		got, want := strings.Join(row[:4], " | "), fmt.Sprintf("%d | %s | %s | %s", f.Number(), f.Name(), typeOf(f), capOf(decoderOf(m), f, limit))
		if got != want {
			complaints = append(complaints, fmt.Sprintf("%s has the row %q, and the code %q", m.Name(), got, want))
		}
	}
	return complaints
}

func TestMessages(t *testing.T) {
	var all strings.Builder
	for _, text := range readPages() {
		all.WriteString(text)
	}
	for _, m := range messageTypes() {
		for _, complaint := range wrongTable(all.String(), m) {
			t.Errorf("docs/spec: %s", complaint)
		}
	}
}

func TestWrongTablesAreFound(t *testing.T) {
	const head = "### `Routes`\n\n| no. |\n| --- |\n"
	for text, want := range map[string]int{
		head + "| 1 | `list` | bytes | 576 | |\n": 0, "### `Route`\n": 1, head: 1,
		head + "| 2 | `list` | bytes | 576 | |\n": 1, head + "| 1 | `hops` | bytes | 576 | |\n": 1, head + "| 1 | `list` | string | 576 | |\n": 1,
		head + "| 1 | `list` | bytes | 575 | |\n": 1, head + "| 1 | `list` | bytes | 577 | |\n": 1, head + "| 1 | `list` | bytes | | |\n": 1,
	} {
		if got := wrongTable(text, (&messagepb.Routes{}).ProtoReflect().Descriptor()); len(got) != want {
			t.Errorf("%q: %q, want %d complaints", text, got, want)
		}
	}
}

func TestLanes(t *testing.T) {
	body, _ := section(readPages()["transport.md"], "Lanes")
	rows := firstTable(body)
	if len(rows) != int(wire.Shards)+1 {
		t.Fatalf("docs/spec/transport.md has %d rows of lanes, want %d", len(rows), wire.Shards+1)
	}
	suffix := func(lane wire.Lane) string {
		return strings.TrimPrefix(p2p.ProtocolID(block.ID{}, lane), "/grapevine/0000000000000000/")
	}
	for i, row := range rows {
		lane := wire.Lane(i)
		want, size := suffix(lane), p2p.MaxMessage(lane, genesis.MaxLimits())
		if lane == wire.Shards {
			want += "` to `" + suffix(wire.NumLanes-1)
		}
		if row[0] != want || testkit.Must(parseNumber(row[2])) != int64(size) {
			t.Errorf("docs/spec/transport.md has the lane %s with %s bytes, want %s with %d", row[0], row[2], want, size)
		}
	}
}
