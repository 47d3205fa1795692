package certificate

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"grapevine/block"
)

// The limits of a chunk and of an encoded manifest, in bytes.
const (
	MaxChunk    = 16 << 20
	MaxManifest = 16 << 20
)

const manifestVersion = 1

// Manifest describes every byte of a snapshot.
type Manifest struct {
	State State
	// Descriptor is what an ABCI application needs besides the chunks. It is empty for the stream of an app.Snapshotter.
	Descriptor []byte
	Chunks     []Chunk
}

// Chunk identifies a part of a snapshot.
type Chunk struct {
	Size uint32
	Hash block.ID
}

// ChunkOf returns the manifest's entry for the bytes of a chunk.
func ChunkOf(data []byte) Chunk { return Chunk{uint32(len(data)), sha256.Sum256(data)} }

// Size returns the size of all chunks together.
func (m *Manifest) Size() (total int64) {
	for _, c := range m.Chunks {
		total += int64(c.Size)
	}
	return total
}

// Hash returns the hash that names the snapshot.
func (m *Manifest) Hash() block.ID { return sha256.Sum256(m.Bytes()) }

// Bytes returns the canonical encoding.
func (m *Manifest) Bytes() []byte {
	raw := m.State.appendTo([]byte{manifestVersion})
	raw = binary.BigEndian.AppendUint32(raw, uint32(len(m.Descriptor)))
	raw = append(raw, m.Descriptor...)

	raw = binary.BigEndian.AppendUint32(raw, uint32(len(m.Chunks)))
	for _, c := range m.Chunks {
		raw = binary.BigEndian.AppendUint32(raw, c.Size)
		raw = append(raw, c.Hash[:]...)
	}
	return raw
}

// DecodeManifest decodes a manifest from all of raw.
func DecodeManifest(raw []byte) (*Manifest, error) {
	if len(raw) > 0 && raw[0] != manifestVersion {
		return nil, fmt.Errorf("%w manifest version %d: this software reads version %d", block.ErrUnsupported, raw[0], manifestVersion)
	}
	if len(raw) > MaxManifest {
		return nil, fmt.Errorf("%w manifest: %d bytes, want at most %d", block.ErrMalformed, len(raw), MaxManifest)
	}

	d := decoder{rest: raw}
	d.take(1)
	m := &Manifest{State: d.state()}
	m.Descriptor = bytes.Clone(d.take(d.number(4)))

	for left := d.number(4); left > 0 && d.err == nil; left-- {
		chunk := Chunk{Size: uint32(d.number(4)), Hash: d.id()}
		if chunk.Size > MaxChunk {
			d.fail(fmt.Errorf("chunk %d has %d bytes: want at most %d", len(m.Chunks), chunk.Size, MaxChunk))
		}
		m.Chunks = append(m.Chunks, chunk)
	}

	if err := d.end("manifest"); err != nil {
		return nil, err
	}
	return m, nil
}
