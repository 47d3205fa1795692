package dissemination

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/coding"
	"grapevine/dissemination/arrival"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// codedTxs returns n transactions of 600 bytes. With 15 of them a block is coded.
func (d *harness) codedTxs(n int) []*block.Tx { return d.txsOfSize(n, 600) }

func (d *harness) txsOfSize(n, bytesEach int) []*block.Tx {
	out := make([]*block.Tx, n)
	for i := range out {
		out[i] = txSender.SignTx(d.genesis.ID(), block.TxFields{Nonce: uint64(i), Expiry: 100, Payload: bytes.Repeat([]byte{byte(i)}, bytesEach-block.TxOverhead)})
	}
	return out
}

// announceShards returns an announcement without the ID list, whose producer plans to send so many leaves.
func announceShards(b *block.Block, leaves int) *message.Announce {
	return &message.Announce{Header: b.SignedHeader, PlannedShards: leaves, MerkleCap: b.Code().Body.MerkleCap()}
}

// shardsOf returns a span of a block's coded part, with its full proof.
func shardsOf(id block.ID, c *coding.Code, part message.Part, first, leaves int) *message.Shards {
	m := &message.Shards{ShortBlockID: message.ShortID(id), Part: part, Span: coding.Span{First: first, Leaves: leaves}}
	m.Data, m.Proof = c.Shards(m.Span)
	return m
}

func (d *harness) wantAccepted(via arrival.Via) {
	d.t.Helper()
	select {
	case f := <-d.accepted:
		if f.Via != via {
			d.t.Errorf("the block arrived via %v, want %v", f.Via, via)
		}
	default:
		d.t.Error("the block was not accepted")
	}
}

// wantShards checks that a block was accepted with so many useful shards, from so many peers, and so many bytes of
// redundant ones.
func (d *harness) wantShards(via arrival.Via, in, from, redundant int) {
	d.t.Helper()
	if len(d.accepted) == 1 {
		f := <-d.accepted
		if f.ShardsIn != in || f.ShardsFrom != from || f.RedundantShardBytes != redundant {
			d.t.Errorf("%d shards from %d peers, and %d redundant bytes: want %d, %d and %d", f.ShardsIn, f.ShardsFrom, f.RedundantShardBytes, in, from, redundant)
		}
		d.accepted <- f
	}
	d.wantAccepted(via)
}

// eventCount returns a counter of a core, as the metrics show it.
func (d *harness) eventCount(core, event string) float64 {
	d.t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(collector{d.driver})
	families, err := registry.Gather()
	if err != nil {
		d.t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.Metric {
			if l := m.Label; len(l) == 2 && l[0].GetValue() == core && l[1].GetValue() == event {
				return m.Counter.GetValue()
			}
		}
	}
	d.t.Errorf("there is no metric for event %s of core %s", event, core)
	return 0
}

func (d *harness) wantHalted(text string) {
	d.t.Helper()
	select {
	case err := <-d.halted:
		if !strings.Contains(err.Error(), text) {
			d.t.Errorf("halted with %q, want %q in it", err, text)
		}
	default:
		d.t.Errorf("the peer did not halt; want %q", text)
	}
	if d.ledger.Tip().Height > 0 {
		d.t.Error("the block was appended")
	}
}

func TestBlocksAreRebuiltFromShards(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.block(d.codedTxs(20))
		c := b.Code().Body
		data := c.DataLeaves()
		d.receive("a", announceShards(b, data+4))
		for leaf := 4; leaf < data+4; leaf++ { // parity replaces the first four
			if d.ledger.Tip().Height > 0 {
				t.Fatalf("the block was accepted with %d leaves of %d", leaf-4, data)
			}
			d.receive("b", shardsOf(b.ID(), c, message.PartBody, leaf, 1))
		}
		d.wantShards(arrival.Shards, data, 1, 0)
		if got := d.eventCount("spread", "shards"); got != float64(data) {
			t.Errorf("metrics count %v messages with shards, want %d", got, data)
		}
		d.wantNoCharge()
		if d.ledger.Tip().ID != b.ID() {
			t.Error("the block is not in the ledger")
		}
	})
}

