package abci

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"grapevine/internal/app/abci/abcipb"
	"grapevine/internal/app/transfer"
)

// Chunks bypass the protobuf library, which would allocate a copy of each.
var (
	loadedChunkField  = fieldNumber(&abcipb.LoadSnapshotChunkResponse{}, "chunk")
	appliedChunkField = fieldNumber(&abcipb.ApplySnapshotChunkRequest{}, "chunk")
)

// chunkOverhead is more than the bytes that a call adds to its chunk.
const chunkOverhead = 64

// newChunkBuffer returns memory for a call with a chunk of a stream.
func newChunkBuffer() []byte { return make([]byte, 0, transfer.ChunkSize+chunkOverhead) }

// appendChunkHeader appends all of a frame but its end, which is the bytes of a chunk.
func appendChunkHeader(to []byte, kind protowire.Number, others proto.Message, field protowire.Number, chunk []byte) []byte {
	fields := encode(others)
	bodySize := len(fields) + fieldSize(field, chunk)

	to = protowire.AppendVarint(to, uint64(protowire.SizeTag(kind)+protowire.SizeBytes(bodySize)))
	to = protowire.AppendTag(to, kind, protowire.BytesType)
	to = protowire.AppendVarint(to, uint64(bodySize))
	to = append(to, fields...)
	to = protowire.AppendTag(to, field, protowire.BytesType)
	return protowire.AppendVarint(to, uint64(len(chunk)))
}

// decodeChunk returns a message's chunk as a part of it, and decodes the other fields.
func decodeChunk(m message, others proto.Message, field protowire.Number) (chunk []byte, _ error) {
	for value := range elements(m, field) {
		chunk = value
	}
	return chunk, decodeExcept(m, others, field)
}
