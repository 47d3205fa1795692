package divergence

import (
	"slices"
	"testing"
	"time"
)

func TestQuorumConfirmsOrDisputes(t *testing.T) {
	for _, test := range []struct {
		members   string
		quorum    int
		isOrderer bool
		diverged  bool
		dispute   Dispute
	}{
		{"ddddddAAS", 3, true, false, Dispute{}},
		{"AASdddddd", 3, true, true, Dispute{}}, // the orderers' claims are below the members' objection
		{"ddddddAASS", 3, false, true, Dispute{}},
		{"dddA", 1, false, true, Dispute{}},
		{"Daa", 1, false, false, Dispute{}},
		{"DAAd", 3, true, false, Dispute{}},
		{"DAAA", 3, false, false, Dispute{}},
		{"DDA", 3, true, false, Dispute{1, 20}},
		{"DDDss", 3, true, false, Dispute{1, 21}},
	} {
		n := network(test.members, false)
		n.Quorum, n.IsOrderer = test.quorum, test.isOrderer
		c := New(1)
		c.Publish(time.Unix(1, 0), 4, 100, honest)
		if v := c.Compare(n, honest); v.Diverged != test.diverged || v.Dispute != test.dispute {
			t.Errorf("%+v: %+v", test, v)
		}
	}
}

func TestDisputeReachesBackToTheLastAgreementWithinTheWindow(t *testing.T) {
	c := New(1)
	c.Publish(time.Unix(1, 0), 2, 9000, honest)
	for _, want := range []Dispute{{}, {9, 30}, {5001, 5000 + window}} {
		height := max(want.Last, 8)
		n := Network{Quorum: 2, IsOrderer: true, Members: []Member{{Peer: "a", Orderer: true, Claim: Claim(height, wrong(height))}}}
		if got := c.Compare(n, honest).Dispute; got != want {
			t.Errorf("%v, want %v", got, want)
		}
	}
}

func TestFalseClaimsCostOneRequestForEachBlock(t *testing.T) {
	var q Inquiry
	asked := map[uint64]bool{}
	for _, last := range slices.Repeat([]uint64{2000, 2500, 5000}, 3) {
		q.Begin(Dispute{last - window + 1, last})
		for height := q.Next(); height > 0; height = q.Next() {
			if asked[height] {
				t.Fatalf("it asks twice about block %d", height)
			}
			asked[height] = true
			q.Confirmed(height)
		}
	}
	if len(asked) != 2*window+500 || len(q.confirmed) > window {
		t.Errorf("it has asked about %d blocks, and remembers %d", len(asked), len(q.confirmed))
	}
}

func TestBlocksWithoutAQuorumAreAskedForRarely(t *testing.T) {
	var q Inquiry
	requests := 0
	for second := range int64(3600) {
		if now := time.Unix(second, 0); q.IsDue(now) {
			q.Begin(Dispute{1, 1000})
			for q.Next() > 0 {
				requests++
				q.Uncertified()
			}
			q.End(now)
		}
	}
	if requests < 480 || requests > 500 {
		t.Errorf("%d requests in an hour, want about 8 a minute", requests)
	}
}
