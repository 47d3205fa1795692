package spread

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/coding"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

var start = time.Unix(1_000_000, 0)

func newSpreader(self wire.PeerID) *Spreader {
	s := New(Config{Self: self}, 1)
	s.SetOrderers(message.Orderers{Peers: map[block.PublicKey]wire.PeerID{{}: producer}, Root: producer})
	return s
}

func at(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }

const producer = wire.PeerID("o")

// names returns n neighbours, without the producer.
func names(n int) (out []wire.PeerID) {
	for i := range n {
		out = append(out, wire.PeerID(fmt.Sprintf("p%02d", i)))
	}
	return out
}

// described returns the description of a coded block with a height and a body size.
func described(t *testing.T, height uint64, bytes int) message.Block {
	t.Helper()
	list, err := coding.ForBytes(max(bytes/40, 10))
	if err != nil {
		t.Fatal(err)
	}
	body, err := coding.ForBytes(bytes)
	if err != nil {
		t.Fatal(err)
	}
	return message.Block{ID: block.ID{byte(height), 9}, Height: height, Txs: 1, BodyBytes: bytes, IDListCode: list, BodyCode: body}
}

// open returns a spreader in a full mesh. Its neighbours are n peers and, unless self is the producer, the producer.
func open(self wire.PeerID, n int) *Spreader {
	s := newSpreader(self)
	for _, p := range names(n) {
		s.PeerUp(start, p)
	}
	if self != producer {
		s.PeerUp(start, producer)
	}
	return s
}

// sent is a message to one peer.
type sent struct {
	to  wire.PeerID
	msg message.Message
}

// drained returns the sent messages and the other effects.
func drained(s *Spreader) (list []sent, others []effect.Effect) {
	for _, x := range s.Effects() {
		if m, ok := x.(effect.Send); ok {
			for _, to := range m.To {
				list = append(list, sent{to, m.Msg})
			}
			continue
		}
		others = append(others, x)
	}
	return list, others
}

// only returns the messages of one type, with their receivers.
func only[M message.Message](list []sent) (out []M, to []wire.PeerID) {
	for _, x := range list {
		if m, ok := x.msg.(M); ok {
			out, to = append(out, m), append(to, x.to)
		}
	}
	return out, to
}

// sentAll runs the producer until it has sent all shards. Relays acknowledge shards after the time took, except for
// silent ones. It returns the number of the body's leaves by relay, how often each leaf was sent, and the messages.
func sentAll(s *Spreader, begin, took time.Duration, silent ...wire.PeerID) (by map[wire.PeerID]int, leaves map[int]int, shards []*message.Shards) {
	by, leaves = map[wire.PeerID]int{}, map[int]int{}
	type due struct {
		at time.Time
		sent
	}
	var inFlight []due
	for now := start.Add(begin); len(s.pacer.queue)+len(s.pacer.inFlight) > 0 || now.Equal(start.Add(begin)); now = now.Add(time.Millisecond) {
		for len(inFlight) > 0 && !inFlight[0].at.After(now) {
			m := inFlight[0].msg.(*message.Shards)
			s.OnShardsAck(now, inFlight[0].to, &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First})
			inFlight = inFlight[1:]
		}
		if d := s.Deadline(); !d.IsZero() && !d.After(now) {
			s.Tick(now)
		}
		list, _ := drained(s)
		for _, x := range list {
			m, ok := x.msg.(*message.Shards)
			if !ok || !m.Relay {
				continue
			}
			shards = append(shards, m)
			if m.Part == message.PartBody {
				by[x.to] += m.Span.Leaves
				for i := range m.Span.Leaves {
					leaves[m.Span.First+i]++
				}
			}
			if !slices.Contains(silent, x.to) {
				inFlight = append(inFlight, due{now.Add(took), x})
			}
		}
	}
	return by, leaves, shards
}

