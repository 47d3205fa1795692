package ordering

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination/deadline"
	"grapevine/internal/ordering/bft"
	"grapevine/internal/ordering/cutting"
)

// roundTimeout returns the time-out of a round. The setting may be zero.
func roundTimeout(setting, blockTimeout time.Duration) (time.Duration, error) {
	switch {
	case setting == 0:
		return blockTimeout + cutting.RoundMargin, nil
	case setting <= blockTimeout:
		return 0, fmt.Errorf("round timeout %v: want more than the block timeout, %v, or no leader could finish a block", setting, blockTimeout)
	}
	return setting, nil
}

// bftMember drives a bft.Core. The core also exists while the rules do not name this peer: its state then shows that the peer has not voted.
type bftMember struct {
	*Replica
	log    *voteLog     // owned by the running write, if there is one
	first  *bft.State   // the state at the start; nil: none
	stored *block.Block // its block, until the ledger has that height; nil: none
	core   *bft.Core    // nil until the first step
	tip    block.Tip    // the last block that the core knows to be in the ledger
	rules  *chain.Rules // for the block after tip
	start  block.Tip    // the last block before these rules

	invalid     map[block.ID]bool // wanted blocks whose check has failed at the next height
	waitsForTxs bool              // the next transaction may change what the core does
	shareAt     time.Time         // pools are not compared before this time
	drafted     uint64            // the height of its last draft; if that block begins a term, earlier wishes end with it
	failedOn    block.ID          // the last decided block on top of which a draft has failed
	marker      marker
	history     roundHistory
}

func newBFTMember(r *Replica, log *voteLog, first *bft.State) *bftMember {
	return &bftMember{Replica: r, log: log, first: first, stored: log.body, invalid: map[block.ID]bool{}, history: roundHistory{loggedAt: map[block.PublicKey]time.Time{}}}
}

func (m *bftMember) close() error { return m.log.file.Close() }

// isMember reports whether the rules name this peer as one of several orderers of BFT.
func (m *bftMember) isMember() bool { return m.rules.BFT && m.takesPart(m.rules) }

func (m *bftMember) step(ctx context.Context, now time.Time, state *chain.State) error {
	if m.cfg.Fetch == nil || m.cfg.CommittedAt == nil || m.cfg.ShareTxs == nil {
		return errors.New("the network orders by BFT, for which ReplicaConfig needs Fetch, CommittedAt and ShareTxs")
	}
	for err := m.follow(now, state); err != nil; err = m.follow(now, state) {
		if m.cfg.State().Tip == state.Tip {
			return err
		}
		state = m.cfg.State() // the ledger has continued at a snapshot, and lacks the old tip
	}
	m.admit(now, state)
	var watched bft.Pending
	if m.isMember() {
		watched.ID, watched.Arrival = m.cfg.Pool.Watch(state.Tip.Height+1, m.backlog(now))
		m.core.SetOldest(m.cfg.Pool.OldestEligible(state.Tip.Height + 1))
	}
	m.core.SetPending(watched)
	canCheck := m.cfg.CanCheck() == nil
	m.core.SetCanCheck(canCheck)
	if m.core.Round() == 0 && m.core.Leads() && (m.leaving || !m.cfg.MayLead() || !canCheck) {
		m.core.Resign()
	}
	m.advance(ctx, now)
	m.drafter.setRules(state.Rules())
	m.drafter.maxBytes = m.core.BlockLimit(m.drafter.cutterConfig.PreferredBytes)
	if id := m.core.WantsEarlyDraft(); !id.IsZero() && id != m.failedOn {
		m.proposeEarly(ctx, now, state, m.proposed[id])
	} else if m.core.WantsDraft() {
		draft, err := m.nextDraft(ctx, now, state)
		if err != nil {
			return err
		}
		if b := draft.Block(); b != nil {
			m.proposed[b.ID()] = b
			m.core.Propose(draft)
			m.launch(ctx, now, b)
		}
	}
	m.waitsForTxs = m.isMember() && (watched.Arrival.IsZero() || m.core.WantsDraft() || !m.core.WantsEarlyDraft().IsZero())
	if m.isMember() && m.core.HasBacklog() && !m.core.Leads() {
		m.drafter.gauge.noteBottleneck(now, cutting.AtTheLeader)
	}
	m.updateBodies(ctx)
	return m.answerIfFrozen()
}

