// Package schedule plays a plan in the worlds that have a clock: the packet world has the clock of a
// synctest bubble, and processes have the system's. The schedule decides when each event is due, when
// the traffic is counted, and when the run is over. The world carries out the events.
//
// This package is for people who test networks or study gossip protocols.
//
//	scenario.Plan ──▶ Schedule.Run ── Apply, Load, Settled, Traffic ──▶ World
//	                     ▲    │                                           │
//	                     │    └──▶ outcome.Recorder ◀── accepted blocks ──┤
//	                     └─────── Calls: a peer has ended ────────────────┘
//
// A run:
//
//   - Time zero is when all initial peers are connected.
//   - Traffic counts from just before the first block, or transaction, until SettleTime after the
//     network has settled. If the network is disturbed after that, the traffic is counted again. In a
//     run without blocks it counts from time zero.
//   - The run is over when all events have been applied, the network has settled, and its traffic
//     is counted; or when the plan's time is up.
//
// The event world has its own schedule: a heap of events.
package schedule

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
	"grapevine/testnet/traffic"
)

// SettleTime is how long traffic counts after the network has settled.
const SettleTime = time.Second

// World is a connected network. Its methods are called by the goroutine that runs the schedule;
// Load has a goroutine of its own.
type World interface {
	// Apply carries out an event of the plan.
	Apply(ctx context.Context, e scenario.Event) error
	// Leader returns the orderer that makes the blocks now. If the orderers have no leader, it returns one that runs.
	Leader(ctx context.Context) (int, error)
	// Load submits the plan's transactions, and returns when all are answered.
	Load(ctx context.Context) error
	// Settled says whether every reachable peer has the last block, and no transaction is pending.
	Settled(ctx context.Context) bool
	// Traffic returns each peer's traffic so far, over all its restarts.
	Traffic(ctx context.Context) ([]outcome.Traffic, error)
}

// Schedule is a run.
type Schedule struct {
	Plan     *scenario.Plan // Run sets the peers of its faults of the leader
	World    World
	Recorder *outcome.Recorder
	Calls    chan func() error // functions from other goroutines, which the schedule's goroutine calls
	Poll     time.Duration     // how often Settled is called
	Lead     time.Duration     // how long before the first block traffic begins to count
	Progress func(float64)     // called with the share done, 0…1; may be nil

	began    time.Time
	out      *outcome.Outcome
	events   []scenario.Event  // not applied yet
	loading  bool              // Load has not returned
	load     sync.WaitGroup    // ends with the goroutine of Load
	settled  bool              // the result of the last call of Settled
	counting bool              // the counting of traffic has begun
	counted  bool              // the network was not disturbed since the last count
	countAt  time.Duration     // when the next count is due, unless counted
	from, to []outcome.Traffic // the traffic when the counting began, and at the last count
}

// Began returns the wall-clock time of time zero.
func (s *Schedule) Began() time.Time { return s.began }

// Now returns the time since time zero.
func (s *Schedule) Now() time.Duration { return time.Since(s.began) }

// Run applies every event when it is due, beginning now, and fills in the outcome: times, traffic,
// and when peers were down. It returns when the run is over, or with the first error.
func (s *Schedule) Run(ctx context.Context, out *outcome.Outcome) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.began, s.out, s.events, s.settled, s.counted = time.Now(), out, s.Plan.Events, true, true
	s.Recorder.Begin(s.Plan, out, s.began)
	timer, poll := time.NewTimer(0), time.NewTicker(s.Poll)
	defer timer.Stop()
	defer poll.Stop()
	for !s.done(ctx) {
		timer.Reset(s.next() - s.Now())
		var err error
		select {
		case <-ctx.Done():
			err = context.Cause(ctx)
		case do := <-s.Calls:
			err = do()
		case <-poll.C:
			settled := s.World.Settled(ctx)
			if !settled || !s.settled { // the settle time begins with the first poll that finds the network settled
				s.unsettle()
			}
			s.settled = settled
		case <-timer.C:
			err = s.due(ctx)
		}
		if err != nil {
			return err
		}
		if s.Progress != nil {
			s.Progress(min(1, float64(s.Now())/float64(s.Plan.Quiet()+SettleTime)))
		}
	}
	if s.to == nil || !s.counted {
		if err := s.count(ctx); err != nil {
			return err
		}
	}
	s.Recorder.End()
	s.out.End = s.Now()
	for i := range s.from {
		s.out.Peers[i].SetTraffic(s.to[i].Since(s.from[i]))
	}
	return nil
}

