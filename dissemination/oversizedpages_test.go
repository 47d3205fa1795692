package dissemination

import (
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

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

// A newcomer keeps more blocks than the honest neighbours, but not all. A faulty one sends a snapshot below their oldest block, and the
// block above it.
func TestLargeOldSnapshotDoesNotStrandANewcomerThatPrunes(t *testing.T) {
	for name, keep := range map[string]ledger.Keep{"as the others": {Blocks: 15}, "more blocks": {Blocks: 100}, "a day": {Age: 24 * time.Hour}} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				d.extend(source, 200)
				d.ledger.SetKeep(keep)
				pruned := d.from(source, 185)
				defer pruned.Close()
				sent := d.meetCurrent("odd", 151, 150)
				for _, p := range []wire.PeerID{"a", "b"} {
					sent = append(sent, d.meetCurrent(p, 200, pruned.Base())...)
				}
				d.driver.SetNextBlockFound(false)
				server := serverOf(source)
				took := d.serveBeside(sent, pruned, time.Hour, func(m *message.GetRange) []sentMessage {
					if m == nil {
						return nil
					}
					var items [][]byte
					if m.Snapshot || m.TxIDs {
						items = server.readItems(m, 151)
					} else if m.From == 151 {
						items = server.readRange(151, 151, m.MaxBytes)
					}
					return d.answer("odd", m, source, items)
				})
				t.Log(d.driver.CatchupError())
				d.wantTipWithin(source, took, 3*time.Minute)
			})
		})
	}
}