func TestColdBlocksAreSpreadEvenlyOverRelays(t *testing.T) {
	s, d := open(producer, 10), described(t, 1, 200_000)
	planned := s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
	data := d.BodyCode.DataLeaves()
	if want := data + (data+7)/8; planned != want {
		t.Fatalf("%d leaves are planned, want %d, an eighth more than the data", planned, want)
	}
	by, leaves, shards := sentAll(s, 0, 100*time.Millisecond)
	for leaf := range planned {
		if leaves[leaf] != 1 {
			t.Errorf("leaf %d was sent %d times, want once", leaf, leaves[leaf])
		}
	}
	lowest, highest := planned, 0
	for _, p := range names(10) {
		lowest, highest = min(lowest, by[p]), max(highest, by[p])
	}
	if len(leaves) != planned || highest-lowest > 8 {
		t.Errorf("%d of %d leaves were sent; each relay got %d to %d", len(leaves), planned, lowest, highest)
	}
	short := 0
	for _, m := range shards {
		if m.Part == message.PartIDList {
			t.Error("the ID list is sent in addition to all data")
		}
		if m.Hashes < d.BodyCode.ProofLen(m.Span) {
			short++
		}
	}
	if short < len(shards)/3 {
		t.Errorf("of %d proofs only %d are short", len(shards), short)
	}
}

func TestProducerSendsListAndParityOfWarmBlocks(t *testing.T) {
	s, d := open(producer, 10), described(t, 1, 200_000)
	planned := s.Proposed(start, d, Unpooled{OtherTxs: 800})
	data := d.BodyCode.DataLeaves()
	// A twentieth, four standard deviations and an eighth more, in leaves of eight symbols.
	if planned < data/20 || planned > data/8 {
		t.Errorf("%d leaves are planned for %d data leaves", planned, data)
	}
	_, leaves, shards := sentAll(s, 0, 100*time.Millisecond)
	list := 0
	for _, m := range shards {
		if m.Part == message.PartIDList {
			list += m.Span.Leaves
		}
	}
	if list != listLeaves(d.IDListCode) || len(leaves) != planned || leaves[data] != 1 || leaves[data+planned-1] != 1 {
		t.Errorf("%d leaves of the list and %v of the body were sent", list, leaves)
	}
}

// Shards that a relay does not acknowledge go to other relays.
func TestSilentRelaysAreReplaced(t *testing.T) {
	s, d := open(producer, 10), described(t, 1, 200_000)
	planned := s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
	dead := names(10)[:3]
	by, leaves, _ := sentAll(s, 0, 100*time.Millisecond, dead...)
	once := 0
	for leaf := range planned {
		if leaves[leaf] == 0 {
			t.Errorf("leaf %d was not sent", leaf)
		}
		if leaves[leaf] == 1 {
			once++
		}
	}
	for _, p := range dead {
		if by[p] == 0 {
			t.Errorf("%s got no shards, though it was not known to be silent", p)
		}
	}
	if once == planned {
		t.Error("no shard was sent resent")
	}
	s.Proposed(at(6000), described(t, 2, 200_000), Unpooled{Symbols: d.BodyCode.Data})
	if by, _, _ = sentAll(s, 6*time.Second, 100*time.Millisecond, dead...); by[dead[0]]+by[dead[1]]+by[dead[2]] > 0 {
		t.Errorf("of the next block the relays get %v, want none for the silent ones", by)
	}
}

// shardsOf returns a message with leaves of a body.
func shardsOf(d message.Block, first, leaves int, relay bool) *message.Shards {
	return &message.Shards{
		ShortBlockID: d.ShortID(), Part: message.PartBody, Span: coding.Span{First: first, Leaves: leaves}, Relay: relay,
		Bytes: leaves * d.BodyCode.LeafBytes(), Data: []byte("attached data"),
	}
}

func TestShardsAreRelayedOnce(t *testing.T) {
	s, d := open("p99", 5), described(t, 1, 200_000)
	s.Announced(start, producer, d, 220, true)
	drained(s)
	if !s.OnShards(at(1), producer, shardsOf(d, 4, 2, true)) {
		t.Error("the shards are not new")
	}
	list, _ := drained(s)
	got, to := only[*message.ShardsAck](list)
	if len(got) != 1 || to[0] != producer || got[0].First != 4 {
		t.Errorf("the acknowledgements are %v, want one to the producer", got)
	}
	relayed, to := only[*message.Shards](list)
	slices.Sort(to)
	if !slices.Equal(to, names(5)) || relayed[0].Relay || string(relayed[0].Data) != "attached data" {
		t.Errorf("the shards are relayed to %v as %+v", to, relayed)
	}
	if s.OnShards(at(2), producer, shardsOf(d, 4, 2, true)) {
		t.Error("the same shards are new resent")
	}
	list, _ = drained(s)
	if got, _ = only[*message.ShardsAck](list); len(got) != 1 || len(list) != 1 {
		t.Errorf("the second time the messages are %v, want only an acknowledgement", list)
	}
	// Only the producer can ask for shards to be relayed.
	s.OnShards(at(3), "p01", shardsOf(d, 8, 2, true))
	s.OnShards(at(3), "p01", shardsOf(d, 10, 2, false))
	if list, _ = drained(s); len(list) > 0 {
		t.Errorf("the peer relays %v, want nothing", list)
	}
}

