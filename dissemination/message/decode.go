package message

import (
	"encoding/binary"
	"math"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"grapevine/block"
	"grapevine/coding"
	pb "grapevine/dissemination/message/messagepb"
	"grapevine/p2p/wire"
)

// Decoder decodes the messages of a network with the given limits.
type Decoder struct{ Limits block.Limits }

// Decode decodes a message of a lane. The result refers to b, which must not change afterwards. All errors match
// wire.ErrMalformed, and mean that no honest peer sends such a message.
func (d Decoder) Decode(lane wire.Lane, b []byte) (Message, error) {
	if lane < wire.Shards || lane >= wire.NumLanes {
		return d.decode(lane, b)
	}
	m, err := d.decode(wire.Bodies, b)
	if err != nil {
		return nil, err
	}
	s, ok := m.(*Shards)
	if !ok {
		return nil, malformed("a %s in lane %s", m.Kind(), lane)
	}
	s.ShardLane = int(lane - wire.Shards)
	return s, nil
}

func (d Decoder) decode(lane wire.Lane, b []byte) (Message, error) {
	oneof, ok := oneofs[lane]
	if !ok {
		return nil, malformed("lane %d has no messages", lane)
	}
	n, inner, err := wire.ScanOneof(b, oneof)
	if err != nil {
		return nil, err
	}
	k := kindsOf[lane](n, d.Limits)
	if k.rules != nil {
		if err := wire.Scan(inner, k.rules); err != nil {
			return nil, err
		}
	}
	return k.decode(inner, d.Limits)
}

// kindsOf has a function for each lane with messages. It returns the message type with a field number in the lane's oneof, or the zero
// value after the last one.
var kindsOf = map[wire.Lane]func(protowire.Number, block.Limits) kind{wire.Blocks: blocksKind, wire.Bodies: bodiesKind, wire.Catchup: catchupKind, wire.Txs: txsKind}

// oneofs has the fields of each lane's oneof.
var oneofs = func() map[wire.Lane][]wire.FieldRule {
	const unlimited = math.MaxUint32 // the lane's maximum message size is the limit
	fields := map[wire.Lane][]wire.FieldRule{}
	for lane, kindOf := range kindsOf {
		for n := protowire.Number(1); kindOf(n, block.Limits{}).decode != nil; n++ {
			fields[lane] = append(fields[lane], bytesField(n, unlimited))
		}
	}
	return fields
}()

func blocksKind(n protowire.Number, l block.Limits) kind {
	switch n {
	case 1:
		return kind{protobuf(decodeAnnounce), []wire.FieldRule{
			bytesField(1, block.SignedHeaderSize), bytesField(2, block.MaxListBytes(l.MaxBlockTxs)), varint(3, MaxHop), boolean(4), boolean(5),
			bytesField(6, binary.MaxVarintLen32*uint64(l.MaxBlockTxs)), bytesField(7, PrefillBytes+uint64(l.MaxTxBytes)), varint(8, maxLeaves), bytesField(9, hashSize*coding.MaxCapLen),
		}}
	case 2:
		return kind{protobuf(decodePull), []wire.FieldRule{varint(1, block.MaxHeight), bytesField(2, MaxKnown*hashSize), varint(3, block.MaxHeight), boolean(4)}}
	case 3:
		return kind{protobuf(decodeTip), []wire.FieldRule{varint(1, block.MaxHeight)}}
	case 4:
		return kind{decodeEvidence, nil}
	case 5:
		return kind{decodeOrdering, nil}
	case 6:
		return kind{protobuf(decodeObserve), []wire.FieldRule{fixed64(1), varint(2, MaxRounds), varint(3, MaxHop), boolean(4), fixed64(5), bytesField(6, hashSize*MaxWatchedTxs)}}
	case 7:
		return kind{protobuf(decodeArrivals), []wire.FieldRule{
			fixed64(1), bytesField(2, MaxArrivals*maxArrival), bytesField(3, MaxWatchedTxs*maxPooled), bytesField(4, MaxArrivals*maxDetails),
		}}
	case 8:
		return kind{protobuf(decodeSeal), []wire.FieldRule{bytesField(1, hashSize), varint(2, block.MaxHeight), bytesField(3, block.MaxSealSize)}}
	}
	return kind{}
}

