package txroute

import (
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/deadline"
	"grapevine/dissemination/message"
	"grapevine/dissemination/txs"
	"grapevine/p2p/wire"
)

// backlogTxBytes is the payload of a backlog's transactions. Each takes a batch.
const backlogTxBytes = 30_000

// newCutOffOrigin returns an origin that has accepted some transactions without any neighbour.
func newCutOffOrigin(count int) *meshOrigin {
	o := newMeshOrigin("")
	for _, name := range meshNeighbours {
		o.PeerDown(o.now, wire.PeerID(name))
	}
	for range count {
		o.submit(backlogTxBytes)
	}
	o.Effects()
	return o
}

func (o *meshOrigin) connect(names string) {
	for _, name := range names {
		o.PeerUp(o.now, wire.PeerID(name), true, delay)
		o.SupportsSlices(o.now, wire.PeerID(name), delay, false)
	}
}

// run handles the deadlines of a time, and returns the number of transactions that have left other than as slices.
func (o *meshOrigin) run(d time.Duration) (copies int) {
	for end := o.now.Add(d); o.now.Before(end); {
		o.now = o.now.Add(10 * ms)
		if deadline.Due(o.Deadline(), o.now) {
			o.Tick(o.now)
		}
		for _, x := range o.Effects() {
			send, _ := x.(Send)
			if m, ok := send.Msg.(*message.Txs); ok {
				copies += len(m.Txs) * len(send.To)
			}
		}
	}
	return copies
}

// commit makes a block of the oldest pending transactions.
func (o *meshOrigin) commit(count int) {
	list := o.pending[:count]
	o.pending = o.pending[count:]
	o.Committed(o.now, "A", o.height+1, list)
}

// listsTxs reports whether an inventory lists a transaction that arrived a minute ago.
func (o *meshOrigin) listsTxs(isNew bool) bool {
	by := o.SettledBy(o.now, "c", isNew)
	return by.IsZero() || by.After(o.now.Add(-time.Minute))
}

func TestBacklogLeavesOnceAsSlices(t *testing.T) {
	const count = 20
	o, copies := newCutOffOrigin(count), 0
	for _, name := range "cAdefghijB" {
		o.connect(string(name))
		if o.listsTxs(true) {
			t.Errorf("the backlog is offered to the new neighbour %c", name)
		}
		copies += o.run(50 * ms)
	}
	copies += o.run(meshWait / 2)

	for range count {
		if o.listsTxs(false) {
			t.Fatalf("the backlog is offered while %d of its transactions are pending", len(o.pending))
		}
		copies += o.run(250 * ms)
		o.commit(1)
	}
	if sliced := o.Stats().Sliced; sliced != count || copies > 0 || !o.listsTxs(true) {
		t.Errorf("%d are sliced and %d copied; pools are compared again: %v", sliced, copies, o.listsTxs(true))
	}
}

func TestBacklogGivesOtherMembersAsLongAsTheOrderersHaveTaken(t *testing.T) {
	o := newCutOffOrigin(20)
	o.connect(strings.ReplaceAll(meshNeighbours, "B", ""))
	o.run(200 * ms)
	o.connect("B")

	if o.run(150 * ms); o.Stats().Sliced > 0 {
		t.Error("the backlog leaves before members that are as far away can have connected")
	}
	if o.run(100 * ms); o.Stats().Sliced == 0 {
		t.Error("the backlog still waits")
	}
}

func TestCommitsClockABacklog(t *testing.T) {
	const window = slicedWindow/backlogTxBytes + 1
	o := newCutOffOrigin(3 * window)
	o.connect(meshNeighbours)
	if o.run(time.Second); o.Stats().Sliced != window {
		t.Errorf("%d transactions leave without a block, want %d", o.Stats().Sliced, window)
	}

	o.commit(10)
	if o.run(time.Second); o.Stats().Sliced != window+10 {
		t.Errorf("%d transactions have left after a block, want %d", o.Stats().Sliced, window+10)
	}

	if o.run(3 * maxTimeout); o.Stats().Sliced != 3*window {
		t.Errorf("transactions that no block brings hold back the others: %d have left", o.Stats().Sliced)
	}
}

