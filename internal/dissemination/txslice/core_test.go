package txslice

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

func TestBatchCrossesEachLinkOnce(t *testing.T) {
	const batches = 50 // more than the initial credit pays for
	m := newMesh(t)
	m.load(batches)
	m.run(crossing)
	m.wantAll()

	const limit = batches * batchBytes * 106 / 100
	for id, p := range m.peers {
		if p.uploaded > limit || p.downloaded > limit {
			t.Errorf("%s uploads %d bytes and downloads %d, want at most %d", id, p.uploaded, p.downloaded, limit)
		}
	}
	if got := m.peers[leader].uploaded; got > 0 {
		t.Errorf("the leader uploads %d bytes", got)
	}
}

func TestTransactionOfTheLargestSizeIsSliced(t *testing.T) {
	m := newMesh(t)
	m.peers[origin].Publish(m.now, []*block.Tx{m.tx(1<<20 - block.TxOverhead)})
	m.run(2*delay + crossing)
	m.wantAll()
}

func TestFaultyRelayOnlyDelaysAndIsAvoided(t *testing.T) {
	for name, breakRelay := range map[string]func(*peer){
		"silent": func(p *peer) { p.tamper = dropSlices },
		"slow":   func(p *peer) { p.lag = time.Second },
		"forging": func(p *peer) {
			p.tamper = changeSlices(func(s message.Slice) message.Message {
				s.Data = bytes.Repeat([]byte{1}, len(s.Data))
				return &s
			})
		},
		"refusing in the origin's name": func(p *peer) {
			p.tamper = changeSlices(func(s message.Slice) message.Message {
				s.Data = nil
				return &s
			})
		},
		"silent towards the leader": func(p *peer) {
			p.tamper = func(to wire.PeerID, m message.Message) message.Message {
				if to == leader {
					return nil
				}
				return m
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMesh(t)
			breakRelay(m.peers["a"])
			m.load(3)
			m.run(12 * delay)
			m.wantAll()

			m.load(3)
			m.run(crossing)
			m.wantAll()
		})
	}
}

func TestSlicesThatAreAllSlowAreNotRequested(t *testing.T) {
	m := newMesh(t)
	for range 20 {
		for _, p := range m.peers {
			p.lag += 10 * time.Millisecond
		}
		m.load(1)
	}
	m.run(time.Second)
	m.wantAll()

	if got := m.peers[leader].Stats().Requested; got > 0 {
		t.Errorf("%d slices were requested", got)
	}
}

func TestSlicesMayOvertakeTheirManifest(t *testing.T) {
	m := newMesh(t)
	var late message.Message
	m.peers[origin].tamper = func(to wire.PeerID, msg message.Message) message.Message {
		if to == leader {
			late = msg
			return nil
		}
		return msg
	}
	m.load(1)
	m.run(4 * delay)

	m.peers[leader].Receive(m.now, origin, late)
	m.pool(m.peers[leader])
	m.wantAll()
}

func TestDirectBatchOfAnOlderOriginWaitsForEarlierSlices(t *testing.T) {
	m := newMesh(t)
	m.peers[leader].byID[origin].isOlder = true
	m.peers["a"].tamper = dropSlices
	m.load(1)
	m.run(crossing)

	p, direct := m.peers[leader], &message.Txs{Txs: []*block.Tx{m.tx(10)}, Pushed: true}
	if !p.Hold(origin, direct) || p.Hold("b", direct) {
		t.Fatal("want the batch held behind those of its own sender, and only those")
	}
	m.run(time.Second)
	if !slices.Equal(p.pooled, []uint64{1, 2, 3}) {
		t.Errorf("pooled %v", p.pooled)
	}
}

func TestNothingFollowsAGapAfterAnOlderOriginHasLeft(t *testing.T) {
	m := newMesh(t)
	m.peers[leader].byID[origin].isOlder = true
	m.peers["a"].tamper = dropSlices
	m.load(1)
	m.run(2 * delay)
	m.peers["a"].tamper = nil
	m.load(1)
	m.run(crossing)

	p := m.peers[leader]
	p.PeerDown(m.now, origin)
	m.run(3 * keepFor)
	if len(p.pooled) > 0 || p.heldBytes > 0 || len(p.byOrigin) > 0 {
		t.Errorf("pooled %v, and holds %d bytes of %d origins", p.pooled, p.heldBytes, len(p.byOrigin))
	}
	for id, p := range m.peers {
		if !p.Deadline().IsZero() || p.sent.bytes > 0 {
			t.Errorf("%s is idle, and has a deadline or slices", id)
		}
	}
}

func TestLostAnswerDoesNotStopLaterBatches(t *testing.T) {
	m := newMesh(t)
	m.peers[origin].tamper = dropSlices
	m.load(1)
	m.run(time.Second)
	m.peers[origin].tamper = nil
	m.load(1)
	m.run(maxWait)

	if got := m.peers[leader].pooled; !slices.Equal(got, []uint64{3, 4}) {
		t.Errorf("pooled %v, want the second batch", got)
	}
}

