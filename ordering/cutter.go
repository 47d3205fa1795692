package ordering

import (
	"cmp"
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/ordering/cutting"
)

// The defaults of CutterConfig. If the network has a lower limit than a default, the limit is used instead.
// In a network whose rules can change, the limits cap other values too.
const (
	DefaultMaxTxs         = 2_000
	DefaultPreferredBytes = 1 << 20
	DefaultTimeout        = 300 * time.Millisecond
)

// CutterConfig configures when the orderer cuts a block, as BatchSize and BatchTimeout do in
// Fabric. The zero value is valid.
//
// If Timeout and Settle are both zero, an orderer cuts a block as soon as the network is ready for one: at once if it is idle, and
// with all that has arrived since the last block under load. Otherwise it follows a Cutter.
type CutterConfig struct {
	// MaxTxs is the number of pending transactions at which a block is cut at once, and the most
	// that a block has. If it is zero, a block is cut at DefaultMaxTxs, and blocks grow with a
	// backlog up to the network's limit.
	MaxTxs int
	// PreferredBytes is the total size of the pending transactions at which a block is cut at
	// once. It is also the maximum size of a block's body, unless the block has only one
	// transaction. If it is zero, a block is cut at DefaultPreferredBytes, and blocks grow with a
	// backlog up to AbsoluteBytes.
	PreferredBytes int
	// AbsoluteBytes is the maximum size of the body of a block with only one transaction. Zero
	// means the network's limit for a body.
	AbsoluteBytes int
	// Timeout is the maximum time from the arrival of the first transaction of a batch until the
	// block is cut. For a Cutter, zero means 300 ms. With the default of Settle, this results in five blocks a
	// second under a steady load. A shorter time-out would cause more overhead, since each block
	// costs every peer announcements and a synced write. A longer one would be a noticeable delay.
	Timeout time.Duration
	// Settle is the minimum time that a transaction must have been in the orderer's pool before a
	// block may include it. In this time gossip delivers the transaction to the other peers, so
	// that they already have the transaction when they receive the block. Transactions that arrived later are
	// left for the next batch. Zero means a third of Timeout, but at most 300 ms. The maximum is
	// half of Timeout, so that no transaction waits longer than Timeout. Negative means no minimum.
	Settle time.Duration
}

func (c CutterConfig) withDefaults(l block.Limits) CutterConfig {
	c.MaxTxs = cmp.Or(c.MaxTxs, min(DefaultMaxTxs, l.MaxBlockTxs))
	c.AbsoluteBytes = cmp.Or(c.AbsoluteBytes, l.MaxBodyBytes)
	c.PreferredBytes = cmp.Or(c.PreferredBytes, min(DefaultPreferredBytes, c.AbsoluteBytes))
	c.Timeout = cmp.Or(c.Timeout, DefaultTimeout)
	c.Settle = cmp.Or(c.Settle, cutting.TimedSettle(c.Timeout))
	return c
}

// clamped returns the configuration with defaults, and with all values within the given limits. This is necessary because a
// block may have changed the limits since the configuration was validated.
func (c CutterConfig) clamped(l block.Limits) CutterConfig {
	c = c.withDefaults(l)
	c.MaxTxs = min(c.MaxTxs, l.MaxBlockTxs)
	c.AbsoluteBytes = min(max(c.AbsoluteBytes, l.MaxTxBytes), l.MaxBodyBytes)
	c.PreferredBytes = min(c.PreferredBytes, c.AbsoluteBytes)
	return c
}

// validate returns an error if the configuration exceeds the network's limits. The configuration must be the result of
// withDefaults.
func (c CutterConfig) validate(l block.Limits) error {
	switch {
	case c.MaxTxs < 1 || c.MaxTxs > l.MaxBlockTxs:
		return fmt.Errorf("%d transactions a block: the network's limit allows 1 to %d", c.MaxTxs, l.MaxBlockTxs)
	case c.AbsoluteBytes < l.MaxTxBytes || c.AbsoluteBytes > l.MaxBodyBytes:
		return fmt.Errorf("absolute size %d: want at least %d bytes, the maximum size of a transaction, and at most %d, the network's limit", c.AbsoluteBytes, l.MaxTxBytes, l.MaxBodyBytes)
	case c.PreferredBytes < 1 || c.PreferredBytes > c.AbsoluteBytes:
		return fmt.Errorf("preferred size %d: want 1 to the absolute size, %d bytes", c.PreferredBytes, c.AbsoluteBytes)
	case c.Timeout < 0:
		return fmt.Errorf("timeout %v: want 0 or more", c.Timeout)
	case c.Settle > c.Timeout/2:
		return fmt.Errorf("settle %v: want at most %v, half of the timeout", c.Settle, c.Timeout/2)
	}
	return nil
}

// Cutter decides when to cut a block: when there are enough pending transactions, or when the
// oldest one has waited for CutterConfig.Timeout. It is not safe for concurrent use. It reads no
// clock: the time is an argument.
type Cutter struct {
	cfg    CutterConfig
	count  int       // number of settled transactions
	bytes  int       // total size of the settled transactions
	oldest time.Time // arrival of the oldest pending transaction; zero: no transaction is pending
}

// NewCutter returns a cutter. For zero fields of cfg it uses the defaults for a network whose genesis
// sets no limits.
func NewCutter(cfg CutterConfig) *Cutter {
	return &Cutter{cfg: cfg.withDefaults(block.Limits{
		MaxBodyBytes: genesis.DefaultMaxBodyBytes,
		MaxBlockTxs:  genesis.DefaultMaxBlockTxs,
	})}
}

// SetPending sets the state of the pool. The argument oldest is the arrival of the oldest pending
// transaction, or zero if no transaction is pending. The arguments count and bytes are the number and
// the total size of the settled transactions, which have been in the pool for at least
// CutterConfig.Settle.
func (c *Cutter) SetPending(oldest time.Time, count, bytes int) {
	c.oldest, c.count, c.bytes = oldest, count, bytes
}

// Deadline returns the latest time at which a block is cut. It returns zero if no transaction is
// pending.
func (c *Cutter) Deadline() time.Time {
	if c.oldest.IsZero() {
		return time.Time{}
	}
	return c.oldest.Add(c.cfg.Timeout)
}

// Cut reports whether to cut a block now. It also returns true if the clock was set back.
func (c *Cutter) Cut(now time.Time) bool {
	if c.oldest.IsZero() {
		return false
	}
	timedOut := !now.Before(c.Deadline())
	return c.cfg.isFull(c.count, c.bytes) || timedOut || c.cfg.clockSetBack(now, c.oldest)
}

// isFull reports whether transactions with the given number and total size fill a block.
func (c CutterConfig) isFull(count, bytes int) bool {
	return count >= c.MaxTxs || bytes >= c.PreferredBytes
}

// clockSetBack reports whether the oldest transaction seems to have arrived more than Timeout after now. A smaller difference
// is usual: a transaction may arrive between the reading of the clock and the reading of the pool.
func (c CutterConfig) clockSetBack(now, oldest time.Time) bool { return oldest.Sub(now) > c.Timeout }
