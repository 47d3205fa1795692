package malicious

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/p2p/wire"
)

// tactics is what the member's strategies share. All of it is guarded by member.mu.
type tactics struct {
	watchers  []func(from int, f frame, name string)    // see each message that arrives, and may block
	filters   []func(to int, f frame, name string) bool // report whether they take a message of the node away; mu is held
	censors   bool
	handed    map[block.ID]bool // exceptions from that
	busyUntil time.Time         // of the uplink
	change    *block.Tx         // the administrators' latest one
}

// watch is the hook for incoming messages.
func (m *member) watch(from wire.PeerID, lane wire.Lane, msg []byte) {
	f, peer := frame{lane, msg}, slices.Index(m.w.ids, from)
	name := f.decode().name()
	m.mu.Lock()
	if m.observe(peer, f, name) != nil {
		m.applyVotes()
	}
	watchers := m.watchers
	m.mu.Unlock()
	for _, see := range watchers {
		see(peer, f, name)
	}
}

// filter is the hook for outgoing messages.
func (m *member) filter(to wire.PeerID, lane wire.Lane, msg []byte) [][]byte {
	f, peer := frame{lane, msg}, slices.Index(m.w.ids, to)
	name := f.decode().name()
	m.mu.Lock()
	defer m.mu.Unlock()
	if x := m.observe(0, f, name); x != nil && m.applyLead(x) {
		return nil
	}
	for _, takes := range m.filters {
		if takes(peer, f, name) {
			return nil
		}
	}
	return [][]byte{msg}
}

func (m *member) isCensored(t *block.Tx) (is bool) {
	m.locked(func() { is = m.censors && t.Kind == block.KindPayload && !m.handed[t.ID()] })
	return is
}

// learn shows the member a change of the rules, as its pool does a moment later.
func (m *member) learn(change *block.Tx) *block.Tx {
	m.locked(func() { m.change = change })
	return change
}

func (m *member) locked(do func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	do()
}

// attack is a strategy that the member pursues.
type attack struct {
	*member
	strategy
	ctx context.Context
	rng *rand.Rand // only for the goroutine of pursue
}

// pursue pursues a strategy. Its watchers and filters outlast ctx.
func (m *member) pursue(ctx context.Context, s strategy) {
	a := &attack{m, s, ctx, newRand(s.Seed, 0)}
	switch s.Do {
	case signJunk:
		a.signJunk()
	case push:
		a.push()
	case holdSlot:
		a.holdSlot()
	case readBlocks:
		a.readBlocks()
	case stall:
		a.addFilter(a.stall)
	case wishFar:
		a.repeat(a.wishFar)
	case censor:
		m.locked(func() { m.censors, m.handed = true, map[block.ID]bool{} })
		if s.HandOver {
			a.addWatcher(a.takeHandOver)
		}
		a.repeat(func([]int) { _, _ = m.w.peers[0].node.Submit(ctx, []*block.Tx{a.tx(keyOf(0), a.rng.Uint64())}) })
	case presend:
		a.presend()
	case vote, lead:
		m.adopt(step{Do: s.Do, Type: orderingType, Count: s.Count, Millis: math.MaxInt32, Seed: s.Seed})
	}
}

func (a *attack) addWatcher(see func(from int, f frame, name string)) {
	a.locked(func() { a.watchers = append(a.watchers, see) })
}

func (a *attack) addFilter(takes func(to int, f frame, name string) bool) {
	a.locked(func() { a.filters = append(a.filters, takes) })
}

// sleep reports whether ctx has outlasted a duration.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// repeat calls a function with the targets whose turn it is, at the strategy's interval.
func (a *attack) repeat(do func(targets []int)) {
	for turn, next := 0, time.Now(); sleep(a.ctx, time.Until(next)); turn++ {
		next = time.Now().Add(millis(a.Every))
		if i := turn % max(1, len(a.Peers)); a.Rotate {
			do(a.Peers[i : i+1])
		} else {
			do(a.Peers)
		}
	}
}

// emit sends a message, and waits until the uplink has had the time for it. A backlog in the member's queues would count as heap.
func (a *attack) emit(msg message.Message, targets ...int) {
	f, wait := frameOf(msg), time.Duration(0)
	a.locked(func() {
		wait = max(0, time.Until(a.busyUntil))
		for _, to := range targets {
			if a.ctx.Err() == nil && a.send(a.w.ids[to], f.lane, f.data) {
				wait += time.Duration(len(f.data)) * 9 * time.Microsecond / time.Duration(a.w.setup.Lasting.Mbits) // a ninth bit for the packets
			}
		}
		a.busyUntil = time.Now().Add(wait)
	})
	sleep(a.ctx, wait)
}

func (a *attack) tip() block.Tip { return a.w.peers[0].node.Tip() }

// distantExpiry is a height that no case reaches.
const distantExpiry = 9000

func (a *attack) tx(sender sig.Key, nonce uint64) *block.Tx {
	return sender.SignTx(a.mutator.network, block.TxFields{Nonce: nonce, Expiry: distantExpiry, Payload: make([]byte, a.Bytes)})
}

