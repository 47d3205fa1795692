package protocol

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/fresh"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

var start = time.Unix(1_000_000, 0)

func at(ms int) time.Time { return start.Add(time.Duration(ms) * time.Millisecond) }

// txBytes is the size of every transaction.
const txBytes = 100

// blockAt returns the description of the block at a height, which has four transactions.
func blockAt(height uint64) message.Block {
	return message.Block{ID: block.ID{byte(height)}, Height: height, Parent: block.ID{byte(height - 1)}, Txs: 4, BodyBytes: 4 * txBytes}
}

func tipAt(height uint64) block.Tip { return block.Tip{Height: height, ID: blockAt(height).ID} }

// warm is a pool that has every transaction.
func warm(uint32) int { return txBytes }

// open returns a peer with an empty chain. Its neighbours a, b and c have chains of height tip.
func open(cfg Config, tip uint64) *Peer {
	p := New(cfg, 1, start, block.Tip{})
	for _, id := range []wire.PeerID{"a", "b", "c"} {
		p.PeerUp(start, id, tip, 1)
	}
	return p
}

// appended returns the heights of the blocks that the peer appends, and answers each Assemble with BodyVerified.
func appended(p *Peer) (heights []uint64) {
	for list := p.Effects(); len(list) > 0; list = p.Effects() {
		for _, x := range list {
			switch x := x.(type) {
			case effect.Assemble:
				p.BodyVerified(start, x.Block)
			case effect.Append:
				heights = append(heights, x.Height)
			}
		}
	}
	return heights
}

// sent returns the messages of a type that the peer sends, and the receiver of the first one.
func sent[M message.Message](p *Peer) (list []M, first wire.PeerID) {
	for _, x := range p.Effects() {
		if s, ok := x.(effect.Send); ok {
			if m, ok := s.Msg.(M); ok {
				if list = append(list, m); len(list) == 1 {
					first = s.To[0]
				}
			}
		}
	}
	return list, first
}

func TestBlocksAreAppendedInOrder(t *testing.T) {
	p := open(Config{}, 3*catchup.Gap)
	asked, from := sent[*message.GetRange](p)
	if len(asked) == 0 || asked[0].From != 1 {
		t.Fatalf("a peer that is far behind requested %+v, want a range from 1 on", asked)
	}
	p.Receive(at(1), "b", &message.Announce{Block: blockAt(2), Complete: true}, warm)
	p.Receive(at(2), "b", &message.Announce{Block: blockAt(3)}, nil)
	if got := appended(p); len(got) > 0 {
		t.Fatalf("without block 1 the heights %v are appended, want none", got)
	}
	if !p.RangeBlock(at(3), from, asked[0].RequestID, blockAt(1)) {
		t.Fatal("block 1 is not kept")
	}
	if got := appended(p); !slices.Equal(got, []uint64{1, 2}) {
		t.Fatalf("the heights %v are appended, want 1 from the range, and 2, which was rebuilt", got)
	}
	first := p.Accepted(at(4), tipAt(1))
	if want := (arrival.Facts{Via: arrival.CatchUp, From: from, CompletedAt: at(3)}); first != want {
		t.Errorf("the facts of block 1 are %+v, want %+v", first, want)
	}
	second := p.Accepted(at(5), tipAt(2))
	if second.Via != arrival.Push || second.From != "b" || second.FirstSeen != at(1) {
		t.Errorf("the facts of block 2 are %+v, want push from b", second)
	}
	if p.RangeBlock(at(6), from, asked[0].RequestID, blockAt(2)) {
		t.Error("a second copy of block 2 is kept")
	}
	if got := p.Stats().DuplicateBytes; got != 4*txBytes {
		t.Errorf("%d duplicate bytes, want the size of block 2", got)
	}
}

