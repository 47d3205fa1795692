package spread

import (
	"cmp"
	"slices"
	"time"

	"grapevine/dissemination/deadline"
)

// watchDeadline makes Deadline and Tick look at a block. They are called for each message, and most kept blocks are complete and idle.
func (s *Spreader) watchDeadline(b *entry) {
	if !slices.Contains(s.timed, b) {
		i, _ := slices.BinarySearchFunc(s.timed, b.block.Height, func(b *entry, h uint64) int { return cmp.Compare(b.block.Height, h) })
		s.timed = slices.Insert(s.timed, i, b)
	}
}

// unwatchIdle ends watchDeadline for complete blocks without a deadline. Only a neighbour's request or report gives them another one.
func (s *Spreader) unwatchIdle() {
	s.timed = slices.DeleteFunc(s.timed, func(b *entry) bool { return b.body.complete && b.deadline().IsZero() })
}

// Deadline returns when Tick is due next; zero means never.
func (s *Spreader) Deadline() (at time.Time) {
	at = s.pacerDeadline()
	for _, f := range s.forests {
		at = deadline.Earliest(at, f.advertiseAt, f.growAt, f.refreshAt, f.confirmAt, f.improveAt, f.handoverAt)
	}
	for _, b := range s.timed {
		at = deadline.Earliest(at, b.deadline())
	}
	return at
}

// Tick handles the deadlines that have passed.
func (s *Spreader) Tick(now time.Time) {
	s.retrySilentRelays(now)
	for _, f := range s.forests {
		s.tickForest(now, f)
	}
	s.sendQueued(now)
	for _, b := range slices.Clone(s.timed) {
		if deadline.Due(b.deadline(), now) {
			s.tickBlock(now, b)
		}
	}
	s.unwatchIdle()
}

// tickForest handles the deadlines of one forest that have passed.
func (s *Spreader) tickForest(now time.Time, f *forest) {
	if deadline.Due(f.handoverAt, now) {
		s.endHandovers(now, f)
	}
	if deadline.Due(f.confirmAt, now) {
		s.confirmParents(now, f)
	}
	if deadline.Due(f.growAt, now) {
		s.growTrees(now, f)
	}
	if deadline.Due(f.improveAt, now) {
		s.improveTrees(now, f)
	}
	if deadline.Due(f.advertiseAt, now) || deadline.Due(f.refreshAt, now) {
		s.advertiseStripes(now, f)
	}
}

// tickBlock handles the deadlines of one block that have passed.
func (s *Spreader) tickBlock(now time.Time, b *entry) {
	if b.source != nil && deadline.Due(b.source.reviewAt, now) {
		s.sendMore(now, b)
	}
	if deadline.Due(b.repair.announceAt, now) {
		s.sendAllAvailable(b)
	}
	s.expirePending(now, b)
	s.expireRequests(now, b)
	s.rescueIfSlow(now, b)
	if deadline.Due(b.retry.checkAt, now) {
		b.retry.checkAt = time.Time{}
		s.proceed(now, b)
	}
}
