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
		return 0, fmt.Errorf("round timeout %v: want more than the block timeout, %v, or no leader could finish a block",
			setting, blockTimeout)
	}
	return setting, nil
}

// bftMember drives a bft.Core. The core also exists while the rules do not name this peer: its state then shows that
// the peer has not voted.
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
	return &bftMember{
		Replica: r,
		log:     log,
		first:   first,
		stored:  log.body,
		invalid: map[block.ID]bool{},
		history: roundHistory{loggedAt: map[block.PublicKey]time.Time{}},
	}
}

func (m *bftMember) close() error { return m.log.file.Close() }

// isMember reports whether the rules name this peer as one of several orderers of BFT.
func (m *bftMember) isMember() bool { return m.rules.BFT && m.takesPart(m.rules) }

// step tells the core about the ledger and the pool, lets it act, and gets the blocks that it asks for.
func (m *bftMember) step(ctx context.Context, now time.Time, state *chain.State) error {
	if m.cfg.Fetch == nil || m.cfg.CommittedAt == nil || m.cfg.ShareTxs == nil {
		return errors.New("the network orders by BFT, for which ReplicaConfig needs Fetch, CommittedAt and ShareTxs")
	}

	state, err := m.followLedger(now, state)
	if err != nil {
		return err
	}
	m.admit(now, state)

	var watched bft.Pending
	if m.isMember() {
		watched.ID, watched.Arrival = m.cfg.Pool.Watch(state.Tip.Height+1, m.backlog(now))
		m.core.SetOldest(m.cfg.Pool.OldestEligible(state.Tip.Height + 1))
	}
	m.core.SetPending(watched)
	if m.cfg.IsCongested != nil {
		m.core.SetCongested(m.cfg.IsCongested())
	}
	canCheck := m.cfg.CanCheck() == nil
	m.core.SetCanCheck(canCheck)

	// An unfit leader resigns only in round 0. If several did so in every round, the rounds would change without a pause.
	if m.core.Round() == 0 && m.core.Leads() {
		isUnfit := m.leaving || !m.cfg.MayLead() || !canCheck
		if isUnfit {
			m.core.Resign()
		}
	}

	m.advance(ctx, now)
	if err := m.proposeIfWanted(ctx, now, state); err != nil {
		return err
	}

	// A new transaction matters only if it starts the watch, or may go into a draft.
	watchesNothing := watched.Arrival.IsZero()
	m.waitsForTxs = m.isMember() && (watchesNothing || m.core.WantsDraft() || !m.core.WantsEarlyDraft().IsZero())

	if m.isMember() && m.core.HasBacklog() && !m.core.Leads() {
		m.drafter.gauge.noteBottleneck(now, cutting.AtTheLeader)
	}
	m.updateBodies(ctx)
	return m.answerIfFrozen()
}

// proposeIfWanted drafts and proposes a block, if the core wants one and it is time to cut one.
func (m *bftMember) proposeIfWanted(ctx context.Context, now time.Time, state *chain.State) error {
	m.drafter.setRules(state.Rules())
	m.drafter.maxBytes = m.core.BlockLimit(m.drafter.cutterConfig.PreferredBytes)

	decided := m.core.WantsEarlyDraft()
	if !decided.IsZero() && decided != m.failedOn {
		m.proposeEarly(ctx, now, state, m.proposed[decided])
		return nil
	}
	if !m.core.WantsDraft() {
		return nil
	}

	draft, err := m.nextDraft(ctx, now, state)
	if err != nil {
		return err
	}
	if b := draft.Block(); b != nil {
		m.proposed[b.ID()] = b
		m.core.Propose(draft)
		m.launch(ctx, now, b)
	}
	return nil
}

// launch sends a draft that the core has proposed.
func (m *bftMember) launch(ctx context.Context, now time.Time, b *block.Block) {
	m.drafted = b.Height
	m.spread(ctx, b)
	m.advance(ctx, now)
}

// followLedger calls follow, and returns the state with which that has succeeded. The ledger may have continued at a
// snapshot meanwhile, and then lacks the old tip. So an error counts only if the tip is still the same.
func (m *bftMember) followLedger(now time.Time, state *chain.State) (*chain.State, error) {
	for {
		err := m.follow(now, state)
		if err == nil {
			return state, nil
		}
		if m.cfg.State().Tip == state.Tip {
			return nil, err
		}
		state = m.cfg.State()
	}
}

