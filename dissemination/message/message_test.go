package message

import (
	"bytes"
	"errors"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/coding"
	"grapevine/dissemination/arrival"
	pb "grapevine/dissemination/message/messagepb"
	"grapevine/p2p/wire"
)

var limits = block.Limits{MaxTxBytes: 4 << 10, MaxBodyBytes: 64 << 10, MaxBlockTxs: 100, MaxLifetime: 1000}

func testTx(n byte) *block.Tx {
	return sig.NewKey([32]byte{n}).SignTx(block.ID{1}, block.TxFields{Expiry: 5, Payload: []byte{n, n}})
}

func samples() []Message {
	txs := []*block.Tx{testTx(1), testTx(2), testTx(3)}
	h := block.Draft(block.ID{1}, block.Limits{}, block.Tip{Height: 4, ID: block.ID{7}, TimeNano: 9}, 10, block.PublicKey{3}, txs)
	ids := []block.ID{txs[0].ID(), txs[1].ID(), txs[2].ID()}
	body := make([]*block.Tx, 8)
	for i := range body {
		body[i] = block.TxFields{Expiry: 5, Payload: make([]byte, 2000)}.WithSignature(block.Signature{byte(i)})
	}
	coded := block.Draft(block.ID{1}, block.Limits{Coding: 1}, block.Tip{Height: 4, ID: block.ID{7}, TimeNano: 9}, 10, block.PublicKey{3}, body)
	merkleCap := make([]coding.Hash, coded.BodyGeometry().CapLen())
	header, b, shorts := block.SignedHeader{Header: h}, Describe(&h), h.ShortKey().List(ids)
	return []Message{
		&Announce{Block: b, Header: header, HasIDList: true, IDList: shorts, Hop: 3, Complete: true, PrefillIndexes: []uint32{0, 2}, PrefillSizes: sizesOf(txs[:2]), Prefill: txs[:2]},
		&Announce{Block: b, Header: header, HasIDList: true, IDList: shorts, Pulled: true},
		&Announce{Block: b, Header: header, PlannedShards: 300},
		&Announce{Block: Describe(&coded), Header: block.SignedHeader{Header: coded}, PlannedShards: 20, MerkleCap: merkleCap},
		&Announce{Block: Describe(&coded), Header: block.SignedHeader{Header: coded}, HasIDList: true, IDList: make([]byte, coded.ListBytes())},
		&Announce{Block: b, Header: header, HasIDList: true, IDList: shorts, Hop: 200},
		&Pull{Tip: 9, Upto: 12, Known: ids, Headers: true},
		&Tip{Height: 4},
		&Evidence{Proof: []byte{1, 2, 3}},
		&Ordering{Data: []byte{1, 2, 3}},
		&Seal{Block: ids[0], Height: 300, Signatures: 2, Seal: &block.Seal{Kind: block.SealByOrderers, Signers: 5, Signatures: make([]block.Signature, 2)}},
		&Observe{Observer: 1 << 63, Round: 300, Hop: 2, Key: 9},
		&Observe{Observer: 1, End: true},
		&Observe{Observer: 1, Round: 1, Txs: ids},
		&Arrivals{Observer: 1, Pooled: []Pooled{{1 << 60, time.Millisecond}, {7, 0}}},
		&Arrivals{List: []Arrived{{Height: 5, ShortBlockID: 1 << 63, Via: arrival.Own}}},
		&Arrivals{Observer: 7, List: []Arrived{
			{Height: 5, ShortBlockID: 9, Via: arrival.CatchUp, Peer: ShortPeerID("a"), From: ShortPeerID("b"), Hop: MaxHop, Latency: MaxLatency},
			{Height: 5, ShortBlockID: 9, Via: arrival.Push, From: ShortPeerID("b"), Hop: 1, Latency: 40 * time.Millisecond},
			{Height: 5, ShortBlockID: 10, Via: arrival.Push, Peer: 1, Latency: time.Microsecond},
			{Height: 300, ShortBlockID: 3, Via: arrival.Shards, Hop: 7, Latency: time.Second},
		}},
		&Arrivals{List: []Arrived{
			{Height: 5, Via: arrival.Push, Latency: MaxLatency, Details: Details{Known: true, Newcomer: true, Wait: MaxLatency}},
			{Height: 6, Via: arrival.Push},
			{Height: 7, Via: arrival.Push, Details: Details{Known: true}},
		}},
		&Fetch{RequestID: 7, Block: ids[0], Indexes: []uint32{0, 1, 5, 99}, Wait: 500 * time.Millisecond},
		&FetchReply{RequestID: 7, Block: ids[0], Indexes: []uint32{5}, Sizes: sizesOf(txs[2:]), Txs: txs[2:]},
		&FetchReply{RequestID: 7, Block: ids[0], FirstID: 3, IDs: ids},
		&FetchReply{RequestID: 7, Block: ids[0], Refused: true},
		&Shards{ShortBlockID: 9, Part: PartBody, Span: coding.Span{First: 300, Leaves: 2}, Relay: true, Bytes: 5, Hashes: 2, Data: []byte{1, 2, 3, 4, 5}, Proof: []coding.Hash{{1}, {2}}},
		&Shards{ShortBlockID: 9, Span: coding.Span{First: 0, Leaves: 1}, Striped: true, ViaStripe: NumStripes, Bytes: 1, Data: []byte{1}, IDExtension: 1 << 63},
		&Shards{ShortBlockID: 9, Span: coding.Span{First: 0, Leaves: 1}},
		&GetShards{ShortBlockID: 1 << 60, Part: PartBody, Leaves: []Run{{0, 3}, {4, 1}, {300, 200}}, Wait: time.Second},
		&BlockComplete{ShortBlockID: 1, PoolMisses: 300, Outstanding: []Run{{7, 1}}},
		&BlockComplete{ShortBlockID: 1},
		&ShardsAck{ShortBlockID: 1, Part: PartBody, First: 500},
		&ShardsAck{ShortBlockID: 1},
		&Stripes{Latencies: Latencies{0: 3, 7: NoRoute, 63: 1}, Children: 80},
		&Stripes{},
		&Stripes{Forest: 1 << 63, Resend: true},
		&Graft{Prune: 2, Forest: 7},
		&Graft{Stripes: 1 << 63, Prune: 5, Urgent: true},
		&Graft{Expiring: AllStripes},
		&Graft{Stripes: 1},
		&MissingShards{ShortBlockID: 1, Part: PartBody, Leaves: []Run{{0, 5}, {9, 300}}, MissingSymbols: 40},
		&MissingShards{ShortBlockID: 1, MissingSymbols: 2},
		&AvailableShards{ShortBlockID: 1, Leaves: []Run{{7, 1}}},
		&GetRange{RequestID: 1, From: 2, Upto: 3, MaxBytes: 1000},
		&GetRange{RequestID: 1, From: 2, Upto: 300, MaxBytes: 1000, Snapshot: true},
		&GetRange{RequestID: 1, From: 2, Upto: 300, MaxBytes: 1000, TxIDs: true},
		&Chunk{RequestID: 1, Height: 2, Offset: 3, Length: 2, Size: 10, Data: []byte{1, 2}, Last: true, Tip: 9, Base: 1},
		&Chunk{RequestID: 1, Height: 300, Length: 3, Size: 1234, Data: []byte{1, 2, 3}},
		&Inventory{Salt: block.SipKey{K0: 1, K1: 2}, Low: 5, High: 100, Hashes: []uint64{5, 7, 100}, Reply: true},
		&Want{Salt: block.SipKey{K0: 1, K1: 2}, Hashes: []uint64{1, 9}},
		&Txs{Txs: txs, Pushed: true},
		&Txs{Txs: txs, Pushed: true, Orderers: []uint64{3, 8}},
		&Routes{List: []Route{{Orderer: 8, Hops: 1}, {Orderer: 3, Hops: MaxRouteHops}}},
		&Routes{},
		&Manifest{First: 7, Bytes: 3000, Digests: []uint64{9, 0, 2}},
		withDigest(&Slice{Origin: 1, Number: 7, Salt: 3, Data: []byte("data"), Relay: true}),
		withDigest(&Slice{Origin: 1, Number: 7}),
		&GetSlices{Numbers: []uint64{7, 9}},
		&Relaying{Declined: true, Paused: true},
		&Relaying{Behind: true, Unreached: 300, Hubs: 4, Busy: true},
		&Manifest{First: 7, Bytes: 30, Digests: []uint64{9}, Origin: "origin", Signature: block.Signature{1}},
		&Txs{Txs: []*block.Tx{txs[0].WithPredecessor(block.ID{1}), txs[1].WithPredecessor(txs[0].ID()), txs[0]}},
		&Relaying{},
	}
}

