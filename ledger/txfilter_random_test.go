package ledger

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/internal/text/refusal"
)

var filterLives = flag.Uint64("filter-lives", 20, "number of random lives in which the filter of transactions is tested")

// The filter denies no committed transaction, whatever happens to the ledger, also during a warm-up.
func TestTxFilterNeverDeniesACommittedTransaction(t *testing.T) {
	testkit.Slow(t)
	smallSpans(t)
	for seed := range *filterLives {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			life := newFilterLife(t, seed)
			for range 150 {
				life.step()
				life.check()
			}
		})
	}
}

// The lifetimes of a filterLife begin at leastLifetime, and have so many values.
const leastLifetime, lifetimes = 10, 150

// filterLife is a ledger that is reopened, pruned and advanced at random.
type filterLife struct {
	t         *testing.T
	rng       *rand.Rand
	chain     *blockMaker
	full      *Ledger // has all blocks
	tested    *Ledger
	cfg       Config // of tested
	committed []*block.Tx
}

func newFilterLife(t *testing.T, seed uint64) *filterLife {
	rng := rand.New(rand.NewPCG(seed, 1))
	c := newAmendableChain(t, genesis.Limits{MaxLifetime: leastLifetime + rng.Uint64N(lifetimes)})
	cfg := Config{Genesis: c.genesis, Memory: NewMemory()}
	if seed%30 == 0 { // few, since the disk is slow
		cfg = Config{Genesis: c.genesis, Dir: t.TempDir()}
	}

	f := &filterLife{t: t, rng: rng, chain: c, full: c.open(""), tested: testkit.Must(Open(cfg)), cfg: cfg}
	t.Cleanup(func() { f.tested.Close() })
	return f
}

func (f *filterLife) step() {
	c := f.chain
	hasWarmedUp := f.tested.warmUp.cancel != nil
	draw := f.rng.IntN(40)
	switch {
	case draw < 3:
		testkit.NoError(f.t, f.tested.Close())
		f.tested = testkit.Must(Open(f.cfg))
	case draw < 8 && !hasWarmedUp:
		f.tested.warmUpIfLoaded(&block.Header{TxCount: warmUpAfter})
	case draw == 8:
		c.prune(f.tested, Keep{Blocks: 1 + f.rng.Uint64N(20)}, noLimit)
	case draw == 9:
		from := c.tip.Height + 1
		f.grow(5)
		testkit.NoError(f.t, f.tested.CommitAll(c.checked(f.full, from, c.tip.Height)))
	case draw == 10:
		f.grow(5)
		f.installSummary()
	default:
		f.grow(1)
		c.append(f.tested, c.blocks[len(c.blocks)-1])
	}
}

// grow appends blocks to the full ledger. Some change the lifetime.
func (f *filterLife) grow(blocks int) {
	c := f.chain
	for range blocks {
		lifetime := c.state.Rules().Limits.MaxLifetime
		if f.rng.IntN(25) == 0 {
			shift := 1 + f.rng.Uint64N(lifetimes-2)
			other := leastLifetime + (lifetime-leastLifetime+shift)%lifetimes
			c.append(f.full, c.change(chain.Step{Action: chain.SetMaxLifetime, Value: other}))
			continue
		}

		txs := f.drawTxs(lifetime)
		f.committed = append(f.committed, txs...)
		c.append(f.full, c.add(c.seal(c.tip, txs)))
	}
}

// drawTxs returns transactions for the next block. Many have the first, the last or the usual expiry.
func (f *filterLife) drawTxs(lifetime uint64) (txs []*block.Tx) {
	c := f.chain
	next := c.tip.Height + 1
	usual := refusal.SafeExpiry(c.tip.Height, lifetime)
	for range 1 + f.rng.IntN(4) {
		expiries := []uint64{next, next + lifetime, usual, usual - f.rng.Uint64N(lifetime/4), next + f.rng.Uint64N(lifetime)}
		c.nonce++
		fields := block.TxFields{Nonce: c.nonce, Expiry: expiries[f.rng.IntN(len(expiries))]}
		txs = append(txs, c.sender.SignTx(c.genesis.ID(), fields))
	}
	return txs
}

// installSummary lets the tested ledger skip to the tip.
func (f *filterLife) installSummary() {
	c := f.chain
	f.tested.SetKeep(Keep{Blocks: 1})
	testkit.NoError(f.t, f.tested.Install(c.checkSnapshot(f.full, c.tip.Height)))

	first, last := f.tested.MissingTxLists()
	if last > 0 {
		testkit.Must(f.tested.AddTxLists(c.txLists(f.full, first, last), func(*TxList) {}))
	}
}

// check asks the filter for each committed transaction, and tries to commit some again.
func (f *filterLife) check() {
	c := f.chain
	for _, tx := range f.committed {
		if !f.tested.recentTxs.mayHave(tx) {
			f.t.Fatalf("height %d: the filter denies a transaction with the expiry %d", c.tip.Height, tx.Expiry)
		}

		isRepeated := f.rng.IntN(50) == 0 && tx.CheckExpiry(c.tip.Height+1, c.state.Rules().Limits) == nil
		if !isRepeated {
			continue
		}
		err := f.tested.Append(c.seal(c.tip, []*block.Tx{tx}))
		if !errors.Is(err, ErrInvalid) {
			f.t.Fatalf("height %d: repeating a transaction: %v", c.tip.Height, err)
		}
	}
}
