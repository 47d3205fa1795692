package dissemination

import (
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/ledger"
)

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
