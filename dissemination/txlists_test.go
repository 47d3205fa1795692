package dissemination

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/ledger"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// runRecentSnapshot runs a test with a peer that keeps one block, and has begun at the snapshot at height 38 of runNewcomer's chain. It has no
// neighbours, and its pool has the transaction of block 36 from before the snapshot.
func runRecentSnapshot(t *testing.T, test func(d *harness, source *ledger.Ledger)) {
	runNewcomer(t, func(d *harness, source *ledger.Ledger) {
		d.ledger.SetKeep(ledger.Keep{Blocks: 1})
		b, _ := source.Block(36)
		d.pool.Committed(time.Now(), 35, nil)
		d.pool.Offer(time.Now(), b.Txs)
		pruned := d.from(source, 38)
		defer pruned.Close()
		d.serve(d.meet("pruned", pruned), pruned)
		d.serve(nil, pruned)
		d.driver.PeerDown("pruned")
		if d.ledger.Tip() != source.Tip() || d.ledger.KnowsUnexpired() || !d.pool.Has(b.Txs[0].ID()) {
			t.Fatalf("the ledger has the blocks from %d to %d", d.ledger.Base(), d.ledger.Tip().Height)
		}
		test(d, source)
		if err := d.driver.MissingTxIDs(); err != nil || d.driver.MissingBlock() != 0 || d.ledger.Base() != 39 {
			t.Errorf("the ledger begins at height %d, and misses block %d: %v", d.ledger.Base(), d.driver.MissingBlock(), err)
		}
		if committed, err := d.ledger.Committed(b.Txs[0]); !committed || d.pool.Has(b.Txs[0].ID()) {
			t.Errorf("the transaction of block 36 is in the pool, or not in the ledger: %v", err)
		}
	})
}

// meetPruned connects a neighbour that sends transaction IDs, after its ledger has deleted all blocks but the last one.
func (d *harness) meetPruned(p wire.PeerID, l *ledger.Ledger) []sentMessage {
	if err := l.PruneTo(ledger.Keep{Blocks: 1}, time.Now(), math.MaxUint64); err != nil {
		d.t.Fatal(err)
	}
	d.driver.PeerUp(p, wire.Hello{Tip: l.Tip().Height, Base: l.Base(), VersionHigh: p2p.VersionTxIDs})
	return d.settle()
}

func TestTxIDsComeFromAPrunedNeighbour(t *testing.T) {
	runRecentSnapshot(t, func(d *harness, source *ledger.Ledger) {
		d.serve(d.meetPruned("a", source), source)
		d.wantNoCharge()
	})
}

// A peer reports that nobody has the IDs. A neighbour of an earlier release is asked only for blocks, which the peer does not keep.
func TestTxIDsComeFromBlocksOfAnEarlierRelease(t *testing.T) {
	runRecentSnapshot(t, func(d *harness, source *ledger.Ledger) {
		time.Sleep(time.Minute)
		if err := d.driver.MissingTxIDs(); err == nil || !strings.Contains(err.Error(), "31 to 37, and no neighbour has them") || d.driver.MissingBlock() != 37 {
			t.Errorf("the peer misses block %d, and reports %v", d.driver.MissingBlock(), err)
		}
		sent := d.meet("old", source)
		if m := find[*message.GetRange](sent, "old"); len(m) != 1 || m[0].TxIDs {
			t.Fatalf("requested %+v", m)
		}
		d.serve(sent, source)
	})
}

// IDs that are not those of the chain never reach the ledger, and the next neighbour is asked.
func TestForgedTxIDs(t *testing.T) {
	for name, isWhole := range map[string]bool{"another ID": false, "another ID with a header that commits to it": true} {
		t.Run(name, func(t *testing.T) {
			runRecentSnapshot(t, func(d *harness, source *ledger.Ledger) {
				m := find[*message.GetRange](d.meetPruned("malicious", source), "malicious")[0]
				d.meetPruned("honest", source)
				lists := serverOf(source).readTxLists(m, 40)
				h, _ := source.Header(36)
				forged := block.ID{7}
				if isWhole {
					h.TxRoot = block.TxRoot([]block.ID{forged})
				}
				lists[36-m.From] = append(h.Bytes(), forged[:]...)
				sent := d.answer("malicious", m, source, lists)
				if !isWhole {
					d.wantCharge("not those that the header commits to")
				}
				if len(find[*message.GetRange](sent, "honest")) != 1 || d.ledger.KnowsUnexpired() {
					t.Fatalf("then sent %+v", sent)
				}
				d.serve(sent, source)
				if has, err := d.ledger.HasTx(forged); has || err != nil {
					t.Errorf("the ledger has the forged ID: %v", err)
				}
			})
		})
	}
}

// One member's claim of a long chain does not keep a peer from fetching the IDs, even if the member renews the claim all the time.
func TestTxIDsAreFetchedInSpiteOfAClaim(t *testing.T) {
	runRecentSnapshot(t, func(d *harness, source *ledger.Ledger) {
		d.driver.PeerUp("malicious", wire.Hello{Tip: 1e6, Base: 41})
		sent := d.meetPruned("honest", source)
		d.driver.inLoop(func(l *loop, _ time.Time) { l.prefer("honest") })
		for range 60 {
			var next []sentMessage
			for _, m := range find[*message.GetRange](sent, "honest") {
				next = append(next, d.answer("honest", m, source, serverOf(source).readTxLists(m, 40))...)
			}
			for _, m := range find[*message.GetRange](sent, "malicious") {
				empty := &message.Chunk{RequestID: m.RequestID, Last: true, Tip: 1e6, Base: m.From + 1} // which is no failure
				next = append(next, d.receive("malicious", empty)...)
			}
			time.Sleep(time.Second)
			sent = append(next, d.settle()...)
		}
	})
}

// The lists of an answer stay in memory until their lane has drained, so they are few.
func TestLargeAnswerWithTxIDsIsSmall(t *testing.T) {
	runHarness(t, func(d *harness) {
		for nonce := range uint64(2) {
			txs := make([]*block.Tx, 8500)
			for i := range txs {
				txs[i] = d.orderer.SignTx(d.genesis.ID(), block.TxFields{Nonce: nonce<<32 | uint64(i), Expiry: 100})
			}
			if err := d.ledger.Append(d.block(txs)); err != nil {
				t.Fatal(err)
			}
		}
		got := blockBytes(d.receive("b", &message.GetRange{RequestID: 1, From: 1, Upto: 2, MaxBytes: 2 << 20, TxIDs: true}))
		if got < 8500*len(block.ID{}) || got > 2*maxQueuedAnswers {
			t.Errorf("the answer has %d bytes, want one list, and at most %d bytes", got, 2*maxQueuedAnswers)
		}
	})
}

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
