// Package backlog decides when peers refuse new payloads, because the orderers' applications have too much work waiting.
//
// This package is for contributors.
//
// Each orderer estimates how long its application needs for its ledger and its pool. While that exceeds Limit, it
// publishes a report, which is the height that it has executed. All peers refuse payloads while more than half of the
// orderers report. Ordering itself never waits.
//
// The measure is the remaining work, and not the age of the oldest block. That age falls only when the last block is
// done, so the applications would be idle until the news had reached the clients.
//
// A report comes seconds after a burst. So each orderer also publishes an allowance: how many transactions its application
// has shown to execute within Limit. A peer accepts one allowance at once, and another within each Limit.
//
// Both are claims. A minority can neither slow the intake, nor lower the height that Overloaded returns.
package backlog

import (
	"slices"
	"strconv"
	"time"
)

const (
	// Limit is the work above which an orderer reports. It outlasts the withdrawal of a report, which takes up to a
	// second, and the ordering of the next transactions.
	Limit = 3 * time.Second
	// minBusy is how long an application must have executed without catching up. One slow write is no overload.
	minBusy = 2 * time.Second
	// span is the least time of execution over which the cost of a transaction is averaged.
	span = time.Second
)

// Meter measures what a transaction costs an application that is behind the ledger. The zero value is ready for use.
type Meter struct {
	begun   time.Time     // of the running block; zero: there is none
	size    int           // of the running block, in transactions
	planned time.Duration // for the running block, by cost
	busy    time.Duration // of all finished blocks
	cost    time.Duration // of a transaction in the last complete span

	// Of the current span:
	took time.Duration // without the running block
	txs  int           // with the running block

	speed speed // of all blocks, also those of a quiet time
}

// Allowance returns about how many transactions the application has shown to execute within Limit.
func (m *Meter) Allowance() int { return max(m.speed.allowance, MinAllowance) }

// Begun records that the application has got a block.
func (m *Meter) Begun(now time.Time, txs int) {
	m.begun = now
	m.size = txs
	m.planned = time.Duration(txs) * m.cost
	m.txs += max(txs, 1)
}

// Committed records the end of that block, and whether it was the ledger's last.
func (m *Meter) Committed(now time.Time, hasCaughtUp bool) {
	elapsed := now.Sub(m.begun)
	m.speed.executed(m.size, elapsed)

	if hasCaughtUp && elapsed < minBusy { // the small blocks of a quiet time say nothing about the cost under load
		*m = Meter{speed: m.speed}
		return
	}

	m.begun = time.Time{}
	m.busy += elapsed
	m.took += elapsed

	if m.took >= span {
		m.cost = m.took / time.Duration(m.txs)
		m.took, m.txs = 0, 0
	}
}

// Capacity returns how many uncommitted transactions are within Limit, if that is known. It is at least 1, since fewer
// submissions do not help an application that hangs in a single transaction.
//
// If the network's blocks have a longer interval, that is the limit: one block has to keep the application busy until the next.
func (m *Meter) Capacity(now time.Time, interval time.Duration) (txs int64, isKnown bool) {
	limit := max(Limit, interval)
	var elapsed time.Duration
	if !m.begun.IsZero() {
		elapsed = now.Sub(m.begun)
	}
	if m.busy+elapsed < minBusy {
		return 0, false
	}

	// While the running block keeps to its plan, the part that is done makes room.
	cost := max(m.cost, 1)
	if m.cost > 0 && elapsed <= m.planned+span {
		return max(int64((limit+elapsed)/cost), 1), true
	}

	// Otherwise it shows a lower bound of the cost, and nothing says how much of it is done.
	if took := m.took + elapsed; took >= span {
		cost = max(cost, took/time.Duration(m.txs))
	}
	return max(int64(limit/cost), 1), true
}

// Report returns the report of an overloaded orderer whose application has committed a height.
func Report(height uint64) string { return strconv.FormatUint(height, 10) }

// Overloaded reports whether most orderers are overloaded, and returns a height that most of them have not passed. It takes
// a report for each orderer, which is "" for one that has none or is down.
func Overloaded(reports []string) (executed uint64, isOverloaded bool) {
	var heights []uint64
	for _, report := range reports {
		if height, err := strconv.ParseUint(report, 10, 64); err == nil {
			heights = append(heights, height)
		}
	}

	majority := len(reports)/2 + 1
	if len(heights) < majority {
		return 0, false
	}
	slices.Sort(heights)
	return heights[majority-1], true
}
