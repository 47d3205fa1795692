package dissemination

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/catchup"
	"grapevine/dissemination/message"
	"grapevine/ledger"
)

// A newcomer begins at a snapshot whose closing blocks are larger than an answer may be, and penalizes no honest neighbour.
func TestLargeSnapshotArrivesInPages(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		for range 3 {
			d.commitTo(source, d.largeChange(source, 750<<10))
		}
		d.extend(source, 60)
		d.servePages(d.meet("a", source), source)
		if d.ledger.Tip() != source.Tip() || d.ledger.Base() != 51 {
			t.Errorf("the ledger has the blocks from %d to %d, want 51 to 60", d.ledger.Base(), d.ledger.Tip().Height)
		}
	})
}

// No header shows that renewals follow a full page. A newcomer requests them nevertheless.
func TestLargeRenewalAfterAFullPage(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.commitTo(source, d.largeChange(source, catchup.MaxSnapshotPage-512))
		d.commitTo(source, d.renewal(source, d.sourceOrderers()[1]))
		d.extend(source, 60)
		m := find[*message.GetRange](d.meet("a", source), "a")[0]
		page, err := source.Snapshot(m.Upto)
		if err != nil {
			t.Fatal(err)
		}
		page.Closing = page.Closing[:3]
		d.servePages(d.answer("a", m, source, [][]byte{page.Encode()}), source)
		if got, want := d.ledger.State().ChangedAt(), source.State().ChangedAt(); !slices.Equal(got, want) {
			t.Errorf("the closing blocks are %v, want %v", got, want)
		}
	})
}

// A page whose request ends while the page is being verified does not replace the pages of another neighbour.
func TestAbandonedPageLeavesOtherPagesAlone(t *testing.T) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.commitTo(source, d.change(source.Tip(), chain.Step{Action: chain.SetMaxBlockTxs, Value: 200}))
		d.extend(source, 60)
		late := find[*message.GetRange](d.meet("b", source), "b")[0]
		page := func(closing int) []byte {
			s, err := source.Snapshot(late.Upto)
			if err != nil {
				t.Fatal(err)
			}
			s.Closing = s.Closing[:closing]
			return s.Encode()
		}
		chunk := func(m *message.GetRange, raw []byte) *message.Chunk {
			return &message.Chunk{RequestID: m.RequestID, Height: m.Upto, Length: len(raw), Size: len(raw), Data: raw}
		}
		verified, err := d.driver.addChunk("b", d.driver.peers.rangeReplies.get("b"), chunk(late, page(1)))
		if err != nil {
			t.Fatal(err)
		}
		d.driver.post(func(l *loop, now time.Time) { l.core.RangeFailed(now, "b", late.RequestID) })
		m := find[*message.GetRange](d.meet("a", source), "a")[0]
		d.receive("a", chunk(m, page(2)))
		d.driver.post(verified)
		d.servePages(d.receive("a", &message.Chunk{RequestID: m.RequestID, Last: true, Tip: 60, Base: 1}), source)
		if d.ledger.Tip() != source.Tip() {
			t.Errorf("the ledger ends at height %d, want 60", d.ledger.Tip().Height)
		}
	})
}

// servePages is like serve for the neighbour "a", whose pages have the requested size.
func (d *harness) servePages(sent []sentMessage, l *ledger.Ledger) {
	d.t.Helper()
	for requests := find[*message.GetRange](sent, "a"); len(requests) > 0 && requests[0].Snapshot; requests = find[*message.GetRange](sent, "a") {
		sent = d.answer("a", requests[0], l, serverOf(l).readSnapshot(requests[0]))
	}
	d.wantNoCharge()
	d.serve(sent, l)
}

// largeChange returns a transaction for the next block of a ledger, whose steps take a number of bytes.
func (d *harness) largeChange(l *ledger.Ledger, bytes int) *block.Tx {
	steps := make([]chain.Step, bytes/(1+len(block.PublicKey{})))
	for i := range steps {
		steps[i].Action = chain.AddMember
		binary.BigEndian.PutUint64(steps[i].Key[:], l.Tip().Height<<32|uint64(i))
	}
	return d.change(l.Tip(), steps...)
}

// renewal returns the transaction by which an orderer begins a new life in a ledger's chain.
func (d *harness) renewal(l *ledger.Ledger, key sig.Key) *block.Tx {
	step := chain.Step{Action: chain.RenewOrderer, Key: key.Public(), Value: uint64(time.Now().UnixNano())}
	c := chain.SignedChange{Change: chain.Change{Rules: l.State().Rules().Number, Steps: []chain.Step{step}}}
	c.Sign(key, d.genesis.ID())
	return c.Tx(key, d.genesis.ID())
}