func TestWindowOfABacklogGrowsWhileBlocksTakeAllOfIt(t *testing.T) {
	const window = slicedWindow/backlogTxBytes + 1
	o := newCutOffOrigin(4 * window)
	o.connect(meshNeighbours)
	o.run(time.Second)

	o.commit(window)
	if o.run(time.Second); o.Stats().Sliced != 3*window {
		t.Errorf("%d transactions have left after a block of %d", o.Stats().Sliced, window)
	}
}

func TestWindowOfABacklogFitsTheSmallestPools(t *testing.T) {
	o := newCutOffOrigin(0)
	for range 10_000 {
		o.submit(10)
	}
	o.Effects()
	o.connect(meshNeighbours)

	if o.run(time.Second); o.Stats().Sliced != slicedWindow>>10 {
		t.Errorf("%d small transactions leave without a block, want %d", o.Stats().Sliced, slicedWindow>>10)
	}
}

func TestBacklogOmitsWhatHasLeftThePool(t *testing.T) {
	const window = slicedWindow/backlogTxBytes + 1
	o := newCutOffOrigin(2 * window)
	o.connect(meshNeighbours)
	o.run(50 * ms)

	o.pending = o.pending[2*window-5:] // the others expire
	if o.run(2 * minTimeout); o.Stats().Sliced != window+5 {
		t.Errorf("%d transactions have left, want %d", o.Stats().Sliced, window+5)
	}
}

func TestOnlyAChangeOfTheRulesOvertakesABacklog(t *testing.T) {
	o := newCutOffOrigin(200)
	o.connect(meshNeighbours)
	o.run(time.Second)

	o.submit(100)
	change := block.TxFields{Kind: block.KindConfig, Expiry: 1, Payload: []byte("change")}.WithSignature(block.Signature{})
	o.Submit(o.now, []*block.Tx{change})
	before := o.Stats()
	o.run(time.Second)
	if after := o.Stats(); after.Direct != 1 || after.Sliced != before.Sliced {
		t.Errorf("the counts change from %+v to %+v", before, after)
	}

	o.commit(100)
	if o.run(time.Second); o.Stats().Direct+o.Stats().Sliced != 202 {
		t.Errorf("the later transaction does not follow the backlog: %+v", o.Stats())
	}
}

// The leader connects again and again while another orderer is missing, and makes blocks without the backlog.
func TestFlappingNeighbourPostponesNeitherABacklogNorItsRepair(t *testing.T) {
	const flap = 200 * ms
	o := newCutOffOrigin(20)
	o.connect("cdefghij")

	retried := 0
	for elapsed := flap; elapsed < time.Minute; elapsed += flap {
		o.PeerDown(o.now, "A")
		o.connect("A")
		o.commit(0)
		retried += o.run(flap)

		if elapsed > meshWait && o.Stats().Sliced == 0 {
			t.Fatalf("nothing has left after %v", elapsed)
		}
		isLeaving := o.HeldBytes() > 0
		if elapsed > meshWait+maxTimeout && !isLeaving && !o.listsTxs(false) {
			t.Fatalf("pools are not compared after %v", elapsed)
		}
	}
	if retried == 0 {
		t.Error("nothing is retried")
	}
}

func TestFollowerThatReturnsGetsNoCopyOfTheBacklog(t *testing.T) {
	o := newCutOffOrigin(20)
	o.connect(meshNeighbours)
	o.run(2 * minTimeout)

	o.PeerDown(o.now, "B")
	o.connect("B")
	if copies := o.run(2 * minTimeout); copies > 0 || o.Stats().Sliced != 20 {
		t.Errorf("%d are copied, and %d sliced", copies, o.Stats().Sliced)
	}
}

