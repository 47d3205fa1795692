package dissemination

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/ledger"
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