func TestBlocksAreRebuiltFromPoolAndParity(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		txs := d.codedTxs(20)
		b := d.block(txs)
		c := b.Code()
		d.pool.Offer(time.Now(), append(txs[:7:7], txs[8:]...)) // five symbols of the eighth are missing
		d.receive("a", announceShards(b, 1))
		for leaf := range c.List.DataLeaves() {
			d.receive("b", shardsOf(b.ID(), c.List, message.PartIDList, leaf, 1))
		}
		if d.ledger.Tip().Height > 0 {
			t.Fatal("the block was accepted without its eighth transaction")
		}
		d.receive("c", shardsOf(b.ID(), c.Body, message.PartBody, c.Body.DataLeaves(), 1))
		d.wantShards(arrival.Push, c.List.DataLeaves()+1, 2, 0)
		d.wantNoCharge()
	})
}

// A peer that sends an invalid shard is charged, and no other. Shards that are there already are not verified.
func TestInvalidShardsAreCharged(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.block(d.codedTxs(20))
		c := b.Code().Body
		wrong := func(change func(m *message.Shards)) *message.Shards {
			m := shardsOf(b.ID(), c, message.PartBody, 0, 2)
			m.Data = bytes.Clone(m.Data)
			change(m)
			return m
		}
		d.receive("a", announceShards(b, c.DataLeaves()))
		for name, m := range map[string]*message.Shards{
			"changed byte":   wrong(func(m *message.Shards) { m.Data[9]++ }),
			"wrong span":     wrong(func(m *message.Shards) { m.Span.First = 2 }),
			"unaligned span": wrong(func(m *message.Shards) { m.Span.First = 1 }),
			"truncated data": wrong(func(m *message.Shards) { m.Data = m.Data[1:] }),
			"changed proof":  wrong(func(m *message.Shards) { m.Proof[0][0]++ }),
		} {
			d.receive("b", m)
			select {
			case got := <-d.charges:
				if !strings.HasPrefix(got, "b: ") {
					t.Errorf("%s: charged %q", name, got)
				}
			default:
				t.Errorf("%s: nobody was charged", name)
			}
		}
		// A proof that relies on missing hashes can be neither verified nor refuted.
		m := shardsOf(b.ID(), c, message.PartBody, 2, 2)
		m.Proof = m.Proof[:0]
		d.receive("b", m)
		d.wantNoCharge()
		if got := d.eventCount("spread", "unproven"); got != 1 {
			t.Errorf("%v messages are counted as unproven, want 1", got)
		}
		d.receive("c", shardsOf(b.ID(), c, message.PartBody, 0, 2))
		d.receive("b", wrong(func(m *message.Shards) { m.Data[9]++ }))
		d.wantNoCharge()
		for leaf := range c.DataLeaves() {
			d.receive("c", shardsOf(b.ID(), c, message.PartBody, leaf, 1))
		}
		d.wantShards(arrival.Shards, c.DataLeaves()-1, 1, 4*c.LeafBytes()) // two leaves in one message, which arrived twice more
		d.wantNoCharge()
	})
}

