package dissemination

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/message"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

func TestBlockIsRebuiltFromPoolAndFetch(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(5)
		d.pool.Offer(time.Now(), txs[:2])
		d.clockOffset.Store(int64(time.Hour))
		b := d.block(txs)
		sent := d.receive("a", announce(b, 2))
		relayed := find[*message.Announce](sent, "")
		if len(relayed) != 2 || len(relayed[0].Prefill) != 1 || relayed[0].Hop != 1 {
			t.Fatalf("%d announcements were relayed, want two with hop 1 and the prefilled transaction", len(relayed))
		}
		fetches := find[*message.Fetch](sent, "a")
		if len(fetches) != 1 || !slices.Equal(fetches[0].Indexes, []uint32{3, 4}) {
			t.Fatalf("requested %+v, want indexes 3 and 4", fetches)
		}
		time.Sleep(20 * time.Millisecond) // virtual
		d.receive("a", &message.FetchReply{RequestID: fetches[0].RequestID, Block: b.ID(), Indexes: []uint32{3, 4}, Txs: txs[3:]})
		d.wantNoCharge()
		f := <-d.accepted
		if f.Height != 1 || f.Via != arrival.Push || f.From != "a" || f.Missing != 2 || f.Latency != 20*time.Millisecond {
			t.Errorf("accepted %+v, want height 1 by push from a, 2 fetched, 20 ms", f)
		}
		if tip := d.ledger.Tip(); tip.ID != b.ID() {
			t.Errorf("tip is %+v, want block %s", tip, b.ID())
		}
		if d.pool.Has(txs[0].ID()) && len(d.pool.Select(time.Time{}, 2, 10, 1000, 1000)) > 0 {
			t.Error("committed transactions can still be selected")
		}
		// A later request for the block is answered from the ledger.
		parts := find[*message.FetchReply](d.receive("c", &message.Fetch{RequestID: 9, Block: b.ID(), Indexes: []uint32{1, 4}}), "c")
		if len(parts) != 1 || len(parts[0].Txs) != 2 || parts[0].Txs[1].ID() != txs[4].ID() {
			t.Errorf("the reply is %+v, want transactions 1 and 4", parts)
		}
		parts = find[*message.FetchReply](d.receive("c", &message.Fetch{RequestID: 10, Block: b.ID()}), "c")
		if len(parts) != 1 || !slices.Equal(parts[0].IDs, b.TxIDs()) {
			t.Errorf("the reply is %+v, want the full IDs", parts)
		}
	})
}

// The packet with a transaction was lost, and its retransmission is faster than the answer to the Fetch.
func TestLateTransactionsCompleteABlock(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(4)
		d.pool.Offer(time.Now(), txs[:1])
		b := d.block(txs[:3])
		fetch := find[*message.Fetch](d.receive("a", announce(b)), "a")[0]
		if d.push("b", txs[3], txs[1]); d.ledger.Tip().Height != 0 {
			t.Fatal("the block was appended without its last transaction")
		}
		if d.push("c", txs[2]); d.ledger.Tip().ID != b.ID() {
			t.Errorf("tip is %+v, want block %s before the answer", d.ledger.Tip(), b.ID())
		}
		d.receive("a", &message.FetchReply{RequestID: fetch.RequestID, Block: b.ID(), Indexes: fetch.Indexes, Txs: txs[1:3]})
		d.wantNoCharge()
	})
}

func TestFetchIsUrgentAndRelayedAnnouncementsAreNot(t *testing.T) {
	runHarness(t, func(d *harness) {
		sent := d.receive("a", announce(d.block(d.txs(2))))
		if fetches := len(find[*message.Fetch](sent, "")); fetches != 1 || len(sent) < 3 || d.urgent.Load() != 1 {
			t.Errorf("%d of %d messages were urgent, with %d requests: want only the one request", d.urgent.Load(), len(sent), fetches)
		}
	})
}

// A peer serves transactions of a block that it does not have completely.
func TestIncompleteBodyIsServed(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(4)
		d.pool.Offer(time.Now(), txs[:2])
		b := d.block(txs)
		d.receive("a", announce(b))
		parts := find[*message.FetchReply](d.receive("c", &message.Fetch{RequestID: 9, Block: b.ID(), Indexes: []uint32{0, 1}}), "c")
		if len(parts) != 1 || len(parts[0].Txs) != 2 || parts[0].Txs[1].ID() != txs[1].ID() {
			t.Errorf("the reply is %+v, want transactions 0 and 1", parts)
		}
	})
}

