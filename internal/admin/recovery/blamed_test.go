package recovery

import (
	"context"
	"io"
	"testing"

	"grapevine/api/apipb"
	"grapevine/internal/admin/change"
)

// blamingMember is a correct orderer that has seen no Prepare of another one for the last sealed blocks.
type blamingMember struct {
	*fakeMember
	blamed string
}

func (m blamingMember) Status(ctx context.Context) (*apipb.GetStatusResponse, error) {
	s, err := m.fakeMember.Status(ctx)
	for _, o := range s.Orderers {
		if o.PeerId == m.blamed && !m.frozen {
			o.NotVoting, o.MissedVotes = true, 12
		}
	}
	return s, err
}

// Faulty leader 2 has proposed other blocks to correct orderer 1 for ten seconds, so that orderer 3 reports that one as not voting: see
// docs/spec/ordering.md. Then orderer 0 is lost, and the leader proposes nothing more, so that no block corrects the report.
func TestFaultyLeaderCannotPreventARecoveryByBlamingASurvivor(t *testing.T) {
	for _, isBlamedFirst := range []bool{true, false} { // in --api
		inNetworkOf(t, change.BFT, 1, func(n *network) {
			given := []Member{blamingMember{n.member(3), n.id(1)}, n.revive(1), n.member(4)}
			if isBlamedFirst {
				given[0], given[1] = given[1], given[0]
			}
			o := Options{Removed: n.public(2), File: n.file, Keys: n.administrators, Progress: io.Discard}
			if _, err := Run(n.t.Context(), given, o); err != nil {
				n.t.Errorf("the blamed orderer is the first address: %v; %v", isBlamedFirst, err)
			}
		})
	}
}
