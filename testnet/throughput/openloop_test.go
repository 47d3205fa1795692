package throughput

import (
	"testing"
	"time"
)

func TestLateCommitsCountForTheLatencyButNotForTheRate(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	l := &openLoad{
		accepted:    []acceptance{{"early", at(1), at(2)}, {"late", at(4), at(7)}},
		committedAt: map[string]time.Time{"early": at(3), "late": at(12)},
	}
	row := l.row(at(10))
	if row.Committed != 1 || row.P95 != 3*time.Second || row.commitP99 != 8*time.Second {
		t.Errorf("the row is %+v, want one commit, an answer after 3 s, and a commit after 8 s", row)
	}
}

func TestLeaderChangesOfAllReasonsCount(t *testing.T) {
	const metrics = `grapevine_orderer_round 7
# TYPE grapevine_orderer_round_changes_total counter
grapevine_orderer_round_changes_total{reason="one"} 1
grapevine_orderer_round_changes_total{reason="other"} 2
grapevine_orderer_term 0
`
	if got := leaderChangesIn(metrics); got != 3 {
		t.Errorf("%d changes, want 3", got)
	}
}
