package dissemination

import (
	"math"
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p/wire"
)

// downlink is a link of 1 Mbit/s, which the answers under way share equally.
type downlink struct {
	answers []*arrivingAnswer
	bytes   int // all that have passed
}

type arrivingAnswer struct {
	from   wire.PeerID
	chunks []*message.Chunk
	credit int
}

// add begins an answer with some items.
func (k *downlink) add(from wire.PeerID, m *message.GetRange, items [][]byte, tip, base uint64) {
	a, height := &arrivingAnswer{from: from}, m.From
	if m.Snapshot {
		height = m.Upto
	}
	for i, raw := range items {
		for at := 0; at < len(raw); at += message.PayloadBytes {
			a.chunks = append(a.chunks, &message.Chunk{RequestID: m.RequestID, Height: height + uint64(i), Offset: at, Size: len(raw), Data: raw[at:min(at+message.PayloadBytes, len(raw))]})
		}
	}
	a.chunks = append(a.chunks, &message.Chunk{RequestID: m.RequestID, Last: true, Tip: tip, Base: base})
	k.answers = append(k.answers, a)
}

// step lets 100 ms pass, and returns what the peer has sent.
func (k *downlink) step(d *harness) []sentMessage {
	time.Sleep(100 * time.Millisecond) // virtual
	sent := d.settle()
	for _, a := range k.answers {
		for a.credit += 12_500 / len(k.answers); len(a.chunks) > 0 && len(a.chunks[0].Data) <= a.credit; a.chunks = a.chunks[1:] {
			a.credit, k.bytes = a.credit-len(a.chunks[0].Data), k.bytes+len(a.chunks[0].Data)
			sent = append(sent, d.receive(a.from, a.chunks[0])...)
		}
	}
	k.answers = slices.DeleteFunc(k.answers, func(a *arrivingAnswer) bool { return len(a.chunks) == 0 })
	return sent
}

// A newcomer on a link of 1 Mbit/s needs the IDs of 105 blocks with 2,000 transactions each. Three honest neighbours have all blocks. A faulty
// one claims only the last block, and sends its true snapshot. It answers each request for IDs at once, with short lists that nobody has signed.
func TestSoakForgedListsDoNotHoldANewcomerOnASlowLink(t *testing.T) {
	const top, busyFrom = 400, 296
	txs := map[uint64][]*block.Tx{}
	for name, forges := range map[string]bool{"no lists": false, "forged lists": true} {
		t.Run(name, func(t *testing.T) {
			runHarnessWith(t, harnessConfig{seed: 1, maxLifetime: 150, maxSnapshot: math.MaxUint64}, func(d *harness) {
				for _, p := range []wire.PeerID{"a", "b", "c"} {
					d.driver.PeerDown(p)
				}
				source := d.emptyLedger()
				defer source.Close()
				key := sig.NewKey([32]byte{2})
				for height := uint64(1); height <= top; height++ {
					for n := len(txs[height]); n == 0 || height >= busyFrom && n < 2000; n++ {
						txs[height] = append(txs[height], key.SignTx(d.genesis.ID(), block.TxFields{Nonce: uint64(n), Expiry: height + 100}))
					}
					c, err := source.State().Rules().Check(d.blockOn(source.Tip(), txs[height]), chain.Verified{Tx: alwaysVerified})
					if err == nil {
						err = source.CommitAll([]*chain.Checked{c})
					}
					if err != nil {
						t.Fatal(err)
					}
				}
				d.ledger.SetKeep(ledger.Keep{Blocks: 1})
				sent := d.meetCurrent("odd", top, top)
				for _, p := range []wire.PeerID{"a", "b", "c"} {
					sent = append(sent, d.meetCurrent(p, top, 1)...)
				}
				link, server, start := &downlink{}, serverOf(source), time.Now()
				for ; (d.ledger.Tip() != source.Tip() || d.driver.MissingTxIDs() != nil) && time.Since(start) < 30*time.Minute; sent = link.step(d) {
					for _, s := range sent {
						switch m, ok := s.msg.(*message.GetRange); {
						case !ok:
						case s.to != "odd" && !m.Snapshot && !m.TxIDs:
							link.add(s.to, m, server.readRange(m.From, m.Upto, m.MaxBytes), top, 1)
						case s.to != "odd":
							link.add(s.to, m, server.readItems(m, m.Upto), top, 1)
						case m.Snapshot:
							link.add(s.to, m, server.readItems(m, top), top, top)
						case forges:
							link.add(s.to, m, forgedLists(source, m), top, top)
						default:
							link.add(s.to, m, nil, top, top)
						}
					}
				}
				t.Logf("%v, %d bytes received, %d charges", time.Since(start), link.bytes, len(d.charges))
				if err := d.driver.MissingTxIDs(); err != nil || d.ledger.Tip() != source.Tip() {
					tx := key.SignTx(d.genesis.ID(), block.TxFields{Nonce: math.MaxUint64, Expiry: top + 135})
					verdicts, _ := (&Intake{Ledger: d.ledger, Pool: d.pool, Driver: d.driver}).Submit(t.Context(), []*block.Tx{tx})
					t.Errorf("after %v, at height %d: %v; a client's transaction is %v", time.Since(start), d.ledger.Tip().Height, err, verdicts[0].Status)
				}
			})
		})
	}
}

// forgedLists returns a list with one invented ID for each requested height.
func forgedLists(l *ledger.Ledger, m *message.GetRange) (lists [][]byte) {
	id := block.ID{7}
	for height := m.From; height <= m.Upto; height++ {
		h, _ := l.Header(1)
		h.Height, h.TxRoot = height, block.TxRoot([]block.ID{id})
		lists = append(lists, slices.Concat(h.AppendTo(nil), h.Signature[:], id[:]))
	}
	return lists
}
