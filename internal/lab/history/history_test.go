package history

import (
	"slices"
	"testing"

	"grapevine/block"
)

const (
	total     = segmentLength + 100
	blockSize = 10
)

func tx(i int) block.ID { return block.ID{1, byte(i), byte(i >> 8)} }

// record returns a history in which transaction i is submitted at the time 10i, and acknowledged. Three peers stream their logs in blocks,
// each later than the one before. The function change returns a peer's log.
func record(change func(peer int, log []block.ID) []block.ID) *History {
	h := &History{}
	var log []block.ID
	for i := range total {
		log = append(log, tx(i))
		h.Submitted(Time(10*i), tx(i))
		h.Acknowledged(Time(10*i+1), tx(i), false)
	}
	h.Submitted(0, tx(total)) // no peer answers
	for peer := range 3 {
		own, call := change(peer, slices.Clone(log)), Time(0)
		for at := 0; at < len(own); at += blockSize {
			ret := Time(10*(at+blockSize) + 25 + 300*peer)
			h.Read(call, ret, at, own[at:min(at+blockSize, len(own))])
			call = ret
		}
		h.Length(20*total, 20*total+1, len(own))
	}
	return h
}

// Stale reads and any order of concurrent submissions pass. A lost, duplicated, invented or reordered transaction fails, and so do peers that
// disagree, within a segment and across two.
func TestSeededFaultsFail(t *testing.T) {
	type change = func(peer int, log []block.ID) []block.ID
	swap := func(i, j int) change {
		return func(_ int, log []block.ID) []block.ID {
			log[i], log[j] = log[j], log[i]
			return log
		}
	}
	insert := func(at int, id block.ID) change {
		return func(_ int, log []block.ID) []block.ID { return slices.Insert(log, at, id) }
	}
	lose := func(i int) change {
		return func(_ int, log []block.ID) []block.ID { return slices.Delete(log, i, i+1) }
	}
	atOnePeer := func(c change) change {
		return func(peer int, log []block.ID) []block.ID {
			if peer == 2 {
				return c(peer, log)
			}
			return log
		}
	}
	for name, c := range map[string]struct {
		change change
		passes bool
	}{
		"no fault":                      {swap(0, 0), true},
		"concurrent ones swapped":       {swap(segmentLength-1, segmentLength), true},
		"an unanswered one committed":   {insert(30, tx(total)), true},
		"lost":                          {lose(30), false},
		"the last one lost":             {lose(total - 1), false},
		"duplicated":                    {insert(31, tx(30)), false},
		"duplicated in a later segment": {insert(total, tx(30)), false},
		"invented":                      {insert(30, tx(total+1)), false},
		"reordered":                     {swap(30, 60), false},
		"reordered across segments":     {swap(segmentLength-1, segmentLength+30), false},
		"two peers disagree":            {atOnePeer(swap(30, 31)), false},
		"one peer lacks the last":       {atOnePeer(lose(total - 1)), false},
	} {
		if _, err := record(c.change).Check(); (err == nil) != c.passes {
			t.Errorf("%s: the check returns %v", name, err)
		}
	}
}

// The answer "committed" ends an append, also if a transaction of an earlier segment is submitted after it, and all reads are later still.
func TestAnswerOrdersAppendsAcrossSegments(t *testing.T) {
	for _, isCommitted := range []bool{false, true} {
		h := &History{}
		var log []block.ID
		for i := range segmentLength {
			h.Submitted(2, tx(i))
			log = append(log, tx(i))
		}
		h.Submitted(0, tx(segmentLength))
		h.Acknowledged(1, tx(segmentLength), isCommitted)
		h.Read(3, 4, 0, append(log, tx(segmentLength)))
		h.Length(5, 6, segmentLength+1)
		if _, err := h.Check(); (err != nil) != isCommitted {
			t.Errorf("committed %t: the check returns %v", isCommitted, err)
		}
	}
}