func TestInvalidAnnouncementsAreChargedAndNotRelayed(t *testing.T) {
	other := sig.NewKey([32]byte{9})
	for name, c := range map[string]struct {
		charge string
		make   func(d *harness, b *block.Block) *message.Announce
	}{
		"signature of another block": {"signature", func(d *harness, b *block.Block) *message.Announce {
			m := announce(b)
			m.Header.Signature = d.block(d.txs(1)).Signature
			return m
		}},
		"another producer": {"orderer", func(d *harness, b *block.Block) *message.Announce {
			h := b.Header
			h.Producer = other.Public()
			return announce(block.New(other.SignHeader(h), b.Txs))
		}},
		"another network": {"network", func(d *harness, b *block.Block) *message.Announce {
			h := b.Header
			h.Genesis[0]++
			return announce(block.New(d.orderer.SignHeader(h), b.Txs))
		}},
		"swapped short IDs": {"short IDs", func(d *harness, b *block.Block) *message.Announce {
			m := announce(b)
			for i := range block.ShortSize {
				m.IDList[i], m.IDList[i+block.ShortSize] = m.IDList[i+block.ShortSize], m.IDList[i]
			}
			return m
		}},
		"swapped prefill": {"does not match short ID", func(d *harness, b *block.Block) *message.Announce {
			m := announce(b, 0, 1)
			m.Prefill[0], m.Prefill[1] = m.Prefill[1], m.Prefill[0]
			return m
		}},
		"over the limit": {"malformed", func(d *harness, b *block.Block) *message.Announce {
			h := b.Header
			h.BodySize = 1 << 30
			return announce(block.New(d.orderer.SignHeader(h), b.Txs))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runHarness(t, func(d *harness) {
				sent := d.receive("a", c.make(d, d.block(d.txs(3))))
				d.wantCharge(c.charge)
				if len(sent) > 0 {
					t.Errorf("the driver sent %+v, want nothing", sent)
				}
			})
		})
	}
}

func TestForgedPrefillIsCharged(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(2)
		forged := txs[1].TxFields.WithSignature(txs[0].Signature)
		b := d.block([]*block.Tx{txs[0], forged}) // the orderer signs it
		sent := d.receive("a", announce(b, 1))
		d.wantCharge("wrong signature")
		if len(sent) > 0 {
			t.Errorf("the driver sent %+v, want nothing", sent)
		}
	})
}

func TestWrongFetchReplyIsChargedAndRetried(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(3)
		b := d.block(txs)
		f := find[*message.Fetch](d.receive("a", announce(b)), "a")[0]
		d.receive("b", announce(b))
		sent := d.receive("a", &message.FetchReply{RequestID: f.RequestID, Block: b.ID(), Indexes: []uint32{0, 1}, Txs: []*block.Tx{txs[1], txs[0]}})
		d.wantCharge("does not belong at index 0")
		g := find[*message.Fetch](sent, "b")
		if len(g) != 1 || len(g[0].Indexes) != 3 {
			t.Fatalf("after a wrong reply the driver requested %+v, want all three from b", g)
		}
		// An answer that was not requested is ignored, and nobody is charged for a late one.
		d.receive("c", &message.FetchReply{RequestID: g[0].RequestID, Block: b.ID(), Indexes: []uint32{0, 1, 2}, Txs: txs})
		d.receive("b", &message.FetchReply{RequestID: 999, Block: b.ID(), Indexes: []uint32{0, 1, 2}, Txs: txs})
		d.wantNoCharge()
		if d.ledger.Tip().Height != 0 {
			t.Fatal("a block was accepted from an unrequested reply")
		}
		d.receive("b", &message.FetchReply{RequestID: g[0].RequestID, Block: b.ID(), Indexes: []uint32{0, 1, 2}, Txs: txs})
		if d.ledger.Tip().ID != b.ID() {
			t.Error("the block was not accepted after the right reply")
		}
	})
}

func TestMalformedMessagesAreCharged(t *testing.T) {
	runHarness(t, func(d *harness) {
		for lane := wire.Blocks; lane < wire.NumLanes; lane++ {
			d.driver.Receive("a", lane, []byte("no message of ours"))
			d.wantCharge("malformed")
		}
	})
}