// rawArrivals is an Arrivals with a list of arbitrary bytes.
type rawArrivals string

func (rawArrivals) Lane() wire.Lane { return wire.Blocks }
func (rawArrivals) Kind() string    { return "arrivals" }
func (rawArrivals) size() int       { return 0 }
func (r rawArrivals) envelope() proto.Message {
	return &pb.Blocks{Message: &pb.Blocks_Arrivals{Arrivals: &pb.Arrivals{List: []byte(r)}}}
}

func TestDecodeGivesWhatWasEncoded(t *testing.T) {
	d := Decoder{limits}
	for _, m := range samples() {
		got, err := d.Decode(m.Lane(), Encode(m))
		if err != nil {
			t.Errorf("%T: %v", m, err)
			continue
		}
		if !bytes.Equal(Encode(got), Encode(m)) {
			t.Errorf("%T was decoded as\n%+v, was\n%+v", m, got, m)
		}
	}
}

// Shards are relayed in the lane in which they arrived, and no other messages are accepted there.
func TestShardsKeepTheirLane(t *testing.T) {
	d := Decoder{limits}
	for _, m := range samples() {
		shards, ok := m.(*Shards)
		if ok {
			shards.ShardLane = wire.ShardLanes - 1
		}
		got, err := d.Decode(wire.NumLanes-1, Encode(m))
		if ok && (err != nil || got.Lane() != wire.NumLanes-1) {
			t.Errorf("%+v was decoded as %+v, %v", m, got, err)
		}
		if !ok && err == nil {
			t.Errorf("a %s was accepted on a lane for shards", m.Kind())
		}
	}
}

