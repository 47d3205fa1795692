package malicious

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/ledger"
	"grapevine/ordering"
)

// maxLifetime is small, so that peers can prune their ledgers, and newcomers can begin at a snapshot.
const maxLifetime = 20

var administrator, client = sig.NewKey([32]byte{8}), sig.NewKey([32]byte{9})

func keyOf(peer int) sig.Key { return sig.NewKey([32]byte{1, byte(peer)}) }

// orderers returns the peers that order at the genesis, and those that order when the case begins.
func (s setup) orderers() (first, present []int) {
	present = []int{1, 2, 3, 4}[:s.Orderers]
	switch s.Role {
	case orderer, soleOrderer:
		present = []int{0, 1, 2, 3}[:s.Orderers]
	case formerOrderer:
		return []int{0, 1, 2, 3}, present
	case formerSoleOrderer:
		return []int{0}, present
	}
	return present, present
}

// handover returns the height of the block that takes the member's former role from it.
func (s setup) handover() uint64 { return s.History/8 + 2 }

func (w *world) makeGenesis() {
	first, _ := w.setup.orderers()
	var ids []string
	for _, i := range first {
		ids = append(ids, string(w.ids[i]))
	}
	ordering := genesis.Ordering{Type: "raft", Orderers: genesis.NewPeerList(ids...)}
	if w.setup.BFT {
		ordering.Type = "bft"
	}
	if len(ids) == 1 {
		ordering = genesis.Ordering{Type: "solo", Orderer: ids[0]}
	}
	var writers []string
	if w.setup.Writers {
		writers = []string{genesis.PeerID(client.Public()), string(w.ids[0])}
	}
	limits := genesis.Limits{MaxLifetime: maxLifetime}
	if w.setup.Lasting != nil {
		limits = genesis.Limits{}
	}
	var err error
	w.genesis, err = genesis.New(genesis.Genesis{
		ChainID: "test", Ordering: ordering, Admission: genesis.Admission{Type: "open"}, Coding: genesis.ReedSolomon,
		Limits:         limits,
		Writers:        writers,
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1},
	})
	w.must(err)
}

// makeHistory makes the blocks that the network has before the case begins. That is much cheaper than ordering them.
func (w *world) makeHistory() {
	keys := map[block.PublicKey]sig.Key{}
	for i := range w.setup.Keep {
		keys[keyOf(i).Public()] = keyOf(i)
	}
	state, made := chain.AtGenesis(w.genesis), time.Now().Add(-time.Hour).UnixNano()
	for height := uint64(1); height <= w.setup.History; height++ {
		rules, tx := state.Rules(), w.tx(height, 10)
		if steps := w.handoverSteps(); height == w.setup.handover() && steps != nil {
			tx = w.change(rules.Number, steps...)
		}
		producer, txs := rules.Orderers[int(height)%len(rules.Orderers)], []*block.Tx{tx}
		if c := w.setup.Lasting; c != nil {
			producer = keyOf(c.leader()).Public()
			for range c.HistoryTxs {
				txs = append(txs, w.tx(height, largePayload))
			}
		}
		b := block.New(keys[producer].SignHeader(state.Draft(made+int64(height), producer, txs)), txs)
		c, err := rules.Check(b, chain.Verified{Header: true, Tx: func(*block.Tx) bool { return true }})
		w.must(err)
		if id := b.ID(); rules.NeedsSeal() {
			seal := &block.Seal{Kind: block.SealByOrderers, Signers: 1<<rules.Threshold - 1}
			for _, signer := range rules.Orderers[:rules.Threshold] {
				seal.Signatures = append(seal.Signatures, keys[signer].Sign(block.DomainSeal, w.genesis.ID(), id[:]))
			}
			c, err = c.WithSeal(seal)
			w.must(err)
		}
		state, err = state.Apply(c, func(block.ID) (uint64, error) { return 0, nil })
		w.must(err)
		w.history = append(w.history, c)
	}
	w.state, w.limits, w.orderers = state, state.MaxLimits(), state.Rules().Orderers

	// The decoder of BFT is internal to package ordering. An orderer that does not run applies it, and drops the messages.
	decoder, err := ordering.NewReplica(ordering.ReplicaConfig{Key: client, State: func() *chain.State { return state }})
	w.must(err)
	w.decodeOrdering = func(data []byte) error { return decoder.Receive(w.orderers[0], data) }
}

// handoverSteps returns the change from the first orderers to the present ones, or nil.
func (w *world) handoverSteps() []chain.Step {
	first, present := w.setup.orderers()
	if slices.Equal(first, present) {
		return nil
	}
	steps := []chain.Step{{Action: chain.RemoveOrderer, Key: keyOf(0).Public()}}
	for _, i := range present {
		if !slices.Contains(first, i) {
			steps = append(steps, chain.Step{Action: chain.AddOrderer, Key: keyOf(i).Public()})
		}
	}
	if len(first) != len(present) && w.setup.BFT {
		steps = append(steps, chain.Step{Action: chain.SetOrdering, Value: chain.OrderByBFT})
	} else if len(first) != len(present) {
		steps = append(steps, chain.Step{Action: chain.SetOrdererThreshold, Value: uint64(block.DefaultThreshold(len(present)))})
	}
	return steps
}

// fillLedger gives a peer the history up to a height.
func (w *world) fillLedger(p *peer, height uint64) {
	l, err := ledger.Open(p.ledgerConfig())
	w.must(err)
	handover := min(height, w.setup.handover()) // the blocks of one call have the same rules
	for _, blocks := range [][]*chain.Checked{w.history[:handover], w.history[handover:height]} {
		if len(blocks) > 0 {
			w.must(l.CommitAll(blocks))
		}
	}
	w.must(l.Close())
}

// tx returns a new transaction for a block at a height, or soon after it.
func (w *world) tx(height uint64, size int) *block.Tx {
	w.nonce++
	return client.SignTx(w.genesis.ID(), block.TxFields{Nonce: w.nonce, Expiry: height + maxLifetime/2, Payload: make([]byte, size)})
}

func (w *world) change(rules uint32, steps ...chain.Step) *block.Tx {
	c := chain.SignedChange{Change: chain.Change{Rules: rules, Steps: steps}}
	c.Sign(administrator, w.genesis.ID())
	return c.Tx(client, w.genesis.ID())
}