func bodiesKind(n protowire.Number, l block.Limits) kind {
	switch n {
	case 1:
		return kind{protobuf(decodeFetch), []wire.FieldRule{fixed32(1), bytesField(2, hashSize), bytesField(3, binary.MaxVarintLen32*uint64(l.MaxBlockTxs)), varint(4, uint64(MaxWait/time.Millisecond))}}
	case 2:
		return kind{protobuf(decodeFetchReply), []wire.FieldRule{
			fixed32(1), bytesField(2, hashSize), bytesField(3, binary.MaxVarintLen32*uint64(l.MaxBlockTxs)), bytesField(4, PayloadBytes+uint64(l.MaxTxBytes)),
			bytesField(5, hashSize*uint64(l.MaxBlockTxs)), varint(6, uint64(l.MaxBlockTxs)), boolean(7),
		}}
	case 3:
		return kind{protobuf(decodeShards), []wire.FieldRule{
			fixed64(1), boolean(2), varint(3, maxLeaves), varint(4, maxLeaves), bytesField(5, ShardBytes), bytesField(6, hashSize*maxShardProof), boolean(7),
			boolean(8), varint(9, NumStripes), fixed64(10),
		}}
	case 4:
		return kind{protobuf(decodeGetShards), []wire.FieldRule{fixed64(1), boolean(2), bytesField(3, maxRunSize*MaxRuns), varint(4, uint64(MaxWait/time.Millisecond))}}
	case 5:
		return kind{protobuf(decodeBlockComplete), []wire.FieldRule{fixed64(1), varint(2, maxLeaves), bytesField(3, maxRunSize*MaxRuns)}}
	case 6:
		return kind{protobuf(decodeShardsAck), []wire.FieldRule{fixed64(1), boolean(2), varint(3, maxLeaves)}}
	case 7:
		return kind{protobuf(decodeStripes), []wire.FieldRule{bytesField(1, NumStripes), varint(2, maxChildren), fixed64(3), boolean(4)}}
	case 8:
		return kind{protobuf(decodeGraft), []wire.FieldRule{fixed64(1), fixed64(2), boolean(3), fixed64(4), fixed64(5)}}
	case 9:
		return kind{protobuf(decodeMissingShards), []wire.FieldRule{fixed64(1), boolean(2), bytesField(3, maxRunSize*MaxRuns), varint(4, maxLeaves)}}
	case 10:
		return kind{protobuf(decodeAvailableShards), []wire.FieldRule{fixed64(1), boolean(2), bytesField(3, maxRunSize*MaxRuns)}}
	case 11:
		return kind{protobuf(decodeGetSlices), []wire.FieldRule{bytesField(1, 8*MaxSlices)}}
	}
	return kind{}
}

func catchupKind(n protowire.Number, l block.Limits) kind {
	maxBlock := uint64(block.SignedHeaderSize + l.MaxBodyBytes + block.MaxSealSize) // a chunk may belong to a sealed block
	switch n {
	case 1:
		return kind{protobuf(decodeGetRange), []wire.FieldRule{fixed32(1), varint(2, block.MaxHeight), varint(3, block.MaxHeight), varint(4, math.MaxInt32), boolean(5), boolean(6)}}
	case 2:
		return kind{protobuf(decodeChunk), []wire.FieldRule{
			fixed32(1), varint(2, block.MaxHeight), varint(3, maxBlock), bytesField(4, PayloadBytes), varint(5, maxBlock), boolean(6),
			varint(7, block.MaxHeight), varint(8, block.MaxHeight),
		}}
	}
	return kind{}
}

func txsKind(n protowire.Number, l block.Limits) kind {
	switch n {
	case 1:
		return kind{protobuf(decodeInventory), []wire.FieldRule{fixed64(1), fixed64(2), fixed64(3), fixed64(4), bytesField(5, 8*MaxHashes), boolean(6)}}
	case 2:
		return kind{protobuf(decodeWant), []wire.FieldRule{fixed64(1), fixed64(2), bytesField(3, 8*MaxHashes)}}
	case 3:
		return kind{protobuf(decodeTxs), []wire.FieldRule{
			bytesField(1, PayloadBytes+uint64(l.MaxTxBytes)), boolean(2),
			bytesField(3, 8*MaxRoutes), bytesField(4, PayloadBytes),
		}}
	case 4:
		return kind{protobuf(decodeRoutes), []wire.FieldRule{bytesField(1, routeSize*MaxRoutes)}}
	case 5:
		return kind{protobuf(decodeManifest), []wire.FieldRule{
			varint(1, maxSliceNumber), varint(2, PayloadBytes+uint64(l.MaxTxBytes)), bytesField(3, 8*MaxSlices),
			bytesField(4, maxPeerID), bytesField(5, uint64(len(block.Signature{}))),
		}}
	case 6:
		return kind{protobuf(decodeSlice), []wire.FieldRule{fixed64(1), varint(2, maxSliceNumber), fixed64(3), bytesField(4, MaxSliceBytes), boolean(5)}}
	case 7:
		return kind{protobuf(decodeRelaying), []wire.FieldRule{
			boolean(1), boolean(2), boolean(3),
			varint(4, math.MaxInt32), varint(5, math.MaxInt32), boolean(6),
		}}
	}
	return kind{}
}

