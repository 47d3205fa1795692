package node_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/dissemination/arrival"
	"grapevine/node"
	"grapevine/ordering"
	"grapevine/p2p/wire"
)

// turns is a toy consensus: the orderers propose in turn, and the proposer collects the signatures. It stores nothing, and tolerates no
// fault of the proposer. A proposal is a block's ID, and a vote is the ID followed by a signature.
type turns struct {
	cfg   ordering.ReplicaConfig
	inbox chan turnMessage

	// Owned by Run.
	draft  *block.Block            // this orderer's last proposal
	votes  map[int]block.Signature // for draft, by the index of the orderer
	signed block.Tip               // the last block that this orderer has signed
}

type turnMessage struct {
	from      block.PublicKey
	id        block.ID
	signature []byte // empty in a proposal
}

func newTurns(cfg ordering.ReplicaConfig) (ordering.Consensus, error) {
	return &turns{cfg: cfg, inbox: make(chan turnMessage, 64)}, nil
}

// Receive implements ordering.Consensus.
func (c *turns) Receive(from block.PublicKey, msg []byte) error {
	if len(msg) != 32 && len(msg) != 32+64 {
		return errors.New("neither a proposal nor a vote")
	}
	select {
	case c.inbox <- turnMessage{from, block.ID(msg), msg[32:]}:
	default: // the proposer repeats its proposal
	}
	return nil
}

// Run implements ordering.Consensus.
func (c *turns) Run(ctx context.Context, blocks ordering.Blocks) error {
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-ticker.C:
			if err := c.propose(ctx, blocks); err != nil {
				return err
			}
		case m := <-c.inbox:
			if len(m.signature) == 0 {
				c.vote(ctx, m)
			} else {
				c.count(blocks, m)
			}
		}
	}
}

// next returns the next height, and whose turn it is.
func (c *turns) next() (uint64, block.PublicKey) {
	state := c.cfg.State()
	orderers := state.Rules().Orderers
	return state.Tip.Height + 1, orderers[state.Tip.Height%uint64(len(orderers))]
}

// propose makes a block if it is this orderer's turn, and asks for the others' votes until the block is sealed.
func (c *turns) propose(ctx context.Context, blocks ordering.Blocks) error {
	height, proposer := c.next()
	state, key := c.cfg.State(), c.cfg.Key
	if proposer != key.Public() || state.Tip.Height+1 != height {
		return nil
	}
	if c.draft == nil || c.draft.Height != height {
		txs := c.cfg.Pool.Select(time.Time{}, height, 100, 1<<20, 1<<20)
		if len(txs) == 0 {
			return nil
		}
		c.draft = block.New(key.SignHeader(state.Draft(time.Now().UnixNano(), proposer, txs)), txs)
		c.votes = map[int]block.Signature{slices.Index(state.Rules().Orderers, proposer): c.sign(c.draft.ID())}
		if err := blocks.Spread(ctx, c.draft); err != nil {
			return err
		}
	}
	id := c.draft.ID()
	for _, orderer := range state.Rules().Orderers {
		if orderer != proposer {
			c.cfg.Send(orderer, id[:])
		}
	}
	return nil
}

