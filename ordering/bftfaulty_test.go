package ordering

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/ordering/bft"
)

// sendVote sends a message of a stopped orderer, whose key the test uses, to running ones.
func (p *clusterPeer) sendVote(kind bft.Kind, parent block.Tip, id block.ID, to ...*clusterPeer) {
	m := &bft.Message{Vote: bft.Vote{Kind: kind, Height: parent.Height + 1, Parent: parent.ID, Block: id}}
	domain, content := m.Signed()
	m.Signature = p.key.Sign(domain, p.c.rules.Network, content)
	for _, q := range to {
		if err := q.replica.Receive(p.key.Public(), m.Bytes()); err != nil {
			p.c.t.Fatal(err)
		}
	}
}

// produce returns the peer's block on top of a state, and the state after it. All running peers get the block.
func (p *clusterPeer) produce(s *chain.State) (*block.Block, *chain.State) {
	tx := p.key.SignTx(p.c.rules.Network, block.TxFields{Nonce: s.Tip.Height, Expiry: 1000, Payload: []byte("own")})
	b := s.DraftBlock(time.Now().UnixNano(), p.key.Public(), []*block.Tx{tx})
	b = b.WithHeader(p.key.SignHeader(b.Header))
	checked, err := s.Rules().Check(b, chain.Verified{})
	if err == nil {
		s, err = s.Apply(checked, func(block.ID) (uint64, error) { return 0, nil })
	}
	if err != nil {
		p.c.t.Fatal(err)
	}
	for _, q := range p.c.peers {
		q.take(b)
	}
	return b, s
}

// orderersBut returns the orderers of runBFT without one.
func (c *cluster) orderersBut(one *clusterPeer) (others []*clusterPeer) {
	for _, p := range c.peers[:4] {
		if p != one {
			others = append(others, p)
		}
	}
	return others
}

// A block that was proposed at a wrong height is signed when it is decided at its own.
func TestBFTSignsABlockThatWasProposedTooEarly(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		faulty := c.leader()
		faulty.stop()
		honest, tip := c.orderersBut(faulty), faulty.state()
		first, next := faulty.produce(tip)
		second, _ := faulty.produce(next)

		faulty.sendVote(bft.Propose, tip.Tip, second.ID(), honest[0])
		faulty.sendVote(bft.Propose, next.Tip, second.ID(), honest...)
		for _, kind := range []bft.Kind{bft.Propose, bft.Prepare, bft.Commit, bft.Sign} {
			faulty.sendVote(kind, tip.Tip, first.ID(), honest[1:]...)
		}
		for _, kind := range []bft.Kind{bft.Prepare, bft.Commit} { // and no Sign
			faulty.sendVote(kind, next.Tip, second.ID(), honest[1:]...)
		}
		c.waitFor(time.Minute, "the decided block has a seal", func() bool { return honest[1].state().Tip.ID == second.ID() })
	})
}

// An orderer that sends messages faster than another one handles them takes no room from the messages of others.
func TestFloodLosesNoMessageOfOthers(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		leader, faulty := c.leader(), c.follower()
		faulty.stop()
		leader.checkTime.Store(int64(100 * time.Millisecond))
		c.offer()
		time.Sleep(10 * time.Millisecond) // the leader is checking its draft
		wish := (&bft.Message{Vote: bft.Vote{Kind: bft.Wish, Height: 1, Round: 1}}).Bytes()
		for range 2 * maxQueuedMessages {
			if err := leader.replica.Receive(faulty.key.Public(), wish); err != nil {
				t.Fatal(err)
			}
		}
		other := c.follower()
		for i := range byte(2) { // a pair of messages whose arrival the status shows
			other.sendVote(bft.Prepare, leader.state().Tip, block.ID{i + 1}, leader)
		}
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		if found := leader.replica.Status().BFT.Equivocations; len(found) != 1 {
			t.Errorf("the messages of another orderer are lost: the equivocations are %+v", found)
		}
	})
}

// The block in an orderer's log is checked again after a restart, since an earlier release may have stored an invalid one.
func TestBFTSignsNoInvalidBlockOfItsLog(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		faulty := c.leader()
		faulty.stop()
		honest, tip := c.orderersBut(faulty), faulty.state()
		b, _ := faulty.produce(tip)
		header := b.Header
		header.Params++
		b = b.WithHeader(faulty.key.SignHeader(header))
		p := honest[0]
		p.stop()
		log, err := openVoteLog(p.log, c.rules.Network)
		if err != nil {
			t.Fatal(err)
		}
		state := bft.State{Set: c.rules.Network, Rules: c.rules.Number, Height: b.Height, Parent: b.Parent, Voted: b.ID()}
		state.Prepared = &bft.Certificate{Block: b.ID(), Signers: 7, Signatures: make([]block.Signature, 3)}
		if err := errors.Join(log.save(state, b), log.file.Close()); err != nil {
			t.Fatal(err)
		}
		p.start()
		for _, other := range c.orderersBut(p) {
			other.sendVote(bft.Commit, tip.Tip, b.ID(), p)
		}
		time.Sleep(time.Second)
		p.stop()
		if signed, err := VerifyLog(p.log, c.rules.Network); err != nil || signed != tip.Tip.Height {
			t.Errorf("the orderer has signed up to height %d: %v", signed, err)
		}
	})
}