// kind is a message type, with the function that decodes it.
type kind struct {
	decode func([]byte, block.Limits) (Message, error)
	rules  []wire.FieldRule // limits of the message's fields; nil: the content is not a protobuf message
}

// bytesField returns the rule for a field of at most max bytes.
func bytesField(n protowire.Number, max uint64) wire.FieldRule {
	return wire.FieldRule{Number: n, Type: protowire.BytesType, Max: max}
}

// varint returns the rule for a number of at most max.
func varint(n protowire.Number, max uint64) wire.FieldRule {
	return wire.FieldRule{Number: n, Type: protowire.VarintType, Max: max}
}

func boolean(n protowire.Number) wire.FieldRule { return varint(n, 1) }

func fixed32(n protowire.Number) wire.FieldRule {
	return wire.FieldRule{Number: n, Type: protowire.Fixed32Type}
}

func fixed64(n protowire.Number) wire.FieldRule {
	return wire.FieldRule{Number: n, Type: protowire.Fixed64Type}
}

// protobuf returns a decoder that unmarshals a protobuf message, and converts it.
func protobuf[T any, P interface {
	*T
	proto.Message
}](convert func(P, block.Limits) (Message, error)) func([]byte, block.Limits) (Message, error) {
	return func(b []byte, l block.Limits) (Message, error) {
		m := P(new(T))
		if err := proto.Unmarshal(b, m); err != nil {
			return nil, malformed("%v", err)
		}
		return convert(m, l)
	}
}

func decodeAnnounce(m *pb.Announce, l block.Limits) (Message, error) {
	h, err := block.DecodeSignedHeader(m.Header)
	if err != nil {
		return nil, malformed("%v", err)
	}
	indexes, err := unpackIndexes(m.PrefillIndexes, l.MaxBlockTxs)
	if err != nil {
		return nil, err
	}
	txs, err := unpackTxs(m.Prefill, l)
	if err != nil {
		return nil, err
	}
	exceedsBlock := len(indexes) > 0 && indexes[len(indexes)-1] >= h.TxCount // the last index is the greatest
	if len(txs) != len(indexes) || exceedsBlock {
		return nil, malformed("%d prefilled transactions at %d indexes of %d", len(txs), len(indexes), h.TxCount)
	}
	nodes, err := unpackIDs[coding.Hash](m.MerkleCap)
	if err != nil {
		return nil, err
	}
	a := &Announce{
		Block: Describe(&h.Header), Hop: int(m.Hop), Complete: m.Complete, Pulled: m.Pulled, PrefillIndexes: indexes, PrefillSizes: sizesOf(txs),
		HasIDList: len(m.IdList) > 0, PlannedShards: int(m.PlannedShards), Header: h, IDList: m.IdList, MerkleCap: nodes, Prefill: txs,
	}
	if len(nodes) != a.capLen() {
		return nil, malformed("a Merkle cap of %d hashes, want %d", len(nodes), a.capLen())
	}
	return a, nil
}

func sizesOf(txs []*block.Tx) []int {
	sizes := make([]int, len(txs))
	for i, t := range txs {
		sizes[i] = t.Size()
	}
	return sizes
}

func decodePull(m *pb.Pull, _ block.Limits) (Message, error) {
	known, err := unpackIDs[block.ID](m.Known)
	return &Pull{Tip: m.Tip, Upto: m.Upto, Known: known, Headers: m.Headers}, err
}

func decodeTip(m *pb.Tip, _ block.Limits) (Message, error) {
	return &Tip{Height: m.Height}, nil
}

