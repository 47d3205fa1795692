package chain

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/genesis"
)

// Errors of State.Apply.
var (
	// ErrGap means that blocks are missing between the tip and the block.
	ErrGap = errors.New("gap")
	// ErrFork means that the block belongs to another chain.
	ErrFork = errors.New("fork")
	// ErrInvalid means that the block breaks a rule.
	ErrInvalid = errors.New("invalid block")
)

// State is the state of a chain at its tip. It is immutable: each block creates a new State.
type State struct {
	Tip     block.Tip
	sets    ruleSets
	history block.History // of all blocks up to the tip; of an upgraded network only those since the upgrade
	nodes   []block.HistoryNode
}

// New returns the state of a chain without blocks.
func New(r *Rules) *State {
	return &State{Tip: block.Tip{ID: r.Network}, sets: newRuleSets(r)}
}

// AtGenesis returns the state of a network's chain before its first block.
func AtGenesis(g *genesis.Genesis) *State { return New(FromGenesis(g)) }

// Rules returns the rules for the next block.
func (s *State) Rules() *Rules { return s.sets.last() }

// RulesAt returns the rules at a height, as far as they are known. If a missing block below that height may still
// change the rules, settled is false, and a block that breaks the returned rules may be valid nevertheless.
func (s *State) RulesAt(height uint64) (r *Rules, settled bool) {
	return s.sets.at(height), height <= s.Tip.Height+1
}

// SoloSince returns the first height from which on a key has always been the only orderer's. It returns 0 if the
// network has another orderer now, or several.
func (s *State) SoloSince(key block.PublicKey) (height uint64) {
	for _, set := range slices.Backward(s.sets.amended) {
		if len(set.rules.Orderers) != 1 || set.rules.Orderers[0] != key {
			break
		}
		height = set.from
	}
	return height
}

// AdmittedUntil returns the greatest height whose block the owner of a key may have. For an admitted peer it is
// math.MaxUint64. For a removed or excluded peer it is the height of the closing block that ended the admission, and for
// a peer that was never admitted it is 0.
func (s *State) AdmittedUntil(key block.PublicKey) uint64 {
	until := uint64(math.MaxUint64)
	for _, set := range slices.Backward(s.sets.amended) {
		if set.rules.Admits(key) {
			return until
		}
		until = set.from - 1
	}
	return 0
}

// UpgradedAt returns the height of the first block with a header of version 3, if the chain began with an older
// version. Otherwise it returns 0.
func (s *State) UpgradedAt() uint64 {
	if s.sets.get(0).rules.Amendable() || !s.Amendable() {
		return 0
	}
	return s.sets.get(1).from - 1 // the first change of such a network is its upgrade
}

// Removed reports whether closing blocks have removed or excluded the owner of a key by name.
func (s *State) Removed(key block.PublicKey) bool {
	wasNamed := slices.ContainsFunc(s.sets.amended, func(set ruleSet) bool { return set.rules.Names(key) })
	return !s.Rules().Admits(key) && (wasNamed || contains(s.Rules().Excluded, key))
}

// ChangedAt returns the heights of all closing blocks, in ascending order.
func (s *State) ChangedAt() []uint64 {
	heights := make([]uint64, 0, s.sets.len()-1)
	for i := 1; i < s.sets.len(); i++ {
		heights = append(heights, s.sets.get(i).from-1)
	}
	return heights
}

// MaxLimits returns upper bounds for the limits of all later blocks. Peers may have later blocks than this chain,
// with larger limits.
func (s *State) MaxLimits() block.Limits {
	current := s.Rules().Limits
	limits := genesis.MaxLimits()
	limits.Coding = current.Coding
	limits.HeaderVersion = current.HeaderVersion
	return limits
}

// Amendable reports whether administrators can change the rules for the next block: see Rules.Amendable.
func (s *State) Amendable() bool { return s.Rules().Amendable() }

// WithTip returns the state at another tip of this chain. No block between the two tips may have changed the rules, and
// the rules must not be amendable.
func (s *State) WithTip(tip block.Tip) *State {
	next := *s
	next.Tip = tip
	return &next
}

// HistoryNodes returns the nodes of the history that the block at the tip has completed. Restore needs all nodes of a
// chain.
func (s *State) HistoryNodes() []block.HistoryNode { return s.nodes }

// Restore returns the state at a later tip of this chain. Closing are all closing blocks between the two tips, in
// ascending order. Node returns the hash of a node that HistoryNodes has returned before.
func (s *State) Restore(tip block.Tip, closing []*block.Block, node func(level uint8, index uint64) (block.ID, error)) (*State, error) {
	next := &State{Tip: tip, sets: s.sets}
	for _, b := range closing {
		if err := next.amend(b); err != nil {
			return nil, fmt.Errorf("closing block at height %d: %w", b.Height, err)
		}
	}

	var err error
	next.history, err = block.RestoreHistory(next.historySizeAt(tip.Height), node)
	return next, err
}

// historySizeAt returns the number of blocks in the history up to a height: all blocks since the first one with a
// header of version 3.
func (s *State) historySizeAt(height uint64) uint64 {
	upgradedAt := s.UpgradedAt()
	switch {
	case !s.Amendable() || height < upgradedAt:
		return 0
	case upgradedAt > 0:
		return height - upgradedAt + 1
	}
	return height
}