func TestPartsAreRebuiltFromEnoughSymbols(t *testing.T) {
	s, d := open("p99", 5), described(t, 1, 200_000)
	data := d.BodyCode.DataLeaves()
	s.Announced(start, producer, d, data+20, true)
	for leaf := 10; leaf < data+10; leaf++ {
		if _, others := drained(s); len(others) > 0 {
			t.Fatalf("with %d leaves the effects are %v", leaf-10, others)
		}
		s.OnShards(at(leaf), "p01", shardsOf(d, leaf, 1, false))
	}
	if _, others := drained(s); len(others) != 1 || others[0] != (effect.Rebuild{Block: d.ID, Part: message.PartBody}) {
		t.Fatalf("with %d leaves the effects are %v", data, others)
	}
	s.Completed(at(500), d.ID)
	list, _ := drained(s)
	if reported, to := only[*message.BlockComplete](list); len(reported) != 1 || to[0] != producer || reported[0].PoolMisses != d.BodyCode.Data || fmt.Sprint(reported[0].Outstanding) != fmt.Sprint([]message.Run{{First: 0, Count: 10}, {First: data + 10, Count: 10}}) {
		t.Errorf("the report is %+v", reported)
	}
	if shards, peers, redundant := s.Facts(d.ID); shards != data || peers != 1 || redundant != 0 {
		t.Errorf("%d messages with new shards of %d peers, %d redundant bytes", shards, peers, redundant)
	}
}

// Symbols from the pool count, and parity replaces missing symbols.
func TestWarmBlocksAreRebuiltFromThePool(t *testing.T) {
	s, d := open("p99", 5), described(t, 1, 200_000)
	data := d.BodyCode.DataLeaves()
	s.Announced(start, producer, d, 12, true)
	s.OnShards(at(1), "p01", shardsOf(d, data, 4, false)) // 32 symbols
	s.IDListDecoded(at(2), d.ID, func(symbol int) bool { return symbol%20 != 0 })
	missing := (d.BodyCode.Data + 19) / 20
	for leaf := data + 4; 8*(leaf-data) < missing; leaf++ {
		if _, others := drained(s); len(others) > 0 {
			t.Fatalf("with %d leaves the effects are %v", leaf-data, others)
		}
		s.OnShards(at(leaf), "p01", shardsOf(d, leaf, 1, false))
	}
	if _, others := drained(s); len(others) != 1 {
		t.Fatalf("the effects are %v, want one", others)
	}
	// A short ID matched another transaction in the pool. From now on only shards count.
	s.BodyMismatched(at(400), d.ID)
	if c := s.entry(d.ID).body; c.symbols != 0 {
		t.Errorf("%d symbols are left, want none", c.symbols)
	}
	s.OnShards(at(401), "p01", shardsOf(d, data, 4, false))
	if c := s.entry(d.ID).body; c.symbols != 32 {
		t.Errorf("after shards have arrived resent %d symbols count, want 32", c.symbols)
	}
}

func TestEarlyShards(t *testing.T) {
	s, d := open("p99", 5), described(t, 1, 200_000)
	for i := range 100 { // more than maxEarlyPerPeer
		s.OnShards(start, "p01", shardsOf(d, 2*i, 2, false))
	}
	s.Announced(at(10), producer, d, 220, true)
	_, others := drained(s)
	if len(others) != maxEarlyPerPeer/(earlyShards{msg: shardsOf(d, 0, 2, false)}).size() || others[0].(effect.Recheck).From != "p01" || s.early.bytes != 0 || s.byID["p01"].earlyBytes != 0 {
		t.Errorf("%d messages are checked, %d bytes are still kept", len(others), s.early.bytes)
	}
	other := described(t, 2, 200_000)
	s.OnShards(at(20), "p01", shardsOf(other, 0, 2, false))
	s.PeerDown(at(21), "p01")
	s.OnShards(at(22), "p02", shardsOf(other, 2, 2, false))
	s.OnShards(at(22).Add(2*earlyTTL), "p03", shardsOf(other, 4, 2, false))
	if s.Announced(at(30_000), producer, other, 220, true); len(s.early.list) != 0 {
		t.Errorf("%d early messages are left, want none", len(s.early.list))
	}
	if _, others = drained(s); len(others) != 1 || others[0].(effect.Recheck).From != "p03" {
		t.Errorf("the effects are %v, want only the check of p03's shards", others)
	}
}

