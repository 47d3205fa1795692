package recovery

import (
	"context"
	"slices"

	"grapevine/api/apipb"
	"grapevine/genesis"
)

// censusView is the informant that counts the next orderers. A faulty leader can make it report a correct orderer as not voting, and then
// stall so that no block corrects the report. So an orderer that has answered the administrators is judged by its own status.
type censusView struct {
	*member
	answering members
}

func (c *coordinator) censusView() censusView { return censusView{c.informants[0], c.informants} }

// Status implements change.Node.
func (v censusView) Status(ctx context.Context) (*apipb.GetStatusResponse, error) {
	s, err := v.member.Status(ctx)
	for _, o := range s.GetOrderers() {
		isSameOrderer := func(own *apipb.Orderer) bool { return own.PeerId == o.PeerId }
		for _, m := range v.answering {
			if i := slices.IndexFunc(m.status.Orderers, isSameOrderer); i >= 0 && genesis.PeerID(m.key) == o.PeerId {
				o.NotVoting = o.NotVoting && m.status.Orderers[i].NotVoting
			}
		}
	}
	return s, err
}