func TestEquivocationHaltsAndIsBroadcast(t *testing.T) {
	for name, committed := range map[string]bool{"before the first is accepted": false, "after": true} {
		t.Run(name, func(t *testing.T) {
			runHarness(t, func(d *harness) {
				txs := d.txs(5)
				tip := d.ledger.Tip()
				first, second := d.blockOn(tip, txs[:2]), d.blockOn(tip, txs[2:4])
				if committed {
					d.pool.Offer(time.Now(), txs)
				}
				d.receive("a", announce(first))
				sent := d.receive("b", announce(second))
				for _, p := range []wire.PeerID{"a", "b", "c"} {
					if len(find[*message.Evidence](sent, p)) != 1 {
						t.Errorf("%s did not get the evidence", p)
					}
				}
				if err := <-d.halted; !strings.Contains(err.Error(), "height 1") {
					t.Errorf("halted with %q, want the height in it", err)
				}
				d.wantNoCharge()
				height := d.ledger.Tip().Height
				d.receive("a", announce(d.blockOn(first.Tip(), txs[4:]), 0))
				if d.ledger.Tip().Height != height {
					t.Error("a block was appended after the equivocation")
				}
			})
		})
	}
}

func TestReceivedEvidenceHalts(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(2)
		a, b := d.block(txs[:1]), d.block(txs[1:])
		proof := chain.Equivocation(a.SignedHeader, b.SignedHeader).Encode()
		forged := slices.Clone(proof)
		forged[len(forged)-1]++
		d.receive("a", &message.Evidence{Proof: forged})
		d.wantCharge("signature")
		d.receive("a", &message.Evidence{Proof: proof})
		if err := <-d.halted; err == nil {
			t.Error("halted without a reason")
		}
	})
}

// If storing the evidence fails, it is retried until it succeeds. Meanwhile the peer is halted, broadcasts the
// evidence, and reports that a restart would forget it.
func TestStoringEvidenceIsRetried(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(2)
		a, b := d.block(txs[:1]), d.block(txs[1:])
		full, stored := true, make(chan []byte, 1)
		d.driver.cfg.KeepEvidence = func(proof []byte) error { // called by the loop, which also runs the function below
			if full {
				return errors.New("no space left on device")
			}
			stored <- proof
			return nil
		}
		proof := chain.Equivocation(a.SignedHeader, b.SignedHeader).Encode()
		sent := d.receive("a", &message.Evidence{Proof: proof})
		if len(find[*message.Evidence](sent, "b")) != 1 {
			t.Error("the evidence was not broadcast")
		}
		if err := <-d.halted; strings.Contains(err.Error(), "no space") {
			t.Errorf("halted with %q before the evidence was stored", err)
		}
		for range 2 {
			if err := <-d.halted; !strings.Contains(err.Error(), "no space") || !strings.Contains(err.Error(), "before the node is stopped") {
				t.Errorf("halted with %q, want why the evidence is not stored, and what to do", err)
			}
		}
		d.driver.post(func(l *loop, _ time.Time) { full = false })
		if got := <-stored; !slices.Equal(got, proof) {
			t.Errorf("stored %x, want the evidence", got)
		}
		if err := <-d.halted; strings.Contains(err.Error(), "no space") {
			t.Errorf("halted with %q after the evidence was stored", err)
		}
	})
}

func TestUnrequestedTxsAreDropped(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(3)
		d.receive("a", &message.Txs{Txs: txs})
		if n, _, _ := d.pool.Pending(); n != 0 {
			t.Fatalf("%d unrequested transactions entered the pool", n)
		}
		salt := block.SipKey{K0: 1, K1: 2}
		var hashes []uint64
		for _, x := range txs {
			hashes = append(hashes, salt.Sum64(x.ID()))
		}
		slices.Sort(hashes)
		sent := d.receive("a", &message.Inventory{Salt: salt, High: ^uint64(0), Hashes: hashes})
		if w := find[*message.Want](sent, "a"); len(w) != 1 || !slices.Equal(w[0].Hashes, hashes) {
			t.Fatalf("the driver sent %+v, want a Want for all three", sent)
		}
		forged := txs[0].TxFields.WithSignature(txs[1].Signature)
		d.receive("a", &message.Txs{Txs: []*block.Tx{forged, txs[1]}})
		d.wantCharge("wrong signature")
		d.receive("a", &message.Txs{Txs: []*block.Tx{txs[2], txs[0]}}) // one more is outstanding
		if n, _, _ := d.pool.Pending(); n != 2 {
			t.Errorf("%d transactions are in the pool, want 2", n)
		}
	})
}