// Size is exactly the size of the encoding.
func TestSizeMatchesTheEncoding(t *testing.T) {
	list := append(samples(), &Pull{Upto: 64}, &Fetch{RequestID: 900, Indexes: []uint32{0, 1, 7, 200, 299}}, &Tip{Height: 70000})
	for _, m := range list {
		if got, want := Size(m), wire.FramedSize(len(Encode(m))); got != want {
			t.Errorf("%T%+v: size is %d, want the size of the encoding, %d", m, m, got, want)
		}
	}
}

// The samples include every message type that the .proto files declare, so that the tests of encoding, decoding and
// size cover all types.
func TestEveryKindIsSampled(t *testing.T) {
	sampled := map[string]bool{}
	for _, m := range samples() {
		envelope := m.envelope().ProtoReflect()
		one := envelope.Descriptor().Oneofs().Get(0)
		sampled[string(envelope.WhichOneof(one).FullName())] = true
	}
	for _, envelope := range []proto.Message{&pb.Blocks{}, &pb.Bodies{}, &pb.Catchup{}, &pb.Pool{}} {
		fields := envelope.ProtoReflect().Descriptor().Oneofs().Get(0).Fields()
		for i := range fields.Len() {
			if name := string(fields.Get(i).FullName()); !sampled[name] {
				t.Errorf("%s has no sample: its decoding and its size are not tested", name)
			}
		}
	}
}