func TestOneBlockPerHeight(t *testing.T) {
	p := open(Config{}, 0)
	if !p.Propose(at(0), blockAt(1), nil) {
		t.Fatal("block 1 is refused")
	}
	other := blockAt(1)
	other.ID[9]++
	if p.Propose(at(1), other, nil) {
		t.Error("another block at the same height is accepted")
	}
	if got := appended(p); !slices.Equal(got, []uint64{1}) {
		t.Errorf("the heights %v are appended, want 1 once", got)
	}
	if f := p.Accepted(at(2), tipAt(1)); f.Via != arrival.Own || f.From != "" {
		t.Errorf("the facts of the peer's own block are %+v", f)
	}
}

func TestDroppedRequestsGoToAnotherPeer(t *testing.T) {
	p := open(Config{}, 0)
	p.Receive(at(0), "a", &message.Announce{Block: blockAt(1)}, nil)
	fetches, to := sent[*message.Fetch](p)
	if len(fetches) != 1 || to != "a" {
		t.Fatalf("sent %+v to %q, want one request to a", fetches, to)
	}
	p.Receive(at(1), "b", &message.Announce{Block: blockAt(1)}, nil)
	p.Dropped(at(2), "a", fetches[0])
	if again, to := sent[*message.Fetch](p); len(again) != 1 || to != "b" {
		t.Errorf("then sent %+v to %q, want one request to b", again, to)
	}

	p = open(Config{}, 3*catchup.Gap)
	ranges, first := sent[*message.GetRange](p)
	p.Dropped(at(1), first, ranges[0])
	if s := p.Stats().Catchup; s.Failures != 1 {
		t.Errorf("a dropped range request counts as %d failures, want 1", s.Failures)
	}
}

// A restarted neighbour has block 1 only in its ledger, so it answers a pull with its height.
func TestGapThatNoPullClosesIsFetchedAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		announced, answer uint64
		isPulled          bool
		wantsRange        bool
	}{
		"the neighbour has the missing block": {announced: 2, answer: 2, isPulled: true, wantsRange: true},
		"the neighbour lacks it too":          {announced: 2, answer: 0, isPulled: true},
		"the next block is on its way":        {announced: 1, answer: 2, isPulled: true},
		"nobody has asked for the height":     {announced: 2, answer: 2},
	} {
		p := open(Config{}, 0)
		p.Receive(at(0), "a", &message.Announce{Block: blockAt(c.announced)}, nil)
		if c.isPulled {
			p.PullFrom(at(1), "b")
		}
		p.Effects()

		p.Receive(at(2), "b", &message.Tip{Height: c.answer}, nil)
		if deadline.Due(p.Deadline(), at(2)) {
			p.Tick(at(2))
		}
		if ranges, _ := sent[*message.GetRange](p); len(ranges) > 0 != c.wantsRange {
			t.Errorf("%s: the peer requests %+v", name, ranges)
		}
	}
}

// Every message that contains a neighbour's height updates the height for catch-up.
func TestEveryMessageWithAHeightCounts(t *testing.T) {
	const far = 3 * catchup.Gap
	complete := blockAt(far)
	for name, tell := range map[string]func(p *Peer){
		"a pull":            func(p *Peer) { p.Receive(at(0), "a", &message.Pull{Tip: far, Upto: 2 * far}, nil) },
		"an answer":         func(p *Peer) { p.Receive(at(0), "a", &message.Tip{Height: far}, nil) },
		"an announcement":   func(p *Peer) { p.Receive(at(0), "a", &message.Announce{Block: complete, Complete: true}, nil) },
		"a member's record": func(p *Peer) { p.PeerTip(at(0), "a", far) },
	} {
		p := open(Config{}, 0)
		p.Effects()
		tell(p)
		if asked, to := sent[*message.GetRange](p); len(asked) == 0 || to != "a" {
			t.Errorf("%s with height %d causes the requests %+v to %q, want one to a", name, far, asked, to)
		}
		p = open(Config{NoCatchup: true}, 0)
		p.Effects()
		tell(p)
		if asked, _ := sent[*message.GetRange](p); len(asked) > 0 {
			t.Errorf("%s: with catch-up disabled the peer requests %+v", name, asked)
		}
	}
}