func TestGossipVerdicts(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(3)
		far := sig.NewKey([32]byte{2}).SignTx(d.genesis.ID(), block.TxFields{Expiry: 1 << 40})
		foreign := sig.NewKey([32]byte{2}).SignTx(block.ID{9}, block.TxFields{Expiry: 5})
		for _, c := range []struct {
			name string
			data []byte
			want p2p.Verdict
		}{
			{"two new transactions", message.Encode(&message.Txs{Txs: txs[:2]}), p2p.VerdictAccept},
			{"one new and one known transaction", message.Encode(&message.Txs{Txs: txs[1:]}), p2p.VerdictAccept},
			{"nothing new", message.Encode(&message.Txs{Txs: txs}), p2p.VerdictIgnore},
			{"expiry too far ahead", message.Encode(&message.Txs{Txs: []*block.Tx{far}}), p2p.VerdictIgnore},
			{"of another network", message.Encode(&message.Txs{Txs: []*block.Tx{foreign}}), p2p.VerdictReject},
			{"garbage", []byte("garbage"), p2p.VerdictReject},
			{"another message", message.Encode(&message.Want{}), p2p.VerdictReject},
		} {
			if got := d.driver.Validate(t.Context(), "a", c.data); got != c.want {
				t.Errorf("%s: verdict %v, want %v", c.name, got, c.want)
			}
		}
		for range 3 {
			<-d.charges
		}
		d.wantNoCharge()
	})
}

// While its pool is full, a peer requests no transactions. The next comparison after a block has made room finds them.
func TestFullPoolRequestsLater(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(poolMax + 2)
		d.pool.Offer(time.Now(), txs[:poolMax])
		if v := d.driver.Validate(t.Context(), "a", message.Encode(&message.Txs{Txs: txs[poolMax : poolMax+1]})); v != p2p.VerdictIgnore {
			t.Fatalf("verdict %v while the pool is full, want ignore", v)
		}
		salt := block.SipKey{K0: 1}
		sent := d.receive("a", &message.Inventory{Salt: salt, High: ^uint64(0), Hashes: []uint64{salt.Sum64(txs[poolMax+1].ID())}})
		if w := find[*message.Want](sent, ""); len(w) > 0 {
			t.Fatal("transactions were requested for a full pool")
		}
		d.receive("b", announce(d.block(txs[:2])))
		wants := find[*message.Want](d.receive("a", &message.Inventory{Salt: salt, High: ^uint64(0), Hashes: []uint64{salt.Sum64(txs[poolMax].ID())}}), "")
		if d.ledger.Tip().Height != 1 {
			t.Fatal("the block was not accepted")
		}
		if len(wants) != 1 || len(wants[0].Hashes) != 1 || wants[0].Salt.Sum64(txs[poolMax].ID()) != wants[0].Hashes[0] {
			t.Errorf("requested %+v, want the transaction that gossip brought", wants)
		}
	})
}

// Shards that a silent relay does not acknowledge go to another, with full proofs, since that one has not received the
// earlier hashes.
func TestReassignedShardsHaveFullProofs(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.block(d.codedTxs(300))
		go func() { _ = d.driver.Propose(d.t.Context(), b) }()
		relays, reassigned := map[wire.PeerID]*codedBlock{}, 0
		for _, p := range []wire.PeerID{"b", "c"} {
			relays[p] = newCodedBlock(&b.SignedHeader, b.ID(), b.Code().Body.MerkleCap())
		}
		silent := map[int]bool{} // leaves sent to a
		for range 100 {
			time.Sleep(10 * time.Millisecond)
			for _, x := range d.settle() {
				m, ok := x.msg.(*message.Shards)
				if !ok {
					continue
				}
				if x.to == "a" {
					silent[m.Span.First] = true
					continue
				}
				if silent[m.Span.First] {
					reassigned++
				}
				if _, _, err := relays[x.to].addShards(m); err != nil {
					t.Errorf("leaf %d to %s: %v", m.Span.First, x.to, err)
				}
				d.driver.Receive(x.to, m.Lane(), message.Encode(&message.ShardsAck{ShortBlockID: m.ShortBlockID, Part: m.Part, First: m.Span.First}))
			}
		}
		if reassigned == 0 {
			t.Error("no shard of the silent relay was reassigned")
		}
	})
}
