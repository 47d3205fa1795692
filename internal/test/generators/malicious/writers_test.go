package malicious

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/internal/test/generators/explore"
)

// stranger is never a writer.
var stranger = sig.NewKey([32]byte{10})

// addWriters gives half of the cases a list of writers, which has the client and at first the member. It has a random stream of its own.
func (m *maker) addWriters(seed uint64) {
	rng := newRand(seed, 1)
	if m.setup.Writers = rng.IntN(2) == 0; !m.setup.Writers {
		return
	}
	for range 4 {
		m.steps = slices.Insert(m.steps, 1+rng.IntN(len(m.steps)),
			step{Do: write, Peer: rng.IntN(len(m.setup.Keep)), Count: oneOf(rng, 4, 30), Seed: rng.Uint64() >> 24},
			step{Do: toggleWriter},
			step{Do: write, Peer: rng.IntN(len(m.setup.Keep)), Count: oneOf(rng, 4, 30), Millis: 300, Seed: rng.Uint64() >> 24})
	}
}

// toggleWriter runs the step "toggle writer".
func (w *world) toggleWriter() {
	w.readChains()
	s := chain.Step{Action: chain.RemoveWriter, Key: keyOf(0).Public()}
	if len(w.writerToggles)%2 == 1 {
		s.Action = chain.AddWriter
	}
	w.submitChange(s)
}

// sendPayloads runs the step "write". Its batches mix transactions of the member, the stranger and the client.
func (m *member) sendPayloads(s step) {
	rng, tip := newRand(s.Seed, 0), m.w.peers[0].node.Tip()
	m.w.logf("%d batches of payloads to %s", s.Count, targetName(s.Peer))
	for range s.Count {
		txs := make([]*block.Tx, 1+rng.IntN(3))
		for i := range txs {
			txs[i] = oneOf(rng, keyOf(0), keyOf(0), stranger, client).SignTx(m.mutator.network, block.TxFields{Nonce: rng.Uint64(), Expiry: tip.Height + maxLifetime/2})
		}
		f := frameOf(&message.Txs{Txs: txs, Pushed: true})
		m.mu.Lock()
		if m.counts["sent payloads"]++; rng.IntN(3) == 0 {
			_ = m.publish(f.data) // fails if its own node refuses the batch
		} else {
			m.deliver(s.Peer, f)
		}
		m.mu.Unlock()
		time.Sleep(s.duration() / time.Duration(s.Count))
	}
}

// checkWriters checks the senders of a new block of the chain, and notes its change of the writers.
func (w *world) checkWriters(p *peer, b *block.Block) {
	if !w.setup.Writers {
		return
	}
	if b.Closing {
		c, err := chain.DecodeSignedChange(b.Txs[0].Payload)
		if w.must(err); slices.Contains([]chain.Action{chain.AddWriter, chain.RemoveWriter}, c.Change.Steps[0].Action) {
			w.writerToggles = append(w.writerToggles, b.Height)
			explore.Count("changes of the writers", 1)
		}
		return
	}
	isComplete := uint64(len(w.chain)) == b.Height-w.setup.History // otherwise a change may have been pruned before it was read
	isRemoved := isComplete && !w.setup.Equivocate && len(w.writerToggles)%2 == 1 && b.Height > slices.Max(w.writerToggles)
	for _, tx := range b.Txs {
		mayWrite := tx.Sender == client.Public() || tx.Sender == keyOf(0).Public() && !isRemoved
		if tx.Kind == block.KindPayload && !mayWrite {
			explore.Fail("a payload of a key that is no writer is committed", "peer %d, height %d", p.number, b.Height)
		}
	}
}
