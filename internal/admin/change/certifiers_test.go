package change

import (
	"context"
	"strings"
	"testing"

	"grapevine/api/apipb"
	"grapevine/chain"
	"grapevine/internal/test/testkit"
)

// replicatedNode knows members of which the first ones run an application.
type replicatedNode struct {
	mixedNode
	replicas int
}

func (n replicatedNode) Members(ctx context.Context) (*apipb.GetMembersResponse, error) {
	got, err := n.mixedNode.Members(ctx)
	for _, m := range got.Members[:n.replicas] {
		m.Tags = map[string]string{stateTag: "7:ab"}
	}
	return got, err
}

func TestChangeWarnsIfTooFewOrderersCouldCertify(t *testing.T) {
	rules := fourOrderers(keys(9), 1)
	c := New(rules, WithThresholds(adding(5), rules))
	for n, want := range map[replicatedNode]string{
		{mixedNode{old: 2}, 0}: "",
		{mixedNode{old: 2}, 5}: "",
		{mixedNode{}, 4}:       "",
		{mixedNode{}, 3}:       id(5) + " reports no application",
		{mixedNode{old: 2}, 4}: id(2) + " has the software old",
	} {
		var warning strings.Builder
		testkit.NoError(t, c.WarnOfCertifiers(t.Context(), n, Current{Rules: rules}, versionBFT, &warning))
		if got := warning.String(); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%+v: the warning is %q, want %q", n, got, want)
		}
	}
}

// historyNode knows replicas that have results from the given heights on.
type historyNode struct {
	mixedNode
	firsts []string
}

func (n historyNode) Members(ctx context.Context) (*apipb.GetMembersResponse, error) {
	got, err := n.mixedNode.Members(ctx)
	for i, first := range n.firsts {
		if m := got.Members[i]; isRunning(m) {
			m.Tags = map[string]string{stateTag: "7:ab", historyTag: first}
		}
	}
	return got, err
}

func TestChangeWarnsIfOldResultsBecomeUnprovable(t *testing.T) {
	rules := fourOrderers(keys(9), 1)
	rotation := New(rules, append(adding(5), step(chain.RemoveOrderer, 4)))
	for name, c := range map[string]struct {
		firsts string
		dead   byte
		want   string
	}{
		"the first rotation":        {firsts: "1,1,1,1,60"},
		"the second rotation":       {firsts: "1,1,40,1,60", want: "blocks 1 to 39"},
		"of a lost orderer":         {firsts: "1,1,40,1,60", dead: 4, want: id(5) + " has them from block 60 on"},
		"after a rebuild":           {firsts: "1,1,40,1,1"},
		"they were lost before":     {firsts: "1,40,40,1,40"},
		"an orderer is down":        {firsts: "1,1,1,1,60", dead: 2},
		"the new one does not tell": {firsts: "1,1,40,1,", want: id(5) + " does not report"},
	} {
		var warning strings.Builder
		n := historyNode{mixedNode{dead: c.dead}, strings.Split(c.firsts, ",")}
		testkit.NoError(t, rotation.WarnOfCertifiers(t.Context(), n, Current{Rules: rules, Height: 99}, versionBFT, &warning))
		if got := warning.String(); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: the warning is %q, want %q", name, got, c.want)
		}
	}
}
