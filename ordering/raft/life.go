package raft

import (
	"fmt"
	"maps"
	"time"

	"grapevine/block"
)

// renewalRetry is the time between two Renew effects, and RenewalInterval the minimum time between two new lives of an
// orderer. Each new life ends the Raft group, so that a faulty orderer could stop the chain without the limit.
const (
	renewalRetry    = 10 * time.Second
	RenewalInterval = time.Minute
)

// life is the period from an orderer's start with an empty state to the loss of this state. An orderer that has lost its
// state cannot know what it has signed, voted and confirmed. So it begins a new life, with a greater number, and stays
// outside until a closing block names this number.
type life struct {
	number  uint64
	asked   uint64 // the number for which an earlier process has asked, before the operator's word made that unnecessary; 0: none
	isNew   bool   // the state is new: the number is that of the first set in which this orderer takes part
	pending bool   // no set has named the number yet
	unsaved bool   // the number is not synced yet
	askAt   time.Time
	// knowsLock is set if the orderer has halted for a reason that casts no doubt on its lock.
	knowsLock bool
}

// halt ends the orderer's part in the current set. It begins a new life, unless the others are too few to seal a block
// without it.
func (c *Core) halt(format string, args ...any) {
	c.node, c.freezing, c.life.knowsLock = nil, false, false
	if c.halted != "" {
		return
	}
	c.halted = fmt.Sprintf(format, args...)
	if c.self >= 0 && len(c.set.Orderers) <= c.set.Threshold {
		c.halted += "; the other orderers are too few to give it a new life"
		return
	}
	c.life = life{number: c.nextLife(), pending: true, unsaved: true}
}

// nextLife returns the number of a new life: a time that is valid in one of the next blocks. Its last digits are random, so that
// two processes with the same key choose different numbers.
func (c *Core) nextLife() uint64 {
	var last uint64
	if c.self >= 0 {
		last = c.set.life(c.self)
	}
	earliest := max(uint64(c.sealed.TimeNano), last+uint64(RenewalInterval))
	return earliest + c.rng.Uint64N(uint64(time.Second))
}

// finish ends each call. The library panics if its log does not match the messages of others: then finish repairs the log, and
// halts the orderer if that fails too. It also begins the writes of a halted orderer.
func (c *Core) finish(now time.Time) {
	if r := recover(); r != nil {
		c.survive(now, r)
	}
	if c.node == nil && c.write == nil && (c.life.unsaved || c.freezing) {
		c.persistOutside()
	}
}

// survive handles a panic.
func (c *Core) survive(now time.Time, cause any) {
	defer func() {
		if recover() != nil || c.node == nil {
			knowsLock := c.halted == "" || c.life.knowsLock
			c.halt("%v", cause)
			c.life.knowsLock = knowsLock
		}
	}()
	if c.node != nil {
		c.repairs.due = 0
		c.repairs.schedule(dropLog, "%v", cause)
		c.flush(now)
	}
}

// persistOutside begins the write of an orderer that takes no part in its set. It needs its log no longer, but keeps its lock.
func (c *Core) persistOutside() {
	c.write = &write{void: true, life: c.life.number, freeze: c.freezing}
	u := State{Life: c.life.number, Outside: c.life.pending}
	if !c.lost {
		u.Group, u.Base, u.Lock, u.Frozen = c.set.Start.ID, Base{Tip: c.set.Start}, c.lock, c.frozen || c.freezing
	}
	c.add(Persist{Update: u})
}

// askForLife asks for the block that names the new life, as soon as the life is synced, and again from time to time.
func (c *Core) askForLife(now time.Time) {
	if c.self >= 0 && c.life.pending && !c.life.unsaved && !now.Before(c.life.askAt) {
		c.life.askAt = now.Add(renewalRetry)
		c.add(Renew{Life: c.life.number})
	}
}

// admitted reports whether this orderer takes part in a set that it has just begun, or found at its start.
func (c *Core) admitted(set *Set) bool {
	if c.self < 0 {
		return false
	}
	named := set.life(c.self)
	if c.life.isNew && !c.life.pending {
		c.life.number, c.life.isNew = named, false
	}
	switch {
	case c.life.pending && named == c.life.number:
		c.life, c.halted = life{number: named}, ""
	case !c.life.pending && named != c.life.number && named == c.life.asked:
		c.life = life{number: named}
	case c.life.pending && c.life.number < named+uint64(RenewalInterval): // the chain refuses this number: an earlier request was late
		c.life = life{number: c.nextLife(), pending: true, unsaved: true}
	case !c.life.pending && named != c.life.number:
		c.halt("its home is an old copy, or another process has its key: a block has named another life")
	}
	return c.halted == ""
}

// noteLives notes which orderers begin a new life with a set.
func (c *Core) noteLives(next *Set) {
	maps.DeleteFunc(c.renewed, func(_ block.PublicKey, at int64) bool { return next.Start.TimeNano-at >= int64(RenewalInterval) })
	for i, key := range next.Orderers {
		if old := c.set.index(key); old >= 0 && c.set.life(old) != next.life(i) {
			c.renewed[key] = next.Start.TimeNano
		}
	}
}

// MayRenew reports whether a leader may propose a block that gives an orderer a new life: it has had none for
// RenewalInterval.
func (c *Core) MayRenew(now time.Time, key block.PublicKey) bool {
	last, ok := c.renewed[key]
	return c.set.index(key) >= 0 && (!ok || now.UnixNano()-last >= int64(RenewalInterval))
}
