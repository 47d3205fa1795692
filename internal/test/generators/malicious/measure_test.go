package malicious

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/metrics"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
)

// figures are what one run has cost the honest peers.
type figures struct {
	// From the submission of an honest transaction until all honest peers have its block, or until the end of the run.
	p50, p99, slowest time.Duration
	samples, pending  int
	isCutShort        bool // so many transactions were overdue that the rest of the run could not matter

	deposed      int   // how often another orderer's block follows one of a correct orderer
	upload       int64 // the most bytes that an honest peer has sent to the other honest ones
	memberUpload int64
	heap, peak   int64 // live bytes of the process at the end, and the most that a collection has found
	moreHeap     int64 // at one honest peer, than in the undisturbed run: see weigh
}

func (f figures) String() string {
	return fmt.Sprintf("p50 %4d ms, p99 %5d ms, slowest %5d ms, %d of %d pending, %d deposed, upload %5.1f MB (the member %5.1f MB), heap %+d MiB",
		f.p50.Milliseconds(), f.p99.Milliseconds(), f.slowest.Milliseconds(), f.pending, f.samples, f.deposed, float64(f.upload)/1e6, float64(f.memberUpload)/1e6, f.moreHeap>>20)
}

// patience is how long after the load a transaction counts as lost.
const patience = 15 * time.Second

// request is an honest client's transaction.
type request struct {
	at     time.Time
	height uint64 // of its block; zero: none
}

// trial is one run of a case that measures harm.
type trial struct {
	*world
	figures
	requests map[block.ID]*request
	last     *block.Block  // the highest that has been read
	overdue  time.Duration // the latency beyond which a transaction is; zero: none
}

// measure runs a case. Without the figures of an undisturbed run it is that run: the member only follows the protocol. A disturbed run ends
// when more than a hundredth of the transactions are overdue, since full links are expensive to simulate.
func measure(t *testing.T, s setup, strategies []strategy, undisturbed *figures, overdue time.Duration) (f figures) {
	runtime.GC() // for the peak
	synctest.Test(t, func(t *testing.T) {
		r := &trial{world: newWorld(t, s), requests: map[block.ID]*request{}, overdue: overdue}
		r.warmUp()
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for _, s := range strategies {
			if !s.isOperators() && undisturbed != nil {
				wg.Go(func() {
					if sleep(ctx, millis(s.At)) {
						r.member.pursue(ctx, s)
					}
				})
			}
		}
		r.runLoad(ctx, &wg, strategies)
		r.count()
		if r.heap = liveHeap(); undisturbed != nil && r.pending == 0 {
			r.weigh(undisturbed)
		}
		cancel()
		wg.Wait()
		if r.pending > 0 && slices.ContainsFunc(strategies, strategy.forgesVotes) { // a standstill that outlasts the member needs no repetition
			r.end()
		} else {
			r.cutLinks() // or each peer would wait for its backlog
			r.close()
		}
		f = r.figures
	})
	return f
}

// warmUp waits until the network is connected and makes blocks.
func (r *trial) warmUp() {
	want := cmp.Or(r.setup.Neighbours, len(r.peers)-1)
	r.await(time.Minute, func() bool {
		return !slices.ContainsFunc(r.peers, func(p *peer) bool { return len(p.node.Neighbours()) < want })
	})
	time.Sleep(3 * time.Second) // an orderer with a disk first waits for its neighbours' heights
	r.awaitGrowth("the network does not work before the member misbehaves")
	for range 3 { // the first leader hands over if it is the last to start
		if !r.hasPlannedRole() {
			r.crown(r.setup.Lasting.Leads)
			time.Sleep(3 * time.Second)
			r.awaitGrowth("the network does not work before the member misbehaves")
		}
	}
	if time.Sleep(time.Second); !r.hasPlannedRole() {
		r.must(errors.New("the member does not get its role as leader or follower"))
	}
	for _, p := range r.peers {
		for i := range p.sent {
			p.sent[i].Store(0)
		}
	}
	r.began = time.Now()
}

// hasPlannedRole reads the last block, and reports whether the member has produced it if, and only if, it is to lead.
func (r *trial) hasPlannedRole() bool {
	n := r.highest().node
	last, err := n.Block(n.Tip().Height)
	r.must(err)
	r.last = last
	return (last.Producer == keyOf(0).Public()) == r.setup.Lasting.Leads
}

