package events

import (
	"fmt"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
	"grapevine/internal/dissemination/finality"
	"grapevine/p2p/wire"
	"grapevine/testnet/scenario"
)

// newFinality returns the finality core of a peer in a network with several orderers. With one orderer, who is honest in this
// simulation, the core has nothing to decide.
func newFinality(w *world, p *peer) *finality.Core {
	start := chain.New(&chain.Rules{Network: genesisID, Orderers: w.orderers.set.Orderers, Threshold: w.orderers.set.Threshold, BFT: w.plan.OrderingType() == scenario.BFT})
	var producer block.PublicKey
	if p.tip.Height > 0 {
		producer = w.blocks[p.tip.Height-1].signed.Producer
	}
	return finality.New(finality.Config{State: func() *chain.State { return start.WithTip(p.tip) }}, p.tip.Height, producer)
}

// receiveAnnounce passes an announcement to the protocol core, with the finality core's admission if the block is new.
func (g *grapevine) receiveAnnounce(w *world, from *peer, m *message.Announce) {
	if g.finality == nil || g.core.Known(m.Block.ID) {
		g.core.Receive(w.time(), from.id, m, g.pool(w, m.Block))
		return
	}
	admitted := *m // all receivers share the message
	g.begin(w, w.blocksByID[m.Block.ID], g.finality.Admit, func(a message.Admission) {
		admitted.Admission = a
		g.core.Receive(w.time(), from.id, &admitted, g.pool(w, m.Block))
	})
}

// begin asks the finality core about a block, makes room for it, and calls add with the answer.
func (g *grapevine) begin(w *world, b *simBlock, admit func(block.ID, *block.Header) message.Admission, add func(message.Admission)) {
	a := admit(b.id, &b.signed.Header)
	g.applyFinality(w)
	if a != message.Declined {
		g.core.MakeRoom(w.time(), &b.header, g.finality.Spare(b.height))
	}
	if add(a); a != message.Declined && g.core.Known(b.id) {
		g.finality.Hold(b.id, &b.signed.Header, a)
	}
}

// receiveSeal passes a neighbour's seal to the finality core. Its signatures count as valid, and its height is a claim.
func (g *grapevine) receiveSeal(w *world, from *peer, m *message.Seal) {
	if m.Signatures == 1 {
		g.finality.OnPartialSeal(from.id, m)
		return
	}
	claim := *m
	claim.Seal = w.blocksByID[m.Block].seal
	var own *chain.SealedHeader
	if m.Height > 0 && m.Height <= g.peer.tip.Height {
		b := w.blocks[m.Height-1]
		if b.id == m.Block {
			return
		}
		own = &chain.SealedHeader{SignedHeader: *b.signed, Seal: b.seal}
	}

	// The rules never change here, so a peer can verify every header.
	tip := g.peer.tip.Height
	if finality.Wants(tip, m.Height) || finality.WantsAhead(tip, g.core.Progress().ChainHeight, m.Height, m.Height) {
		g.finality.OnSeal(from.id, finality.Claim{Seal: &claim}, own)
	}
}

// receiveEvidence passes a neighbour's sealed header to the finality core, if the peer has another block at its height.
func (g *grapevine) receiveEvidence(w *world, m *message.Evidence) {
	s, err := chain.DecodeSealedHeader(m.Proof)
	if err != nil {
		panic(fmt.Sprintf("events: peer %d got malformed evidence: %v", g.peer.number, err))
	}
	if s.Height <= g.peer.tip.Height && w.blocks[s.Height-1].id != s.Header.ID() {
		g.finality.OnSealedHeader(s, w.blocks[s.Height-1].id)
	}
}

// applyFinality carries out the finality core's pending effects, and says whether there were any.
func (g *grapevine) applyFinality(w *world) bool {
	list := g.finality.Effects()
	for _, x := range list {
		switch x := x.(type) {
		case finality.Final:
			if b := w.blocksByID[x.Seal.Block]; b.seal == nil { // this peer has assembled it before any orderer
				b.seal = x.Seal.Seal
			}
			g.core.Sealed(w.time(), x.From, x.Seal)
		case finality.Partial:
			g.core.PartlySealed(x.From, x.Seal)
		case finality.Missing:
			g.core.Receive(w.time(), x.From, x.Seal, nil)
		case finality.Ahead:
			g.core.SealedAhead(w.time(), x.From, x.Height)
		case finality.Evict:
			g.core.Displace(w.time(), x.Block)
		case finality.Send:
			g.send(w, effect.Send{To: []wire.PeerID{x.To}, Msg: &message.Evidence{Proof: x.Proof}})
		case finality.Halted, finality.LeftOut, finality.OffTrustedBranch, finality.Resumed, finality.Superseded, finality.Repeat, finality.Refuse,
			finality.Store, finality.StoreFailed, finality.StoreSucceeded:
			panic(fmt.Sprintf("events: peer %d: %T %+v, although no orderer breaks the rules", g.peer.number, x, x))
		}
	}
	return len(list) > 0
}
