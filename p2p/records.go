package p2p

import (
	"fmt"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/p2p/membership"
)

// onMembership decodes and checks a membership message, and passes it to the loop. It runs in one of the link's goroutines.
func (h *Host) onMembership(l *link, raw []byte) {
	if !h.table.isInUse(l) {
		return
	}
	m, err := membership.Decode(raw)
	if err != nil {
		h.Charge(l.peer, Malformed, err.Error())
		return
	}
	if d, ok := m.(*membership.Delta); ok {
		if len(d.Records) > 0 && !l.records.take(time.Now(), len(d.Records)) {
			return
		}
		if d.Records, err = h.cfg.Network.checkRecords(d.Records); err != nil {
			h.Charge(l.peer, Forged, err.Error())
			return
		}
	}
	if t, ok := m.(*membership.Tags); ok && len(t.Sets) > 0 {
		if t.Sets, err = l.checkTagSets(t.Sets); err != nil {
			h.Charge(l.peer, Forged, err.Error())
			return
		}
	}
	h.post(membershipReceived{l, m})
}

// The rate limit of a neighbour's member records. The limit is needed because each record has a signature to verify. The rate
// is slightly higher than the rate at which all members together publish records. Messages above the limit are ignored: other
// neighbours send the same records.
const (
	recordBurst     = 4096 // maximum burst, which suffices for all records of a network with some thousands of members
	unselectedBurst = 256  // initial burst of other neighbours than the selected ones, which could reconnect for another burst
	recordPerSec    = 64
)

// recordBudget limits the rate of a neighbour's member records.
type recordBudget struct{ bucket *rate.Limiter }

// newRecordBudget returns the budget of a new link.
func newRecordBudget(now time.Time, selected bool) recordBudget {
	initial := unselectedBurst
	if selected {
		initial = recordBurst
	}
	return recordBudget{newBucket(now, recordPerSec, initial, recordBurst)}
}

// take takes one token for each record of a message. It returns false if no tokens are left. Since a message is
// accepted or ignored as a whole, the number of tokens may become negative.
func (b recordBudget) take(now time.Time, records int) bool {
	if b.bucket.TokensAt(now) <= 0 {
		return false
	}
	return b.bucket.ReserveN(now, records).OK() // false only above recordBurst, for which no message has room
}

// checkRecords verifies the signatures of records, and returns the records of admitted peers. It returns an error if no honest
// peer would send the records. An honest peer may send the record of a peer that is not admitted: the sender's ledger may have
// another height than this host's ledger.
func (n Network) checkRecords(list []*membership.Record) ([]*membership.Record, error) {
	invalid := sig.VerifyAll(block.DomainRecord, n.ID, len(list), func(i int) (block.PublicKey, []byte, block.Signature) {
		return list[i].Owner, list[i].Content(), list[i].Signature
	})
	if len(invalid) > 0 {
		return nil, fmt.Errorf("member record of %s: wrong signature", PeerIDFromKey(list[invalid[0]].Owner))
	}
	return n.admittedRecords(list), nil
}

// admittedRecords returns the records of the peers that the network's rules admit.
func (n Network) admittedRecords(list []*membership.Record) []*membership.Record {
	rules := n.rules()
	isRefused := func(r *membership.Record) bool { return !rules.Admits(r.Owner) }
	if !slices.ContainsFunc(list, isRefused) {
		return list
	}
	return slices.DeleteFunc(slices.Clone(list), isRefused)
}