// follow tells the core about the ledger's last block, and creates the core if there is none.
func (m *bftMember) follow(now time.Time, state *chain.State) (err error) {
	if m.core != nil && m.tip == state.Tip {
		return nil
	}

	// The tip's producer leads the next height.
	parent := bft.Parent{Tip: state.Tip}
	if m.takesPart(state.Rules()) && state.Tip.Height > 0 {
		h, err := m.cfg.Header(state.Tip.Height)
		if err != nil {
			return fmt.Errorf("reading the header at height %d: %w", state.Tip.Height, err)
		}
		parent.Producer = h.Producer
		parent.IsInterrupted = m.core != nil && !m.hasProduced(h.Producer, m.tip.Height+1, h.Height)
	}

	// Other rules begin another set, which ends the requests to freeze the last one.
	if rules := state.Rules(); rules != m.rules {
		m.start, err = m.startOfSet(state)
		if err != nil {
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

	// The next write and a freeze need the block from the log. The core gets it after a check, like any other block.
	if m.stored != nil && m.stored.Height <= m.tip.Height {
		m.stored = nil
	}
	if m.stored != nil {
		m.proposed[m.stored.ID()] = m.stored
	}
	return nil
}

// hasProduced reports whether the ledger shows that a key has produced all blocks from one height up to, but not
// including, another.
func (m *bftMember) hasProduced(key block.PublicKey, from, to uint64) bool {
	for height := from; height < to; height++ {
		if h, err := m.cfg.Header(height); err != nil || h.Producer != key {
			return false
		}
	}
	return true
}

func (m *bftMember) coreConfig() bft.Config {
	key := m.cfg.Key
	network := m.rules.Network
	return bft.Config{
		Self:    key.Public(),
		Timeout: m.cfg.RoundTimeout,
		Verify:  voteVerifier(network),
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

// persist begins to write a state. Run receives the result.
func (m *bftMember) persist(state bft.State) {
	// Run owns these fields, and may change them during the write.
	body := m.proposed[state.Body()]
	isMember := m.isMember()
	network := m.rules.Network

	m.tasks.Go(func() {
		// Let the goroutines that send the last votes go first: a thread keeps its queue for a while when it syncs.
		runtime.Gosched()

		// From the first write on, the log shows what the key has voted. The witness has to go before a vote leaves.
		isFirst := m.log.state.Height == 0
		err := m.log.save(state, body)
		if err == nil && isFirst {
			err = m.markUsed()
		}

		// A peer that does not order can continue without a log: it has to write again before it votes.
		if err != nil && isFirst && !isMember {
			err = errors.Join(err, m.close())
			m.cfg.Logger.Info("cannot save that this peer has signed nothing", "err", err)
			m.log = newVoteLog(m.cfg.Log, network)
			err = nil
		}
		m.saved <- err
	})
}

// A comparison of pools costs processor time for each waiting transaction, which an overloaded network lacks. So the
// pause after one grows with the pool. Below 2,500 transactions it is shorter than the core's interval.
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
	wanted := m.core.Wanted()
	height := m.tip.Height + 1

	maps.DeleteFunc(m.proposed, func(id block.ID, b *block.Block) bool { return !m.core.Holds(id) && b != m.stored })
	maps.DeleteFunc(m.invalid, func(id block.ID, _ bool) bool { return !slices.Contains(wanted, id) })
	m.cancelChecks(func(id block.ID, _ check) bool { return !slices.Contains(wanted, id) })

	for _, id := range wanted {
		if _, running := m.checks[id]; running || m.invalid[id] {
			continue
		}

		// After a restart the block may be in the log, and need only the check.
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

// bodyChecked handles the result of a check that updateBodies has begun.
func (m *bftMember) bodyChecked(_ time.Time, c bodyResult) {
	isStillWanted := m.endCheck(c)
	if !isStillWanted {
		return
	}

	if c.err != nil {
		m.invalid[c.id] = true
		proposer := m.core.Status().Leader
		if b := m.proposed[c.id]; b != nil { // from the log, and so perhaps of an earlier round
			proposer = b.Producer
		}
		m.logInvalid(m.tip.Height+1, proposer, c.err)
		return
	}

	m.proposed[c.id] = c.block.Block()
	m.core.Checked(c.block)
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
