package ordering

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/ordering/raft"
	"grapevine/ordering/wal"
)

// An idle leader loses the leadership, and comes back. The new leader's block is appended while the former one could still be
// checking a draft at the same height.
func TestRaftFormerLeaderDrafts(t *testing.T) {
	runAfterFirstBlock(t, 5, 4, func(t *testing.T, c *cluster) {
		former := c.leader()
		c.setLoss(func(from, to *clusterPeer) bool { return from == former || to == former })
		time.Sleep(10 * time.Second)
		c.setLoss(nil)
		time.Sleep(10 * time.Second)
		former.checkTime.Store(int64(100 * time.Millisecond))
		c.offer()
		c.committed(5 * time.Second)
	})
}

// A leader checks its draft while another orderer's block is appended at the same height.
func TestRaftDraftIsOvertaken(t *testing.T) {
	runAfterFirstBlock(t, 5, 4, func(t *testing.T, c *cluster) {
		former := c.leader()
		former.checkTime.Store(int64(10 * time.Second))
		c.offer()
		c.committed(30 * time.Second)
		former.checkTime.Store(0)
		c.offer()
		c.committed(30 * time.Second)
	})
}

// loseState stops the orderer of a peer, and deletes its state.
func (p *clusterPeer) loseState() {
	p.c.t.Helper()
	p.stop()
	if err := os.RemoveAll(p.log); err != nil {
		p.c.t.Fatal(err)
	}
}

// Two orderers have to sign each block. One has lost its state. It takes no part after the next restarts either, until the operator
// says so.
func TestRaftWithoutStateStartsTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 2)
		defer c.stop()
		for range 3 {
			c.offer()
			c.committed(5 * time.Second)
		}
		p := c.peers[1]
		p.loseState()
		for i := range 3 {
			p.start()
			time.Sleep(time.Minute)
			if p.replica.Status().Halted == "" {
				t.Errorf("the orderer takes part without its state after start %d", i+1)
			}
			p.stop()
		}
		p.reset = true
		p.start()
		c.offer()
		c.committed(10 * time.Second)
	})
}

// An orderer has lost its state, and is killed before its new life is saved. The next process begins a new life.
func TestRaftIsKilledBeforeItsNewLife(t *testing.T) {
	runAfterFirstBlock(t, 5, 4, func(t *testing.T, c *cluster) {
		p := c.peers[2]
		p.loseState()
		r := raftMember{Replica: &Replica{cfg: ReplicaConfig{Log: p.log}}}
		if err := errors.Join(r.createLog(c.rules.Network, raft.State{Outside: true}), r.close()); err != nil {
			t.Fatal(err)
		}
		p.start()
		c.waitFor(3*time.Minute, "the orderer has a new life", func() bool { return p.replica.Ready() == nil && p.replica.Status().Life > 0 })
		c.offer()
		c.committed(5 * time.Second)
	})
}

// The operator's word only holds for what the orderer signed before its start. Later, another process signs a block with the same
// key: the orderer notices that, and begins a new life.
func TestRaftResetEnds(t *testing.T) {
	runAfterFirstBlock(t, 5, 4, func(t *testing.T, c *cluster) {
		p := c.peers[2]
		p.stop()
		p.reset = true
		p.start()
		time.Sleep(time.Minute)
		c.setLoss(func(from, to *clusterPeer) bool { return from == p || to == p })
		c.offer()
		time.Sleep(10 * time.Second)
		tip := c.peers[0].state().Tip
		if p.state().Tip.Height >= tip.Height {
			t.Fatal("the orderer has the block that it cannot have")
		}
		if err := p.replica.Receive(c.peers[0].key.Public(), p.reminder(tip)); err != nil {
			t.Fatal(err)
		}
		c.setLoss(nil)
		c.waitFor(3*time.Minute, "the orderer has a new life", func() bool { return p.replica.Ready() == nil && p.replica.Status().Life > 0 })
	})
}

// reminder returns the message of another orderer that has a signature of this one. See package raft for the format.
func (p *clusterPeer) reminder(b block.Tip) []byte {
	const version, kindSignature, flagReminder = 1, 0, 2
	network := p.c.rules.Network
	msg := append([]byte{version}, network[:]...)
	msg = append(msg, kindSignature)
	msg = binary.BigEndian.AppendUint64(msg, b.Height)
	msg = append(msg, b.ID[:]...)
	signature := p.key.Sign(block.DomainSeal, network, b.ID[:])
	return append(append(msg, signature[:]...), flagReminder)
}

