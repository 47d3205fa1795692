// Package codec encodes and decodes the messages of the API's service, in JSON and in binary
// protobuf. Before it decodes a request, it checks the number of elements, and so limits the memory of
// the decoded request.
//
// This package is for clients that need the JSON form of the API.
package codec

import (
	"bytes"
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// JSON encodes messages like package protojson, with the field names of the .proto file and with zero
// values. But it writes 64-bit integers as numbers, and not as strings. It accepts both forms. It returns
// an error for unknown fields, so that a misspelled field is not silently ignored.
type JSON struct{}

// Name implements connect.Codec.
func (JSON) Name() string { return "json" }

// Marshal implements connect.Codec. Its output has no white space between tokens, so a message is
// one line.
func (JSON) Marshal(m any) ([]byte, error) {
	msg, err := asMessage(m)
	if err != nil {
		return nil, err
	}
	// The buffer usually has sufficient capacity, since growing it would allocate several times the size of a
	// large answer.
	buf := make([]byte, 0, proto.Size(msg)*3/2+1024)
	in, err := protojson.MarshalOptions{UseProtoNames: true, EmitDefaultValues: true}.MarshalAppend(buf, msg)
	if err != nil {
		return nil, err
	}
	r := rewriter{in: in, out: in[:0]}
	r.message(msg.ProtoReflect().Descriptor())
	return r.out, nil
}

// Line returns a message of the service as JSON in one line.
func Line(m proto.Message) ([]byte, error) { return JSON{}.Marshal(m) }

// MaxTxs is the maximum number of transactions in one request.
const MaxTxs = 10_000

// maxCommas is the maximum number of commas in a request in JSON. It limits the elements of a list before they
// are decoded, since neither base64 nor hexadecimal digits contain commas.
const maxCommas = MaxTxs + 16

// Unmarshal implements connect.Codec. It decodes empty data as an empty object.
func (JSON) Unmarshal(data []byte, m any) error {
	msg, err := asMessage(m)
	if err != nil {
		return err
	}
	if len(data) == 0 {
		proto.Reset(msg)
		return nil
	}
	if n := bytes.Count(data, []byte(",")); n > maxCommas {
		return fmt.Errorf("%d commas: want at most %d transactions in a request", n, MaxTxs)
	}
	return protojson.Unmarshal(data, msg)
}

// Proto is the binary codec. It counts the elements of a request before it decodes them, since a
// decoded list of empty transactions takes twelve times as much memory as the encoded list.
type Proto struct{}

// Name implements connect.Codec.
func (Proto) Name() string { return "proto" }

// Marshal implements connect.Codec.
func (Proto) Marshal(m any) ([]byte, error) {
	msg, err := asMessage(m)
	if err != nil {
		return nil, err
	}
	return proto.Marshal(msg)
}

// Unmarshal implements connect.Codec.
func (Proto) Unmarshal(data []byte, m any) error {
	msg, err := asMessage(m)
	if err != nil {
		return err
	}
	if strings.HasSuffix(string(msg.ProtoReflect().Descriptor().Name()), "Request") {
		if n := countFields(data); n > MaxTxs {
			return fmt.Errorf("%d transactions or other elements: want at most %d in a request", n, MaxTxs)
		}
	}
	return proto.Unmarshal(data, msg)
}

// countFields returns the number of fields in an encoded message before the first malformed field. It skips integers, of which no
// request has a list.
func countFields(data []byte) int {
	n := 0
	for len(data) > 0 {
		_, wireType, size := protowire.ConsumeField(data)
		if size < 0 {
			return n
		}
		if wireType != protowire.VarintType {
			n++
		}
		data = data[size:]
	}
	return n
}

func asMessage(m any) (proto.Message, error) {
	msg, ok := m.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%T is not a protobuf message", m)
	}
	return msg, nil
}

// rewriter copies valid JSON from protojson, without the quotes of 64-bit integers and without white
// space between tokens. The output is never longer than the input, so that both can share a buffer. The
// rewriter finds the 64-bit integers by the message's descriptor. Without a descriptor it keeps all
// quotes. All methods copy from in to out, and remove the copied bytes from in.
type rewriter struct {
	in, out []byte
}

// peek skips white space and returns the next byte.
func (r *rewriter) peek() byte {
	r.in = bytes.TrimLeft(r.in, " \t\r\n")
	return r.in[0]
}

// take copies the next n bytes.
func (r *rewriter) take(n int) {
	r.out, r.in = append(r.out, r.in[:n]...), r.in[n:]
}

// list copies an object or an array. The function copyItem copies one element.
func (r *rewriter) list(copyItem func()) {
	r.peek()
	r.take(1)
	for {
		switch r.peek() {
		case '}', ']':
			r.take(1)
			return
		case ',':
			r.take(1)
		default:
			copyItem()
		}
	}
}

// key copies a key and its colon, and returns the key.
func (r *rewriter) key() string {
	r.peek()
	n := stringLen(r.in)
	key := string(r.in[1 : n-1])
	r.take(n)
	r.peek()
	r.take(1)
	return key
}

// message copies a message with the descriptor d. If d is nil, the type of the message is unknown.
func (r *rewriter) message(d protoreflect.MessageDescriptor) {
	if d != nil && d.FullName().Parent() == "google.protobuf" {
		d = nil // well-known types have special forms in JSON
	}
	if r.peek() != '{' {
		r.value(nil)
		return
	}
	r.list(func() {
		key := r.key()
		if d == nil {
			r.value(nil)
			return
		}
		r.field(d.Fields().ByTextName(key))
	})
}

// field copies the value of field f, which may be a map or a list.
func (r *rewriter) field(f protoreflect.FieldDescriptor) {
	switch {
	case f == nil:
		r.value(nil)
	case f.IsMap():
		r.list(func() { r.key(); r.value(f.MapValue()) })
	case f.IsList():
		r.list(func() { r.value(f) })
	default:
		r.value(f)
	}
}

// value copies a single value of field f. If f is nil, the type of the value is unknown.
func (r *rewriter) value(f protoreflect.FieldDescriptor) {
	switch c := r.peek(); {
	case f != nil && f.Message() != nil:
		r.message(f.Message())
	case c == '{':
		r.message(nil)
	case c == '[':
		r.list(func() { r.value(nil) })
	case c != '"': // a number, true, false or null
		if n := bytes.IndexAny(r.in, ",]} \t\r\n"); n >= 0 {
			r.take(n)
		} else {
			r.take(len(r.in))
		}
	case f != nil && is64bit(f.Kind()): // copy the digits without the quotes
		n := stringLen(r.in)
		r.out, r.in = append(r.out, r.in[1:n-1]...), r.in[n:]
	default:
		r.take(stringLen(r.in))
	}
}

func is64bit(k protoreflect.Kind) bool {
	switch k {
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind,
		protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return true
	}
	return false
}

// stringLen returns the length of the JSON string at the start of b, including its quotes.
func stringLen(b []byte) int {
	for i := 1; ; i++ {
		switch b[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
}
