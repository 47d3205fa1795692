package message

import (
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/block"
	"grapevine/p2p/wire"
)

// Size returns the size of a message after encoding and framing. Size uses only counts and sizes, so that the attached
// fields may be missing.
func Size(m Message) int { return wire.FramedSize(sizeInOneof(m.size())) }

func (m *Announce) size() int {
	return sizeOfBytes(m.Block.HeaderBytes) + sizeOfBytes(m.idListBytes()) + sizeOfNumber(uint64(m.Hop)) +
		sizeOfBool(m.Complete) + sizeOfBool(m.Pulled) + sizeOfBytes(len(packIndexes(m.PrefillIndexes))) + sizeOfBytes(sum(m.PrefillSizes)) + sizeOfNumber(uint64(m.PlannedShards)) + sizeOfBytes(hashSize*m.capLen())
}

// idListBytes returns the size of the included list of short IDs.
func (m *Announce) idListBytes() int {
	if m.HasIDList {
		return m.Block.IDListBytes
	}
	return 0
}

// capLen returns the number of hashes of the included Merkle cap.
func (m *Announce) capLen() int {
	if m.HasIDList {
		return 0
	}
	return m.Block.BodyCode.CapLen()
}

func (m *Pull) size() int {
	return sizeOfNumber(m.Tip) + sizeOfBytes(hashSize*len(m.Known)) + sizeOfNumber(m.Upto) + sizeOfBool(m.Headers)
}

func (m *Tip) size() int { return sizeOfNumber(m.Height) }

func (m *Evidence) size() int { return len(m.Proof) }

func (m *Ordering) size() int { return len(m.Data) }

func (m *Seal) size() int {
	return sizeOfBytes(hashSize) + sizeOfNumber(m.Height) + sizeOfBytes(block.SealSize(m.Signatures))
}

func (m *Observe) size() int {
	return sizeOfFixed64(m.Observer) + sizeOfNumber(uint64(m.Round)) + sizeOfNumber(uint64(m.Hop)) + sizeOfBool(m.End) + sizeOfFixed64(m.Key) + sizeOfBytes(hashSize*len(m.Txs))
}

func (m *Arrivals) size() int {
	return sizeOfFixed64(m.Observer) + sizeOfBytes(len(packArrivals(m.List))) + sizeOfBytes(len(packPooled(m.Pooled))) +
		sizeOfBytes(len(packDetails(m.List)))
}

func (m *Fetch) size() int {
	return sizeOfFixed32(m.RequestID) + sizeOfBytes(hashSize) + sizeOfBytes(len(packIndexes(m.Indexes))) + sizeOfNumber(uint64(m.Wait/time.Millisecond))
}

func (m *FetchReply) size() int {
	return sizeOfFixed32(m.RequestID) + sizeOfBytes(hashSize) + sizeOfBytes(len(packIndexes(m.Indexes))) + sizeOfBytes(sum(m.Sizes)) +
		sizeOfBytes(hashSize*len(m.IDs)) + sizeOfNumber(uint64(m.FirstID)) + sizeOfBool(m.Refused)
}

func (m *Shards) size() int {
	return sizeOfFixed64(m.ShortBlockID) + sizeOfBool(m.Part == PartBody) + sizeOfNumber(uint64(m.Span.First)) + sizeOfNumber(uint64(m.Span.Leaves)) +
		sizeOfBytes(m.Bytes) + sizeOfBytes(hashSize*m.Hashes) + sizeOfBool(m.Relay) + sizeOfBool(m.Striped) + sizeOfNumber(uint64(m.ViaStripe)) +
		sizeOfFixed64(m.IDExtension)
}

func (m *GetShards) size() int {
	return sizeOfFixed64(m.ShortBlockID) + sizeOfBool(m.Part == PartBody) + sizeOfBytes(len(packRuns(m.Leaves))) + sizeOfNumber(uint64(m.Wait/time.Millisecond))
}