func decodeEvidence(b []byte, _ block.Limits) (Message, error) {
	if len(b) > MaxProof {
		return nil, malformed("evidence of %d bytes, want at most %d", len(b), MaxProof)
	}
	return &Evidence{Proof: b}, nil
}

func decodeOrdering(b []byte, _ block.Limits) (Message, error) {
	if len(b) > MaxOrdering {
		return nil, malformed("an ordering message of %d bytes, want at most %d", len(b), MaxOrdering)
	}
	return &Ordering{Data: b}, nil
}

func decodeSeal(m *pb.Seal, _ block.Limits) (Message, error) {
	id, err := unpackID(m.Block)
	if err != nil {
		return nil, err
	}
	s, err := block.DecodeSeal(m.Seal)
	if err != nil {
		return nil, malformed("%v", err)
	}
	return &Seal{Block: id, Height: m.Height, Signatures: len(s.Signatures), Seal: s}, nil
}

func decodeFetch(m *pb.Fetch, l block.Limits) (Message, error) {
	id, err := unpackID(m.Block)
	if err != nil {
		return nil, err
	}
	indexes, err := unpackIndexes(m.Indexes, l.MaxBlockTxs)
	return &Fetch{RequestID: m.RequestId, Block: id, Indexes: indexes, Wait: time.Duration(m.WaitMs) * time.Millisecond}, err
}

func decodeFetchReply(m *pb.FetchReply, l block.Limits) (Message, error) {
	id, err := unpackID(m.Block)
	if err != nil {
		return nil, err
	}
	indexes, err := unpackIndexes(m.Indexes, l.MaxBlockTxs)
	if err != nil {
		return nil, err
	}
	txs, err := unpackTxs(m.Txs, l)
	if err != nil {
		return nil, err
	}
	ids, err := unpackIDs[block.ID](m.Ids)
	if err != nil {
		return nil, err
	}
	hasBoth := len(ids) > 0 && len(indexes) > 0
	refusesWithContent := m.Refused && len(ids)+len(indexes) > 0
	if len(txs) != len(indexes) || hasBoth || refusesWithContent || int(m.IdsFrom)+len(ids) > l.MaxBlockTxs {
		return nil, malformed("a reply with %d transactions at %d indexes and %d IDs from index %d", len(txs), len(indexes), len(ids), m.IdsFrom)
	}
	return &FetchReply{
		RequestID: m.RequestId, Block: id, Indexes: indexes, Sizes: sizesOf(txs), FirstID: int(m.IdsFrom), IDs: ids, Refused: m.Refused, Txs: txs,
	}, nil
}

func decodeShards(m *pb.Shards, _ block.Limits) (Message, error) {
	proof, err := unpackIDs[coding.Hash](m.Proof)
	if err != nil {
		return nil, err
	}
	isRefusal := len(m.Data) == 0
	if m.Leaves == 0 || m.First+m.Leaves > maxLeaves || (isRefusal && len(proof) > 0) {
		return nil, malformed("%d bytes for %d leaves from leaf %d on, with a proof of %d hashes", len(m.Data), m.Leaves, m.First, len(proof))
	}
	return &Shards{
		ShortBlockID: m.Block, Part: partOf(m.Body), Span: coding.Span{First: int(m.First), Leaves: int(m.Leaves)}, Relay: m.Relay, Striped: m.Striped, ViaStripe: int(m.ViaStripe),
		Bytes: len(m.Data), Hashes: len(proof), Data: m.Data, Proof: proof, IDExtension: m.BlockExtension,
	}, nil
}

// partOf returns the part that a message concerns. Body is the message's field of that name.
func partOf(body bool) Part {
	if body {
		return PartBody
	}
	return PartIDList
}

func decodeGetShards(m *pb.GetShards, _ block.Limits) (Message, error) {
	runs, err := unpackRuns(m.Spans)
	if err == nil && len(runs) == 0 {
		err = malformed("a request for no leaves")
	}
	return &GetShards{ShortBlockID: m.Block, Part: partOf(m.Body), Leaves: runs, Wait: time.Duration(m.WaitMs) * time.Millisecond}, err
}

func decodeBlockComplete(m *pb.BlockComplete, _ block.Limits) (Message, error) {
	outstanding, err := unpackRuns(m.Outstanding)
	return &BlockComplete{ShortBlockID: m.Block, PoolMisses: int(m.PoolMisses), Outstanding: outstanding}, err
}