// All peers reach the same verdict on a malformed block, whatever way they receive it.
func TestMalformedBlocksHaltOnEveryPath(t *testing.T) {
	type way struct {
		name, words string
		sign        func(d *harness, h *block.Header, garbage *coding.Code)
		bring       func(d *harness, b *block.Block, garbage *coding.Code)
	}
	badBody := func(_ *harness, h *block.Header, garbage *coding.Code) { h.ShardRoot = garbage.Root() }
	badList := func(_ *harness, h *block.Header, garbage *coding.Code) { h.ShortHash = garbage.Root() }
	byShards := func(part message.Part) func(d *harness, b *block.Block, garbage *coding.Code) {
		return func(d *harness, b *block.Block, garbage *coding.Code) {
			m := announceShards(b, 1)
			if part == message.PartBody {
				m.MerkleCap = garbage.MerkleCap()
			}
			d.receive("a", m)
			for leaf := range garbage.DataLeaves() {
				d.receive("b", shardsOf(b.ID(), garbage, part, leaf, 1))
			}
		}
	}
	for _, w := range []way{
		{"a body, by shards", "orderer signed an invalid block", badBody, byShards(message.PartBody)},
		{"an ID list, by shards", "orderer signed an invalid block", badList, byShards(message.PartIDList)},
		{"a body, by ID list and Fetch", "the shards are not those", badBody, func(d *harness, b *block.Block, _ *coding.Code) {
			m := announce(b)
			m.HasIDList = true
			f := find[*message.Fetch](d.receive("a", m), "a")[0]
			d.receive("a", &message.FetchReply{RequestID: f.RequestID, Block: b.ID(), Indexes: f.Indexes, Txs: b.Txs})
		}},
		{"an ID list, by catch-up", "the list is not the one", badList, func(d *harness, b *block.Block, _ *coding.Code) {
			asked := find[*message.GetRange](d.receive("a", &message.Tip{Height: 50}), "")
			for len(asked) == 0 {
				time.Sleep(time.Second) // virtual
				asked = find[*message.GetRange](d.settle(), "")
			}
			raw := b.Bytes()
			for _, p := range []wire.PeerID{"a", "b", "c"} {
				for _, m := range asked {
					d.receive(p, &message.Chunk{RequestID: m.RequestID, Height: 1, Length: len(raw), Size: len(raw), Data: raw})
				}
			}
		}},
	} {
		t.Run(w.name, func(t *testing.T) {
			runCodedHarness(t, func(d *harness) {
				txs := d.codedTxs(20)
				h := d.block(txs).Header
				g := h.ListGeometry()
				if strings.HasPrefix(w.name, "a body") {
					g = h.BodyGeometry()
				}
				garbage := coding.New(g, bytes.Repeat([]byte{7}, 900))
				w.sign(d, &h, garbage)
				b := block.New(d.orderer.SignHeader(h), txs)
				w.bring(d, b, garbage)
				d.wantHalted(w.words)
				for len(d.charges) > 0 {
					if got := <-d.charges; !strings.Contains(got, "asked for") { // one of the three replies was not requested
						t.Errorf("charged %q, want no charge", got)
					}
				}
				raw := d.driver.loop.(*loop).finality.Evidence()
				e, err := chain.DecodeEvidence(raw)
				if err == nil {
					err = e.Verify(d.genesis)
				}
				if err != nil {
					t.Errorf("the evidence of %d bytes is not valid: %v", len(raw), err)
				}
			})
		})
	}
}

// A transaction with a wrong signature is the orderer's fault if all shards match the signed root.
func TestForgedTxInShards(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		txs := d.codedTxs(20)
		txs[3] = txs[3].TxFields.WithSignature(block.Signature{1})
		b := d.block(txs)
		c := b.Code().Body
		d.receive("a", announceShards(b, c.DataLeaves()))
		for leaf := range c.DataLeaves() {
			d.receive("b", shardsOf(b.ID(), c, message.PartBody, leaf, 1))
		}
		d.wantHalted("orderer signed an invalid block")
		d.wantNoCharge()
	})
}

// A peer that announces a block with a wrong Merkle cap is charged, and only for that. Other peers still deliver the
// block.
func TestWrongMerkleCap(t *testing.T) {
	for _, tc := range []struct {
		name, charge string
		change       func([]coding.Hash) []coding.Hash
	}{
		{"changed", "Merkle cap does not match", func(c []coding.Hash) []coding.Hash { c[1][9]++; return c }},
		{"none", "cap of 0 hashes", func([]coding.Hash) []coding.Hash { return nil }},
		{"too short", "cap of", func(c []coding.Hash) []coding.Hash { return c[1:] }},
		{"too long", "cap of", func(c []coding.Hash) []coding.Hash { return append(c, c[0]) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			runCodedHarness(t, func(d *harness) {
				b := d.block(d.codedTxs(20))
				c := b.Code().Body
				wrong := announceShards(b, c.DataLeaves())
				wrong.MerkleCap = tc.change(wrong.MerkleCap)
				for range 2 { // before and after the block is known
					d.receive("a", wrong)
					d.wantCharge(tc.charge)
					d.receive("b", announceShards(b, c.DataLeaves()))
				}
				for leaf := range c.DataLeaves() {
					d.receive("c", shardsOf(b.ID(), c, message.PartBody, leaf, 1))
				}
				d.wantAccepted(arrival.Shards)
				d.wantNoCharge()
			})
		})
	}
}