// vote signs a proposed block if it is valid, and if this orderer has signed no other block at its height.
func (c *turns) vote(ctx context.Context, m turnMessage) {
	height, proposer := c.next()
	if m.from != proposer || c.signed.Height == height && c.signed.ID != m.id {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if b, err := c.cfg.Fetch(ctx, height, m.id); err == nil && b.Height == height && c.cfg.Check(b) == nil {
		c.signed = b.Tip()
		signature := c.sign(m.id)
		c.cfg.Send(proposer, append(m.id[:], signature[:]...))
	}
}

func (c *turns) sign(id block.ID) block.Signature {
	return c.cfg.Key.Sign(block.DomainSeal, c.cfg.State().Rules().Network, id[:])
}

// count seals this orderer's block when it has enough votes.
func (c *turns) count(blocks ordering.Blocks, m turnMessage) {
	rules, signature := c.cfg.State().Rules(), block.Signature(m.signature)
	signer := slices.Index(rules.Orderers, m.from)
	if c.draft == nil || m.id != c.draft.ID() || signer < 0 || !sig.Verify(m.from, block.DomainSeal, rules.Network, m.id[:], signature) {
		return
	}
	if c.votes[signer] = signature; len(c.votes) != rules.Threshold {
		return
	}
	seal := &block.Seal{Kind: block.SealByOrderers}
	for _, i := range slices.Sorted(maps.Keys(c.votes)) {
		seal.Signers, seal.Signatures = seal.Signers|1<<i, append(seal.Signatures, c.votes[i])
	}
	blocks.Seal(c.draft.Height, m.id, seal)
}

// Four nodes order by a consensus of their own, each with its own key. A fifth node follows without knowing that consensus.
func TestConsensusOfAnEmbedder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newNetworkConfigured(t, 5, raftOrdering(4), func(i int, c *node.Config) {
			if i < 4 {
				c.NewConsensus = newTurns
			}
		})
		defer w.stop()
		producers := map[int]bool{}
		for i := range 4 {
			w.commit(4, w.tx(fmt.Sprint("payload ", i)), time.Minute)
			producers[w.producer()] = true
		}
		if len(producers) != 4 {
			t.Errorf("four blocks are by the orderers %v", producers)
		}
		w.awaitReady()

		both := w.configs[0]
		both.Orderer = struct{ node.Orderer }{}
		if err := both.Check(); err == nil || !strings.Contains(err.Error(), "set only one") {
			t.Errorf("with Orderer and NewConsensus: %v", err)
		}
	})
}

const blocks = 6 // produced by both orderers together

// alternatingOrderer is one of two orderers with the same key. After each block it sends a message to the other
// orderer, which produces the next block as soon as it has received that block.
type alternatingOrderer struct {
	world *testNetwork
	self  int
	key   sig.Key
	turn  chan uint64 // the height after which this orderer produces a block
	tell  func(to wire.PeerID, msg []byte) bool
}

func (a *alternatingOrderer) Join(tell func(wire.PeerID, []byte) bool) { a.tell = tell }

func (a *alternatingOrderer) Hear(from wire.PeerID, msg []byte) error {
	if from != a.world.nodes[1-a.self].ID() || len(msg) != 8 {
		return fmt.Errorf("%s sent %x", from, msg)
	}
	a.turn <- binary.BigEndian.Uint64(msg)
	return nil
}

func (a *alternatingOrderer) Run(ctx context.Context, propose func(context.Context, *block.Block) error) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case height := <-a.turn:
			me, other := a.world.nodes[a.self], a.world.nodes[1-a.self]
			for me.Tip().Height < height {
				time.Sleep(time.Millisecond) // virtual
			}
			txs := []*block.Tx{a.world.tx(fmt.Sprint("block ", height+1))}
			h := me.Draft(time.Now(), a.key.Public(), txs)
			if err := propose(ctx, block.New(a.key.SignHeader(h), txs)); err != nil {
				return err
			}
			if height+1 < blocks && !a.tell(other.ID(), binary.BigEndian.AppendUint64(nil, height+1)) {
				return errors.New("there was no room for a word to the other")
			}
		}
	}
}

// Two orderers take turns, and coordinate by Consenter messages. A third node, without an orderer, receives the
// blocks of both.
func TestConsentersExchangeMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		made := map[uint64]int{} // by height; guarded by mu
		orderers := make([]*alternatingOrderer, 2)
		w := newTestNetwork(t, 3, func(i int, c *node.Config) {
			c.OnAccepted = func(f node.Accepted) {
				if f.Via == arrival.Own {
					mu.Lock()
					defer mu.Unlock()
					made[f.Height] = i
				}
			}
			if i < 2 {
				orderers[i] = &alternatingOrderer{self: i, key: sig.NewKey([32]byte{1, 0}), turn: make(chan uint64, 1)}
				c.Orderer = orderers[i]
			}
		})
		defer w.stop()
		for _, o := range orderers {
			o.world = w
		}
		orderers[0].turn <- 0
		w.waitFor(time.Minute, "all nodes have all blocks", func() bool {
			return !slices.ContainsFunc(w.nodes, func(n *node.Node) bool { return n.Tip().Height < blocks })
		})
		mu.Lock()
		defer mu.Unlock()
		for height := uint64(1); height <= blocks; height++ {
			if want := int(height+1) % 2; made[height] != want {
				t.Errorf("block %d was made by node %d, want %d", height, made[height], want)
			}
		}
	})
}
