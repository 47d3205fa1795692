package malicious

import (
	"bytes"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/coding"
	"grapevine/dissemination/message"
)

// The strategies in which the member signs blocks that its node knows nothing of.

// signJunk encodes one body, and gives it ever new headers.
func (a *attack) signJunk() {
	key, n, txs := keyOf(0), a.w.peers[0].node, make([]*block.Tx, a.Txs)
	for i := range txs {
		txs[i] = a.tx(key, a.rng.Uint64())
	}
	body := a.w.state.DraftBlock(0, key.Public(), txs)
	large := key.SignTx(a.mutator.network, block.TxFields{Expiry: distantExpiry, Payload: make([]byte, largePayload)})
	a.repeat(func(targets []int) {
		next, h := n.Draft(time.Now(), key.Public(), txs[:1]), body.Header
		h.Params, h.Height, h.Parent, h.TimeNano, h.History = next.Params, next.Height+uint64(a.Ahead-1), next.Parent, next.TimeNano, next.History
		for range a.Count {
			list := body.WithHeader(block.SignedHeader{Header: h}).List()
			if a.Inflate {
				copy(list, bytes.Repeat(h.ShortKey().List([]block.ID{large.ID()}), len(txs)))
			}
			if h.ShortHash = block.ShortListHash(list); h.Coding != 0 {
				h.ShortHash = coding.New(h.ListGeometry(), list).Root()
			}
			b := body.WithHeader(key.SignHeader(h))
			if a.Prefill {
				a.sendPrefills(b, list, large, targets)
			} else {
				a.sendShards(b, targets)
			}
			h.Height, h.Parent = h.Height+1, b.ID()
		}
	})
}

// sendPrefills sends a block's transactions one by one, until the chain has passed it.
func (a *attack) sendPrefills(b *block.Block, list []byte, large *block.Tx, targets []int) {
	for i := 0; i < len(b.Txs)*a.Percent/100 && a.tip().Height < b.Height && a.ctx.Err() == nil; i++ {
		tx := b.Txs[i]
		if a.Inflate {
			tx = large
		}
		a.emit(&message.Announce{Header: b.SignedHeader, IDList: list, HasIDList: true, PrefillIndexes: []uint32{uint32(i)}, Prefill: []*block.Tx{tx}}, targets...)
	}
}

// sendShards announces a coded block, and sends its list and the first leaves of its body.
func (a *attack) sendShards(b *block.Block, targets []int) {
	code := b.Code()
	a.emit(&message.Announce{Header: b.SignedHeader, MerkleCap: code.Body.MerkleCap(), PlannedShards: code.Body.DataLeaves()}, targets...)
	sleep(a.ctx, 20*time.Millisecond) // the announcement has another lane, and is to arrive first
	for part, c := range []*coding.Code{message.PartIDList: code.List, message.PartBody: code.Body} {
		end := c.DataLeaves() * a.Percent / 100
		for leaf := 0; leaf < end; {
			m := &message.Shards{ShortBlockID: message.ShortID(b.ID()), IDExtension: message.IDExtension(b.ID()), Part: message.Part(part), Relay: a.Relay}
			m.Span = spanAt(c, leaf)
			m.Data, m.Proof = c.Shards(m.Span)
			a.emit(m, targets...)
			leaf += m.Span.Leaves
		}
	}
}

// spanAt returns up to four leaves. A small tree has no such node.
func spanAt(c *coding.Code, first int) coding.Span {
	if span, ok := c.Span(first, 2); ok {
		return span
	}
	return coding.Span{First: first, Leaves: 1}
}

// formerRulesBlock is the child of a closing block whose header names the rules before the change.
const formerRulesBlock = "by the former rules"

// presend begins whenever the member's node announces a closing block of its own.
func (a *attack) presend() {
	var closing block.ID
	var until time.Time
	a.addFilter(func(to int, f frame, name string) bool {
		if name == "Blocks.announce" {
			m, err := message.Decoder{Limits: a.w.limits}.Decode(f.lane, f.data)
			a.w.must(err)
			if h := m.(*message.Announce).Header; h.Closing && h.Producer == keyOf(0).Public() && h.ID() != closing {
				closing, until = h.ID(), time.Now().Add(millis(a.Lag))
				parent := block.New(h, []*block.Tx{a.change})
				time.AfterFunc(millis(a.Lag)/4, func() { a.sendChild(parent) })
			}
		}
		if name != orderingType || !time.Now().Before(until) {
			return false
		}
		a.deliverAfter(time.Until(until), to, f)
		return true
	})
}

func (a *attack) sendChild(parent *block.Block) {
	state := a.stateAfter(parent)
	if state == nil {
		return
	}
	key, fields := keyOf(0), block.TxFields{Nonce: parent.Height, Expiry: distantExpiry}
	if a.Type == expiredBlock {
		fields.Expiry = parent.Height
	}
	txs := []*block.Tx{key.SignTx(a.mutator.network, fields)}
	h := state.Draft(time.Now().UnixNano(), key.Public(), txs)
	if a.Type == formerRulesBlock {
		h.Params = parent.Params
	}
	b := block.New(key.SignHeader(h), txs)
	a.w.logf("child %s of the closing block at height %d: %s", b.ID().Short(), parent.Height, a.Type)
	a.emit(&message.Announce{Header: b.SignedHeader, IDList: b.List(), Complete: true, PrefillIndexes: []uint32{0}, Prefill: txs}, a.Peers...)
	a.locked(func() {
		a.forged[b.ID()] = a.Type
		for _, kind := range []uint8{propose, prepare, commit, sign} {
			for to := 1; to < a.w.setup.Orderers; to++ {
				a.deliver(to, orderingFrame(a.signed(bftVote{Kind: kind, Height: b.Height, Parent: b.Parent, Block: b.ID()})))
			}
		}
	})
}

// stateAfter returns the state after a proposed block, or nil if the member lacks its parent or has guessed its body wrongly.
func (a *attack) stateAfter(proposed *block.Block) *chain.State {
	state := a.w.state
	for state.Tip.Height < proposed.Height {
		b, err := proposed, error(nil)
		if next := state.Tip.Height + 1; next < proposed.Height {
			if b, err = a.w.peers[0].node.Block(next); err != nil {
				return nil
			}
		}
		c, err := state.Rules().Check(b, chain.Verified{Header: true, Tx: func(*block.Tx) bool { return true }})
		if err != nil {
			return nil
		}
		if state, err = state.Apply(c, func(block.ID) (uint64, error) { return 0, nil }); err != nil {
			return nil
		}
	}
	return state
}