// The producer prefills transactions that its pool has received recently, as far as they fit. In a large network each peer
// relays them, also those that it has: it may have routed them to the orderer.
func TestRecentTransactionsArePrefilled(t *testing.T) {
	p := open(Config{}, 0)
	p.SetMembers(1000)
	p.Propose(at(1000), blockAt(1), []fresh.ProposedTx{
		{Arrived: at(0), Size: txBytes}, {Arrived: at(950), Size: txBytes}, {Size: txBytes}, {Arrived: at(1000), Size: txBytes},
	})
	told, _ := sent[*message.Announce](p)
	if len(told) != 1 || !slices.Equal(told[0].PrefillIndexes, []uint32{1, 3}) || !slices.Equal(told[0].PrefillSizes, []int{txBytes, txBytes}) {
		t.Fatalf("announcements are %+v: want transactions 1 and 3 prefilled", told)
	}
	q := open(Config{}, 0)
	q.SetMembers(1000)
	q.Receive(at(1100), "a", told[0], func(index uint32) int {
		if index == 3 {
			return 0
		}
		return txBytes
	})
	relayed, _ := sent[*message.Announce](q)
	if len(relayed) != 1 || !slices.Equal(relayed[0].PrefillIndexes, []uint32{1, 3}) || relayed[0].Hop != 1 {
		t.Errorf("the relayed announcements are %+v, want transactions 1 and 3 prefilled", relayed)
	}
	if got := q.Stats().DuplicateBytes; got != txBytes {
		t.Errorf("%d duplicate bytes, want the %d of transaction 1", got, txBytes)
	}
}

// If all peers are neighbours, the producer of a small block sends all of them the transactions that they probably lack.
// They relay the announcement without the transactions, to few peers.
func TestSmallBlockGoesToAllPeersWithItsTransactions(t *testing.T) {
	others := []wire.PeerID{"d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o", "p", "q", "r", "s"}
	openMesh := func(self, orderer wire.PeerID) *Peer {
		p := open(Config{Self: self}, 0)
		for _, id := range others {
			p.PeerUp(start, id, 0, 1)
		}
		p.SetOrderers(message.Orderers{Peers: map[block.PublicKey]wire.PeerID{{}: orderer}, Root: orderer})
		p.Effects()
		return p
	}
	announced := func(p *Peer) (m *message.Announce, to []wire.PeerID) {
		for _, x := range p.Effects() {
			if s, ok := x.(effect.Send); ok {
				if a, ok := s.Msg.(*message.Announce); ok {
					m, to = a, append(to, s.To...)
				}
			}
		}
		if m == nil {
			t.Fatal("nothing is announced")
		}
		return m, to
	}
	p := openMesh("self", "self")
	p.Propose(at(1000), blockAt(1), []fresh.ProposedTx{{Arrived: at(0), Size: txBytes}, {Size: txBytes}, {Arrived: at(950), Size: txBytes}, {Size: txBytes}})
	m, to := announced(p)
	if !slices.Equal(m.PrefillIndexes, []uint32{1, 2, 3}) || len(to) != len(others)+3 {
		t.Fatalf("transactions %v are announced to %v: want 1 to 3, to all neighbours", m.PrefillIndexes, to)
	}
	q := openMesh("self", "a")
	q.Receive(at(1100), "a", m, func(index uint32) int {
		if index > 0 {
			return 0
		}
		return txBytes
	})
	if m, to = announced(q); len(m.PrefillIndexes) > 0 || len(to) != 3 {
		t.Errorf("transactions %v are relayed to %v: want none, to 3 neighbours", m.PrefillIndexes, to)
	}
}