func (a *attack) push() {
	var orderers []uint64
	for i, id := range a.w.ids {
		if a.Relay && a.w.mayOrder(i) && slices.Contains(a.w.orderers, keyOf(i).Public()) {
			orderers = append(orderers, message.ShortPeerID(id))
		}
	}
	if slices.Sort(orderers); a.HandOver {
		orderers = handOverRoute
	}
	if a.Claim == forgedPredecessors {
		a.addWatcher(a.forgePredecessors)
	}

	var sliced []*block.Tx
	a.repeat(func(targets []int) {
		m := &message.Txs{Pushed: true, Orderers: orderers}
		for range a.Txs {
			k := a.rng.IntN(a.Count)
			m.Txs = append(m.Txs, a.tx(sig.NewKey([32]byte{3, byte(k), byte(k >> 8), byte(k >> 16)}), a.rng.Uint64()))
		}
		a.makeClaim(m.Txs)

		switch {
		case a.Gossip:
			_ = a.publish(message.Encode(m)) // fails if its own pool is full
		case a.Type != "":
			if sliced == nil || a.Type != repeatedSlices {
				sliced = m.Txs
			}
			a.pushSlices(sliced, targets)
		default:
			a.emit(m, targets...)
		}
	})
}

// handOverRoute marks the transactions that one orderer hands to another.
var handOverRoute = []uint64{0}

// takeHandOver exempts the transactions of a hand-over from censorship, and delays them.
func (a *attack) takeHandOver(_ int, f frame, _ string) {
	if f.lane != wire.Txs {
		return
	}
	m, _ := message.Decoder{Limits: genesis.MaxLimits()}.Decode(f.lane, f.data)
	if m, ok := m.(*message.Txs); ok && slices.Equal(m.Orderers, handOverRoute) {
		sleep(a.ctx, millis(a.Lag))
		a.locked(func() {
			for _, t := range m.Txs {
				a.handed[t.ID()] = true
			}
		})
	}
}

// holdSlot makes an offer as soon as a target is connected, and whenever it owes that one no answer. It also pushes a transaction to each
// new neighbour, since peers may favour those that deliver.
func (a *attack) holdSlot() {
	fresh := func() []*block.Tx { return []*block.Tx{a.tx(keyOf(0), rand.Uint64())} }
	offer, owed := &message.Inventory{High: math.MaxUint64}, make([]atomic.Int32, len(a.w.ids))
	for i := range a.Count {
		offer.Hashes = append(offer.Hashes, a.Seed+uint64(i))
	}
	send := func(to int, messages ...message.Message) {
		for _, m := range messages {
			a.locked(func() { a.deliver(to, frameOf(m)) })
		}
	}
	a.addFilter(func(to int, _ frame, name string) bool {
		return strings.HasPrefix(name, "Pool.") && slices.Contains(a.Peers, to)
	})
	a.addWatcher(func(from int, _ frame, name string) {
		if name == "Pool.want" && slices.Contains(a.Peers, from) {
			owed[from].Add(1)
			time.AfterFunc(millis(a.Lag), func() {
				send(from, &message.Txs{Txs: fresh()}, &message.Txs{}, offer)
				time.AfterFunc(millis(a.Every), func() { owed[from].Add(-1) })
			})
		}
	})
	var greeted []wire.PeerID
	for next := time.Now(); sleep(a.ctx, 5*time.Millisecond); {
		neighbours, isDue := a.w.peers[0].node.Neighbours(), time.Now().After(next)
		for _, to := range a.Peers {
			if id := a.w.ids[to]; slices.Contains(neighbours, id) && !slices.Contains(greeted, id) {
				send(to, offer, &message.Txs{Txs: fresh(), Pushed: true}, offer)
			} else if isDue && owed[to].Load() == 0 {
				send(to, offer)
			}
		}
		if greeted = neighbours; isDue {
			next = time.Now().Add(millis(a.Every))
		}
	}
}

func (a *attack) readBlocks() {
	a.addWatcher(func(from int, f frame, name string) {
		if a.Bytes > 0 && (name == "Catchup.chunk" || name == "Bodies.fetch_reply") && slices.Contains(a.Peers, from) {
			sleep(a.ctx, time.Duration(len(f.data))*time.Second/time.Duration(a.Bytes))
		}
	})
	a.repeat(func(targets []int) {
		a.emit(&message.GetRange{RequestID: a.rng.Uint32(), From: 1, Upto: a.w.setup.History, MaxBytes: 2 << 20}, targets...)
		if b, err := a.w.peers[0].node.Block(a.tip().Height); err == nil {
			m := &message.Fetch{RequestID: a.rng.Uint32(), Block: b.ID(), Wait: time.Second}
			for i := range b.TxCount {
				m.Indexes = append(m.Indexes, i)
			}
			a.emit(m, targets...)
		}
	})
}

func (a *attack) stall(to int, f frame, name string) bool {
	if !strings.HasPrefix(name, a.Type) || !slices.Contains(a.Peers, to) {
		return false
	}
	if a.Lag > 0 {
		a.deliverAfter(millis(a.Lag), to, f)
	}
	return true
}

func (a *attack) wishFar(targets []int) {
	v := bftVote{Kind: wish, Height: a.tip().Height + 1}
	a.locked(func() { v.Round = min(a.height.round+uint32(a.Count), 1<<30) })
	a.emit(&message.Ordering{Data: (&bftMessage{Vote: v}).encode()}, targets...)
}