// Wait waits until Load has returned. The end of Run cancels Load.
func (s *Schedule) Wait() { s.load.Wait() }

// unsettle records that the network is disturbed, and schedules the next count.
func (s *Schedule) unsettle() { s.counted, s.countAt = false, s.Now()+SettleTime }

// count records the traffic so far.
func (s *Schedule) count(ctx context.Context) (err error) {
	s.counted = true
	s.to, err = s.World.Traffic(ctx)
	return err
}

// next returns when the next event or count is due.
func (s *Schedule) next() time.Duration {
	next := s.Plan.End()
	if len(s.events) > 0 {
		next = min(next, s.events[0].At)
	}
	if !s.counting {
		next = min(next, s.countingStart())
	}
	if !s.counted {
		next = min(next, s.countAt)
	}
	return next
}

// countingStart returns when the counting of traffic begins.
func (s *Schedule) countingStart() time.Duration {
	if s.Plan.Load.TxRate > 0 {
		return max(0, s.Plan.Load.First.D()-s.Lead)
	}
	if i := slices.IndexFunc(s.Plan.Events, func(e scenario.Event) bool { return e.Kind == scenario.Propose }); i >= 0 {
		return max(0, s.Plan.Events[i].At-s.Lead)
	}
	return 0
}

// due applies the events that are due, and counts the traffic if that is due.
func (s *Schedule) due(ctx context.Context) (err error) {
	if !s.counted && s.Now() >= s.countAt {
		if err := s.count(ctx); err != nil {
			return err
		}
		if now := time.Now(); s.Recorder.Traffic != nil && !s.Recorder.Incomplete(now) {
			s.Recorder.Idle(now, s.to)
		}
	}
	if !s.counting && s.Now() >= s.countingStart() {
		if s.from, err = s.World.Traffic(ctx); err != nil {
			return err
		}
		s.counting, s.loading = true, true
		s.load.Go(func() {
			err := s.World.Load(ctx)
			s.Calls <- func() error {
				s.loading = false
				return err
			}
		})
	}
	for len(s.events) > 0 && s.Now() >= s.events[0].At {
		if err := s.findLeader(ctx, s.events[0]); err != nil {
			return err
		}
		e := s.events[0]
		s.events = s.events[1:]
		if err := s.apply(ctx, e); err != nil {
			return err
		}
	}
	return nil
}

// findLeader sets the peer of a fault of the leader, if the event begins such a fault.
func (s *Schedule) findLeader(ctx context.Context, e scenario.Event) error {
	if !s.Plan.NeedsLeader(e) {
		return nil
	}
	leader, err := s.World.Leader(ctx)
	if err != nil {
		return fmt.Errorf("finding the leader for fault[%d]: %w", e.Fault, err)
	}
	s.Plan.SetLeader(e.Fault, leader)
	s.out.SetLeader(e.Fault, leader)
	return nil
}

// apply makes the world carry out an event, and records its effects in the outcome.
func (s *Schedule) apply(ctx context.Context, e scenario.Event) error {
	if e.Ends() {
		s.out.Healed = e.At
	}
	switch e.Kind {
	case scenario.Propose:
		s.unsettle()
	case scenario.Start:
		for _, i := range e.Peers {
			s.out.Peers[i].Up(s.Now())
		}
	}
	err := s.World.Apply(ctx, e)
	if e.Kind == scenario.Kill {
		for _, i := range e.Peers {
			s.out.Peers[i].Down(s.Now())
		}
	}
	return err
}

// done says whether the run is over. It checks the most expensive condition last.
func (s *Schedule) done(ctx context.Context) bool {
	if s.Now() >= s.Plan.End() {
		return true
	}
	return s.counting && !s.loading && s.counted && len(s.events) == 0 && s.World.Settled(ctx)
}

// Transactions returns the signed transactions of a planned block.
func Transactions(p *scenario.Plan, number int, by traffic.Signer) []*block.Tx {
	return by.Batch(p.TxCount(number), int(p.Load.TxSize), p.Random("payload", uint64(number)))
}
