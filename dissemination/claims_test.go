package dissemination

import (
	"math"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// soloChain returns a ledger with blocks of the harness's orderer. The block at the height large has many transactions.
func (d *harness) soloChain(upto, large uint64) *ledger.Ledger {
	l, err := ledger.Open(ledger.Config{Genesis: d.genesis})
	if err != nil {
		d.t.Fatal(err)
	}
	for nonce := uint64(0); l.Tip().Height < upto; {
		height := l.Tip().Height + 1
		txs := make([]*block.Tx, 1)
		if height == large {
			txs = make([]*block.Tx, 10_000)
		}
		for i := range txs {
			nonce++
			txs[i] = txSender.SignTx(d.genesis.ID(), block.TxFields{Nonce: nonce, Expiry: height + 5})
		}
		if err := l.Append(d.blockOn(l.Tip(), txs)); err != nil {
			d.t.Fatal(err)
		}
	}
	return l
}

// serveFor answers requests for ranges for some minutes. A neighbour that is more than 256 blocks ahead answers pulls with its height.
func (d *harness) serveFor(minutes int, sent []sentMessage, l *ledger.Ledger) (requests int) {
	server := serverOf(l)
	done := make(chan struct{})
	defer close(done)
	go func() {
		for {
			select {
			case <-d.accepted:
			case <-done:
				return
			}
		}
	}()
	for end := time.Now().Add(time.Duration(minutes) * time.Minute); len(sent) > 0 || time.Now().Before(end); {
		if len(sent) == 0 {
			time.Sleep(time.Second)
			sent = d.settle()
		}
		var next []sentMessage
		for _, s := range sent {
			switch m := s.msg.(type) {
			case *message.GetRange:
				requests++
				if m.Snapshot {
					next = append(next, d.answer(s.to, m, l, server.readSnapshot(m))...)
				} else {
					next = append(next, d.answer(s.to, m, l, server.readRange(m.From, m.Upto, m.MaxBytes))...)
				}
			case *message.Pull:
				next = append(next, d.receive(s.to, &message.Tip{Height: l.Tip().Height})...)
			}
		}
		sent = next
	}
	return requests
}

// unsigned returns the encoding of a ledger's block with a wrong signature and another time.
func unsigned(l *ledger.Ledger, height uint64) []byte {
	b, _ := l.Block(height)
	h := b.SignedHeader
	h.TimeNano++
	return block.New(h, b.Txs).Bytes()
}

// Catch-up continues after a member has answered the request for the blocks from 33 on with an unsigned block, while the peer writes block 32.
func TestGuardUnsignedBlockDuringACommitEndsCatchup(t *testing.T) {
	testkit.Slow(t)
	runHarness(t, func(d *harness) {
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.driver.PeerDown(p)
		}
		source := d.soloChain(400, 32)
		defer source.Close()
		first, second := find[*message.GetRange](d.meet("first", source), "first")[0], find[*message.GetRange](d.meet("liar", source), "liar")[0]
		if first.Upto != 32 || second.From != 33 {
			t.Fatalf("requested %+v and %+v", first, second)
		}
		forged := unsigned(source, 33)
		chunk := message.Encode(&message.Chunk{RequestID: second.RequestID, Height: 33, Size: len(forged), Length: len(forged), Data: forged})
		go func() {
			for (<-d.accepted).Height < 32 { // a member that sends block 32 itself knows this moment
			}
			d.driver.Receive("liar", wire.Catchup, chunk)
		}()
		d.answer("first", first, source, serverOf(source).readRange(1, 32, 1<<30))
		if len(d.charges) > 0 {
			d.wantCharge("signature") // the commit was faster than the member; TestUncheckedNextBlock of package catchup forces the order
		}
		d.driver.PeerDown("liar")
		d.driver.PeerDown("first")
		requests := d.serveFor(10, append(d.meet("honest", source), d.meet("another", source)...), source)
		if tip := d.ledger.Tip().Height; tip != 400 {
			t.Errorf("after 10 minutes with two honest neighbours the peer is at height %d of 400; it has sent %d requests, and reports: %v", tip, requests, d.driver.CatchupError())
		}
	})
}

// Catch-up continues after a member has sent another block than the one that the operator trusts, which needs no signature.
func TestGuardOtherBlockAtTheTrustedHeightEndsCatchup(t *testing.T) {
	var trusted block.Tip
	runHarness(t, func(d *harness) {
		l := d.soloChain(33, 0)
		defer l.Close()
		trusted = l.Tip()
	})
	runHarnessWith(t, harnessConfig{seed: 1, trust: trusted}, func(d *harness) {
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.driver.PeerDown(p)
		}
		source := d.soloChain(400, 0)
		defer source.Close()
		if h, _ := source.Header(33); h.Header.ID() != trusted.ID {
			t.Fatal("another chain")
		}
		first := find[*message.GetRange](d.meet("member", source), "member")[0]
		second := find[*message.GetRange](d.answer("member", first, source, serverOf(source).readRange(1, 32, 1<<30)), "member")[0]
		d.answer("member", second, source, [][]byte{unsigned(source, 33)})
		d.wantNoCharge()
		d.driver.PeerDown("member")
		requests := d.serveFor(10, append(d.meet("honest", source), d.meet("another", source)...), source)
		if tip := d.ledger.Tip().Height; tip != 400 {
			t.Errorf("after 10 minutes with two honest neighbours the peer is at height %d of 400; it has sent %d requests, and reports: %v", tip, requests, d.driver.CatchupError())
		}
	})
}