// An orderer loses its state twice while the others are too few to seal its new life. They seal the first life later, and then the
// second one.
func TestRaftLosesStateTwice(t *testing.T) {
	runAfterFirstBlock(t, 5, 4, func(t *testing.T, c *cluster) {
		p := c.peers[2]
		c.peers[3].stop()
		for i := range 2 {
			p.loseState()
			p.seed = uint64(100 * (i + 1)) // so that the lives have different numbers
			p.start()
			time.Sleep(15 * time.Second)
		}
		c.peers[3].start()
		c.waitFor(10*time.Minute, "the orderer has a new life", func() bool { return p.replica.Ready() == nil && p.replica.Status().Life > 0 })
		c.offer()
		c.committed(5 * time.Second)
	})
}

// Orderers lose their state, up to all of them. The operators say that the ledgers have all signed blocks. The chain goes on, also
// after the next restart.
func TestRaftResetOfSeveral(t *testing.T) {
	for _, test := range []struct{ orderers, lost int }{{2, 2}, {4, 4}, {4, 3}, {4, 2}} {
		t.Run(fmt.Sprintf("%d of %d", test.lost, test.orderers), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, test.orderers+1, test.orderers)
				defer c.stop()
				for range 3 {
					c.offer()
					c.committed(5 * time.Second)
				}
				lost := c.peers[:test.lost]
				for _, p := range lost {
					p.loseState()
				}
				time.Sleep(30 * time.Second)
				for _, p := range lost {
					p.reset = true
					p.start()
				}
				time.Sleep(time.Minute)
				for _, p := range lost {
					if err := p.replica.Ready(); err != nil {
						t.Errorf("peer %d: %v", p.index, err)
					}
				}
				for range 3 {
					c.offer()
					c.committed(5 * time.Second)
				}
				for _, p := range lost {
					p.stop()
					p.reset = false
				}
				for _, p := range lost {
					p.start()
				}
				c.offer()
				c.committed(10 * time.Second)
			})
		})
	}
}

// Two of four orderers have lost their state, and ask for new lives, which the others are too few to seal. Then their operators say that
// nothing is lost. Blocks still name the lives for which the orderers had asked, and nobody stops for that.
func TestRaftResetAfterARequest(t *testing.T) {
	runAfterFirstBlock(t, 6, 4, func(t *testing.T, c *cluster) {
		lost := c.peers[:2]
		for _, p := range lost {
			p.loseState()
			p.start()
		}
		time.Sleep(time.Minute)
		for _, p := range lost {
			p.stop()
			p.reset = true
			p.start()
		}
		for range 5 {
			c.offer()
			c.committed(time.Minute)
			time.Sleep(20 * time.Second)
		}
		for _, p := range lost {
			if err := p.replica.Ready(); err != nil {
				t.Errorf("peer %d: %v", p.index, err)
			}
		}
	})
}