func decodeShardsAck(m *pb.ShardsAck, _ block.Limits) (Message, error) {
	return &ShardsAck{ShortBlockID: m.Block, Part: partOf(m.Body), First: int(m.First)}, nil
}

// maxChildren is the maximum of Stripes.Children. It allows every neighbour to be a child in every stripe.
const maxChildren = 1 << 16

func decodeStripes(m *pb.Stripes, _ block.Limits) (Message, error) {
	if len(m.Latencies) != NumStripes {
		return nil, malformed("latencies of %d stripes, want %d", len(m.Latencies), NumStripes)
	}
	return &Stripes{Latencies: Latencies(m.Latencies), Children: int(m.Children), Forest: m.Forest, Resend: m.Resend}, nil
}

func decodeGraft(m *pb.Graft, _ block.Limits) (Message, error) {
	if m.Stripes|m.Prune|m.Expiring == 0 || m.Stripes&m.Prune != 0 {
		return nil, malformed("the stripes %x to graft and %x to prune are empty or overlap", m.Stripes, m.Prune)
	}
	return &Graft{Stripes: m.Stripes, Prune: m.Prune, Urgent: m.Urgent, Forest: m.Forest, Expiring: m.Expiring}, nil
}

func decodeMissingShards(m *pb.MissingShards, _ block.Limits) (Message, error) {
	runs, err := unpackRuns(m.Leaves)
	if err == nil && len(runs) == 0 && m.Short == 0 {
		err = malformed("no leaves are missing")
	}
	return &MissingShards{ShortBlockID: m.Block, Part: partOf(m.Body), Leaves: runs, MissingSymbols: int(m.Short)}, err
}

func decodeAvailableShards(m *pb.AvailableShards, _ block.Limits) (Message, error) {
	runs, err := unpackRuns(m.Leaves)
	if err == nil && len(runs) == 0 {
		err = malformed("no leaves are available")
	}
	return &AvailableShards{ShortBlockID: m.Block, Part: partOf(m.Body), Leaves: runs}, err
}

func decodeGetRange(m *pb.GetRange, _ block.Limits) (Message, error) {
	if m.From == 0 || m.From > m.To {
		return nil, malformed("range from %d to %d", m.From, m.To)
	}
	if m.Snapshot && m.TxIds {
		return nil, malformed("a request for both a chain summary and transaction IDs")
	}
	return &GetRange{RequestID: m.RequestId, From: m.From, Upto: m.To, MaxBytes: int(m.MaxBytes), Snapshot: m.Snapshot, TxIDs: m.TxIds}, nil
}

func decodeChunk(m *pb.Chunk, _ block.Limits) (Message, error) {
	if uint64(m.Offset)+uint64(len(m.Data)) > uint64(m.Size) {
		return nil, malformed("chunk of %d bytes at %d in a block of %d", len(m.Data), m.Offset, m.Size)
	}
	return &Chunk{
		RequestID: m.RequestId, Height: m.Height, Offset: int(m.Offset), Length: len(m.Data), Size: int(m.Size),
		Last: m.Last, Tip: m.Tip, Base: m.Base, Data: m.Data,
	}, nil
}

func decodeInventory(m *pb.Inventory, _ block.Limits) (Message, error) {
	hashes, err := unpackHashes(m.Hashes, m.Low, m.High)
	return &Inventory{Salt: block.SipKey{K0: m.Salt0, K1: m.Salt1}, Low: m.Low, High: m.High, Hashes: hashes, Reply: m.Reply}, err
}

func decodeWant(m *pb.Want, _ block.Limits) (Message, error) {
	hashes, err := unpackHashes(m.Hashes, 0, math.MaxUint64)
	return &Want{Salt: block.SipKey{K0: m.Salt0, K1: m.Salt1}, Hashes: hashes}, err
}

func decodeTxs(m *pb.Txs, l block.Limits) (Message, error) {
	txs, err := unpackPending(m.Txs, m.Predecessors, l)
	out := &Txs{Txs: txs, Pushed: m.Pushed}
	if err != nil || len(m.Orderers) == 0 {
		return out, err
	}
	if !m.Pushed {
		return nil, malformed("requested transactions that are to be routed")
	}
	out.Orderers, err = unpackHashes(m.Orderers, 0, math.MaxUint64)
	return out, err
}