func TestMalformedMessagesAreRefused(t *testing.T) {
	d := Decoder{limits}
	big := block.TxFields{Expiry: 1, Payload: make([]byte, limits.MaxTxBytes)}.WithSignature(block.Signature{})
	config := block.TxFields{Kind: block.KindConfig, Expiry: 1}.WithSignature(block.Signature{})
	two := append(Encode(&Tip{Height: 1}), Encode(&Pull{Tip: 1})...)
	many := make([]uint32, 101)
	for i := range many {
		many[i] = uint32(i)
	}
	for _, c := range []struct {
		name string
		lane wire.Lane
		b    []byte
	}{
		{"empty", wire.Blocks, nil},
		{"two messages", wire.Blocks, two},
		{"on the wrong lane", wire.Bodies, Encode(&Inventory{})},
		{"on the control lane", wire.Control, Encode(&Tip{})},
		{"unknown field", wire.Blocks, append(Encode(&Tip{Height: 1}), 0x78, 1)},
		{"transaction over the limit", wire.Txs, Encode(&Txs{Txs: []*block.Tx{big}})},
		{"configuration transaction", wire.Txs, Encode(&Txs{Txs: []*block.Tx{config}})},
		{"indexes over the limit", wire.Bodies, Encode(&Fetch{Indexes: many})},
		{"indexes not ascending", wire.Bodies, Encode(&Fetch{Indexes: []uint32{5, 5}})},
		{"more transactions than indexes", wire.Bodies, Encode(&FetchReply{Indexes: []uint32{1}, Txs: []*block.Tx{testTx(1), testTx(2)}})},
		{"prefill beyond the count", wire.Blocks, Encode(&Announce{PrefillIndexes: []uint32{3}, Prefill: []*block.Tx{testTx(1)}})},
		{"IDs beyond the count", wire.Bodies, Encode(&FetchReply{FirstID: 100, IDs: []block.ID{{}}})},
		{"too many known blocks", wire.Blocks, Encode(&Pull{Known: make([]block.ID, MaxKnown+1)})},
		{"a manifest without slices", wire.Txs, Encode(&Manifest{Bytes: 1})},
		{"a manifest with an empty slice", wire.Txs, Encode(&Manifest{Bytes: 1, Digests: []uint64{1, 2}})},
		{"a manifest with an oversized slice", wire.Txs, Encode(&Manifest{Bytes: MaxSliceBytes + 1, Digests: []uint64{1}})},
		{"a manifest whose numbers overflow", wire.Txs, Encode(&Manifest{First: maxSliceNumber, Bytes: 2, Digests: []uint64{1, 2}})},
		{"a request for no slices", wire.Bodies, Encode(&GetSlices{})},
		{"a request for one slice twice", wire.Bodies, Encode(&GetSlices{Numbers: []uint64{1, 1}})},
		{"a route without a hop", wire.Txs, Encode(&Routes{List: []Route{{Orderer: 1}}})},
		{"a route that is too long", wire.Txs, Encode(&Routes{List: []Route{{Orderer: 1, Hops: MaxRouteHops + 1}}})},
		{"a routed answer", wire.Txs, Encode(&Txs{Orderers: []uint64{1}})},
		{"an orderer twice", wire.Txs, Encode(&Txs{Pushed: true, Orderers: []uint64{1, 1}})},
		{"hashes out of order", wire.Txs, Encode(&Want{Hashes: []uint64{2, 1}})},
		{"hashes out of range", wire.Txs, Encode(&Inventory{Low: 5, High: 6, Hashes: []uint64{7}})},
		{"range in descending order", wire.Catchup, Encode(&GetRange{From: 5, Upto: 4})},
		{"chunk beyond the block", wire.Catchup, Encode(&Chunk{Height: 1, Size: 1, Data: []byte{1, 2}})},
		{"block over the limit", wire.Catchup, Encode(&Chunk{Height: 1, Size: 1 << 20, Data: []byte{1}})},
		{"Merkle cap of a block without one", wire.Blocks, Encode(&Announce{MerkleCap: make([]coding.Hash, 2)})},
		{"hop over the limit", wire.Blocks, Encode(&Announce{Hop: 256})},
		{"subscription with too many hops", wire.Blocks, Encode(&Observe{Observer: 1, Hop: MaxHop + 1})},
		{"subscription with too many rounds", wire.Blocks, Encode(&Observe{Observer: 1, Round: MaxRounds + 1})},
		{"too many watched transactions", wire.Blocks, Encode(&Observe{Observer: 1, Txs: make([]block.ID, MaxWatchedTxs+1)})},
		{"too many transactions in a pool", wire.Blocks, Encode(&Arrivals{Pooled: make([]Pooled, MaxWatchedTxs+1)})},
		{"pooled transaction above the maximum age", wire.Blocks, Encode(&Arrivals{Pooled: []Pooled{{1, 2 * MaxLatency}}})},
		{"no arrivals", wire.Blocks, Encode(&Arrivals{Observer: 1})},
		{"too many arrivals", wire.Blocks, Encode(&Arrivals{List: slices.Repeat([]Arrived{{Height: 1, Via: arrival.Push}}, MaxArrivals+1)})},
		{"arrival without Via", wire.Blocks, Encode(&Arrivals{List: []Arrived{{Height: 1}}})},
		{"arrival with an unknown Via", wire.Blocks, Encode(&Arrivals{List: []Arrived{{Height: 1, Via: arrival.CatchUp + 1}}})},
		{"arrival above the maximum latency", wire.Blocks, Encode(&Arrivals{List: []Arrived{{Height: 1, Via: arrival.Push, Latency: MaxLatency + time.Microsecond}}})},
		{"blocks of arrivals out of order", wire.Blocks, Encode(rawArrivals("\x02\x01\x01\x01\x01\x01\x01\x01\x01\x01\x02\x00" + "\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x02\x00"))},
		{"arrivals of a block in two groups", wire.Blocks, Encode(rawArrivals(strings.Repeat("\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x02\x00", 2)))},
		{"wait above the latency", wire.Blocks, Encode(&Arrivals{List: []Arrived{{Height: 1, Via: arrival.Push, Details: Details{Known: true, Wait: time.Microsecond}}}})},
		{"details that are all unknown", wire.Blocks, arrivalWithDetails("\x00")},
		{"details of too many arrivals", wire.Blocks, arrivalWithDetails("\x01\x01")},
		{"incomplete details", wire.Blocks, arrivalWithDetails("\x81")},
		{"incomplete arrival", wire.Blocks, Encode(rawArrivals("\x01\x01\x01\x01\x01\x01\x01\x01\x01\x01\x02"))},
	} {
		m, err := d.Decode(c.lane, c.b)
		if err == nil {
			t.Errorf("%s: decoded as %+v", c.name, m)
		} else if !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: error %q does not match ErrMalformed", c.name, err)
		}
	}
}