func TestRequestsCostTheOriginOneCopyAndNoRelay(t *testing.T) {
	m := newMesh(t)
	m.load(1)

	o, request := m.peers[origin], &message.GetSlices{}
	for _, s := range o.sent.list {
		request.Numbers = append(request.Numbers, s.msg.Number)
	}
	for range 10 {
		o.Receive(m.now, "a", request)
	}
	m.run(delay)

	if o.uploaded > batchBytes*22/10 || len(o.relays(m.now)) != 8 {
		t.Errorf("the origin uploads %d bytes, and has %d relays", o.uploaded, len(o.relays(m.now)))
	}
}

func TestRelayForwardsLittleThatItsPoolRefuses(t *testing.T) {
	m := newMesh(t)
	relay := m.peers["a"]
	relay.refusesTxs = true
	for _, id := range m.ids { // a faulty origin avoids no relay
		m.peers[id].tamper = func(to wire.PeerID, msg message.Message) message.Message {
			if to == origin {
				return nil
			}
			return msg
		}
	}

	for range 2 {
		m.load(40)
		relay.PeerDown(m.now, origin)
		relay.PeerUp(origin, delay, false)
	}
	if relay.uploaded > initialCredit+batchBytes {
		t.Errorf("the relay uploads %d bytes, want about %d", relay.uploaded, initialCredit)
	}
}

func TestFloodsLeaveOthersTheirMemory(t *testing.T) {
	m := newMesh(t)
	p, data := m.peers[leader], make([]byte, message.MaxSliceBytes)
	for i := range uint64(3000) {
		p.Receive(m.now, "a", &message.Manifest{First: i, Bytes: len(data), Digests: []uint64{i}})
		p.Receive(m.now, "a", &message.Slice{Origin: message.OriginID(origin), Number: i, Data: data})
	}
	if early := p.byID["a"].early.bytes; p.heldBytes > maxHeldBytes/2+2*len(data) || early > maxEarlyBytes/9 {
		t.Errorf("holds %d bytes of batches, and %d of early slices", p.heldBytes, early)
	}

	m.load(1)
	m.run(crossing)
	m.wantAll()
}

func TestPausedPeerGetsNoSlicesUntilItResumes(t *testing.T) {
	m := newMesh(t)
	p := m.peers["a"]
	p.SetRelaying(m.now, message.Relaying{Paused: true})
	m.load(1)
	m.run(time.Second)

	before := p.downloaded
	m.load(2)
	m.run(crossing)
	m.wantAll("a")
	if p.downloaded != before {
		t.Errorf("it downloads %d bytes", p.downloaded-before)
	}

	p.SetRelaying(m.now, message.Relaying{})
	m.run(2 * delay)
	m.load(1)
	m.run(crossing)
	if !slices.Equal(p.pooled, []uint64{7, 8}) {
		t.Errorf("pooled %v, want the last batch", p.pooled)
	}
}

func TestOriginLearnsThatTooFewPeersRelay(t *testing.T) {
	m := newMesh(t)
	for _, name := range "abcde" {
		m.peers[wire.PeerID(name)].SetRelaying(m.now, message.Relaying{Declined: true})
	}
	m.load(1)
	m.run(time.Second)

	m.wantAll()
	if m.peers[origin].HasRelays() {
		t.Error("three of nine neighbours count as enough relays")
	}
}

func TestBlocksWaitForSlicesOnlyUnderLoad(t *testing.T) {
	m := newMesh(t)
	p := m.peers["a"]
	m.load(20)
	if got := p.BlockWait(m.now); got != UsualBlockWait {
		t.Errorf("under load a block waits for %v", got)
	}
	if !p.IsModest(m.now) || m.peers[origin].IsModest(m.now) {
		t.Error("want the idle peer modest, and the origin not")
	}

	m.run(keepFor)
	p.Receive(m.now, "b", &message.Manifest{Bytes: 1 << 20, Digests: make([]uint64, 64)})
	if got := p.BlockWait(m.now); got != 0 {
		t.Errorf("after a mere manifest a block waits for %v", got)
	}
}

func TestTwoSilentRelaysOfSevenPeersAreAvoided(t *testing.T) {
	m := newMesh(t)
	m.ids = m.ids[:7]
	for _, p := range m.peers {
		for _, id := range []wire.PeerID{"f", "g", "h"} {
			p.PeerDown(m.now, id)
		}
	}
	m.peers["a"].tamper = dropSlices
	m.peers["b"].tamper = dropSlices

	for range 200 {
		m.load(1)
		if !slices.ContainsFunc(m.peers[origin].relays(m.now), func(n *neighbour) bool { return n.id == "a" || n.id == "b" }) {
			return
		}
	}
	t.Error("for 10 s every batch has used a silent relay, although half of the neighbours are good relays")
}

func TestOneOriginCannotFeignCongestion(t *testing.T) {
	m := newMesh(t)
	for _, name := range "abcdefg" {
		m.peers[wire.PeerID(name)].lag = 3 * lagMargin / 2
	}
	m.load(20)
	if m.peers["h"].IsCongested(m.now) {
		t.Error("the late slices of one origin count as congestion")
	}

	other := m.peers["h"].openStream("a", "a")
	other.received.add(m.now, SliceBytes)
	other.lags.add(time.Second)
	if !m.peers["h"].IsCongested(m.now) {
		t.Error("the late slices of two origins do not")
	}
}
