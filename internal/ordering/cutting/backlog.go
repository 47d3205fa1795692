package cutting

import (
	"slices"
	"time"
)

// The work that a block causes a peer is counted in transactions, with at least blockWork and at most maxBacklog for a block.
const (
	// maxBacklog is the most work that most peers may have left when a block is cut: a full block by default. So they have the next block
	// when they finish one, and no block waits behind more than one other.
	maxBacklog = 2000
	// blockWork keeps most peers within 20 blocks, which is less than the distance at which they begin to catch up.
	blockWork = maxBacklog / 20
	// bytesPerTx is the size that counts as one transaction, in blocks with large ones.
	bytesPerTx = (1<<20 + maxBacklog - 1) / maxBacklog
	// maxTracked bounds the memory for blocks. So many are an excessive backlog, however small they are.
	maxTracked = 256
)

const (
	// maxSoloHold is how long after its last block a single orderer waits for peers at most.
	// No quorum slows it down, so with MaxDelay it would outrun peers on slow links.
	maxSoloHold = time.Second
	// minPollInterval is more than the 20 ms for which peers of d6b3c6d ignore a second poll.
	minPollInterval = 25 * time.Millisecond
)

// maxHold returns how long after the last block the orderer stops waiting for peers.
func maxHold(n Network) time.Duration {
	if n.Sealed {
		return MaxDelay
	}
	return maxSoloHold
}

// backlog holds this orderer's blocks that most peers have not confirmed.
type backlog struct {
	blocks   []sentBlock // ascending by height
	unpolled int         // work of the blocks since the last poll
	polledAt time.Time
}

type sentBlock struct {
	at     time.Time
	height uint64
	work   int
}

func (b *backlog) add(now time.Time, height uint64, txs, bytes int) {
	b.blocks = slices.DeleteFunc(b.blocks, func(x sentBlock) bool { return x.height >= height }) // proposals that were not decided
	if len(b.blocks) == maxTracked {
		b.blocks = slices.Delete(b.blocks, maxTracked-1, maxTracked)
	}
	work := min(max(txs, bytes/bytesPerTx, blockWork), maxBacklog)
	b.blocks, b.unpolled = append(b.blocks, sentBlock{now, height, work}), b.unpolled+work
}

// isExcessive drops the confirmed blocks, and reports whether the others are too much. Blocks do not count before
// a peer could have confirmed them: otherwise long links would limit the throughput.
func (b *backlog) isExcessive(now time.Time, n Network) bool {
	b.blocks = slices.DeleteFunc(b.blocks, func(x sentBlock) bool { return x.height <= n.Confirmed || n.Neighbours == 0 })

	confirmation := max(n.RoundTrip, n.sealTime())

	work := 0
	for _, x := range b.blocks {
		if now.Sub(x.at) >= confirmation {
			work += x.work
		}
	}
	return work > maxBacklog
}

// takePoll reports whether to ask the neighbours for their heights now: while a block waits for them, and early enough that none has to.
func (b *backlog) takePoll(now time.Time, n Network, isHeld bool) bool {
	isNeeded := isHeld || b.unpolled >= maxBacklog/3
	if n.Neighbours == 0 || now.Before(b.nextPoll(n)) || !isNeeded {
		return false
	}
	b.unpolled, b.polledAt = 0, now
	return true
}

// nextPoll returns the earliest time of the next poll.
func (b *backlog) nextPoll(n Network) time.Time {
	return b.polledAt.Add(max(minPollInterval, n.RoundTrip/2, time.Duration(n.Neighbours)*2*perNeighbour))
}