// Decoding a message that repeats an empty field half a million times allocates no more memory than the size of the
// message.
func TestDecodingAllocatesNoMoreThanTheMessage(t *testing.T) {
	inner := bytes.Repeat(append(protowire.AppendTag(nil, 7, protowire.BytesType), 0), 500_000)
	b := protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), inner)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if _, err := (Decoder{limits}).Decode(wire.Blocks, b); err == nil {
		t.Error("half a million prefills were decoded")
	}
	runtime.ReadMemStats(&after)
	if cost := after.TotalAlloc - before.TotalAlloc; cost > uint64(len(b)) {
		t.Errorf("decoding %d bytes allocated %d", len(b), cost)
	}
}

func TestIndexes(t *testing.T) {
	for _, at := range [][]uint32{nil, {0}, {99}, {0, 1, 2}, {7, 50, 99}} {
		got, err := unpackIndexes(packIndexes(at), 100)
		if err != nil || !reflect.DeepEqual(got, at) {
			t.Errorf("%v was decoded as %v, %v", at, got, err)
		}
	}
	for _, b := range [][]byte{{100}, {5, 0}, {0x80}, {0x80, 0}, {99, 1}, bytes.Repeat([]byte{0xff}, 11)} {
		if got, err := unpackIndexes(b, 100); err == nil {
			t.Errorf("%x was decoded as %v, want an error", b, got)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, m := range samples() {
		f.Add(byte(m.Lane()), Encode(m))
	}
	d := Decoder{limits}
	f.Fuzz(func(t *testing.T, lane byte, b []byte) {
		m, err := d.Decode(wire.Lane(lane%byte(wire.NumLanes)), bytes.Clone(b))
		if err != nil {
			if !errors.Is(err, wire.ErrMalformed) {
				t.Fatalf("error %q does not match ErrMalformed", err)
			}
			return
		}
		again, err := d.Decode(m.Lane(), Encode(m))
		if err != nil || !bytes.Equal(Encode(again), Encode(m)) {
			t.Fatalf("%+v was decoded as %+v, %v", m, again, err)
		}
	})
}

// An unchecked header can describe an impossible code. Decoding it does not panic, and the block counts as uncoded.
func TestHeadersWithImpossibleGeometry(t *testing.T) {
	for _, h := range []block.Header{
		{Version: 2, Coding: 1},
		{Version: 2, Coding: 1, BodySize: 10_000, Symbols: 1, ListSize: 10},
		{Version: 2, Coding: 1, BodySize: 1<<32 - 1, Symbols: 1<<32 - 1, ListSize: 1<<32 - 1},
		{Version: 2, Coding: 200, BodySize: 10_000, Symbols: 79},
	} {
		m, err := Decoder{limits}.Decode(wire.Blocks, Encode(&Announce{Header: block.SignedHeader{Header: h}}))
		if err != nil {
			t.Errorf("%+v: %v", h, err)
			continue
		}
		if d := m.(*Announce).Block; d.Coded() {
			t.Errorf("%+v: the block counts as coded, with geometry %+v", h, d.BodyCode)
		}
	}
}

func withDigest(m *Slice) *Slice {
	m.SetDigest()
	return m
}

// arrivalWithDetails encodes a valid arrival, with any bytes as its details.
func arrivalWithDetails(details string) []byte {
	m := (&Arrivals{List: []Arrived{{Height: 1, Via: arrival.Push}}}).envelope().(*pb.Blocks)
	m.GetArrivals().Details = []byte(details)
	raw, _ := proto.Marshal(m)
	return raw
}
