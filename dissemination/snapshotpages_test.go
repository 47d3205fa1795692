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
	"grapevine/p2p"
	"grapevine/p2p/wire"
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

// The closing blocks take 1.5 MiB, so that a snapshot has two pages. The honest neighbour sends 1.2 Mbit/s, and needs 10 s for the first
// page. A faulty one answers each request after 2.5 s: with the genuine first page, and with nothing in place of the second.
func TestLargeCompetitorsFirstPageDoesNotRestartASlowSource(t *testing.T) {
	for name, answers := range map[string]bool{"silent": false, "first pages only": true} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				for range 2 {
					d.commitTo(source, d.largeChange(source, 750<<10))
				}
				d.extend(source, 60)
				server, start := serverOf(source), time.Now()
				var link []*message.Chunk // from the honest neighbour
				var held *message.GetRange
				var heldAt time.Time
				firstPages := 0
				sent := append(d.meetCurrent("honest", 60, 1), d.meetCurrent("odd", 60, 1)...)
				for step := 1; d.ledger.Tip() != source.Tip() && time.Since(start) < 3*time.Minute; step++ {
					for ; len(sent) > 0; sent = sent[1:] {
						switch m, ok := sent[0].msg.(*message.GetRange); {
						case !ok:
						case sent[0].to == "odd":
							held, heldAt = m, time.Now()
						case m.Snapshot:
							if m.From == 1 {
								firstPages++
							}
							page := server.readSnapshot(m)[0]
							for at := 0; at < len(page); at += message.PayloadBytes {
								link = append(link, &message.Chunk{RequestID: m.RequestID, Height: m.Upto, Size: len(page), Offset: at, Data: page[at:min(at+message.PayloadBytes, len(page))]})
							}
							link = append(link, &message.Chunk{RequestID: m.RequestID, Last: true, Tip: 60, Base: 1})
						case m.TxIDs:
							sent = append(sent, d.answer("honest", m, source, server.readTxLists(m, source.Tip().Height))...)
						default:
							sent = append(sent, d.answer("honest", m, source, server.readRange(m.From, m.Upto, m.MaxBytes))...)
						}
					}
					time.Sleep(100 * time.Millisecond) // virtual
					sent = d.settle()
					for isDue := step%4 == 0; len(link) > 0 && (isDue || link[0].Last); isDue, link = false, link[1:] {
						sent = append(sent, d.receive("honest", link[0])...)
					}
					if m := held; answers && m != nil && time.Since(heldAt) >= 2500*time.Millisecond {
						if held = nil; m.Snapshot && m.From == 1 {
							sent = append(sent, d.answer("odd", m, source, server.readSnapshot(m))...)
						} else {
							sent = append(sent, d.receive("odd", &message.Chunk{RequestID: m.RequestID, Last: true, Tip: m.Upto - 1, Base: 1})...)
							sent = append(sent, d.receive("odd", &message.Tip{Height: 60})...)
						}
					}
				}
				if t.Logf("it took %v", time.Since(start)); firstPages != 1 {
					t.Errorf("the honest neighbour was asked for the first page %d times", firstPages)
				}
				d.wantTipWithin(source, time.Since(start), 2*time.Minute)
			})
		})
	}
}

// The honest neighbours keep fewer than max_lifetime blocks. A faulty one answers each request with one byte of an item that is too large,
// or with nothing.
func TestLargeOversizedAnswersDoNotHoldANewcomer(t *testing.T) {
	for name, c := range map[string]struct {
		version uint32
		size    int
	}{
		"oversized": {p2p.VersionTxIDs, 20 << 20},
		"oversized, beside peers without ID lists": {p2p.VersionSnapshot, 20 << 20},
		"empty, beside peers without ID lists":     {p2p.VersionSnapshot, 0},
	} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				d.extend(source, 200)
				pruned := d.from(source, 195)
				defer pruned.Close()
				sent := d.meetCurrent("odd", 200, 1)
				for _, p := range []wire.PeerID{"a", "b"} {
					d.driver.PeerUp(p, wire.Hello{Tip: 200, Base: pruned.Base(), VersionHigh: c.version})
					d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer(p) })
					sent = append(sent, d.settle()...)
				}
				took := d.serveBeside(sent, pruned, time.Hour, func(m *message.GetRange) []sentMessage {
					if m == nil {
						return nil
					}
					chunk := &message.Chunk{RequestID: m.RequestID, Last: true, Tip: 200, Base: 1}
					if c.size > 0 {
						if chunk.Height, chunk.Size, chunk.Length, chunk.Data = m.From, c.size, 1, []byte{0}; m.Snapshot {
							chunk.Height = m.Upto
						}
					}
					return d.receive("odd", chunk)
				})
				d.wantTipWithin(pruned, took, time.Minute)
			})
		})
	}
}
