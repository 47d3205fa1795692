package processes

import (
	"testing"

	"grapevine/api/apipb"
)

func TestLeaderAmong(t *testing.T) {
	type answers = []*apipb.GetStatusResponse
	const self, other = "self", "other"
	raft := func(leader string, term uint64) *apipb.GetStatusResponse {
		return &apipb.GetStatusResponse{PeerId: self, Leader: leader, Term: term}
	}
	bft := func(leader string, height uint64, round uint32) *apipb.GetStatusResponse {
		return &apipb.GetStatusResponse{PeerId: self, Leader: leader, Height: height, Bft: &apipb.BFTStatus{Round: round}}
	}
	for name, c := range map[string]struct {
		answers answers
		want    int
	}{
		"nobody answers":           {answers{nil, nil}, 0},
		"nobody leads":             {answers{nil, raft("", 3), raft(other, 4)}, 1},
		"Raft, a later term":       {answers{raft(self, 2), raft(other, 3), raft(self, 3), nil}, 2},
		"BFT, before a block":      {answers{bft(other, 0, 0), bft(self, 0, 0), nil}, 1},
		"BFT, a later round":       {answers{bft(self, 5, 0), bft(other, 5, 1), bft(self, 5, 1)}, 2},
		"BFT, a greater height":    {answers{bft(self, 5, 3), bft(self, 6, 0), bft(other, 7, 0)}, 1},
		"BFT, the leader has left": {answers{nil, bft(other, 5, 0), bft(other, 5, 0)}, 1},
	} {
		if got := leaderAmong(c.answers); got != c.want {
			t.Errorf("%s: got orderer %d, want %d", name, got, c.want)
		}
	}
}