// HistorySize returns the number of blocks in the history, whose nodes HistoryNodes has returned.
func (s *State) HistorySize() uint64 { return s.history.Size() }

// amend adds the rules after a closing block. The state must not be in use yet.
func (s *State) amend(b *block.Block) error {
	r, err := s.Rules().after(b.Txs[0]) // the change is a closing block's only transaction
	if err != nil {
		return err
	}
	if err := r.noteRenewal(s.Rules(), b.TimeNano); err != nil {
		return err
	}

	s.sets = s.sets.with(ruleSet{from: b.Height + 1, rules: r})
	return nil
}

// CheckConfig returns an error if a block that is drafted now must not include a configuration transaction or a marker.
// It verifies no signatures.
func (s *State) CheckConfig(t *block.Tx, now time.Time) error {
	r := s.Rules()
	if err := r.CheckTx(t, s.Tip.Height+1); err != nil {
		return err
	}
	if t.Kind == block.KindMarker {
		return nil
	}

	c, err := r.decodeChange(t)
	if err != nil {
		return err
	}
	next, err := r.Preview(&c.Change)
	if err != nil {
		return err
	}

	// Whether a renewal is allowed depends on its block's time, which is always later than the parent's.
	blockTime := max(now.UnixNano(), s.Tip.TimeNano+1)
	return next.noteRenewal(r, blockTime)
}

// Draft returns the header of the next block, for an orderer to sign.
func (s *State) Draft(nowNano int64, producer block.PublicKey, txs []*block.Tx) block.Header {
	return s.DraftBlock(nowNano, producer, txs).Header
}

// DraftBlock is like Draft, but returns the unsigned block: see block.DraftBlock.
func (s *State) DraftBlock(nowNano int64, producer block.PublicKey, txs []*block.Tx) *block.Block {
	r := s.Rules()
	b := block.DraftBlock(r.Network, r.Limits, s.Tip, nowNano, producer, txs)
	if !b.HasHistory() {
		return b
	}

	// Package block does not know the chain, and so leaves these fields empty.
	h := b.Header
	h.Params = r.Number
	h.History = s.history.Root()
	return b.WithHeader(block.SignedHeader{Header: h})
}

// Apply returns the state after a block. The error is ErrGap or ErrFork if the block does not extend the tip, and
// ErrInvalid if the block breaks a rule. It is ErrHeader if the block was checked against older rules, and is not by an
// orderer of the current ones. Apply does not check whether the block is final: see CheckFinal. Committed returns the
// height at which a transaction has been committed, or zero.
func (s *State) Apply(c *Checked, committed func(block.ID) (uint64, error)) (*State, error) {
	b, r := c.Block, s.Rules()

	// The block must extend the tip.
	switch {
	case b.Height == 0:
		return nil, refusal(b, ErrInvalid, "the first height is 1")
	case b.Height > s.Tip.Height+1:
		return nil, refusal(b, ErrGap, "the chain ends at height %d", s.Tip.Height)
	case b.Height <= s.Tip.Height || b.Parent != s.Tip.ID:
		return nil, refusal(b, ErrFork, "its parent is %s, the chain's block at height %d is %s",
			b.Parent.Short(), s.Tip.Height, s.Tip.ID.Short())
	}

	// If the rules have changed since the block was checked, it is checked again. Signatures do not depend on them.
	if c.rules != r {
		_, err := r.check(b, c.Seal, Verified{Header: true, Tx: func(*block.Tx) bool { return true }})
		if errors.Is(err, ErrHeader) {
			return nil, err
		}
		if err != nil {
			return nil, refusal(b, ErrInvalid, "%w", err)
		}
	}

	// The header must agree with the blocks below it.
	if err := b.CheckParent(s.Tip); err != nil {
		return nil, refusal(b, ErrInvalid, "%w", err)
	}
	if b.HasHistory() && b.History != s.history.Root() {
		return nil, refusal(b, ErrInvalid, "its history has the root %s, the chain's is %s",
			b.History.Short(), s.history.Root().Short())
	}

	// No transaction may be committed twice.
	for _, t := range b.Txs {
		height, err := committed(t.ID())
		if err != nil {
			return nil, err
		}
		if height > 0 {
			return nil, refusal(b, ErrInvalid, "transaction %s has been committed at height %d", t.ID(), height)
		}
	}

	return s.after(b)
}

// after returns the state after a valid block.
func (s *State) after(b *block.Block) (*State, error) {
	next := &State{Tip: b.Tip(), sets: s.sets}
	if b.HasHistory() {
		next.history, next.nodes = s.history.Append(b.ID())
	}
	if b.Closing {
		if err := next.amend(b); err != nil {
			return nil, refusal(b, ErrInvalid, "%w", err)
		}
	}
	return next, nil
}

// refusal returns an error of a kind that names the block.
func refusal(b *block.Block, kind error, format string, args ...any) error {
	return fmt.Errorf("block %s at height %d: %w: %w", b.ID().Short(), b.Height, kind, fmt.Errorf(format, args...))
}
