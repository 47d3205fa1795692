package testapp

import "google.golang.org/protobuf/encoding/protowire"

// WithGas returns a payload that states a gas limit as a transaction of the Cosmos SDK does.
func WithGas(limit uint64) []byte {
	inSecondField := func(message []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(nil, 2, protowire.BytesType), message)
	}
	fee := protowire.AppendVarint(protowire.AppendTag(nil, 2, protowire.VarintType), limit)
	return inSecondField(inSecondField(fee))
}
