package change

import (
	"context"
	"strings"
	"testing"

	"grapevine/api/apipb"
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
