package events

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/internal/ordering/bft"
	"grapevine/internal/ordering/cutting"
	"grapevine/internal/p2p/penalty"
	"grapevine/ordering"
)

// bftMember drives the core of internal/ordering/bft.
type bftMember struct {
	*orderer
	core *bft.Core

	watched bft.Pending
	batch   []*block.Tx // the transactions of watched that the ledger lacks
}

// ValidHeader implements bft.Valid, since all simulated blocks are valid.
func (b *simBlock) ValidHeader() *block.Header { return &b.signed.Header }

func newBFTMember(w *world, o *orderer) *bftMember {
	sign := func(v *bft.Vote) block.Signature { return fakeSignature(v.Block) }
	cfg := bft.Config{
		Self: o.key, Timeout: cmp.Or(w.plan.Settings.BlockTimeout.D(), ordering.DefaultTimeout) + cutting.RoundMargin, Sign: sign,
		Verify: func(_ block.PublicKey, v *bft.Vote, s block.Signature) bool { return s == sign(v) },
	}
	m, state := &bftMember{orderer: o}, w.orderers.bftStates[o.peer.number]
	m.core = bft.New(w.time(), cfg, m.set(w), m.parent(w), &state)
	if b := w.blocksByID[state.Body()]; b != nil && b.height > o.peer.tip.Height { // it is stored with the state
		o.complete = append(o.complete, b)
		m.core.Checked(b)
	}
	return m
}

func (m *bftMember) set(w *world) bft.Set {
	interval := w.plan.Settings.MinBlockInterval.D()
	return bft.Set{Orderers: w.orderers.set.Orderers, Start: genesisID, Interval: interval, Turn: interval}
}

// parent returns the last block of the ledger.
func (m *bftMember) parent(w *world) bft.Parent {
	parent := bft.Parent{Tip: m.tip()}
	if parent.Height > 0 {
		parent.Producer = w.blocks[parent.Height-1].signed.Producer
	}
	return parent
}

func (m *bftMember) deadline() time.Time { return m.core.Deadline() }

func (*bftMember) tick(time.Time) {} // applyEffects follows

func (m *bftMember) applyEffects(w *world) bool {
	m.core.SetPending(m.pending(w))
	if t := m.protocol.txs; t != nil {
		m.core.SetCongested(t.router.IsCongested(w.time()))
	}
	m.core.SetOldest(m.oldestPending(w))
	m.core.Step(w.time())
	changed := m.checkBodies(w)
	if t := m.protocol.txs; t != nil {
		t.cutter.maxBytes = m.core.BlockLimit(fullBlock.Bytes)
	}
	if m.core.WantsDraft() {
		if b := m.draft(w, nil); b != nil {
			m.core.Propose(b)
			m.proposed(w, b)
			changed = true
		}
	} else if decided := w.blocksByID[m.core.WantsEarlyDraft()]; decided != nil {
		if b := m.draft(w, decided); b != nil {
			m.core.ProposeEarly(b)
			m.proposed(w, b)
			changed = true
		}
	}
	list := m.core.Effects()
	for _, x := range list {
		switch x := x.(type) {
		case bft.Send:
			m.send(w, x.To, x.Msg.Bytes())
		case bft.Persist:
			w.orderers.bftStates[m.peer.number] = x.State
			m.core.Persisted()
		case bft.Seal:
			m.spreadAgain(w, x.ID) // a restarted orderer has the block only in its state
			m.seal(w, x.ID, x.Seal)
		case bft.PartialSeal:
			m.protocol.core.PartlySealed("", &message.Seal{Block: x.ID, Height: x.Height, Signatures: 1, Seal: x.Seal})
		case bft.Spread:
			m.spreadAgain(w, x.ID)
		case bft.HandOver:
			m.handOver(w, x.To)
		case bft.ShareTxs:
			if t := m.protocol.txs; t != nil {
				t.compareWithOrderers(w)
			}
		case bft.Penalize:
			w.charge(m.peer, w.orderers.peer(w, x.Orderer), penalty.Invalid, x.Why)
		case bft.Equivocation:
			panic(fmt.Sprintf("events: orderer %d: %+v, although no orderer breaks the rules", m.peer.number, x))
		case bft.RoundChanged:
		}
	}
	return changed || len(list) > 0
}

// pending returns the watched batch, which stays until all of it is committed. Without users' transactions it stands for the planned
// block that is due.
func (m *bftMember) pending(w *world) bft.Pending {
	m.batch = slices.DeleteFunc(m.batch, func(t *block.Tx) bool { return w.users.isCommitted(m.peer, t.Nonce) })
	if len(m.batch) > 0 {
		return m.watched
	}

	number := m.peer.tip.Height
	if pool := &m.peer.pool; len(pool.entries) > 0 {
		next := m.core.NextBatch(w.time(), fullBlock.Txs, fullBlock.Bytes, 0)
		count := fitting(pool.arrivedBy(next.By.UnixNano()-w.start), next.MaxCount, next.MaxBytes)
		m.batch = w.txsOf(pool.entries[:max(count, 1)])
		number = m.batch[0].Nonce
	}
	m.watched = bft.Pending{Arrival: m.oldestPending(w)}
	binary.BigEndian.PutUint64(m.watched.ID[:], number+1)
	return m.watched
}

// handOver sends the watched transactions to another orderer.
func (m *bftMember) handOver(w *world, to block.PublicKey) {
	txs := slices.Clone(m.batch)
	for _, b := range m.complete {
		if m.core.Holds(b.id) && m.core.HandOverOmits(to, b.signed.Producer) {
			txs = slices.DeleteFunc(txs, func(t *block.Tx) bool { return slices.Contains(b.body, t) })
		}
	}

	if len(txs) > 0 {
		msg := &message.Txs{Txs: txs, Pushed: true, Orderers: []uint64{0}}
		m.peer.send(w, w.orderers.peer(w, to), msg.Lane(), int64(message.Size(msg)), protocolMessage{msg})
	}
}

// checkBodies gives the core the wanted blocks that have arrived, and says whether there were any.
func (m *bftMember) checkBodies(w *world) (found bool) {
	var lacks []block.ID
	for _, id := range m.core.Wanted() {
		if b := w.blocksByID[id]; slices.Contains(m.complete, b) {
			m.core.Checked(b)
			found = true
		} else {
			lacks = append(lacks, id)
		}
	}
	m.setWanted(w, lacks)
	return found
}

// spreadAgain sends a block that this orderer holds to all peers, unless it is doing so already.
func (m *bftMember) spreadAgain(w *world, id block.ID) {
	if m.core.Holds(id) && !m.protocol.core.Known(id) {
		m.spread(w, w.blocksByID[id])
	}
}

func (m *bftMember) appended(w *world, _ *simBlock) {
	m.core.Appended(w.time(), m.set(w), m.parent(w))
}

func (m *bftMember) receive(_ *world, from block.PublicKey, raw []byte) error {
	msg, err := bft.Decode(raw)
	if err == nil {
		m.core.Receive(from, msg)
	}
	return err
}

func (m *bftMember) leadsIn(time.Time) uint64 {
	if !m.core.Leads() {
		return 0
	}
	return (m.peer.tip.Height+1)<<32 | uint64(m.core.Round())
}