// launch sends a draft that the core has proposed.
func (m *bftMember) launch(ctx context.Context, now time.Time, b *block.Block) {
	m.drafted = b.Height
	m.spread(ctx, b)
	m.advance(ctx, now)
}

// follow tells the core about the ledger's last block, and creates the core if there is none.
func (m *bftMember) follow(now time.Time, state *chain.State) (err error) {
	if m.core != nil && m.tip == state.Tip {
		return nil
	}
	parent := bft.Parent{Tip: state.Tip}
	if m.takesPart(state.Rules()) && state.Tip.Height > 0 {
		h, err := m.cfg.Header(state.Tip.Height)
		if err != nil {
			return fmt.Errorf("reading the header at height %d: %w", state.Tip.Height, err)
		}
		parent.Producer, parent.IsInterrupted = h.Producer, m.core != nil && !m.hasProduced(h.Producer, m.tip.Height+1, h.Height)
	}
	if rules := state.Rules(); rules != m.rules {
		if m.start, err = m.startOfSet(state); err != nil {
			return err
		}
		m.rules = rules
		m.answerAll(freezeResult{err: errSetEnded})
	}
	m.tip = state.Tip
	set := bft.Set{Start: m.start.ID, Rules: m.rules.Number, Interval: m.rules.MinBlockInterval, Turn: watchTurn(m.rules)}
	if m.isMember() {
		set.Orderers = m.rules.Orderers
	}
	if m.core == nil {
		m.core = bft.New(now, m.coreConfig(), set, parent, m.first)
	} else {
		m.core.Appended(now, set, parent)
	}
	m.forget(m.tip.Height)
	clear(m.invalid) // a block that was proposed too early may be valid now
	if b := m.stored; b != nil && b.Height <= m.tip.Height {
		m.stored = nil
	} else if b != nil {
		m.proposed[b.ID()] = b // for the log and for a freeze; the core gets it after a check, like any other block
	}
	return nil
}

// hasProduced reports whether the ledger shows that a key has produced all blocks from one height up to, but not including, another.
func (m *bftMember) hasProduced(key block.PublicKey, from, to uint64) bool {
	for height := from; height < to; height++ {
		if h, err := m.cfg.Header(height); err != nil || h.Producer != key {
			return false
		}
	}
	return true
}

func (m *bftMember) coreConfig() bft.Config {
	key, network := m.cfg.Key, m.rules.Network
	return bft.Config{
		Self: key.Public(), Timeout: m.cfg.RoundTimeout, Verify: voteVerifier(network),
		Sign: func(v *bft.Vote) block.Signature {
			domain, content := v.Signed()
			return key.Sign(domain, network, content)
		},
	}
}

// voteVerifier returns bft.Config.Verify for a network.
func voteVerifier(network block.ID) func(block.PublicKey, *bft.Vote, block.Signature) bool {
	return func(by block.PublicKey, v *bft.Vote, s block.Signature) bool {
		domain, content := v.Signed()
		return sig.Verify(by, domain, network, content, s)
	}
}

// advance lets the core apply its rules, and carries out the effects.
func (m *bftMember) advance(ctx context.Context, now time.Time) {
	m.core.Step(now)
	for _, e := range m.core.Effects() {
		switch e := e.(type) {
		case bft.Send:
			raw := e.Msg.Bytes()
			for _, to := range e.To {
				m.cfg.Send(to, raw)
			}
		case bft.Persist:
			m.persist(e.State)
		case bft.Seal:
			m.blocks.Seal(e.Height, e.ID, e.Seal)
		case bft.PartialSeal:
			if s, ok := m.blocks.(partialSealer); ok {
				s.SendPartialSeal(e.Height, e.ID, e.Seal)
			}
		case bft.Spread:
			m.spread(ctx, m.proposed[e.ID])
		case bft.HandOver:
			m.handOverTxs(e.To)
		case bft.ShareTxs:
			m.shareTxs(now)
		case bft.Penalize:
			m.cfg.Charge(e.Orderer, e.Why)
		case bft.Equivocation:
			m.noteEquivocation(now, &e)
		case bft.RoundChanged:
			m.noteRoundChange(now, e)
		}
	}
}