// A leader that wants to split the others sends each of them only one of its two votes. A certificate shows the other one.
func TestBFTReportsAnEquivocationThatSplitsTheOrderers(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		faulty := c.leader()
		faulty.stop()
		honest, tip := c.orderersBut(faulty), faulty.state()
		first, _ := faulty.produce(tip)
		time.Sleep(time.Millisecond)
		second, _ := faulty.produce(tip)
		for _, kind := range []bft.Kind{bft.Propose, bft.Prepare, bft.Commit} { // and no Sign, so that the third one needs the certificate
			faulty.sendVote(kind, tip.Tip, first.ID(), honest[:2]...)
			faulty.sendVote(kind, tip.Tip, second.ID(), honest[2])
		}
		c.waitFor(time.Minute, "the first block has a seal", func() bool { return honest[2].state().Tip.ID == first.ID() })
		time.Sleep(time.Minute)
		// The third orderer has had both Commits: one directly, and one in the certificate by which it has decided.
		for _, p := range honest {
			if len(p.replica.Status().BFT.Equivocations) > 0 {
				return
			}
		}
		t.Error("the leader has proposed, prepared and committed two blocks in one round, and no orderer reports it")
	})
}

// On an idle chain a faulty leader gets two Prepares for its block, and adds its own when it likes. That must not shift the block's time.
func TestLargeBFTCommitsNoBlockLongAfterItsTime(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		faulty := c.leader()
		faulty.stop()
		honest, tip := c.orderersBut(faulty), faulty.state()
		old, _ := faulty.produce(tip)
		synctest.Wait()
		send := honest[0].replica.cfg.Send
		honest[0].replica.cfg.Send = func(to block.PublicKey, msg []byte) bool { // the third orderer would follow two Prepares
			m, err := bft.Decode(msg)
			return err == nil && m.Kind == bft.Prepare && m.Block == old.ID() && to == honest[2].key.Public() || send(to, msg)
		}
		faulty.sendVote(bft.Propose, tip.Tip, old.ID(), honest[:2]...)
		time.Sleep(time.Hour)
		c.offer() // the faulty orderer sees this transaction, and decides that its own block comes first
		faulty.sendVote(bft.Prepare, tip.Tip, old.ID(), honest...)
		c.committed(5 * time.Second)
		if b := honest[0].blocks[tip.Tip.Height]; time.Since(b.Time()) > 2*bft.MaxClockSkew {
			t.Errorf("block %d is committed %v after its time", b.Height, time.Since(b.Time()).Truncate(time.Minute))
		}
	})
}

// A faulty leader of a later round first uses up that round's time-out. Its block then begins a term, which must not give it more time.
func TestBFTFaultyLeaderDelaysByAtMostTwoTimeouts(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		old := c.leader()
		old.replica.HandOver(t.Context()) // a planned restart
		old.stop()
		old.start()
		time.Sleep(time.Second)
		censor, begin := c.leader(), time.Now()
		censored := []*block.Tx{administrator.SignTx(c.rules.Network, block.TxFields{Expiry: 1000, Payload: []byte("censored")})}
		censor.pool.Committed(begin, 0, censored) // so its pool refuses the transaction
		for _, p := range c.peers {
			p.pool.Offer(begin, censored)
		}
		time.Sleep(900 * time.Millisecond)
		for done := false; !done; done, _ = old.committed(censored[0].ID()) {
			c.offer()
			time.Sleep(50 * time.Millisecond)
		}
		if took := time.Since(begin); took > 2200*time.Millisecond {
			t.Errorf("the transaction has waited for %v, with a round timeout of 1 s", took)
		}
	})
}

// A ledger accepts the closing block of a recovery, whose producer is an administrator. So does the check of an embedder that asks the ledger.
func TestOrdererAcceptsNoRecoveryAsAProposal(t *testing.T) {
	runBFT(t, func(t *testing.T, c *cluster) {
		p, acceptAll := c.follower(), func(*block.Block) error { return nil }
		for _, producer := range []sig.Key{c.leader().key, administrator} {
			txs := []*block.Tx{producer.SignTx(c.rules.Network, block.TxFields{Expiry: 1000})}
			header := p.state().Draft(time.Now().UnixNano(), producer.Public(), txs)
			header.Closing = true
			_, err := p.replica.checkOnParent(t.Context(), block.New(producer.SignHeader(header), txs), acceptAll)
			if isRecovery := producer.Public() == administrator.Public(); (err != nil) != isRecovery {
				t.Errorf("the producer is an administrator: %v, and the check returns %v", isRecovery, err)
			}
		}
	})
}
