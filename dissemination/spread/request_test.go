package spread

import (
	"slices"
	"testing"
	"time"

	"grapevine/coding"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// ticked runs the spreader until it sends a message, for at most the time limit.
func ticked(t *testing.T, s *Spreader, from time.Time, limit time.Duration) (time.Time, []sent) {
	t.Helper()
	for now := from; !now.After(from.Add(limit)); now = now.Add(time.Millisecond) {
		if d := s.Deadline(); !d.IsZero() && !d.After(now) {
			s.Tick(now)
		}
		if list, _ := drained(s); len(list) > 0 {
			return now, list
		}
	}
	t.Fatalf("nothing is sent in %v", limit)
	return from, nil
}

// missingReportOf returns a peer's report about missing leaves of a block's body.
func missingReportOf(d message.Block, short int, leaves ...message.Run) *message.MissingShards {
	return &message.MissingShards{ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: leaves, MissingSymbols: short}
}

// A peer reports missing shards to the producer, and after a time without shards to all neighbours. It requests the
// shards from neighbours that offer them.
func TestMissingShardsAreReported(t *testing.T) {
	s, d := open("p99", 5), described(t, 1, 200_000)
	data := d.BodyCode.DataLeaves()
	missing := message.Run{First: data - 10, Count: 30}
	s.Announced(start, producer, d, data+20, true)
	for leaf := range data - 10 {
		s.OnShards(at(leaf/2), "p01", shardsOf(d, leaf, 1, false))
	}
	drained(s)
	last := at((data - 11) / 2)
	now := start
	for i, want := range []time.Time{start.Add(firstReportAfter), start.Add(firstReportAfter + reportInterval)} {
		var list []sent
		now, list = ticked(t, s, now.Add(time.Millisecond), time.Second)
		needs, to := only[*message.MissingShards](list)
		if !now.Equal(want) || len(list) != 1 || to[0] != producer || needs[0].MissingSymbols != 10*d.BodyCode.Leaf || !slices.Equal(needs[0].Leaves, []message.Run{missing}) {
			t.Fatalf("report %d was sent after %v to %v: %+v", i, now.Sub(start), to, list)
		}
	}
	var needs []*message.MissingShards
	var to []wire.PeerID
	for len(needs) < 6 {
		var list []sent
		now, list = ticked(t, s, now.Add(time.Millisecond), time.Second)
		needs, to = only[*message.MissingShards](list)
	}
	if took := now.Sub(last); took < minSilence || took > minSilence+reportInterval {
		t.Errorf("reports were sent after %v without shards, to %v", took, to)
	}
	s.OnAvailableShards(now, "p03", &message.AvailableShards{ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: []message.Run{missing}})
	now, list := ticked(t, s, now, gatherDelay)
	requests, to := only[*message.GetShards](list)
	if len(requests) != 1 || to[0] != "p03" || !slices.Equal(requests[0].Leaves, []message.Run{{First: data - 10, Count: 10}}) {
		t.Errorf("requests were sent to %v: %+v", to, requests)
	}
	// The request ends when the shards arrive, whichever peer sends them.
	for leaf := data - 10; leaf < data; leaf++ {
		s.OnShards(now, "p04", shardsOf(d, leaf, 1, false))
	}
	if _, others := drained(s); len(others) != 1 || len(s.entry(d.ID).retry.open) > 0 {
		t.Errorf("the other effects are %v, and %d requests are under way", others, len(s.entry(d.ID).retry.open))
	}
}

// A neighbour whose answer was late is asked again, with a longer time-out. A neighbour that has not answered is not.
func TestLatePeersAreAskedAgainSilentOnesAreNot(t *testing.T) {
	for _, late := range []bool{true, false} {
		s, d := open("p99", 5), described(t, 1, 200_000)
		data := d.BodyCode.DataLeaves()
		s.Announced(start, producer, d, data, true)
		for leaf := range data - 10 {
			s.OnShards(at(leaf/2), "p01", shardsOf(d, leaf, 1, false))
		}
		now := at(data / 2)
		// offered makes p03 offer the missing shards for up to three seconds, and returns the request to it, or nil.
		offered := func() (requested *request) {
			for end := now.Add(3 * time.Second); now.Before(end) && len(s.entry(d.ID).retry.open) == 0; now = now.Add(time.Millisecond) {
				s.Tick(now)
				if list, _ := drained(s); len(list) > 0 {
					s.OnAvailableShards(now, "p03", &message.AvailableShards{ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: []message.Run{{First: data - 10, Count: 10}}})
				}
			}
			if list := s.entry(d.ID).retry.open; len(list) > 0 {
				return list[0]
			}
			return nil
		}
		first := offered()
		for now = now.Add(first.timeout); len(s.entry(d.ID).retry.open) > 0; now = now.Add(time.Millisecond) {
			s.Tick(now)
		}
		now = now.Add(200 * time.Millisecond)
		if late {
			s.OnShards(now, "p03", shardsOf(d, data-10, 1, false))
		}
		again := offered()
		if late != (again != nil) || late && again.timeout < now.Sub(first.sent)/2 {
			t.Errorf("late answer: %v; the first request was %+v, the second %+v", late, first, again)
		}
	}
}

// If a peer's pool lacks more symbols than the planned shards replace, the peer requests the difference at once, but
// none of the planned shards.
func TestUnplannedShardsAreRequestedAtOnce(t *testing.T) {
	s, d := open("p99", 5), described(t, 1, 200_000)
	data := d.BodyCode.DataLeaves()
	const planned = 12
	pooled := d.BodyCode.Data - 20*d.BodyCode.Leaf
	s.Announced(start, producer, d, planned, true)
	s.IDListDecoded(at(1), d.ID, func(symbol int) bool { return symbol < pooled })
	list, _ := drained(s)
	requests, _ := only[*message.GetShards](list)
	brings := 0
	for _, m := range requests {
		for _, r := range m.Leaves {
			if brings += r.Count * d.BodyCode.Leaf; r.First < data+planned && r.First+r.Count > data {
				t.Errorf("requested %+v, though the producer sends %d leaves from %d on", r, planned, data)
			}
		}
	}
	if missing := d.BodyCode.Data - pooled - planned*d.BodyCode.Leaf; brings < missing || brings > missing+2*d.BodyCode.Leaf {
		t.Errorf("%d symbols are missing, and %d were requested: %+v", missing, brings, requests)
	}
}

// A neighbour that has refused a request is asked again soon. A neighbour that does not answer is not.
func TestPeersThatRefusedAreAskedAgain(t *testing.T) {
	s, d := open("p99", 1), described(t, 1, 200_000)
	s.Announced(start, "p00", d, 0, false)
	drained(s)
	refusal := &message.Shards{ShortBlockID: d.ShortID(), Span: coding.Span{Leaves: 1}}
	s.OnShards(at(100), "p00", refusal)
	s.OnShards(at(100), producer, refusal)
	drained(s)
	now, list := ticked(t, s, at(101), time.Second)
	if requests, to := only[*message.GetShards](list); len(requests) != 1 {
		t.Fatalf("after %v requests were sent to %v, want one", now.Sub(start), to)
	}
	for { // no neighbour answers
		requests, _ := only[*message.GetShards](list)
		if len(requests) == 0 || now.After(at(30_000)) {
			break
		}
		now, list = now.Add(time.Millisecond), nil
		if d := s.Deadline(); !d.IsZero() && !d.After(now) {
			s.Tick(now)
			list, _ = drained(s)
		}
	}
	requested := 0
	for ; now.Before(at(30_000)); now = now.Add(10 * time.Millisecond) {
		s.Tick(now)
		list, _ := drained(s)
		requests, _ := only[*message.GetShards](list)
		requested += len(requests)
	}
	if requested > 2 {
		t.Errorf("peers that do not answer got %d requests in half a minute, want at most 2", requested)
	}
}

// For a pulled block, the producer may be the only known source. If it refuses, because it has served this peer
// before or other peers have the block, other neighbours are asked.
func TestOthersAreAskedWhenTheProducerRefuses(t *testing.T) {
	s, d := open("p99", 5), described(t, 1, 200_000)
	s.Announced(start, producer, d, 0, true)
	s.IDListDecoded(at(10), d.ID, func(int) bool { return false })
	drained(s)
	s.OnShards(at(120), producer, &message.Shards{ShortBlockID: d.ShortID(), Part: message.PartBody})
	list, _ := drained(s)
	if _, to := only[*message.GetShards](list); len(to) == 0 || slices.Contains(to, producer) {
		t.Errorf("requests were sent to %v, want other neighbours", to)
	}
}

// No shards of a pulled block arrive unrequested: its ID list is requested first, from a peer that has the block.
func TestShardsOfPulledBlocksAreRequestedAtOnce(t *testing.T) {
	s, d := open("p99", 5), described(t, 1, 200_000)
	s.Announced(start, "p02", d, 0, true)
	list, _ := drained(s)
	requests, to := only[*message.GetShards](list)
	if len(requests) != 1 || to[0] != "p02" || requests[0].Part == message.PartBody {
		t.Fatalf("requests were sent to %v: %+v", to, requests)
	}
	s.IDListDecoded(at(100), d.ID, func(int) bool { return false })
	list, _ = drained(s)
	leaves := 0
	requests, _ = only[*message.GetShards](list)
	for _, m := range requests {
		for _, r := range m.Leaves {
			leaves += r.Count
		}
	}
	if leaves != d.BodyCode.DataLeaves() {
		t.Errorf("%d of %d leaves were requested: %+v", leaves, d.BodyCode.DataLeaves(), requests)
	}
	// A neighbour without the shards refuses, and another is asked.
	s.Announced(at(110), "p03", d, 0, true)
	s.OnShards(at(120), "p02", &message.Shards{ShortBlockID: d.ShortID(), Part: message.PartBody})
	list, _ = drained(s)
	if _, to = only[*message.GetShards](list); !slices.Contains(to, "p03") || slices.Contains(to, "p02") {
		t.Errorf("after a refusal requests were sent to %v", to)
	}
}

func TestRequestsWaitForMissingShards(t *testing.T) {
	s, d := open("p99", 5), described(t, 1, 200_000)
	s.Announced(start, producer, d, 220, true)
	s.OnShards(at(1), "p01", shardsOf(d, 4, 2, false))
	drained(s)
	s.OnGetShards(at(2), "p02", &message.GetShards{ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: []message.Run{{First: 4, Count: 1}, {First: 8, Count: 1}, {First: 40, Count: 1}}, Wait: 400 * time.Millisecond})
	list, _ := drained(s)
	if m, to := only[*message.Shards](list); len(m) != 1 || to[0] != "p02" || m[0].Span.First != 4 || m[0].Span.Leaves != 1 {
		t.Fatalf("the answer is %v", list)
	}
	s.OnShards(at(50), "p01", shardsOf(d, 8, 2, false))
	list, _ = drained(s)
	if m, to := only[*message.Shards](list); len(m) != 1 || to[0] != "p02" || m[0].Span.First != 8 || m[0].Span.Leaves != 1 {
		t.Errorf("after the leaf has arrived the answer is %v", list)
	}
	for now := at(51); ; {
		now, list = ticked(t, s, now, 200*time.Millisecond)
		if m, to := only[*message.Shards](list); len(m) > 0 {
			if len(m) != 1 || to[0] != "p02" || m[0].Bytes != 0 {
				t.Errorf("for the missing leaf the answer is %v, want a refusal", list)
			}
			break
		}
	}
	for name, m := range map[string]*message.GetShards{
		"an unknown block":  {ShortBlockID: 77, Leaves: []message.Run{{First: 0, Count: 1}}},
		"leaves beyond all": {ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: []message.Run{{First: 5000, Count: 1}}},
	} {
		s.OnGetShards(at(300), "p02", m)
		if list, _ = drained(s); len(list) != 1 || list[0].msg.(*message.Shards).Bytes != 0 {
			t.Errorf("the answer for %s is %v, want a refusal", name, list)
		}
	}
	s.OnGetShards(at(400), "stranger", &message.GetShards{ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: []message.Run{{First: 4, Count: 1}}})
	if list, _ = drained(s); len(list) > 0 {
		t.Errorf("a peer that is not a neighbour gets %v", list)
	}
}

// settled returns a producer with n neighbours whose first block has been acknowledged by all relays, and the time,
// in ms, at which most should have it.
func settled(t *testing.T, n int) (*Spreader, message.Block, int) {
	t.Helper()
	s, d := open(producer, n), described(t, 1, 180_000) // a third of its leaves is parity
	s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
	sentAll(s, 0, 50*time.Millisecond)
	var last time.Time
	for _, l := range s.entry(d.ID).source.body.leaves {
		if l.ackedAt.After(last) {
			last = l.ackedAt
		}
	}
	return s, d, int(last.Sub(start).Milliseconds()) + 60
}

// If many peers lack shards, the producer sends new parity, but not more than they need.
func TestManyGetMoreParity(t *testing.T) {
	for _, tc := range []struct{ lacking, want int }{{12, 5}, {3, 0}} {
		s, d, now := settled(t, 16)
		planned := s.entry(d.ID).planned
		for _, p := range names(16)[tc.lacking:] {
			s.OnBlockComplete(at(now), p, &message.BlockComplete{ShortBlockID: d.ShortID()})
		}
		var shards []*message.Shards
		for round := 0; round < 6 && len(shards) == 0; round++ {
			for i, p := range names(16)[:tc.lacking] { // each peer lacks other leaves
				s.OnMissingShards(at(now), p, missingReportOf(d, 5*d.BodyCode.Leaf-i%3, message.Run{First: 10 * i, Count: 25}))
			}
			shards, _ = only[*message.Shards](run(s, now, now+59))
			now += 60
		}
		leaves := map[int]int{}
		for _, m := range shards {
			if !m.Relay || !m.Striped {
				t.Errorf("%+v is not relayed by peers that already have it", m)
			}
			for i := range m.Span.Leaves {
				leaves[m.Span.First+i]++
			}
		}
		if len(leaves) != tc.want || tc.want > 0 && (leaves[planned] != 1 || leaves[planned+tc.want-1] != 1) {
			t.Errorf("%d peers lack five leaves, and these are sent: %v", tc.lacking, leaves)
		}
		if short := s.entry(d.ID).source.sentTooLittle; short != (tc.want > 0) {
			t.Errorf("sentTooLittle is %v", short)
		}
		before := s.sender.model.lossShare
		s.Proposed(at(9500), described(t, 2, 200_000), Unpooled{Symbols: d.BodyCode.Data})
		if more := s.sender.model.lossShare > before; more != (tc.want > 0) {
			t.Errorf("%d peers lack leaves, and lossShare changes from %v to %v", tc.lacking, before, s.sender.model.lossShare)
		}
	}
}

// Parity cannot replace most of a body, and the producer does not know which data the pools have.
func TestAllDataIsSentIfParityDoesNotSuffice(t *testing.T) {
	s, d := open(producer, 16), described(t, 1, 180_000)
	s.Proposed(start, d, Unpooled{OtherTxs: 800})
	sentAll(s, 0, 50*time.Millisecond)
	for _, p := range names(16) {
		s.OnMissingShards(at(2000), p, missingReportOf(d, d.BodyCode.Data*2/3))
	}
	run(s, 2000, 2059)
	for leaf, state := range s.entry(d.ID).source.body.leaves {
		if state.relay == "" && state.pending == 0 {
			t.Fatalf("leaf %d is not sent, of a body with %d data leaves", leaf, d.BodyCode.DataLeaves())
		}
	}
}

// A single peer that claims to lack everything does not cause more parity than others need.
func TestOneReportDoesNotCauseMoreParity(t *testing.T) {
	s, d, now := settled(t, 16)
	for round := range 6 {
		for i, p := range names(16)[:6] {
			m := missingReportOf(d, d.BodyCode.Leaf, message.Run{First: i, Count: 1})
			if i == 5 {
				m.MissingSymbols = d.BodyCode.Data
			}
			s.OnMissingShards(at(now+60*round), p, m)
		}
		run(s, now+60*round, now+60*round+59)
	}
	if more := s.entry(d.ID).source.body.extra; more == 0 || more > 3 {
		t.Errorf("%d additional leaves are sent for five peers that lack one each", more)
	}
}

// Shards in flight are not sent again to peers that still lack them.
func TestShardsInFlightAreNotSentAgain(t *testing.T) {
	s, d := open(producer, 16), described(t, 1, 200_000)
	planned := s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
	for _, p := range names(16) {
		s.OnMissingShards(at(1), p, missingReportOf(d, d.BodyCode.Data, message.Run{First: 0, Count: planned}))
	}
	_, leaves, _ := sentAll(s, 0, 50*time.Millisecond)
	for leaf, n := range leaves {
		if n > 1 || leaf >= planned {
			t.Errorf("leaf %d of %d is sent %d times", leaf, planned, n)
		}
	}
}

// The producer serves each request once, but not for many shards that other peers have.
func TestProducerServesOnce(t *testing.T) {
	s, d, now := settled(t, 16)
	ask := func(p wire.PeerID, leaves int) (got int) {
		s.OnGetShards(at(now), p, &message.GetShards{ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: []message.Run{{First: 0, Count: leaves}}, Wait: time.Second})
		list, _ := drained(s)
		shards, _ := only[*message.Shards](list)
		for _, m := range shards {
			if m.Bytes > 0 && !m.Relay {
				got += m.Span.Leaves
			}
		}
		return got
	}
	few, many := maxDirectBytes/d.BodyCode.LeafBytes(), maxDirectBytes/d.BodyCode.LeafBytes()+1
	if got := []int{ask("p01", few), ask("p01", few), ask("p01", many), ask("p02", many)}; !slices.Equal(got, []int{few, 0, 1, many}) {
		t.Errorf("while no other peer has the block the producer serves %v leaves", got)
	}
	for i := range few { // the send queue was full
		s.Dropped("p01", shardsOf(d, i, 1, false))
	}
	drained(s)
	if got := ask("p01", many); got != few {
		t.Errorf("%d of the dropped leaves are served again, want %d", got, few)
	}
	s.OnBlockComplete(at(now), "p04", &message.BlockComplete{ShortBlockID: d.ShortID()})
	if got := []int{ask("p05", many), ask("p05", few)}; !slices.Equal(got, []int{0, few}) {
		t.Errorf("when another peer has the block the producer serves %v leaves", got)
	}
}

// If all relays disconnect while a block is being sent, no bytes stay in flight, and peers that reconnect are served.
func TestDisconnectedRelaysLeaveNothingInFlight(t *testing.T) {
	s, d := open(producer, 4), described(t, 1, 500_000) // more than the first window
	s.Proposed(start, d, Unpooled{Symbols: d.BodyCode.Data})
	drained(s)
	if len(s.pacer.queue) == 0 {
		t.Fatal("the whole block was sent at once")
	}
	for _, p := range names(4) {
		s.PeerDown(at(10), p)
	}
	for range 3 { // the batches in flight time out, and there is no other relay
		s.Tick(s.Deadline())
	}
	if s.pacer.inFlightBytes != 0 || len(s.pacer.queue) > 0 {
		t.Errorf("%d bytes are in flight, %d batches are queued, want none", s.pacer.inFlightBytes, len(s.pacer.queue))
	}
	s.PeerUp(start, "p00")
	last := d.BodyCode.DataLeaves() - 1
	s.OnGetShards(at(9000), "p00", &message.GetShards{ShortBlockID: d.ShortID(), Part: message.PartBody, Leaves: []message.Run{{First: last, Count: 1}}, Wait: time.Second})
	list, _ := drained(s)
	if m, to := only[*message.Shards](list); len(m) != 1 || to[0] != "p00" || m[0].Bytes == 0 {
		t.Errorf("the answer to a request is %v", list)
	}
	if inFlight := s.byID["p00"].relay.inFlightBytes; inFlight != 0 {
		t.Errorf("%d bytes are in flight to p00, want none", inFlight)
	}
}

// If half of the shards took a second, the rest may take another second before neighbours are told of missing shards.
func TestSlowLinksAreNotSilent(t *testing.T) {
	s, d := open("x", 5), described(t, 1, 200_000)
	data := d.BodyCode.DataLeaves()
	s.Announced(at(0), producer, d, data, false)
	for i := range data / 2 {
		s.OnShards(at(5*i), "p00", shardsOf(d, i, 1, false))
	}
	reports := func(from, upto int) (n int) {
		_, to := only[*message.MissingShards](run(s, from, upto))
		for _, p := range to {
			if p != producer {
				n++
			}
		}
		return n
	}
	last := 5 * (data/2 - 1)
	if n := reports(last, last+last*9/10); n > 0 {
		t.Errorf("%d reports after a silence shorter than the first half took", n)
	}
	if n := reports(last+last*9/10, 2*last+100); n == 0 {
		t.Error("no report after a longer silence")
	}
}

// After all parity has been sent, the shards that most peers lack are sent again.
func TestMostMissedShardsAreSentAgain(t *testing.T) {
	s, d, now := settled(t, 16)
	fresh := d.BodyCode.Leaves() - s.entry(d.ID).planned
	for _, short := range []int{0, (fresh + 3) * d.BodyCode.Leaf} {
		for i, p := range names(16) {
			s.OnMissingShards(at(now), p, missingReportOf(d, short, message.Run{First: i, Count: 1}, message.Run{First: 70, Count: 3}))
		}
		if short == 0 {
			run(s, now, now+239)
			now += 240
		}
	}
	now += int(gatherDelay / time.Millisecond)
	s.Tick(at(now))
	_, leaves, _ := sentAll(s, time.Duration(now)*time.Millisecond, 50*time.Millisecond)
	if len(leaves) != fresh+3 || leaves[70] != 1 || leaves[72] != 1 {
		t.Errorf("%d leaves are sent, want %d new ones and the three that all peers lack: %v", len(leaves), fresh, leaves)
	}
}