// persist begins to write a state. The first write replaces the witness. If it fails, a peer that does not order continues: it has to
// write again before it votes.
func (m *bftMember) persist(state bft.State) {
	body, isMember, network := m.proposed[state.Body()], m.isMember(), m.rules.Network
	m.tasks.Go(func() {
		runtime.Gosched() // the goroutines that send the last votes go first: a thread keeps its queue of goroutines for a while when it syncs
		isFirst := m.log.state.Height == 0
		err := m.log.save(state, body)
		if err == nil && isFirst {
			err = m.markUsed()
		}
		if err != nil && isFirst && !isMember {
			m.cfg.Logger.Info("cannot save that this peer has signed nothing", "err", errors.Join(err, m.close()))
			m.log, err = newVoteLog(m.cfg.Log, network), nil
		}
		m.saved <- err
	})
}

// A comparison of pools costs processor time for each waiting transaction, which an overloaded network lacks. So the pause after one grows
// with the pool. Below 2,500 transactions it is shorter than the core's interval.
const (
	sharePausePerTx = 200 * time.Microsecond
	maxSharePause   = 4 * time.Second
)

// shareTxs offers the waiting transactions to the other orderers, unless it has done so recently.
func (m *bftMember) shareTxs(now time.Time) {
	if now.Before(m.shareAt) {
		return
	}
	count, _, _ := m.cfg.Pool.Pending()
	m.shareAt = now.Add(min(time.Duration(count)*sharePausePerTx, maxSharePause))
	m.cfg.ShareTxs()
}

// updateBodies fetches the blocks that the core wants, and drops all that it no longer needs.
func (m *bftMember) updateBodies(ctx context.Context) {
	wanted, height := m.core.Wanted(), m.tip.Height+1
	maps.DeleteFunc(m.proposed, func(id block.ID, b *block.Block) bool { return !m.core.Holds(id) && b != m.stored })
	maps.DeleteFunc(m.invalid, func(id block.ID, _ bool) bool { return !slices.Contains(wanted, id) })
	m.cancelChecks(func(id block.ID, _ check) bool { return !slices.Contains(wanted, id) })
	for _, id := range wanted {
		if _, running := m.checks[id]; running || m.invalid[id] {
			continue
		}
		stored := m.proposed[id]
		fetch := func(ctx context.Context) (*block.Block, error) {
			if stored != nil && stored.Height == height {
				return stored, nil
			}
			b, err := m.cfg.Fetch(ctx, height, id)
			if err == nil && b.Height != height {
				return nil, fmt.Errorf("block %s has height %d", id.Short(), b.Height)
			}
			return b, err
		}
		m.beginCheck(ctx, id, check{height: height}, fetch, m.cfg.Check)
	}
}

func (m *bftMember) bodyChecked(_ time.Time, c bodyResult) {
	switch {
	case !m.endCheck(c):
	case c.err != nil:
		m.invalid[c.id] = true
		proposer := m.core.Status().Leader
		if b := m.proposed[c.id]; b != nil { // from the log, and so perhaps of an earlier round
			proposer = b.Producer
		}
		m.logInvalid(m.tip.Height+1, proposer, c.err)
	default:
		m.proposed[c.id] = c.block.Block()
		m.core.Checked(c.block)
	}
}

func (m *bftMember) deadline() time.Time {
	return deadline.Earliest(m.core.Deadline(), m.marker.retryAt)
}

func (m *bftMember) watchesPool() bool   { return m.waitsForTxs }
func (m *bftMember) persisted(time.Time) { m.core.Persisted() }
func (m *bftMember) resign(time.Time)    { m.core.Resign() }

func (m *bftMember) receive(_ time.Time, msg message) {
	if msg.bft != nil { // otherwise the sender lacks the block that has ended Raft
		m.core.Receive(msg.from, msg.bft)
	}
}
