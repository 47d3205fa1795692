package dissemination

import (
	"slices"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// listOf returns the announcement of a block with its ID list, by a neighbour that has all of it.
func listOf(b *block.Block) *message.Announce {
	m := announce(b)
	m.HasIDList, m.Complete = true, true
	return m
}

// timeBesideSlowSource returns how long a sealed block takes. Neighbour "b" answers all requests at once, and the slow one sends a
// transaction every 100 ms.
func (d *harness) timeBesideSlowSource(set orderers, b *block.Block, slow wire.PeerID, sent []sentMessage) time.Duration {
	start, raw := time.Now(), block.AppendSeal(b.Bytes(), set.seal(b, 0, 1, 2).Seal)
	var open *message.Fetch
	sent = slices.Concat(sent, d.receive("b", &message.Tip{Height: b.Height}), d.receive("b", listOf(b)))
	for d.ledger.Tip() != b.Tip() && time.Since(start) < 5*time.Minute {
		for ; len(sent) > 0; sent = sent[1:] {
			switch m := sent[0].msg.(type) {
			case *message.Fetch:
				if sent[0].to == slow {
					open = m
					continue
				}
				for _, i := range m.Indexes {
					d.receive("b", &message.FetchReply{RequestID: m.RequestID, Block: b.ID(), Indexes: []uint32{i}, Txs: b.Txs[i : i+1]})
				}
			case *message.GetRange:
				for at := 0; sent[0].to == "b" && at < len(raw); at += 30_000 {
					d.receive("b", &message.Chunk{RequestID: m.RequestID, Height: b.Height, Size: len(raw), Offset: at, Data: raw[at:min(at+30_000, len(raw))]})
				}
			default:
			}
		}
		time.Sleep(100 * time.Millisecond) // virtual
		if sent = d.settle(); open != nil && len(open.Indexes) > 0 {
			i := open.Indexes[0]
			open.Indexes = open.Indexes[1:]
			sent = append(sent, d.receive(slow, &message.FetchReply{RequestID: open.RequestID, Block: b.ID(), Indexes: []uint32{i}, Txs: b.Txs[i : i+1]})...)
		}
	}
	return time.Since(start)
}

// A neighbour is the first to announce a block, and sends it at 70 kB/s. Another one offers all of the sealed block.
func TestSlowSourceDoesNotDelayASealedBlock(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		set := d.severalOrderers(toBFT)
		b := d.propose(set[3], d.txsOfSize(580, 7000)...)
		sent := append(d.receive("c", listOf(b)), d.receive("b", set.seal(b, 0, 1, 2))...)
		if took := d.timeBesideSlowSource(set, b, "c", sent); took > 10*time.Second {
			t.Errorf("the sealed block of %d kB takes %v", b.BodySize/1000, took)
		}
		d.wantNoCharge()
	})
}

// The shards of a sealed block arrive steadily for 2 s. Before the last ones, a member announces the ID list, which nobody has requested from it.
func TestLargeMemberCannotDiscardArrivingShards(t *testing.T) {
	runCodedHarness(t, func(d *harness) {
		set := d.severalOrderers(toBFT)
		b := d.propose(set[3], d.txsOfSize(580, 7000)...)
		code, leader := b.Code().Body, d.connect(set[3])
		d.receive(leader, announceShards(b, code.DataLeaves()))
		d.receive(leader, set.seal(b, 0, 1, 2))
		var sent []sentMessage
		for leaf := range code.DataLeaves() {
			time.Sleep(2 * time.Second / time.Duration(code.DataLeaves())) // virtual
			if leaf == code.DataLeaves()*3/4 {
				d.receive("c", &message.Tip{Height: b.Height})
			}
			if d.settle(); leaf == code.DataLeaves()-16 {
				sent = d.receive("c", listOf(b))
			}
			d.receive("a", shardsOf(b.ID(), code, message.PartBody, leaf, 1))
		}
		if d.ledger.Tip() != b.Tip() {
			t.Errorf("all shards have arrived, and the block takes another %v", d.timeBesideSlowSource(set, b, "c", sent))
		}
		d.wantNoCharge()
	})
}
