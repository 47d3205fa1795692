package message

import (
	"time"

	"google.golang.org/protobuf/proto"

	pb "grapevine/dissemination/message/messagepb"
	"grapevine/p2p/wire"
)

// Lane implements Message.
func (*Announce) Lane() wire.Lane        { return wire.Blocks }
func (*Pull) Lane() wire.Lane            { return wire.Blocks }
func (*Tip) Lane() wire.Lane             { return wire.Blocks }
func (*Evidence) Lane() wire.Lane        { return wire.Blocks }
func (*Ordering) Lane() wire.Lane        { return wire.Blocks }
func (*Observe) Lane() wire.Lane         { return wire.Blocks }
func (*Arrivals) Lane() wire.Lane        { return wire.Blocks }
func (*Seal) Lane() wire.Lane            { return wire.Blocks }
func (*Fetch) Lane() wire.Lane           { return wire.Bodies }
func (*FetchReply) Lane() wire.Lane      { return wire.Bodies }
func (m *Shards) Lane() wire.Lane        { return wire.Shards + wire.Lane(m.ShardLane) }
func (*GetShards) Lane() wire.Lane       { return wire.Bodies }
func (*BlockComplete) Lane() wire.Lane   { return wire.Bodies }
func (*ShardsAck) Lane() wire.Lane       { return wire.Bodies }
func (*Stripes) Lane() wire.Lane         { return wire.Bodies }
func (*Graft) Lane() wire.Lane           { return wire.Bodies }
func (*MissingShards) Lane() wire.Lane   { return wire.Bodies }
func (*AvailableShards) Lane() wire.Lane { return wire.Bodies }
func (*GetRange) Lane() wire.Lane        { return wire.Catchup }
func (*Chunk) Lane() wire.Lane           { return wire.Catchup }
func (*Inventory) Lane() wire.Lane       { return wire.Txs }
func (*Want) Lane() wire.Lane            { return wire.Txs }
func (*Txs) Lane() wire.Lane             { return wire.Txs }

// Kind implements Message.
func (*Announce) Kind() string        { return "announce" }
func (*Pull) Kind() string            { return "pull" }
func (*Tip) Kind() string             { return "tip" }
func (*Evidence) Kind() string        { return "evidence" }
func (*Ordering) Kind() string        { return "ordering" }
func (*Observe) Kind() string         { return "observe" }
func (*Arrivals) Kind() string        { return "arrivals" }
func (*Seal) Kind() string            { return "seal" }
func (*Fetch) Kind() string           { return "fetch" }
func (*FetchReply) Kind() string      { return "part" }
func (*Shards) Kind() string          { return "shards" }
func (*GetShards) Kind() string       { return "ask" }
func (*BlockComplete) Kind() string   { return "enough" }
func (*ShardsAck) Kind() string       { return "got" }
func (*Stripes) Kind() string         { return "stripes" }
func (*Graft) Kind() string           { return "graft" }
func (*MissingShards) Kind() string   { return "need" }
func (*AvailableShards) Kind() string { return "have" }
func (*GetRange) Kind() string        { return "get-range" }
func (*Chunk) Kind() string           { return "chunk" }
func (*Inventory) Kind() string       { return "inventory" }
func (*Want) Kind() string            { return "want" }
func (*Txs) Kind() string             { return "txs" }

// Encode returns the encoded message.
func Encode(m Message) []byte {
	b, err := proto.Marshal(m.envelope())
	if err != nil {
		panic(err) // only invalid UTF-8 and missing required fields cause errors, and the messages have neither strings nor required fields
	}
	return b
}

func (m *Announce) envelope() proto.Message {
	return &pb.Blocks{Message: &pb.Blocks_Announce{Announce: &pb.Announce{
		Header: m.Header.Bytes(), IdList: m.IDList, Hop: uint32(m.Hop), Complete: m.Complete, Pulled: m.Pulled,
		PrefillIndexes: packIndexes(m.PrefillIndexes), Prefill: PackTxs(m.Prefill), PlannedShards: uint32(m.PlannedShards), MerkleCap: packIDs(m.MerkleCap),
	}}}
}

func (m *Pull) envelope() proto.Message {
	return &pb.Blocks{Message: &pb.Blocks_Pull{Pull: &pb.Pull{Tip: m.Tip, Upto: m.Upto, Known: packIDs(m.Known), Headers: m.Headers}}}
}

func (m *Tip) envelope() proto.Message {
	return &pb.Blocks{Message: &pb.Blocks_Tip{Tip: &pb.Tip{Height: m.Height}}}
}

func (m *Evidence) envelope() proto.Message {
	return &pb.Blocks{Message: &pb.Blocks_Evidence{Evidence: m.Proof}}
}

func (m *Ordering) envelope() proto.Message {
	return &pb.Blocks{Message: &pb.Blocks_Ordering{Ordering: m.Data}}
}

func (m *Observe) envelope() proto.Message {
	return &pb.Blocks{Message: &pb.Blocks_Observe{Observe: &pb.Observe{Observer: m.Observer, Round: uint32(m.Round), Hop: uint32(m.Hop), End: m.End, Key: m.Key, Txs: packIDs(m.Txs)}}}
}

func (m *Arrivals) envelope() proto.Message {
	return &pb.Blocks{Message: &pb.Blocks_Arrivals{Arrivals: &pb.Arrivals{
		Observer: m.Observer, List: packArrivals(m.List), Pooled: packPooled(m.Pooled), Details: packDetails(m.List),
	}}}
}