// The backlog is several windows large, and its blocks take longer than a time-out.
func TestRoutedBacklogCrossesEachLinkOnce(t *testing.T) {
	const count = 3 * routedWindow / backlogTxBytes
	for _, links := range [][]string{{"aA"}, {"ab", "bA"}, {"ab", "bc", "cA"}} {
		n := newNet(t, links...)
		n.queueing = 3 * minTimeout
		a, hop := n.peers["a"], n.nextHop("a").cfg.Self
		routes := &message.Routes{List: slices.Clone(a.table.byID[hop].advertised)}

		a.PeerDown(n.now, hop)
		for i := range count {
			tx := testTx(i, backlogTxBytes)
			n.submitted[tx.ID()] = n.now
			a.own = append(a.own, tx)
		}
		a.isIdle = false // as after a start
		a.PeerUp(n.now, hop, true, delay)
		a.OnRoutes(n.now, hop, routes)

		n.wantCommitted(4 * (n.queueing + txs.SettleAge))
		if n.copies != count*len(links) {
			t.Errorf("%v: %d copies of %d transactions", links, n.copies, count)
		}
	}
}

// newOriginBesideLeader returns a sparse network in which the origin a has just sent a backlog to the leader A, and can also reach it through b.
func newOriginBesideLeader(t *testing.T, count int) (*testNet, *testPeer) {
	n := newNet(t, "ab", "bA")
	a := n.peers["a"]
	for i := range count {
		tx := testTx(i, backlogTxBytes)
		n.submitted[tx.ID()] = n.now
		a.own = append(a.own, tx)
	}
	a.isIdle = false // as after a start
	a.PeerUp(n.now, "A", true, delay)
	return n, a
}

// loseCopies drops what a peer sends within 50 ms, and returns the number of transactions in it.
func (n *testNet) loseCopies(p *testPeer) (count int) {
	for range 5 {
		n.now = n.now.Add(10 * ms)
		p.Tick(n.now)
		for _, x := range p.Effects() {
			send, _ := x.(Send)
			if m, ok := send.Msg.(*message.Txs); ok {
				count += len(m.Txs)
			}
		}
	}
	return count
}

func TestBacklogThatIsLostWithTheLeadersConnectionLeavesAgainAtOnce(t *testing.T) {
	const count = 10
	n, a := newOriginBesideLeader(t, count)
	if sent := n.loseCopies(a); sent != count {
		t.Fatalf("%d of %d transactions have left for the leader", sent, count)
	}

	a.PeerDown(n.now, "A")
	n.wantCommitted(minTimeout / 2)
}

func TestRetriesResumeAfterABacklogWasLost(t *testing.T) {
	n, a := newOriginBesideLeader(t, 10)
	n.loseCopies(a)
	a.PeerDown(n.now, "A")
	n.loseCopies(a)

	n.wantCommitted(maxTimeout / 2)
}

func TestFlappingLeaderRepeatsABacklogOnce(t *testing.T) {
	const count = 10
	n, a := newOriginBesideLeader(t, count)

	sent := n.loseCopies(a)
	for range 8 { // within one time-out
		a.PeerDown(n.now, "A")
		sent += n.loseCopies(a)
		a.PeerUp(n.now, "A", true, delay)
		sent += n.loseCopies(a)
	}

	if sent != 2*count {
		t.Errorf("%d copies of %d transactions, want two of each", sent, count)
	}
}

// Each named transaction is a copy, and a full pool has 100,000.
func TestBacklogNamesPredecessorsOnlyOfWhatLeaves(t *testing.T) {
	const count = 1000
	o := newCutOffOrigin(count)
	named := 0
	o.cfg.Outgoing = func(tx *block.Tx) *block.Tx {
		named++
		return tx.WithPredecessor(block.ID{1})
	}

	o.connect(meshNeighbours)
	o.run(3 * time.Second)
	if window := slicedWindow / backlogTxBytes; named == 0 || named > 2*window {
		t.Errorf("%d of %d transactions were named, want at most a window of %d", named, count, window)
	}
}