// If the producer asks a peer to relay shards, the peer relays them once, even if it has received them from another
// peer before.
func TestKnownShardsAreRelayedIfTheProducerAsks(t *testing.T) {
	s, d := open("p99", 5), described(t, 1, 200_000)
	s.Announced(start, producer, d, d.BodyCode.DataLeaves(), false)
	s.OnShards(at(1), "p01", shardsOf(d, 7, 1, false))
	drained(s)
	for i, want := range []int{5, 0} {
		m := shardsOf(d, 7, 1, true)
		m.Striped = true
		s.OnShards(at(2), producer, m)
		list, _ := drained(s)
		if shards, to := only[*message.Shards](list); len(shards) != want {
			t.Errorf("request %d: the shard is relayed to %v, want %d peers", i, to, want)
		}
	}
}

// A relay that acknowledges other shards does not count as silent, since its connection retransmits lost packets.
func TestRelaysThatAcknowledgeGetMoreTime(t *testing.T) {
	for _, acknowledges := range []bool{true, false} { // otherwise the relay acknowledges shards that were never sent
		s, d := open(producer, 10), described(t, 1, 1_000_000)
		s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
		answers, late, resent := map[int][]sent{}, 0, false
		times := map[int]int{}
		for ms := range 3000 {
			if !acknowledges {
				s.OnShardsAck(at(ms), "p00", &message.ShardsAck{ShortBlockID: 77})
			}
			for _, x := range run(s, ms, ms) {
				m := x.msg.(*message.Shards)
				times[m.Span.First]++
				resent = resent || times[m.Span.First] > 1
				switch when := ms + 100; {
				case x.to != "p00":
					answers[when] = append(answers[when], x)
				case acknowledges: // one after the other
					late = max(when, late+20)
					answers[late] = append(answers[late], x)
				}
			}
			for _, x := range answers[ms] {
				m := x.msg.(*message.Shards)
				s.OnShardsAck(at(ms), x.to, &message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First})
			}
		}
		if resent == acknowledges {
			t.Errorf("one of ten relays is late; it acknowledges shards: %v; its shards go to other relays: %v", acknowledges, resent)
		}
	}
}

// A producer can create two blocks with the same short ID. The later block replaces the earlier one, and both are
// released in the end.
func TestBlocksWithTheSameShortID(t *testing.T) {
	s := open("p99", 3)
	first := described(t, 1, 20<<10)
	s.Announced(start, "p00", first, 0, true)
	s.Completed(start, first.ID)
	other := described(t, 2, 20<<10)
	other.ID = first.ID
	other.ID[31]++
	s.Announced(start, "p00", other, 0, true)
	for h := uint64(3); h < 3+2*keptBlocks; h++ {
		b := described(t, h, 20<<10)
		s.Announced(start, "p00", b, 0, true)
		s.Completed(start, b.ID)
	}
	s.Completed(start, other.ID)
	last := described(t, 3+2*keptBlocks, 20<<10)
	s.Announced(start, "p00", last, 0, true)
	s.Completed(start, last.ID)
	if len(s.byHeight) > keptBlocks || len(s.byHeight) != len(s.blocks) {
		t.Errorf("%d blocks are kept by height and %d by ID, want the same number, at most %d", len(s.byHeight), len(s.blocks), keptBlocks)
	}
}

// The limit on shards of unknown blocks applies to the memory that they use, not only to the size of their data.
func TestEarlyShardsAreBoundedByMemory(t *testing.T) {
	s := open("p99", 3)
	for i := range 100_000 {
		s.OnShards(start, "p00", &message.Shards{ShortBlockID: uint64(i) + 1<<40, Span: coding.Span{Leaves: 1}, Bytes: 1, Hashes: 17})
	}
	if limit := maxEarlyPerPeer / 500; len(s.early.list) > limit {
		t.Errorf("%d messages are kept of one neighbour, want at most %d", len(s.early.list), limit)
	}
}
