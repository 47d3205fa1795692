package exchange

import (
	"context"
	"sync"

	"grapevine/block"
)

// places is a semaphore for each member. It keeps nothing about a member that neither has a place nor waits for one.
type places struct {
	each int

	mu       sync.Mutex
	byMember map[block.PublicKey]*semaphore
}

type semaphore struct {
	taken chan struct{}
	users int // guarded by places.mu; those who wait are included
}

// take waits for one of a member's places.
func (p *places) take(ctx context.Context, member block.PublicKey) (release func(), err error) {
	s := p.addUsers(member, 1)
	select {
	case s.taken <- struct{}{}:
		return func() { p.release(member, s) }, nil
	case <-ctx.Done():
		p.addUsers(member, -1)
		return nil, context.Cause(ctx)
	}
}

// tryTake is take without waiting.
func (p *places) tryTake(member block.PublicKey) (release func(), ok bool) {
	s := p.addUsers(member, 1)
	select {
	case s.taken <- struct{}{}:
		return func() { p.release(member, s) }, true
	default:
		p.addUsers(member, -1)
		return nil, false
	}
}

func (p *places) release(member block.PublicKey, s *semaphore) {
	<-s.taken
	p.addUsers(member, -1)
}

func (p *places) addUsers(member block.PublicKey, n int) *semaphore {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byMember == nil {
		p.byMember = map[block.PublicKey]*semaphore{}
	}

	s := p.byMember[member]
	if s == nil {
		s = &semaphore{taken: make(chan struct{}, p.each)}
		p.byMember[member] = s
	}
	s.users += n
	if s.users == 0 {
		delete(p.byMember, member)
	}
	return s
}