func (m *ShardsAck) size() int {
	return sizeOfFixed64(m.ShortBlockID) + sizeOfBool(m.Part == PartBody) + sizeOfNumber(uint64(m.First))
}

func (m *Stripes) size() int {
	return sizeOfBytes(len(m.Latencies)) + sizeOfNumber(uint64(m.Children)) + sizeOfFixed64(m.Forest) + sizeOfBool(m.Resend)
}

func (m *Graft) size() int {
	return sizeOfFixed64(m.Stripes) + sizeOfFixed64(m.Prune) + sizeOfBool(m.Urgent) + sizeOfFixed64(m.Forest) + sizeOfFixed64(m.Expiring)
}

func (m *MissingShards) size() int {
	return sizeOfFixed64(m.ShortBlockID) + sizeOfBool(m.Part == PartBody) + sizeOfBytes(len(packRuns(m.Leaves))) + sizeOfNumber(uint64(m.MissingSymbols))
}

func (m *AvailableShards) size() int {
	return sizeOfFixed64(m.ShortBlockID) + sizeOfBool(m.Part == PartBody) + sizeOfBytes(len(packRuns(m.Leaves)))
}

func (m *BlockComplete) size() int {
	return sizeOfFixed64(m.ShortBlockID) + sizeOfNumber(uint64(m.PoolMisses)) + sizeOfBytes(len(packRuns(m.Outstanding)))
}

func (m *GetRange) size() int {
	return sizeOfFixed32(m.RequestID) + sizeOfNumber(m.From) + sizeOfNumber(m.Upto) + sizeOfNumber(uint64(m.MaxBytes)) + sizeOfBool(m.Snapshot) + sizeOfBool(m.TxIDs)
}

func (m *Chunk) size() int {
	return sizeOfFixed32(m.RequestID) + sizeOfNumber(m.Height) + sizeOfNumber(uint64(m.Offset)) + sizeOfBytes(m.Length) +
		sizeOfNumber(uint64(m.Size)) + sizeOfBool(m.Last) + sizeOfNumber(m.Tip) + sizeOfNumber(m.Base)
}

func (m *Inventory) size() int {
	return sizeOfFixed64(m.Salt.K0) + sizeOfFixed64(m.Salt.K1) + sizeOfFixed64(m.Low) + sizeOfFixed64(m.High) +
		sizeOfBytes(8*len(m.Hashes)) + sizeOfBool(m.Reply)
}

func (m *Want) size() int {
	return sizeOfFixed64(m.Salt.K0) + sizeOfFixed64(m.Salt.K1) + sizeOfBytes(8*len(m.Hashes))
}

func (m *Txs) size() int {
	n := 0
	for _, t := range m.Txs {
		n += t.Size()
	}
	return sizeOfBytes(n) + sizeOfBool(m.Pushed) + sizeOfBytes(8*len(m.Orderers)) + sizeOfBytes(len(packPredecessors(m.Txs)))
}

// Sizes of protobuf fields. Fields with their zero value are not written.

func sizeOfNumber(v uint64) int  { return unlessZero(v, 1+protowire.SizeVarint(v)) }
func sizeOfBool(b bool) int      { return unlessZero(b, 2) }
func sizeOfFixed32(v uint32) int { return unlessZero(v, 1+protowire.SizeFixed32()) }
func sizeOfFixed64(v uint64) int { return unlessZero(v, 1+protowire.SizeFixed64()) }
func sizeOfBytes(n int) int      { return unlessZero(n, sizeInOneof(n)) }

func unlessZero[T comparable](value T, size int) int {
	var zero T
	if value == zero {
		return 0
	}
	return size
}

// sizeInOneof returns the size of a message of n bytes as a field of a oneof. Such a field is written even if the
// message is empty.
func sizeInOneof(n int) int { return 1 + protowire.SizeBytes(n) }

func sum(sizes []int) int {
	n := 0
	for _, s := range sizes {
		n += s
	}
	return n
}