// loseBlocks stops the orderer of a peer, cuts the peer off, and deletes the last blocks of its ledger. The log becomes a file that was
// begun at the last entry, which loseBlocks returns: it has only this entry's body, and does not know that the entry is committed.
func (p *clusterPeer) loseBlocks(count int) raft.Entry {
	c := p.c
	p.stop()
	c.setLoss(func(from, to *clusterPeer) bool { return from == p || to == p })
	stored, err := wal.Verify(p.log, c.rules.Network)
	if err != nil {
		c.t.Fatal(err)
	}
	log, err := wal.Create(p.log, c.rules.Network, raft.State{})
	if err != nil {
		c.t.Fatal(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	last := stored.Entries[len(stored.Entries)-1]
	stored.Commit = last.Index - 1
	if err := errors.Join(log.Save(0, raft.Persist{Update: stored, Last: last.Index}, p.blocks[len(p.blocks)-1:]), log.Close()); err != nil {
		c.t.Fatal(err)
	}
	p.states, p.blocks = p.states[:len(p.states)-count], p.blocks[:len(p.blocks)-count]
	maps.DeleteFunc(p.heights, func(_ block.ID, height uint64) bool { return height > uint64(len(p.blocks)) })
	p.latest.Store(p.states[len(p.blocks)])
	return last
}

// An orderer's ledger is behind its log, which no longer has the bodies of sealed blocks. A faulty orderer makes it repair the log.
func TestRaftRepairsWhileItCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 4)
		defer c.stop()
		for range 4 {
			c.offer()
			c.committed(5 * time.Second)
		}
		p, faulty := c.peers[1], c.peers[2]
		other := p.blocks[3].Header
		other.TimeNano++
		last := p.loseBlocks(3)
		p.start()
		// An append of a later term with another block in place of the last one: see package raft for the format.
		msg := append(append([]byte{1}, c.rules.Network[:]...), 1)
		for _, number := range []uint64{last.Term + 1, last.Term, last.Index - 1, 0, 0} {
			msg = binary.BigEndian.AppendUint64(msg, number)
		}
		header := faulty.key.SignHeader(other)
		msg = append(binary.BigEndian.AppendUint64(append(msg, 0, 0, 1), last.Term+1), header.Bytes()...)
		c.waitFor(5*time.Second, "the orderer has repaired its log", func() bool {
			return p.replica.Receive(faulty.key.Public(), msg) == nil && p.replica.Status().Repaired != ""
		})
		faulty.stop()
		c.setLoss(nil)
		c.offer()
		c.committed(time.Minute)
	})
}

// A reset keeps the lock. Wherever a crash interrupts it, the log also has the signed block, which may be the only copy.
func TestResetKeepsTheSignedBlockInACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3)
		c.offer()
		c.committed(5 * time.Second)
		c.stop()
		p, network := c.peers[0], c.rules.Network
		signed := p.blocks[0]
		log, err := wal.Create(p.log, network, raft.State{})
		if err != nil {
			t.Fatal(err)
		}
		r := &raftMember{Replica: &Replica{cfg: ReplicaConfig{Log: p.log}}, log: log}
		state := raft.State{Group: network, Lock: raft.Lock{Height: 1, ID: signed.ID()}}
		if err := errors.Join(log.Save(0, raft.Persist{Update: state}, p.blocks[:1]), r.resetLog(p.states[0], block.Tip{ID: network}, false), r.close()); err != nil {
			t.Fatal(err)
		}
		raw, err := os.ReadFile(p.log)
		if err != nil {
			t.Fatal(err)
		}
		for size := len(raw); size > 0; size -= 512 {
			if err := os.WriteFile(p.log, raw[:size], 0o600); err != nil {
				t.Fatal(err)
			}
			left, err := wal.Open(p.log, network)
			if err != nil && size < len(raw) { // such a file never had the log's name
				continue
			}
			if err != nil {
				t.Fatal(err)
			}
			if s := left.State(); s.Lock != state.Lock || !s.Group.IsZero() || len(left.Blocks(0)) != 1 {
				t.Errorf("%d of %d bytes: the state is %+v, with %d blocks", size, len(raw), s, len(left.Blocks(0)))
			}
			left.Close()
		}
	})
}

// An orderer has followed a branch that the administrators have left out, and its log is above the end of their chain. The chain cannot
// grow without it. It names the remedy, and takes part at the operator's word.
func TestRaftResetOfALogFromAnotherBranch(t *testing.T) {
	runAfterFirstBlock(t, 3, 2, func(t *testing.T, c *cluster) {
		p := c.peers[1]
		p.loseState()
		branch := block.Tip{Height: 50, ID: block.ID{7}}
		log, err := wal.Create(p.log, c.rules.Network, raft.State{Group: branch.ID, Base: raft.Base{Tip: branch}, Lock: raft.Lock{Height: 51, ID: block.ID{8}}})
		if err != nil {
			t.Fatal(err)
		}
		log.Close()
		p.start()
		time.Sleep(time.Minute)
		if err := p.replica.Ready(); !strings.Contains(fmt.Sprint(err), "--reset-lock") {
			t.Errorf("Ready returns %v", err)
		}
		p.stop()
		p.reset = true
		p.start()
		c.offer()
		c.committed(time.Minute)
	})
}
