package dissemination

import (
	"math"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// wantOldBlocks lets a newcomer catch up, and returns its request for old blocks. The newcomer has two neighbours, and asks one of them.
func (d *harness) wantOldBlocks(source *ledger.Ledger) (to wire.PeerID, m *message.GetRange) {
	d.t.Helper()
	d.serve(d.meet("a", source), source)
	d.serve(d.meet("b", source), source)
	if d.ledger.Base() != 31 {
		d.t.Fatalf("the ledger begins at height %d, want 31", d.ledger.Base())
	}
	d.ledger.SetKeep(ledger.Keep{})
	time.Sleep(backfillInterval)
	for _, s := range d.settle() {
		if m, ok := s.msg.(*message.GetRange); ok {
			if m.Snapshot || m.From != 1 || m.Upto != 30 {
				d.t.Fatalf("requested %+v, want the blocks 1 to 30", m)
			}
			return s.to, m
		}
	}
	d.t.Fatal("requested no old blocks")
	return "", nil
}

// Invalid old blocks are refused by name. Their sender is charged, and the other neighbour sends the right ones, also those below changes of
// the rules.
func TestInvalidOldBlocks(t *testing.T) {
	flipped := func(raw []byte, at int) []byte {
		raw[at] ^= 1
		return raw
	}
	for name, c := range map[string]struct {
		charge string
		height uint64 // of the invalid block
		forge  func(b *block.Block, seal *block.Seal) []byte
	}{
		"a changed header": {"signature", 2, func(b *block.Block, _ *block.Seal) []byte { return flipped(b.Bytes(), 60) }},
		"a changed body":   {"transaction root", 3, func(b *block.Block, _ *block.Seal) []byte { return flipped(b.Bytes(), len(b.Bytes())-1) }},
		"no seal":          {"with a seal: false", 8, func(b *block.Block, _ *block.Seal) []byte { return b.Bytes() }},
		"a wrong signature": {"wrong signature", 9, func(b *block.Block, s *block.Seal) []byte {
			return flipped(block.AppendSeal(b.Bytes(), s), len(b.Bytes())+80)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				liar, m := d.wantOldBlocks(source)
				if got := d.driver.Backfill(); got != (Backfill{First: 1, Last: 30}) {
					t.Errorf("the progress is %+v", got)
				}
				parts := serverOf(source).readRange(1, 30, m.MaxBytes)
				b, err := source.Block(c.height)
				if err != nil {
					t.Fatal(err)
				}
				seal, err := source.Seal(c.height)
				if err != nil {
					t.Fatal(err)
				}
				parts[c.height-1] = c.forge(b, seal)
				sent := d.answer(liar, m, source, parts)
				d.wantCharge(c.charge)
				next := find[*message.GetRange](sent, "")
				if len(next) != 1 || next[0].From != c.height || next[0].Upto != 30 || len(find[*message.GetRange](sent, liar)) > 0 {
					t.Fatalf("then requested %+v, want the blocks from %d on from the other neighbour", next, c.height)
				}
				d.serve(sent, source)
				if d.ledger.Base() != 1 {
					t.Errorf("the ledger begins at height %d", d.ledger.Base())
				}
				for height := uint64(1); height <= 40; height++ {
					want, _ := source.Block(height)
					if b, err := d.ledger.Block(height); err != nil || b.ID() != want.ID() {
						t.Errorf("height %d: %v", height, err)
					}
				}
				d.wantNoCharge()
			})
		})
	}
}

// A member has the key of the first orderer, and answers requests for old blocks with another chain. The peer gets the old blocks from its
// honest neighbour nevertheless.
func TestAFormerOrdererDoesNotEndBackfill(t *testing.T) {
	runHarnessWith(t, harnessConfig{seed: 1, maxLifetime: 10, maxSnapshot: 100}, func(d *harness) {
		for _, p := range []wire.PeerID{"a", "b", "c"} {
			d.driver.PeerDown(p)
		}
		forged := d.soloChain(70, 0)
		defer forged.Close()
		time.Sleep(time.Second) // virtual, so that the chains differ
		source := d.soloChain(70, 0)
		defer source.Close()
		closing, _ := d.replaceOrderer(source.Tip())
		if err := source.Append(closing); err != nil {
			t.Fatal(err)
		}
		for height := uint64(72); height <= 81; height++ {
			d.commitTo(source, d.txAt(height, height))
		}
		d.ledger.SetKeep(ledger.Keep{Blocks: 10})
		d.serve(d.meet("honest", source), source)
		if d.ledger.Base() != 72 {
			t.Fatalf("the ledger begins at height %d, want 72", d.ledger.Base())
		}
		sent := d.meet("former", source)
		d.driver.preferFromReader("former")
		d.ledger.SetKeep(ledger.Keep{})
		for end := time.Now().Add(10 * time.Minute); d.ledger.Base() > 1 && time.Now().Before(end); {
			time.Sleep(time.Second) // virtual
			var next []sentMessage
			for _, s := range append(sent, d.settle()...) {
				if m, ok := s.msg.(*message.GetRange); ok {
					l := source
					if s.to == "former" && m.From <= 70 {
						l = forged
					}
					next = append(next, d.answer(s.to, m, source, serverOf(l).readRange(m.From, min(m.Upto, l.Tip().Height), m.MaxBytes))...)
				}
			}
			sent = next
		}
		if base := d.ledger.Base(); base != 1 {
			t.Errorf("after 10 minutes the ledger begins at height %d", base)
		}
	})
}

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
func TestBackfillCanBeginAboveAChangeOfRules(t *testing.T) {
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
func TestLargeClaimsOfAMemberDoNotEndBackfill(t *testing.T) {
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
