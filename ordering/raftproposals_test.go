package ordering

import (
	"encoding/binary"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
)

// usurper is a faulty orderer that acts as the leader without an election.
type usurper struct {
	*clusterPeer
	term           uint64
	index, logTerm uint64 // of the entry after which it appends
}

// newUsurper stops the orderer of the last peer of a new cluster, and returns the honest ones too.
func newUsurper(c *cluster) (u *usurper, honest []*clusterPeer) {
	last := len(c.peers) - 1
	c.peers[last].stop()
	return &usurper{clusterPeer: c.peers[last]}, c.peers[:last]
}

// tell sends a Raft message with at most one entry. See package raft for the format.
func (u *usurper) tell(kind byte, entry []byte, to ...*clusterPeer) {
	msg := append(append([]byte{1}, u.c.rules.Network[:]...), kind)
	for _, number := range []uint64{u.term, u.logTerm, u.index, 0, 0} {
		msg = binary.BigEndian.AppendUint64(msg, number)
	}
	if msg = append(msg, 0, 0, byte(min(len(entry), 1))); entry != nil {
		msg = append(binary.BigEndian.AppendUint64(msg, u.term), entry...)
	}
	for _, p := range to {
		if err := p.replica.Receive(u.key.Public(), msg); err != nil {
			u.c.t.Fatal(err)
		}
	}
	synctest.Wait()
}

// write puts an entry of a new term into logs, and does not commit it. A nil block means an entry without one.
func (u *usurper) write(b *block.Block, to ...*clusterPeer) {
	const kindAppend = 1
	u.term++
	if b == nil {
		u.tell(kindAppend, []byte{0}, to...)
		u.index, u.logTerm = u.index+1, u.term
		return
	}
	for _, p := range to {
		p.take(b)
	}
	u.tell(kindAppend, b.SignedHeader.Bytes(), to...)
}

// elect hands over to an orderer, and returns its proposal before the others have got it.
func (u *usurper) elect(p *clusterPeer) (proposed *block.Block) {
	const kindTimeoutNow = 10
	since := time.Now()
	u.tell(kindTimeoutNow, nil, p)
	u.c.waitFor(time.Second, "the new leader proposes", func() bool {
		synctest.Wait()
		u.c.mu.Lock()
		defer u.c.mu.Unlock()
		for _, b := range p.bodies {
			if b.Time().After(since) {
				proposed = b
			}
		}
		return proposed != nil
	})
	u.term++
	u.index, u.logTerm = u.index+1, u.term
	return proposed
}

// A faulty orderer has each of the others propose many blocks at one height, and lets none be committed. They keep few of them, and go on
// when it is switched off.
func TestLargeRaftGoesOnAfterManyProposals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 4)
		defer c.stop()
		u, honest := newUsurper(c)
		c.offer()
		var blocks []*block.Block
		for i := range maxProposed * len(honest) {
			u.write(nil, honest...)
			blocks = append(blocks, u.elect(honest[i%len(honest)]))
			u.write(blocks[i], honest...)
		}
		u.write(blocks[0], honest...) // they have dropped it, and check it again
		u.write(nil, honest...)
		if height := honest[0].state().Tip.Height; height != 0 {
			t.Fatalf("the faulty orderer has let the chain grow to height %d", height)
		}
		for _, p := range honest {
			p.stop()
			if kept := len(p.replica.member.(*raftMember).log.Blocks(0)); kept > maxProposed {
				t.Errorf("peer %d keeps %d blocks in its log", p.index, kept)
			}
			p.start()
		}
		c.committed(time.Minute)
	})
}

// A faulty orderer gives its block to one orderer only, and then has other blocks displace it in that peer's dissemination. Only that orderer
// can be elected. It sends the block from its log.
func TestRaftSpreadsADisplacedBlockAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 4)
		defer c.stop()
		u, honest := newUsurper(c)
		txs := []*block.Tx{c.offer()}
		b := block.New(u.key.SignHeader(u.state().Draft(time.Now().UnixNano(), u.key.Public(), txs)), txs)
		u.write(b, honest[0])
		c.mu.Lock()
		delete(honest[0].bodies, b.ID())
		c.mu.Unlock()
		c.committed(time.Minute)
	})
}

// The blocks in a log are checked again after a restart, since an earlier release may have stored an invalid one.
func TestRaftSignsNoInvalidBlockOfItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 4)
		defer c.stop()
		u, honest := newUsurper(c)
		txs := []*block.Tx{c.offer()}
		header := u.state().Draft(time.Now().UnixNano(), u.key.Public(), txs)
		header.Params++
		invalid := block.New(u.key.SignHeader(header), txs)
		for _, p := range honest {
			p.lies = true // as such a release
		}
		u.write(invalid, honest...)
		for _, p := range honest {
			p.stop()
			if p.lies = false; len(p.replica.member.(*raftMember).log.Blocks(0)) != 1 {
				t.Fatalf("the log of peer %d lacks the block", p.index)
			}
		}
		for _, p := range honest {
			p.start()
		}
		c.committed(time.Minute)
		if c.seals[invalid.ID()] != nil {
			t.Error("the invalid block has a seal")
		}
	})
}