// Each announcement has the Merkle cap, so that the recipient can verify shards: while the block is being received,
// when it is complete, and when its code is no longer in memory.
func TestAnnouncementsHaveMerkleCap(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.block(d.codedTxs(20))
		c := b.Code().Body
		want := fmt.Sprint(c.MerkleCap())
		check := func(when string, sent []sentMessage) {
			t.Helper()
			got := find[*message.Announce](sent, "")
			if len(got) == 0 {
				t.Errorf("%s: no announcement was sent", when)
			}
			for _, m := range got {
				if fmt.Sprint(m.MerkleCap) != want {
					t.Errorf("%s: the announcement has a wrong Merkle cap of %d hashes", when, len(m.MerkleCap))
				}
			}
		}
		check("relayed", d.receive("a", announceShards(b, c.DataLeaves())))
		check("pulled before it is whole", d.receive("b", &message.Pull{Upto: 9, Headers: true}))
		for leaf := range c.DataLeaves() {
			d.receive("b", shardsOf(b.ID(), c, message.PartBody, leaf, 1))
		}
		d.wantAccepted(arrival.Shards)
		d.driver.blocks.coded(message.ShortID(b.ID())).drop(false)
		check("pulled when it is stored", d.receive("c", &message.Pull{Upto: 9}))

		own := d.block(d.codedTxs(40)[20:])
		want = fmt.Sprint(own.Code().Body.MerkleCap())
		go func() { _ = d.driver.Propose(d.t.Context(), own) }()
		check("made here", d.settle())
		d.wantNoCharge()
	})
}

// Shards of stored blocks are served from the code while it is in memory, and afterwards from the ledger.
func TestShardsOfStoredBlocksAreServed(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		var first *block.Block
		txs := d.codedTxs(15 * (maxCachedCodes + 2))
		for ; len(txs) > 0; txs = txs[15:] {
			b := d.block(txs[:15])
			if first == nil {
				first = b
			}
			c := b.Code().Body
			d.receive("a", announceShards(b, c.DataLeaves()))
			for leaf := range c.DataLeaves() {
				d.receive("b", shardsOf(b.ID(), c, message.PartBody, leaf, 1))
			}
			if d.ledger.Tip().ID != b.ID() {
				t.Fatalf("the block at height %d is not in the ledger", b.Height)
			}
		}
		if !d.driver.blocks.coded(message.ShortID(first.ID())).dropped() {
			t.Error("the code of the first block is still in memory")
		}
		for range 2 {
			got := find[*message.Shards](d.receive("c", &message.GetShards{ShortBlockID: message.ShortID(first.ID()), Part: message.PartBody, Leaves: []message.Run{{First: 2, Count: 3}}, Wait: time.Second}), "c")
			leaves := 0
			for _, m := range got {
				want, _ := first.Code().Body.Shards(m.Span)
				if !bytes.Equal(m.Data, want) {
					t.Errorf("the data from leaf %d on is wrong", m.Span.First)
				}
				leaves += m.Span.Leaves
			}
			if leaves != 3 {
				t.Errorf("%d leaves were served, want three: %v", leaves, got)
			}
			d.driver.blocks.coded(message.ShortID(first.ID())).drop(false)
		}
	})
}

// A peer that has rebuilt the body of a block without its ID list serves no shards of the list.
func TestMissingShardsAreNotServed(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		b := d.block(d.codedTxs(15))
		c := newCodedBlock(&b.SignedHeader, b.ID(), b.Code().Body.MerkleCap())
		data := b.Code().Body.DataLeaves()
		for first := range data {
			m := shardsOf(b.ID(), b.Code().Body, message.PartBody, first, 1)
			if _, _, err := c.addShards(m); err != nil {
				t.Fatal(err)
			}
			if out := (&message.Shards{Part: message.PartBody, Span: m.Span, Hashes: len(m.Proof)}); !c.attach(out) || !bytes.Equal(out.Data, m.Data) {
				t.Errorf("leaf %d is there, but is not served", first)
			}
		}
		if m := (&message.Shards{Part: message.PartBody, Span: coding.Span{First: data, Leaves: 1}}); c.attach(m) {
			t.Error("missing parity was served")
		}
		if _, matches, _, err := c.rebuild(message.PartBody); err != nil || !matches {
			t.Fatal(matches, err)
		}
		if m := (&message.Shards{Span: coding.Span{Leaves: 1}, Hashes: 9}); c.attach(m) {
			t.Errorf("%d bytes of a missing ID list were served", len(m.Data))
		}
	})
}