// If a transaction does not fit, smaller ones after it are still prefilled.
func TestPrefillIsBounded(t *testing.T) {
	p := open(Config{}, 0)
	p.SetMembers(1000)
	d := blockAt(1)
	p.Propose(at(0), d, []fresh.ProposedTx{{Arrived: at(0), Size: 10 << 10}, {Arrived: at(0), Size: 10 << 10}, {Arrived: at(0), Size: 1 << 10}, {}})
	if told, _ := sent[*message.Announce](p); len(told) != 1 || !slices.Equal(told[0].PrefillIndexes, []uint32{0, 2}) {
		t.Errorf("announcements are %+v: want the first and the third transaction prefilled", told)
	}
}

// Messages that are meant for the driver have no effect on the core.
func TestDriversMessagesAreIgnored(t *testing.T) {
	p := open(Config{}, 0)
	p.Effects()
	before := p.Stats()
	for _, m := range []message.Message{&message.GetRange{From: 1, Upto: 2}, &message.Evidence{}, &message.Ordering{}, &message.Inventory{}, &message.Want{}, &message.Txs{}} {
		p.Receive(at(0), "a", m, nil)
		p.Dropped(at(0), "a", m)
	}
	if list := p.Effects(); len(list) > 0 || !reflect.DeepEqual(p.Stats(), before) {
		t.Errorf("the effects are %+v, want none", list)
	}
}

// An observer that has just started accepts reports about the last blocks of its chain, though no block has arrived
// since the start.
func TestObserverAcceptsReportsAfterAStart(t *testing.T) {
	p := New(Config{Self: "self"}, 1, start, block.Tip{Height: 100_000})
	p.PeerUp(start, "a", 100_000, 1)
	p.SupportsObserve(start, "a")
	p.Watch(start, true)
	var asked *message.Observe
	for _, x := range p.Effects() {
		if send, ok := x.(effect.Send); ok {
			if m, ok := send.Msg.(*message.Observe); ok {
				asked = m
			}
		}
	}
	if asked == nil {
		t.Fatal("no subscription was sent to the neighbour")
	}
	p.Receive(start, "a", &message.Arrivals{Observer: asked.Observer, List: []message.Arrived{{Height: 99_999, ShortBlockID: 1, Via: arrival.Push}}}, nil)
	if !slices.ContainsFunc(p.Effects(), func(x effect.Effect) bool { _, heard := x.(effect.Observed); return heard }) {
		t.Error("the report about the last blocks was ignored")
	}
}

// The driver drops the blocks above the tip when the rules change or a snapshot is installed. No Append may name one of them afterwards.
func TestRejectedBlocksAreNotAppended(t *testing.T) {
	for name, reject := range map[string]func(*Peer){
		"rules":    func(p *Peer) { p.RulesChanged(start, block.Tip{}) },
		"snapshot": func(p *Peer) { p.SnapshotInstalled(start, tipAt(5)) },
	} {
		p := open(Config{}, 0)
		p.Recovered(blockAt(1))
		reject(p)
		if got := appended(p); got != nil {
			t.Errorf("%s: the peer appends the blocks %v", name, got)
		}
	}
}

// One of several orderers can sign a header at any height. An observer still gets the reports on the chain's blocks.
func TestFarProposalHidesNoArrivals(t *testing.T) {
	p := New(Config{Self: "self"}, 1, start, block.Tip{})
	p.SetOrderers(message.Orderers{NeedSeal: true})
	p.PeerUp(start, "a", 0, 0)
	p.SupportsObserve(start, "a")
	p.Effects()
	p.Watch(start, true)
	asked := p.Effects()[0].(effect.Send).Msg.(*message.Observe)
	p.Receive(start, "a", &message.Announce{Block: message.Block{Height: 1 << 40}}, nil)
	p.Receive(start, "a", &message.Arrivals{Observer: asked.Observer, List: []message.Arrived{{Height: 1, ShortBlockID: 1, Via: arrival.Push}}}, nil)
	if !slices.ContainsFunc(p.Effects(), func(x effect.Effect) bool { _, ok := x.(effect.Observed); return ok }) {
		t.Error("the report is dropped")
	}
}
