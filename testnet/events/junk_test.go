package events

import (
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// playWith plays a scenario in a world that prepare may change first.
func playWith(t *testing.T, change func(*scenario.Scenario), prepare func(*world)) (*world, *outcome.Outcome) {
	t.Helper()
	s := scenario.Defaults()
	s.Name, s.Membership = "test", "static"
	change(&s)
	p, err := s.Plan()
	if err != nil {
		t.Fatal(err)
	}
	w, err := newWorld(p, scenario.Grapevine)
	if err != nil {
		t.Fatal(err)
	}
	prepare(w)
	o, err := w.run(t.Context(), nil)
	if err != nil {
		t.Fatal(err)
	}
	return w, o
}

// relayJunk makes orderer 3 sign a block that no round will propose, announce it to one other orderer, and ask that one to relay all its data.
func relayJunk(w *world, victim *peer, bytes int, ahead uint64) {
	faulty := w.peers[3]
	b := w.newBlock(faulty, bytes/int(w.plan.Load.TxSize))
	b.height = faulty.tip.Height + ahead
	b.signed = &block.SignedHeader{Header: block.Header{
		Version: block.HeaderVersion3, Genesis: genesisID, Height: b.height, TimeNano: w.time().UnixNano(), TxCount: uint32(b.txs),
		Producer: w.orderers.set.Orderers[3],
	}}
	b.id = b.signed.Header.ID()
	b.header = b.describe()
	w.blocksByID[b.id] = b
	send := func(m message.Message) { faulty.send(w, victim, m.Lane(), int64(message.Size(m)), protocolMessage{m}) }
	g := b.header.BodyCode
	send(&message.Announce{Block: b.header, PlannedShards: g.DataLeaves()})
	for leaf := 0; leaf < g.DataLeaves(); {
		span, _ := g.Span(leaf, 3)
		send(&message.Shards{
			ShortBlockID: b.header.ShortID(), Part: message.PartBody, Span: span, Bytes: span.Leaves * g.LeafBytes(), Hashes: g.ProofLen(span), Relay: true,
		})
		leaf += span.Leaves
	}
}

// wantNoHarmByJunk plays a load with and without an orderer that votes correctly, and never has to lead. Twice a second it signs a block of
// 1 MiB, and names one honest orderer as the relay of all its shards.
func wantNoHarmByJunk(t *testing.T, peers, seconds int) {
	run := func(junkBytes int) outcome.TxFigures {
		w, o := playWith(t, func(s *scenario.Scenario) {
			s.Peers, s.Orderers, s.Ordering = peers, 4, scenario.BFT
			s.Load.TxRate, s.Load.Blocks, s.Load.Every = 500, seconds, after(1000)
		}, func(w *world) {
			for i := 0; junkBytes > 0 && i < 2*seconds; i++ {
				at := w.plan.Load.First.D() + time.Second + time.Duration(i)*500*time.Millisecond
				w.queue.push(int64(at), handlerFunc(func(w *world) { relayJunk(w, w.peers[i%3], junkBytes, uint64(1+i%4)) }))
			}
		})
		f := *o.Row().Txs
		t.Logf("junk of %d bytes: %d blocks, p99 %.0f ms; the leader has sent %d MB", junkBytes, len(o.Blocks), f.AllP99, w.peers[0].sent/1e6)
		if breaches := outcome.Judge(w.plan, o); len(breaches) > 0 {
			t.Errorf("junk of %d bytes: %v", junkBytes, breaches)
		}
		return f
	}
	if calm, f := run(0), run(1<<20); f.AllP99 > 1.5*calm.AllP99 || f.Refused > 0 {
		t.Errorf("p99 is %v ms in place of %v ms, and %d transactions are refused", f.AllP99, calm.AllP99, f.Refused)
	}
}

func TestSoakFaultyOrdererFillsNoUplink(t *testing.T) {
	testkit.Slow(t)
	wantNoHarmByJunk(t, 30, 20)
	wantNoHarmByJunk(t, 100, 20)
}
