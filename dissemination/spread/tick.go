package spread

import (
	"slices"
	"time"

	"grapevine/dissemination/deadline"
)

// Deadline returns when Tick is due next; zero means never.
func (s *Spreader) Deadline() (at time.Time) {
	at = s.pacer.deadline()
	for _, f := range s.activeForests() {
		at = deadline.Earliest(at, f.advertiseAt, f.growAt, f.refreshAt, f.confirmAt, f.improveAt, f.handoverAt)
	}
	for _, b := range s.timed {
		at = deadline.Earliest(at, b.deadline())
	}
	return at
}

// Tick handles the deadlines that have passed.
func (s *Spreader) Tick(now time.Time) {
	s.pacer.retrySilentRelays(now)
	for _, f := range s.activeForests() {
		f.tick(now)
	}
	s.pacer.sendQueued(now)
	for _, b := range slices.Clone(s.timed) {
		if deadline.Due(b.deadline(), now) {
			s.tickBlock(now, b)
		}
	}
	s.unwatchIdle()
}

// activeForests returns the forests whose deadlines count. A full mesh needs no trees, but their deadlines stay pending: the network may
// grow, or be larger than this peer knows yet, and nothing else would schedule that work again.
func (s *Spreader) activeForests() []*forest {
	if s.fullMesh() {
		return nil
	}
	return s.forests
}

// tick handles the deadlines of one forest that have passed.
func (f *forest) tick(now time.Time) {
	if deadline.Due(f.handoverAt, now) {
		f.endHandovers(now)
	}
	if deadline.Due(f.confirmAt, now) {
		f.confirmParents(now)
	}
	if deadline.Due(f.growAt, now) {
		f.growTrees(now)
	}
	if deadline.Due(f.improveAt, now) {
		f.improveTrees(now)
	}
	if deadline.Due(f.advertiseAt, now) || deadline.Due(f.refreshAt, now) {
		f.advertiseStripes(now)
	}
}

// tickBlock handles the deadlines of one block that have passed.
func (s *Spreader) tickBlock(now time.Time, b *entry) {
	if b.source != nil && deadline.Due(b.source.reviewAt, now) {
		s.sender.sendMore(now, b)
	}
	if deadline.Due(b.repair.announceAt, now) {
		s.sendAllAvailable(b)
	}
	s.expirePending(now, b)
	s.requester.expireRequests(now, b)
	s.requester.rescueIfSlow(now, b)
	if deadline.Due(b.retry.checkAt, now) {
		b.retry.checkAt = time.Time{}
		s.requester.proceed(now, b)
	}
}
