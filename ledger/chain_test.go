package ledger

import (
	"fmt"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/genesis"
)

// A blockMaker makes the chain of a small network.
type blockMaker struct {
	tb      testing.TB
	genesis *genesis.Genesis
	orderer sig.Key
	sender  sig.Key
	tip     block.Tip
	state   *chain.State // of amendable chains
	nonce   uint64
	blocks  []*block.Block
}

func newChain(tb testing.TB, l genesis.Limits) *blockMaker {
	tb.Helper()
	return newChainWith(tb, l, genesis.Administrators{})
}

// administrator signs the changes of an amendable chain.
var administrator = sig.NewKey([32]byte{3})

// newAmendableChain makes the chain of a network whose rules can change.
func newAmendableChain(tb testing.TB, l genesis.Limits) *blockMaker {
	tb.Helper()
	return newChainWith(tb, l, genesis.Administrators{Keys: []string{genesis.PeerID(administrator.Public())}, Threshold: 1})
}

func newChainWith(tb testing.TB, l genesis.Limits, a genesis.Administrators) *blockMaker {
	tb.Helper()
	c := &blockMaker{tb: tb, orderer: sig.NewKey([32]byte{1}), sender: sig.NewKey([32]byte{2})}
	g, err := genesis.New(genesis.Genesis{
		Administrators: a,
		ChainID:        "ledger-test",
		Ordering:       genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(c.orderer.Public())},
		Admission:      genesis.Admission{Type: "open"},
		Limits:         l,
	})
	if err != nil {
		tb.Fatal(err)
	}
	c.genesis = g
	c.tip = block.Tip{ID: g.ID()}
	c.state = chain.AtGenesis(g)
	return c
}

// notCommitted tells chain.State.Apply that a transaction is not in the chain yet.
func notCommitted(block.ID) (uint64, error) { return 0, nil }

// txs signs n transactions with payloads of that size. All transactions of the chain differ.
func (c *blockMaker) txs(n, payload int) []*block.Tx {
	txs := make([]*block.Tx, n)
	for i := range txs {
		c.nonce++
		txs[i] = c.sender.SignTx(c.genesis.ID(), block.TxFields{
			Nonce: c.nonce, Expiry: c.tip.Height + 10, Payload: make([]byte, payload),
		})
	}
	return txs
}

// seal returns a signed block with the given transactions and parent.
func (c *blockMaker) seal(parent block.Tip, txs []*block.Tx) *block.Block {
	h := block.Draft(c.genesis.ID(), block.Limits{}, parent, int64(parent.Height+1)*1e9, c.orderer.Public(), txs)
	if c.state.Amendable() {
		h = c.state.Draft(int64(parent.Height+1)*1e9, c.orderer.Public(), txs)
	}
	return block.New(c.orderer.SignHeader(h), txs)
}

// change makes the next block of an amendable chain, which changes the rules.
func (c *blockMaker) change(steps ...chain.Step) *block.Block {
	c.tb.Helper()
	signed := chain.SignedChange{Change: chain.Change{Rules: c.state.Rules().Number, Steps: steps}}
	signed.Sign(administrator, c.genesis.ID())
	return c.add(c.seal(c.tip, []*block.Tx{signed.Tx(c.sender, c.genesis.ID())}))
}

// next makes the chain's next block, of n transactions.
func (c *blockMaker) next(n, payload int) *block.Block {
	return c.add(c.seal(c.tip, c.txs(n, payload)))
}

// add adds a block to the chain.
func (c *blockMaker) add(b *block.Block) *block.Block {
	c.tb.Helper()
	if c.state.Amendable() {
		checked, err := c.state.Rules().CheckTrusted(b)
		if err != nil {
			c.tb.Fatal(err)
		}
		if c.state, err = c.state.Apply(checked, notCommitted); err != nil {
			c.tb.Fatal(err)
		}
	}
	c.tip = b.Tip()
	c.blocks = append(c.blocks, b)
	return b
}

func (c *blockMaker) open(dir string) *Ledger {
	c.tb.Helper()
	l, err := Open(Config{Dir: dir, Genesis: c.genesis})
	if err != nil {
		c.tb.Fatal(err)
	}
	c.tb.Cleanup(func() {
		if err := l.Close(); err != nil {
			c.tb.Error(err)
		}
	})
	return l
}

func (c *blockMaker) append(l *Ledger, blocks ...*block.Block) {
	c.tb.Helper()
	for _, b := range blocks {
		if err := l.Append(b); err != nil {
			c.tb.Fatal(err)
		}
	}
}

// check checks that the ledger has exactly the chain's blocks up to a height, and that all of
// its methods return the correct data.
func (c *blockMaker) check(l *Ledger, height int) {
	c.tb.Helper()
	want := block.Tip{ID: c.genesis.ID()}
	if height > 0 {
		want = c.blocks[height-1].Tip()
	}
	if got := l.Tip(); got != want {
		c.tb.Fatalf("tip is %v, want %v", got, want)
	}
	for i, b := range c.blocks {
		if err := c.checkBlock(l, b, i < height); err != nil {
			c.tb.Fatalf("height %d: %v", b.Height, err)
		}
	}
}

func (c *blockMaker) checkBlock(l *Ledger, want *block.Block, held bool) error {
	got, err := l.Block(want.Height)
	if !held {
		if !isNotFound(err) {
			return fmt.Errorf("Block: error is %v, want ErrNotFound", err)
		}
		return c.checkAbsent(l, want)
	}
	if err != nil {
		return err
	}
	if string(got.Bytes()) != string(want.Bytes()) {
		return fmt.Errorf("Block returns another one")
	}
	if h, err := l.HeightOf(want.ID()); err != nil || h != want.Height {
		return fmt.Errorf("HeightOf: %d, %v", h, err)
	}
	for i, t := range want.Txs {
		gotTx, at, err := l.Tx(t.ID())
		if err != nil {
			return err
		}
		if at != (Place{want.Height, i}) || string(gotTx.Bytes()) != string(t.Bytes()) {
			return fmt.Errorf("transaction %d: Tx returns %v at %v", i, gotTx.ID(), at)
		}
	}
	return nil
}

func (c *blockMaker) checkAbsent(l *Ledger, b *block.Block) error {
	if _, err := l.HeightOf(b.ID()); !isNotFound(err) {
		return fmt.Errorf("HeightOf: error is %v, want ErrNotFound", err)
	}
	for _, t := range b.Txs {
		if has, err := l.HasTx(t.ID()); has || err != nil {
			return fmt.Errorf("HasTx: %v, %v", has, err)
		}
	}
	return nil
}

// badgerOf returns the store of a ledger's newest span.
func badgerOf(l *Ledger) *badgerStore { return l.db.spans.newest().store.(*badgerStore) }
