package malicious

import (
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/dissemination/observe"
	"grapevine/p2p"
	"grapevine/p2p/membership"
	"grapevine/p2p/wire"
)

func timeOf(nano int64) time.Time { return time.Unix(0, nano) }

// recordSamples records what the member can make itself, and a small network does not send in a few seconds: the messages of old blocks,
// a subscription to arrivals, evidence, and the messages of duplicate connections, silent members and networks with thousands of
// members. Honest peers supply genuine replies.
func (m *member) recordSamples(history []*chain.Checked) {
	m.mu.Lock()
	defer m.mu.Unlock()
	record := func(f frame) {
		if name := m.record(f); !f.wellFormed(m.w) {
			panic("the sample of " + name + " is malformed")
		}
	}
	add := func(x message.Message) { record(frameOf(x)) }
	for i := 0; i < len(history); i += 1 + i {
		b, seal := history[i].Block, history[i].Seal
		add(&message.Announce{Header: b.SignedHeader, IDList: b.List(), Complete: true})
		if seal != nil {
			add(&message.Seal{Block: b.ID(), Height: b.Height, Seal: seal})
			partial := block.Seal{Kind: seal.Kind, Signers: seal.Signers & -seal.Signers, Signatures: seal.Signatures[:1]}
			add(&message.Seal{Block: b.ID(), Height: b.Height, Seal: &partial})
		}
		other := b.SignedHeader
		other.TimeNano++
		add(&message.Evidence{Proof: chain.Equivocation(b.SignedHeader, other).Encode()})
		add(&message.Evidence{Proof: chain.InvalidBlock(b).Encode()})
	}

	for _, proof := range laterEvidence(history) {
		add(&message.Evidence{Proof: proof})
	}

	tip := history[len(history)-1].Block.Tip()
	add(&message.Txs{Txs: []*block.Tx{m.marker(newRand(0, 0), tip.Height+maxLifetime)}, Pushed: true})
	for _, x := range m.mutator.bftSamples(tip) {
		record(orderingFrame(x))
	}

	// These are rare, and a run must not depend on them for its coverage.
	add(&message.Arrivals{Observer: 1, Pooled: []message.Pooled{{ShortTxID: 1}}})
	add(&message.BlockComplete{ShortBlockID: 1})
	add(&message.Fetch{RequestID: 1, Block: history[len(history)-1].Block.ID(), Indexes: []uint32{0}, Wait: time.Second})
	add(&message.GetShards{ShortBlockID: 1, Leaves: []message.Run{{Count: 1}}, Wait: time.Second})
	add(&message.Graft{Stripes: 1, Expiring: 2})
	add(&message.Stripes{})
	orderer := message.ShortPeerID(p2p.PeerIDFromKey(history[len(history)-1].Block.Producer))
	add(&message.Routes{List: []message.Route{{Orderer: orderer, Hops: 1}}})
	add(&message.Txs{Txs: history[0].Block.Txs, Pushed: true, Orderers: []uint64{orderer}})
	add(&message.Want{Hashes: []uint64{1}})

	manifest, sliced := cutSlices(m.w.ids[0], 1, history[0].Block.Txs)
	add(manifest)
	for _, slice := range sliced {
		slice.Relay = true
		add(&slice)
	}
	add(&message.GetSlices{Numbers: []uint64{1}})
	add(&message.Relaying{Declined: true, Paused: true})
	add(&message.Relaying{Behind: true, Unreached: 2, Hubs: 3, Busy: true})
	add(signedManifest(manifest, keyOf(0), m.w.genesis.ID()))
	add(&message.Txs{Txs: []*block.Tx{history[0].Block.Txs[0].WithPredecessor(block.ID{1})}, Pushed: true})

	observer := observe.New(m.w.ids[0], 0, 1)
	observer.PeerUp(m.w.ids[1])
	observer.SupportsObserve(time.Now(), m.w.ids[1])
	observer.Watch(time.Now(), true)
	observer.WatchTxs(time.Now(), []block.ID{{1}})
	observer.Tick(observer.Deadline())
	for _, e := range observer.Effects() {
		if send, ok := e.(effect.Send); ok {
			add(send.Msg)
		}
	}

	for _, x := range []wire.ControlMessage{
		wire.Probe{Rival: 1},
		wire.ProbeReply{Instance: 1, Started: time.Now(), Rival: 1},
		wire.Goodbye{Code: wire.SameIdentity},
		wire.Membership(membership.Encode(&membership.Liveness{Silent: []membership.Mark{{}}})),
		wire.Membership(membership.Encode(&membership.RangeSums{Salt: 1, Sums: make([]uint32, 8)})),
		wire.Membership(membership.Encode(&membership.Tags{Salt: 1, Sums: []uint32{1}})),
		wire.Membership(membership.Encode(&membership.Tags{Salt: 1, Ranges: []byte{0xff}})),
		wire.Membership(membership.Encode(&membership.Tags{
			Salt: 1, Entries: []membership.DigestEntry{{Owner: 1, Version: 1}}, Want: []uint32{1},
			Sets: []*membership.TagSet{{Version: 1, Tags: []membership.Tag{{Key: p2p.NameTag, Value: "a"}}}},
		})),
		wire.Membership(membership.Encode(&membership.Flow{Epoch: uint64(time.Now().Unix() / 30), Label: 1, Sums: [...]float64{1, 1, 1, 1, 1}})),
	} {
		record(frame{wire.Control, wire.EncodeControl(x)})
	}
}

// laterEvidence returns what is sent like evidence: inquiries about the first and the last block, and a refutation and a sealed header with
// the last block.
func laterEvidence(history []*chain.Checked) [][]byte {
	last := history[len(history)-1]
	s := chain.Snapshot{Last: chain.SealedHeader{SignedHeader: last.Block.SignedHeader, Seal: last.Seal}}
	var below block.History
	for _, c := range history {
		if c.Block.Closing {
			s.Closing = append(s.Closing, chain.Sealed{Block: c.Block, Seal: c.Seal})
		}
		s.Roots = below.Roots()
		below, _ = below.Append(c.Block.ID())
	}
	proofs := [][]byte{chain.EncodeInquiry(&history[0].Block.SignedHeader), chain.EncodeInquiry(&s.Last.SignedHeader), s.EncodeRefutation()}
	if last.Seal != nil {
		proofs = append(proofs, s.Last.Encode())
	}
	return proofs
}