// from returns a copy of a ledger that has only the blocks from a height on.
func (d *harness) from(source *ledger.Ledger, base uint64) *ledger.Ledger {
	d.t.Helper()
	must := func(err error) {
		if err != nil {
			d.t.Fatal(err)
		}
	}
	l, err := ledger.Open(ledger.Config{Genesis: d.genesis})
	must(err)
	s, err := source.Snapshot(base - 1)
	must(err)
	state, err := chain.AtGenesis(d.genesis).Join(s)
	must(err)
	must(l.Install(s, state))
	for height := base; height <= source.Tip().Height; height++ {
		b, _ := source.Block(height)
		seal, _ := source.Seal(height)
		c, err := l.State().Rules().CheckSealed(b, seal, ownSignatures)
		must(err)
		must(l.CommitAll([]*chain.Checked{c}))
	}
	return l
}

// A span of old blocks can begin at a snapshot above changes of the rules. These are at heights 3 and 6, and the neighbour has the blocks
// from 15 on.
func TestGuardBackfillAboveAChangeOfRules(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		honest := d.from(source, 15)
		defer honest.Close()
		d.serve(d.meet("honest", honest), honest)
		d.ledger.SetKeep(ledger.Keep{})
		requests := d.serveFor(10, nil, honest)
		if base := d.ledger.Base(); base > 16 {
			t.Errorf("after 10 minutes and %d answered requests the ledger begins at height %d; the status says %q", requests, base, d.driver.Backfill())
		}
	})
}

// A peer gets the old blocks that an honest neighbour has, whatever blocks a member claims to have.
func TestLargeGuardClaimsOfAMemberEndBackfill(t *testing.T) {
	for name, c := range map[string]struct {
		hello  wire.Hello
		leaves bool
	}{
		"control, no claim":                              {},
		"it claims the first block, and leaves":          {wire.Hello{Base: 1, Tip: 40, VersionHigh: p2p.VersionSnapshot}, true},
		"it claims only blocks far ahead, and is silent": {wire.Hello{Base: 1_000_000, Tip: 1_000_000, VersionHigh: p2p.VersionSnapshot}, false},
	} {
		t.Run(name, func(t *testing.T) {
			runHarnessWith(t, harnessConfig{seed: 1, maxLifetime: 10, maxSnapshot: math.MaxUint64}, func(d *harness) {
				for _, p := range []wire.PeerID{"a", "b", "c"} {
					d.driver.PeerDown(p)
				}
				source := d.soloChain(40, 0)
				defer source.Close()
				honest := d.from(source, 15)
				defer honest.Close()
				d.ledger.SetKeep(ledger.Keep{Blocks: 10})
				d.serve(d.meet("honest", honest), honest)
				if d.ledger.Base() != 31 {
					t.Fatalf("the ledger begins at height %d", d.ledger.Base())
				}
				d.driver.PeerUp("member", c.hello)
				d.ledger.SetKeep(ledger.Keep{})
				time.Sleep(backfillInterval + time.Second)
				if c.leaves {
					d.driver.PeerDown("member")
				}
				d.serveFor(60, slices.DeleteFunc(d.settle(), func(s sentMessage) bool { return s.to == "member" }), honest)
				if base := d.ledger.Base(); base > 16 {
					t.Errorf("after an hour the ledger begins at height %d; the status says %q; MissingBlock is %d; the target is %d; %d charges",
						base, d.driver.Backfill(), d.driver.MissingBlock(), d.driver.Progress().Target, len(d.charges))
				}
			})
		})
	}
}

// A span whose neighbours have left is kept, reported as missing, and completed when one returns.
func TestBackfillWithoutNeighbours(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		to, m := d.wantOldBlocks(source)
		d.driver.PeerDown(map[wire.PeerID]wire.PeerID{"a": "b", "b": "a"}[to])
		d.answer(to, m, source, serverOf(source).readRange(1, 10, m.MaxBytes))
		d.driver.PeerDown(to)
		time.Sleep(5 * time.Minute)
		if d.settle(); !d.driver.Backfill().Missing || d.driver.MissingBlock() != 11 {
			t.Errorf("the status says %q, and the missing block is %d", d.driver.Backfill(), d.driver.MissingBlock())
		}
		d.serve(d.meet("c", source), source)
		if d.ledger.Base() != 1 || d.driver.MissingBlock() != 0 {
			t.Errorf("the ledger begins at height %d, and the missing block is %d", d.ledger.Base(), d.driver.MissingBlock())
		}
	})
}
