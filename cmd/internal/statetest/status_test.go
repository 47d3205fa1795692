package statetest

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"

	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/test/testkit"
)

func TestLargeOperatorLearnsWhoDoesNotCertify(t *testing.T) {
	n := newNetwork(t, setup{orderers: 1, members: 1})
	orderer, p := n.peers[0], n.peers[1]
	n.snapshot()
	certified := n.height

	orderer.stop()
	orderer.start("--snapshot-interval", "0")
	p.beginPeriod()
	p.beginPeriod()
	candidate := p.await("the orderer is missing", func(s *status) bool {
		return s.App.Snapshots.CandidateHeight == n.height && len(s.App.Snapshots.Missing) == 1
	}).App.Snapshots.Candidate

	n.wantText(p.do("status", "--api", p.client.Addr()), candidate, orderer.id+": it has no snapshot", "the last 2 periods")
	n.wantText(p.run("check", "--home", p.home).Out, "the last 2 periods")
	response := testkit.Must(http.Get("http://" + p.client.Addr() + "/metrics"))
	defer response.Body.Close()
	n.wantText(string(testkit.Must(io.ReadAll(response.Body))),
		"snapshot_uncertified_periods 2\n", "snapshot_missing_orderers 1\n", fmt.Sprintln("snapshot_height", certified))

	p.stop()
	p.resetApp()
	p.start("--app-snapshot", candidate)
	p.wantValue("k", "right")
	n.wantText(p.node.log.String(), fmt.Sprintf(`"state restored" height=%d`, n.height))
}

func TestLargeProposalWarnsOfAnOrdererWithoutApplication(t *testing.T) {
	n := newNetwork(t, setup{orderers: 1, members: 1})
	orderer, p := n.peers[0], n.peers[1]
	p.stop()
	p.start("--app=")
	orderer.await("only the orderer reports a state", func(s *status) bool {
		members := testkit.Must(orderer.client.Members(n.ctx)).Members
		isUnsettled := func(m *apipb.Member) bool { return m.State != "alive" || m.Self == (m.Tags["grapevine.state"] == "") }
		return s.Neighbours == 1 && len(members) == 2 && !slices.ContainsFunc(members, isUnsettled)
	})

	proposed := p.run("chain", "propose", "--add-orderer", p.id, "--remove-orderer", orderer.id, "--api", orderer.client.Addr())
	proposed.Want(t, cli.ExitOK, p.id+" reports no application")
}