func (m *Seal) envelope() proto.Message {
	return &pb.Blocks{Message: &pb.Blocks_Seal{Seal: &pb.Seal{Block: m.Block[:], Height: m.Height, Seal: m.Seal.Bytes()}}}
}

func (m *Fetch) envelope() proto.Message {
	return &pb.Bodies{Message: &pb.Bodies_Fetch{Fetch: &pb.Fetch{
		RequestId: m.RequestID, Block: m.Block[:], Indexes: packIndexes(m.Indexes), WaitMs: uint32(m.Wait / time.Millisecond),
	}}}
}

func (m *FetchReply) envelope() proto.Message {
	return &pb.Bodies{Message: &pb.Bodies_FetchReply{FetchReply: &pb.FetchReply{
		RequestId: m.RequestID, Block: m.Block[:], Indexes: packIndexes(m.Indexes), Txs: PackTxs(m.Txs),
		Ids: packIDs(m.IDs), IdsFrom: uint32(m.FirstID), Refused: m.Refused,
	}}}
}

func (m *Shards) envelope() proto.Message {
	return &pb.Bodies{Message: &pb.Bodies_Shards{Shards: &pb.Shards{
		Block: m.ShortBlockID, Body: m.Part == PartBody, First: uint32(m.Span.First), Leaves: uint32(m.Span.Leaves),
		Data: m.Data, Proof: packIDs(m.Proof), Relay: m.Relay, Striped: m.Striped, ViaStripe: uint32(m.ViaStripe), BlockExtension: m.IDExtension,
	}}}
}

func (m *GetShards) envelope() proto.Message {
	return &pb.Bodies{Message: &pb.Bodies_RequestShards{RequestShards: &pb.GetShards{
		Block: m.ShortBlockID, Body: m.Part == PartBody, Spans: packRuns(m.Leaves), WaitMs: uint32(m.Wait / time.Millisecond),
	}}}
}

func (m *ShardsAck) envelope() proto.Message {
	return &pb.Bodies{Message: &pb.Bodies_ShardsAck{ShardsAck: &pb.ShardsAck{Block: m.ShortBlockID, Body: m.Part == PartBody, First: uint32(m.First)}}}
}

func (m *Stripes) envelope() proto.Message {
	return &pb.Bodies{Message: &pb.Bodies_Stripes{Stripes: &pb.Stripes{Latencies: m.Latencies[:], Children: uint32(m.Children), Forest: m.Forest, Resend: m.Resend}}}
}

func (m *Graft) envelope() proto.Message {
	return &pb.Bodies{Message: &pb.Bodies_Graft{Graft: &pb.Graft{Stripes: m.Stripes, Prune: m.Prune, Urgent: m.Urgent, Forest: m.Forest, Expiring: m.Expiring}}}
}

func (m *MissingShards) envelope() proto.Message {
	return &pb.Bodies{Message: &pb.Bodies_MissingShards{MissingShards: &pb.MissingShards{Block: m.ShortBlockID, Body: m.Part == PartBody, Leaves: packRuns(m.Leaves), Short: uint32(m.MissingSymbols)}}}
}

func (m *AvailableShards) envelope() proto.Message {
	return &pb.Bodies{Message: &pb.Bodies_AvailableShards{AvailableShards: &pb.AvailableShards{Block: m.ShortBlockID, Body: m.Part == PartBody, Leaves: packRuns(m.Leaves)}}}
}

func (m *BlockComplete) envelope() proto.Message {
	return &pb.Bodies{Message: &pb.Bodies_BlockComplete{BlockComplete: &pb.BlockComplete{Block: m.ShortBlockID, PoolMisses: uint32(m.PoolMisses), Outstanding: packRuns(m.Outstanding)}}}
}

func (m *GetRange) envelope() proto.Message {
	return &pb.Catchup{Message: &pb.Catchup_GetRange{GetRange: &pb.GetRange{
		RequestId: m.RequestID, From: m.From, To: m.Upto, MaxBytes: uint32(m.MaxBytes), Snapshot: m.Snapshot, TxIds: m.TxIDs,
	}}}
}

func (m *Chunk) envelope() proto.Message {
	return &pb.Catchup{Message: &pb.Catchup_Chunk{Chunk: &pb.Chunk{
		RequestId: m.RequestID, Height: m.Height, Offset: uint32(m.Offset), Data: m.Data, Size: uint32(m.Size),
		Last: m.Last, Tip: m.Tip, Base: m.Base,
	}}}
}

func (m *Inventory) envelope() proto.Message {
	return &pb.Pool{Message: &pb.Pool_Inventory{Inventory: &pb.Inventory{
		Salt0: m.Salt.K0, Salt1: m.Salt.K1, Low: m.Low, High: m.High, Hashes: packHashes(m.Hashes), Reply: m.Reply,
	}}}
}

func (m *Want) envelope() proto.Message {
	return &pb.Pool{Message: &pb.Pool_Want{Want: &pb.Want{Salt0: m.Salt.K0, Salt1: m.Salt.K1, Hashes: packHashes(m.Hashes)}}}
}

func (m *Txs) envelope() proto.Message {
	inner := &pb.Txs{Txs: PackTxs(m.Txs), Pushed: m.Pushed, Orderers: packHashes(m.Orderers), Predecessors: packPredecessors(m.Txs)}
	return &pb.Pool{Message: &pb.Pool_Txs{Txs: inner}}
}
