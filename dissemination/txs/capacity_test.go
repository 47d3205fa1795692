package txs

import (
	"testing"
	"time"
)

// capacity simulates nodes that accept transactions, and an orderer with a limited capacity that commits transactions
// in order of arrival. Nodes receive each block with a delay.
type capacity struct {
	nodes     []*Throttle
	bytes     float64       // capacity of the orderer, in bytes a second
	delay     time.Duration // from the creation of a block until the nodes receive it
	queue     []submission
	blocks    []simulatedBlock // on their way to the nodes
	pending   []int            // bytes in flight, by node
	committed []uint64         // bytes committed, by node
}

// submission is a transaction that a node has accepted.
type submission struct {
	node int
	at   time.Time
}

type simulatedBlock struct {
	createdAt time.Time
	list      []submission
}

const (
	submissionBytes = 5000
	blockEvery      = 100 * time.Millisecond
)

// run submits transactions to all nodes equally, at a total rate of offered bytes a second, and drops refused
// transactions. It returns the end of the run, and the queueing delay of the last block's transactions.
func (c *capacity) run(now time.Time, offered float64, duration time.Duration) (time.Time, time.Duration) {
	var last time.Duration
	budget, due := 0.0, make([]float64, len(c.nodes))
	for end := now.Add(duration); now.Before(end); now = now.Add(blockEvery) {
		for i, n := range c.nodes {
			for due[i] += offered / float64(len(c.nodes)) * blockEvery.Seconds(); due[i] >= submissionBytes; due[i] -= submissionBytes {
				if n.Fits(now, submissionBytes, c.pending[i]) {
					c.pending[i] += submissionBytes
					c.queue = append(c.queue, submission{i, now})
				}
			}
		}
		budget = min(budget+c.bytes*blockEvery.Seconds(), c.bytes*blockEvery.Seconds()+submissionBytes)
		take := min(int(budget/submissionBytes), len(c.queue))
		budget -= float64(take * submissionBytes)
		c.blocks = append(c.blocks, simulatedBlock{now, c.queue[:take]})
		c.queue = c.queue[take:]
		if now.Sub(c.blocks[0].createdAt) < c.delay {
			continue
		}
		b := c.blocks[0]
		c.blocks = c.blocks[1:]
		var waited time.Duration
		for _, r := range b.list {
			c.pending[r.node] -= submissionBytes
			c.committed[r.node] += submissionBytes
			waited += now.Sub(r.at)
		}
		if len(b.list) == 0 {
			continue
		}
		waited /= time.Duration(len(b.list))
		last = waited - now.Sub(b.createdAt)
		for i, n := range c.nodes {
			n.Committed(now, c.committed[i], waited)
			n.Queued(now, last-blockEvery, now.Sub(b.createdAt)+blockEvery)
		}
	}
	return now, last
}

// A network whose clients submit several times its capacity commits transactions at nearly its full capacity, without
// long queues, and gives every node a fair share. This also holds if blocks reach the nodes late.
func TestOverloadedNetworkKeepsItsCapacity(t *testing.T) {
	for _, delay := range []time.Duration{100 * time.Millisecond, 800 * time.Millisecond} {
		for _, times := range []float64{1.2, 1.5, 2, 4} {
			c := &capacity{bytes: 2 << 20, delay: delay, pending: make([]int, 4), committed: make([]uint64, 4)}
			now := at(0)
			for range c.pending {
				c.nodes = append(c.nodes, NewThrottle(now))
			}
			now, _ = c.run(now, times*c.bytes, 10*time.Second)
			before := append([]uint64(nil), c.committed...)
			const duration = 2 * time.Minute
			_, queueing := c.run(now, times*c.bytes, duration)
			total, lowest := 0.0, c.bytes*duration.Seconds()
			for i, d := range c.committed {
				total, lowest = total+float64(d-before[i]), min(lowest, float64(d-before[i]))
			}
			t.Logf("delay %v, load %v times the capacity: %.2f of the capacity is used, the lowest node has %.2f of its fair share, the queueing delay is %v", delay, times, total/c.bytes/duration.Seconds(), lowest/total*4, queueing)
			if total < 0.95*c.bytes*duration.Seconds() || lowest < 0.8*total/4 || queueing > 2*maxQueueing {
				t.Error("want 95 % of the capacity, 80 % of the fair share, and at most twice maxQueueing")
			}
		}
	}
}
