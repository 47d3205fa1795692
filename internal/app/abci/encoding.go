package abci

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"grapevine/internal/app/abci/abcipb"
)

// message is an encoded protobuf message.
type message []byte

var errMalformed = errors.New("malformed protobuf")

// encode encodes a message of package abcipb.
func encode(m proto.Message) message { return appendEncoded(nil, m) }

// appendEncoded appends the fields of m to an encoded message of the same type.
func appendEncoded(to message, m proto.Message) message {
	to, err := proto.MarshalOptions{}.MarshalAppend(to, m)
	if err != nil {
		panic(err) // abci.proto has no required field, and allows invalid UTF-8
	}
	return to
}

// The repeated fields that are read one element at a time. An element may take two bytes in a message and many times
// as much in memory, so maxMessage would not bound a decoded list.
var (
	blockTxsField     = fieldNumber(&abcipb.BlockRequest{}, "txs")
	blockResultsField = fieldNumber(&abcipb.FinalizeBlockResponse{}, "results")
	blockEventsField  = fieldNumber(&abcipb.FinalizeBlockResponse{}, "events")
	txEventsField     = fieldNumber(&abcipb.TxResult{}, "events")
	detailEventsField = fieldNumber(&abcipb.Details{}, "events")
)

func fieldNumber(m proto.Message, name protoreflect.Name) protowire.Number {
	return m.ProtoReflect().Descriptor().Fields().ByName(name).Number()
}

// decode adds the fields of m to a message of package abcipb. It ignores those that abci.proto does not declare.
func decode(m message, into proto.Message) error {
	if len(m) == 0 {
		return nil
	}
	options := proto.UnmarshalOptions{Merge: true, DiscardUnknown: true}
	if err := options.Unmarshal(m, into); err != nil {
		return malformed(err)
	}
	return nil
}

// decodeExcept is like decode, but skips some repeated fields. The caller reads those with elements.
func decodeExcept(m message, into proto.Message, skipped ...protowire.Number) error {
	start := 0 // of the fields that are neither decoded nor skipped yet
	for offset := 0; offset < len(m); {
		number, _, size := protowire.ConsumeField(m[offset:])
		if size < 0 {
			break // decode reports it
		}
		if slices.Contains(skipped, number) {
			if err := decode(m[start:offset], into); err != nil {
				return err
			}
			start = offset + size
		}
		offset += size
	}
	return decode(m[start:], into)
}

// elements yields the elements of a repeated field as parts of m. It stops where m is malformed.
func elements(m message, field protowire.Number) iter.Seq[message] {
	return func(yield func(message) bool) {
		for rest := m; len(rest) > 0; {
			number, value, after, err := cutField(rest)
			if err != nil {
				return
			}
			if number == field && !yield(value) {
				return
			}
			rest = after
		}
	}
}

// cutField splits the first field off a message. Its value is nil unless it is length-delimited.
func cutField(m message) (number protowire.Number, value, rest message, err error) {
	number, wireType, size := protowire.ConsumeField(m)
	if size < 0 {
		return 0, nil, nil, malformed(protowire.ParseError(size))
	}
	if wireType == protowire.BytesType {
		_, _, tagSize := protowire.ConsumeTag(m)
		value, _ = protowire.ConsumeBytes(m[tagSize:])
	}
	return number, value, m[size:], nil
}

// malformed does not wrap the cause: that may be io.ErrUnexpectedEOF, which would look like a closed connection.
func malformed(cause error) error { return fmt.Errorf("%w: %v", errMalformed, cause) }

// appendField appends a length-delimited field whose value is already encoded.
func appendField(to message, number protowire.Number, value []byte) message {
	to = protowire.AppendTag(to, number, protowire.BytesType)
	return protowire.AppendBytes(to, value)
}

// fieldSize returns how many bytes appendField appends.
func fieldSize(number protowire.Number, value []byte) int {
	return protowire.SizeTag(number) + protowire.SizeBytes(len(value))
}
