package outcome

import (
	"slices"
	"time"

	"grapevine/block"
	"grapevine/testnet/scenario"
)

// SetLeader records which peer a fault of the leader affected.
func (o *Outcome) SetLeader(fault, peer int) {
	if o.Leaders == nil {
		o.Leaders = map[int]int{}
	}
	o.Leaders[fault] = peer
}

// leaderChanges computes Row.LeaderChanges. It skips blocks that their producer has not accepted as its own.
func (o *Outcome) leaderChanges() int {
	_, producers := o.producers()
	producers = slices.DeleteFunc(producers, func(peer int) bool { return peer < 0 })
	terms := len(slices.Compact(producers))
	return max(terms-1, 0)
}

// SetStandstill computes Standstill when the run is over.
func (o *Outcome) SetStandstill(p *scenario.Plan) {
	if p.Orderers <= 1 {
		return
	}
	first := map[block.ID]time.Duration{} // by block: when the first peer accepted it
	for _, a := range o.Arrivals {
		if at, known := first[a.ID]; !known || a.At < at {
			first[a.ID] = a.At
		}
	}
	var before time.Duration // when the block before was accepted
	for i, b := range o.Blocks {
		if since, ok := p.WaitsSince(i, before); ok {
			o.Standstill = max(o.Standstill, first[b.ID]-since)
		}
		before = first[b.ID]
	}
	if since, ok := p.WaitsSince(len(o.Blocks), before); ok { // no block followed
		o.Standstill = max(o.Standstill, o.End-since)
	}
}
