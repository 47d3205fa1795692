// Package gas reads the gas limit that a transaction of the Cosmos SDK states in its own signed bytes. So every orderer
// knows it without asking an application.
//
// This package is for contributors.
package gas

import (
	"math"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/block"
)

// The numbers of the fields on the path to the gas limit, in the package cosmos.tx.v1beta1.
const (
	txAuthInfo  = 2
	authInfoFee = 2
	feeGasLimit = 2
)

// maxFields bounds the work for one transaction. The SDK's clients write a few fields, and one more for each signer.
const maxFields = 1024

// Limit returns the gas limit of a transaction, or 0 if its payload is not a transaction of the Cosmos SDK. A payload
// with too many fields has the highest possible limit, so that padding cannot hide the true one.
func Limit(t *block.Tx) uint64 {
	if t.Kind != block.KindPayload {
		return 0
	}

	var r reader
	limit := r.gasLimit(r.authInfo(t.Payload))
	switch {
	case r.fields > maxFields:
		return math.MaxUint64
	case r.isMalformed:
		return 0
	}
	return limit
}

// reader reads the nested messages of one transaction. As in the SDK's decoder, the last of repeated values counts.
type reader struct {
	fields      int // read so far
	isMalformed bool
}

func (r *reader) authInfo(tx []byte) (authInfo []byte) {
	for len(tx) > 0 {
		f := r.next(&tx)
		if f.number > txAuthInfo { // the SDK requires ascending numbers here (ADR 027)
			break
		}
		if f.number == txAuthInfo {
			authInfo = f.bytes
		}
	}
	return authInfo
}

func (r *reader) gasLimit(authInfo []byte) (limit uint64) {
	for len(authInfo) > 0 {
		fee := r.next(&authInfo)
		for fee.number == authInfoFee && len(fee.bytes) > 0 {
			f := r.next(&fee.bytes)
			if f.number == feeGasLimit {
				limit = f.varint
			}
		}
	}
	return limit
}

// field is a field of a protobuf message.
type field struct {
	number protowire.Number
	varint uint64
	bytes  []byte
}

// next removes the first field from a message, and returns it. If it cannot, it empties the message.
func (r *reader) next(message *[]byte) field {
	r.fields++
	f, size := decodeField(*message)
	if size < 0 || r.fields > maxFields {
		r.isMalformed = true
		*message = nil
		return field{}
	}

	*message = (*message)[size:]
	return f
}

// decodeField returns the first field of a message and its size, which is negative after an error.
func decodeField(message []byte) (f field, size int) {
	number, kind, tagSize := protowire.ConsumeTag(message)
	if tagSize < 0 {
		return f, -1
	}

	f.number = number
	switch kind {
	case protowire.VarintType:
		f.varint, size = protowire.ConsumeVarint(message[tagSize:])
	case protowire.BytesType:
		f.bytes, size = protowire.ConsumeBytes(message[tagSize:])
	default: // these messages have no other types, and the SDK refuses unknown fields in them
		size = -1
	}
	if size < 0 {
		return f, -1
	}
	return f, tagSize + size
}
