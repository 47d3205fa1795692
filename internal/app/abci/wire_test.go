package abci

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// The tests write and read messages with the functions of this file, and not with package abcipb, so that they notice
// a wrong number in abci.proto.

// The numbers of ABCI's fields that the tests use by name.
const (
	infoHeight      = 4
	infoHash        = 5
	checkedTx       = 1
	queryData       = 1
	blockTx         = 1
	blockHeight     = 5
	proposalStatus  = 1
	finalizedResult = 2
	finalizedHash   = 5
	resultCode      = 1
	txData          = 2
	answerData      = 7
)

// proposalAccepted is a value of proposalStatus.
const proposalAccepted = 1

func (m message) bytes(n protowire.Number, v []byte) message {
	return protowire.AppendBytes(protowire.AppendTag(m, n, protowire.BytesType), v)
}

func (m message) text(n protowire.Number, v string) message {
	return protowire.AppendString(protowire.AppendTag(m, n, protowire.BytesType), v)
}

func (m message) number(n protowire.Number, v uint64) message {
	return protowire.AppendVarint(protowire.AppendTag(m, n, protowire.VarintType), v)
}

// field is a decoded field: a varint in number, or a length-delimited one in bytes.
type field struct {
	id     protowire.Number
	number uint64
	bytes  []byte // a part of the message
}

// each calls visit for the message's fields, until it returns an error. Fields of other wire types are skipped.
func (m message) each(visit func(field) error) error {
	for len(m) > 0 {
		id, kind, n := protowire.ConsumeField(m)
		if n < 0 {
			return fmt.Errorf("malformed protobuf: %v", protowire.ParseError(n))
		}
		_, _, tag := protowire.ConsumeTag(m)
		f, value := field{id: id}, m[tag:n]
		m = m[n:]
		switch kind {
		case protowire.VarintType:
			f.number, _ = protowire.ConsumeVarint(value)
		case protowire.BytesType:
			f.bytes, _ = protowire.ConsumeBytes(value)
		default:
			continue
		}
		if err := visit(f); err != nil {
			return err
		}
	}
	return nil
}

// lastField returns the value of a field that is not repeated.
func lastField(m message, id protowire.Number) (last field, err error) {
	err = m.each(func(f field) error {
		if f.id == id {
			last = f
		}
		return nil
	})
	return last, err
}

// nested returns the field at a path of field numbers, or the zero value.
func nested(m message, path ...protowire.Number) (f field) {
	for _, id := range path {
		f, _ = lastField(m, id)
		m = f.bytes
	}
	return f
}
