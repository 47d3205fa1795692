package outcomes

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/internal/app/divergence"
)

// judgeInterval is the time between two looks at the claims and at the replica.
const judgeInterval = 250 * time.Millisecond

// JudgeConfig configures a judge.
type JudgeConfig struct {
	Replica
	Self      block.PublicKey
	Collector *Collector
	Dir       string // of the results; "": none
	// Claims returns the last comparison of the members' claims.
	Claims func() divergence.Verdict
	Logger *slog.Logger
}

// Judge convicts a replica that a quorum of the orderers contradicts, and acquits it after a repair. It counts only direct
// answers, since old signatures could convict a network that has been repaired.
type Judge struct {
	cfg JudgeConfig

	conviction  atomic.Pointer[Conviction]
	uncertified atomic.Pointer[NoQuorumError]
	suspected   atomic.Uint64 // the height of a block whose certificate a client's request has found to differ; 0: none

	// Run owns these.
	inquiry     divergence.Inquiry
	cuts        uint64      // of the results, when the inquiry began
	onDisk      *Conviction // what the file has
	cannotStore bool
	warnedAt    time.Time
}

// NewJudge returns a judge, with the conviction of an earlier run.
func NewJudge(cfg JudgeConfig) (_ *Judge, err error) {
	j := &Judge{cfg: cfg}
	if cfg.Dir != "" {
		j.onDisk, err = ReadConviction(cfg.Dir, cfg.Ledger.State().Rules().Network)
		j.conviction.Store(j.onDisk)
	}
	return j, err
}

// Conviction returns the certificate that contradicts the replica, or nil.
func (j *Judge) Conviction() *Conviction { return j.conviction.Load() }

// Uncertified describes a disputed block on which no quorum agrees, or is nil.
func (j *Judge) Uncertified() *NoQuorumError { return j.uncertified.Load() }

// suspect has a block examined that the claims may no longer cover.
func (j *Judge) suspect(height uint64) { j.suspected.Store(height) }

// Run judges until ctx is done.
func (j *Judge) Run(ctx context.Context) error {
	for sleep(ctx, judgeInterval) {
		if cuts := j.cfg.Results.Cuts(); cuts != j.cuts {
			j.cuts = cuts
			j.inquiry = divergence.Inquiry{}
		}

		c := j.Conviction()
		if c == nil {
			c = j.investigate(ctx)
		} else if j.isOver(ctx, c) {
			c = nil
			j.inquiry = divergence.Inquiry{}
		}

		j.store(c) // first, so that a crash undoes no verdict that was reported
		j.conviction.Store(c)
	}
	return nil
}

// investigate examines the disputed blocks if a round is due. It returns a conviction, or nil.
func (j *Judge) investigate(ctx context.Context) *Conviction {
	dispute := j.cfg.Claims().Dispute
	if dispute == (divergence.Dispute{}) && j.suspected.Load() == 0 {
		j.uncertified.Store(nil)
		return nil
	}
	if !j.inquiry.IsDue(time.Now()) {
		return nil
	}

	j.inquiry.Begin(dispute)
	height := j.suspected.Swap(0)
	if height == 0 {
		height = j.inquiry.Next()
	}
	conviction, uncertified := j.examineFrom(ctx, height)
	j.inquiry.End(time.Now())

	j.report(uncertified)
	return conviction
}

// examineFrom examines a block, and then the rest of the round. Without a conviction, it returns the last block that had no quorum.
func (j *Judge) examineFrom(ctx context.Context, height uint64) (_ *Conviction, uncertified *NoQuorumError) {
	for ; height > 0 && ctx.Err() == nil; height = j.inquiry.Next() {
		own, t := j.compare(ctx, height)
		if t == nil {
			continue
		}

		best, hasQuorum := t.leading()
		switch {
		case !hasQuorum:
			j.inquiry.Uncertified()
			uncertified = t.shortfall()
		case own.matches(best.outcome):
			j.inquiry.Confirmed(height)
		case divergence.CanConvict(t.rules.Threshold):
			if h, err := j.cfg.Ledger.Header(height); err == nil { // otherwise the block was pruned meanwhile
				return &Conviction{best.outcome, best.signatures, h.TimeNano}, nil
			}
		}
	}
	return nil, uncertified
}

// compare returns the replica's outcome of a block, and the orderers' answers. Both are nil if the replica has no outcome, or
// if its results or the rules have changed meanwhile.
func (j *Judge) compare(ctx context.Context, height uint64) (*stored, *tally) {
	cuts := j.cfg.Results.Cuts()
	own, _ := j.cfg.storedAt(height) // whoever asks for its results gets the error
	if own == nil {
		return nil, nil
	}

	rules := j.cfg.Ledger.State().Rules()
	t := j.cfg.Collector.poll(ctx, question{rules, height, own.State.Block})

	isOutdated := cuts != j.cfg.Results.Cuts() || rules.Number != j.cfg.Ledger.State().Rules().Number
	if isOutdated || ctx.Err() != nil {
		return nil, nil
	}
	return own, t
}

// isOver reports whether a conviction has ended.
func (j *Judge) isOver(ctx context.Context, c *Conviction) bool {
	if j.isAbandoned(c) {
		return true
	}

	height := c.Outcome.State.Height
	reached := j.cfg.App.Status().Height
	if reached < height || !j.inquiry.IsDue(time.Now()) {
		return false
	}
	defer func() { j.inquiry.End(time.Now()) }()

	own, err := j.cfg.storedAt(height)
	switch {
	case err != nil: // a damaged record is not gone
		return false
	case own == nil: // a later state has replaced it
		return j.cfg.Claims().Confirmed >= height || j.isConfirmed(ctx, reached)
	}
	return own.matches(c.Outcome) || j.isConfirmed(ctx, height)
}

// isAbandoned reports whether a recovery has abandoned the block of a conviction.
func (j *Judge) isAbandoned(c *Conviction) bool {
	height := c.Outcome.State.Height
	if tip := j.cfg.Ledger.Tip(); tip.Height <= height {
		return c.isAbandonedBy(tip)
	}
	h, err := j.cfg.Ledger.Header(height)
	return err == nil && c.isAbandonedBy(h.Header.Tip())
}

// isConfirmed asks whether a quorum has the replica's outcome of a block.
func (j *Judge) isConfirmed(ctx context.Context, height uint64) bool {
	own, t := j.compare(ctx, height)
	return t != nil && t.confirms(own, j.cfg.Self)
}

// report publishes the block without a quorum that a round has found, if any.
func (j *Judge) report(uncertified *NoQuorumError) {
	before := j.uncertified.Swap(uncertified)
	isNew := uncertified != nil && before == nil
	if isNew && time.Since(j.warnedAt) > time.Minute {
		j.warnedAt = time.Now()
		j.cfg.Logger.Warn("the orderers cannot certify a block", "err", uncertified,
			"remedy", "keep all states, and check that the orderers run the same deterministic application")
	}
}

// store brings the file up to date. After a failure, the next call tries again.
func (j *Judge) store(c *Conviction) {
	if c == j.onDisk || j.cfg.Dir == "" {
		return
	}

	err := writeConviction(j.cfg.Dir, c)
	if err == nil {
		j.onDisk = c
	} else if !j.cannotStore {
		j.cfg.Logger.Error("cannot store whether the application has diverged", "err", err)
	}
	j.cannotStore = err != nil
}
