package dissemination

import (
	"math"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// A newcomer needs the transaction IDs of 295 pruned blocks. The correct neighbour answers within 100 ms. A faulty member answers sooner, with
// headers that nobody has signed, and connects again whenever it has not been asked for 300 ms.
func TestLargeForgedListsDoNotHoldANewcomer(t *testing.T) {
	for name, isFaulty := range map[string]bool{"alone": false, "beside a faulty member": true} {
		t.Run(name, func(t *testing.T) {
			runHarnessWith(t, harnessConfig{seed: 1, maxLifetime: 300, maxSnapshot: math.MaxUint64}, func(d *harness) {
				for _, p := range []wire.PeerID{"a", "b", "c"} {
					d.driver.PeerDown(p)
				}
				source := d.emptyLedger()
				defer source.Close()
				d.extend(source, 390)
				for height := uint64(391); height <= 400; height++ { // large blocks, so that a request is for 32 heights
					d.commitTo(source, sig.NewKey([32]byte{2}).SignTx(d.genesis.ID(), block.TxFields{Nonce: height, Expiry: height + 5, Payload: make([]byte, 40_000)}))
				}
				pruned := d.from(source, 395)
				defer pruned.Close()
				d.ledger.SetKeep(ledger.Keep{Blocks: 2})
				server := serverOf(source)
				sent, start := d.meetCurrent("a", 400, pruned.Base()), time.Now()
				askedAt, connections := start, 0
				for !(d.ledger.Tip() == source.Tip() && d.driver.MissingTxIDs() == nil) && time.Since(start) < 5*time.Minute {
					var due []*message.GetRange
					for ; len(sent) > 0; sent = sent[1:] {
						m, ok := sent[0].msg.(*message.GetRange)
						if ok && sent[0].to == "a" {
							due = append(due, m)
						} else if ok && !m.TxIDs {
							sent = append(sent, d.answer("odd", m, pruned, server.readRange(m.From, m.Upto, m.MaxBytes))...)
						} else if ok {
							var forged [][]byte
							for _, raw := range server.readTxLists(m, 400) {
								list, _ := ledger.DecodeTxList(raw)
								h := list.Header
								h.TimeNano++
								head := append(h.AppendTo(nil), h.Signature[:]...)
								forged = append(forged, append(head, raw[len(head):]...))
							}
							askedAt, sent = time.Now(), append(sent, d.answer("odd", m, pruned, forged)...)
						}
					}
					time.Sleep(100 * time.Millisecond) // virtual
					if isFaulty && d.ledger.Tip().Height > 0 && (connections == 0 || time.Since(askedAt) >= 300*time.Millisecond) {
						d.driver.PeerDown("odd")
						d.driver.PeerUp("odd", wire.Hello{Tip: 400, Base: pruned.Base(), VersionHigh: p2p.VersionTxIDs})
						askedAt, connections = time.Now(), connections+1
					}
					sent = d.settle()
					for _, m := range due {
						var items [][]byte
						switch {
						case m.Snapshot:
							items = server.readSnapshot(m)
						case m.TxIDs:
							items = server.readTxLists(m, 400)
						default:
							items = server.readRange(m.From, m.Upto, m.MaxBytes)
						}
						sent = append(sent, d.answer("a", m, pruned, items)...)
					}
				}
				t.Logf("%v, %d connections, %d charges", time.Since(start), connections, len(d.charges))
				if err := d.driver.MissingTxIDs(); err != nil || d.ledger.Tip() != source.Tip() {
					t.Errorf("after %v, at height %d, with %d charges: %v", time.Since(start), d.ledger.Tip().Height, len(d.charges), err)
				}
			})
		})
	}
}