// runLoad runs the honest clients and the operators. The clients avoid a peer that restarts.
func (r *trial) runLoad(ctx context.Context, wg *sync.WaitGroup, strategies []strategy) {
	c, rng, entries := r.setup.Lasting, newRand(0, 0), r.honest()
	var events []func()
	at := func(ms int, do func()) {
		events = append(events, func() {
			if do != nil && time.Since(r.began) >= millis(ms) {
				do()
				do = nil
			}
		})
	}
	for _, s := range strategies {
		switch s.Do {
		case changeRules:
			action := map[string]chain.Action{"max_block_txs": chain.SetMaxBlockTxs, "max_body_bytes": chain.SetMaxBodyBytes}[s.Type]
			at(s.At, func() { r.submitChange(chain.Step{Action: action, Value: uint64(s.Count)}) })
		case restart:
			p := r.peers[s.Peers[0]]
			entries = slices.DeleteFunc(entries, func(q *peer) bool { return q == p })
			at(s.At, func() { r.stop(p) })
			at(s.At+s.Lag, func() { r.start(p) })
		}
	}
	time.Sleep(millis(c.Before))
	for i := range c.Rate * c.Load / 1000 {
		time.Sleep(time.Until(r.began.Add(millis(c.Before) + time.Duration((float64(i)+rng.Float64())*float64(time.Second))/time.Duration(c.Rate))))
		for _, event := range events {
			event()
		}
		n, sender := oneOf(rng, entries...).node, sig.NewKey([32]byte{2, byte(i), byte(i >> 8)})
		tx := sender.SignTx(r.genesis.ID(), block.TxFields{Expiry: distantExpiry, Payload: make([]byte, c.TxBytes)})
		r.requests[tx.ID()] = &request{at: time.Now()}
		wg.Go(func() { _, _ = n.Submit(ctx, []*block.Tx{tx}) })
		if i%10 == 0 && r.isOver() && r.isCutShort {
			return
		}
	}
	end := time.Now().Add(millis(c.After))
	r.await(patience, r.isOver)
	r.await(time.Until(end), func() bool { r.notePeak(); return r.isCutShort })
}

// isOver reads the new blocks, and reports whether all honest peers have all honest transactions, or the run is cut short.
func (r *trial) isOver() bool {
	r.notePeak()
	for n := r.highest().node; ; {
		b, err := n.Block(r.last.Height + 1)
		if err != nil {
			break
		}
		if b.Producer != r.last.Producer && r.last.Producer != keyOf(0).Public() {
			r.logf("the correct leader is deposed at height %d", b.Height)
			r.deposed++
		}
		for _, id := range b.TxIDs() {
			if q := r.requests[id]; q != nil {
				q.height = b.Height
			}
		}
		r.last = b
	}
	pending, overdue := 0, 0
	for _, q := range r.requests {
		latency, ok := r.latencyOf(q)
		if !ok {
			pending++
		}
		if r.overdue > 0 && latency > r.overdue {
			overdue++
		}
	}
	r.isCutShort = overdue > r.setup.Lasting.Rate*r.setup.Lasting.Load/1000/100
	return pending == 0 || r.isCutShort
}

func (r *trial) latencyOf(q *request) (latency time.Duration, ok bool) {
	for _, p := range r.peers[1:] {
		at, ok := p.accepted.Load(q.height)
		if !ok {
			return time.Since(q.at), false
		}
		latency = max(latency, at.(time.Time).Sub(q.at))
	}
	return latency, true
}

// count computes the figures of latency and upload, and checks the chain.
func (r *trial) count() {
	r.isOver()
	r.readChains()
	var latencies []time.Duration
	for _, q := range r.requests {
		latency, ok := r.latencyOf(q)
		if latencies = append(latencies, latency); !ok {
			r.pending++
		}
	}
	slices.Sort(latencies)
	r.samples = len(latencies)
	r.p50, r.p99, r.slowest = latencies[r.samples/2], latencies[(r.samples*99+99)/100-1], latencies[r.samples-1]
	for _, p := range r.peers {
		var sum int64
		for to := 1; to < len(p.sent); to++ {
			sum += p.sent[to].Load()
		}
		if p.number == 0 {
			r.memberUpload = sum
		} else {
			r.upload = max(r.upload, sum)
		}
	}
}

// lastLiveHeap returns the bytes that the last collection has found.
func lastLiveHeap() int64 {
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(heap)
	return int64(heap[0].Value.Uint64())
}

func liveHeap() int64 {
	runtime.GC()
	return lastLiveHeap()
}

func (r *trial) notePeak() { r.peak = max(r.peak, r.heap, lastLiveHeap()) }

// weigh sets moreHeap. All peers share one heap, and some peer has at least the mean of its growth. If the growth leaves room for a
// peer that exceeds the bound, weigh stops those that have exchanged the most with the member, and takes what each of them frees. The links
// are down meanwhile, so that no other peer notices it and frees memory too.
func (r *trial) weigh(undisturbed *figures) {
	r.notePeak()
	peers := int64(len(r.peers))
	r.moreHeap = (r.peak - max(undisturbed.peak, undisturbed.heap)) / peers
	suspects := r.honest()
	exchanged := func(p *peer) int64 { return p.sent[0].Load() + r.peers[0].sent[p.number].Load() }
	slices.SortFunc(suspects, func(a, b *peer) int { return cmp.Compare(exchanged(b), exchanged(a)) })
	r.cutLinks()
	for before, i := r.heap, 0; i < 3 && r.heap-undisturbed.heap > maxMoreHeap; i++ {
		p := suspects[i]
		r.stop(p)
		p.node, p.config.Registry = nil, nil
		synctest.Wait()
		after := liveHeap()
		r.moreHeap, before = max(r.moreHeap, before-after-undisturbed.heap/peers), after
	}
}

func (r *trial) cutLinks() {
	for _, p := range r.peers {
		p.offline.Add(1)
	}
}
