package change

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/chain"
	"grapevine/internal/p2p/reach"
)

func (n fakeNode) TestConnections(context.Context, []string) ([]*apipb.PeerPair, error) {
	return nil, nil
}

// firewalledNode is a fakeNode that reports some pairs in a state, until a time.
type firewalledNode struct {
	fakeNode
	pairs string // such as "12 34"
	state string
	until time.Time
	code  connect.Code
}

func (n firewalledNode) TestConnections(context.Context, []string) (all []*apipb.PeerPair, _ error) {
	if n.code != 0 {
		return nil, connect.NewError(n.code, errors.New("no"))
	}
	for pair := range strings.FieldsSeq(n.pairs) {
		if n.until.IsZero() || time.Now().Before(n.until) {
			all = append(all, &apipb.PeerPair{First: id(pair[0] - '0'), Second: id(pair[1] - '0'), State: n.state})
		}
	}
	return all, nil
}

func TestQuorumOfTheNextOrderersMustReachEachOther(t *testing.T) {
	replace := []chain.Step{step(chain.AddOrderer, 5), step(chain.RemoveOrderer, 1)}
	remove := []chain.Step{step(chain.RemoveOrderer, 1), step(chain.RemoveOrderer, 2)}
	raise := []chain.Step{{Action: chain.SetOrdererThreshold, Value: 4}}
	in := func(state, pairs string) firewalledNode { return firewalledNode{pairs: pairs, state: state} }

	synctest.Test(t, func(t *testing.T) {
		late, oneIdle := in(reach.Apart, "23 45"), in(reach.Apart, "45")
		late.until = time.Now().Add(5 * time.Second)
		oneIdle.idle = 2

		for _, c := range []struct {
			name          string
			steps         []chain.Step
			node          firewalledNode
			refusal, note string
		}{
			{"they meet a little later", replace, late, "", "testing again"},
			{"all are connected", replace, firewalledNode{}, "", ""},
			{"one reaches nobody", replace, in(reach.Apart, "25 35 45"), "", "fewer orderers may fail"},
			{"a star", replace, in(reach.Apart, "34 35 45"), id(3) + " and " + id(5), ""},
			{"a ring", replace, in(reach.Apart, "23 45"), "3 of 4 orderers must reach each other", ""},
			{"the quorum needs one that does not vote", replace, oneIdle, "firewalls", ""},
			{"the connected ones are removed", remove, in(reach.Apart, "34"), "firewalls", ""},
			{"the threshold rises", raise, in(reach.Apart, "34"), "firewalls", ""},
			{"the node cannot ask them", replace, in(reach.Unanswered, "34 35 45"), "ask an orderer", ""},
			{"older orderers", replace, in(reach.TooOld, "34 35 45"), "", "cannot tell"},
			{"an older node", replace, firewalledNode{code: connect.CodeUnimplemented}, "", "older software"},
			{"a client that only reads", replace, firewalledNode{code: connect.CodePermissionDenied}, "", "scope submit"},
			{"a node that fails", replace, firewalledNode{code: connect.CodeUnavailable}, "testing the connections", ""},
		} {
			rules := fourOrderers(keys(9), 1)
			var notes strings.Builder
			err := New(rules, WithThresholds(c.steps, rules)).AwaitOrderers(t.Context(), c.node, Current{Rules: rules}, &notes)
			if (err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(err), c.refusal) {
				t.Errorf("%s: the error is %v, want %q", c.name, err, c.refusal)
			}
			if got := notes.String(); !strings.Contains(got, c.note) || c.note == "" && strings.Contains(got, "warning") {
				t.Errorf("%s: the notes are %q, want %q", c.name, got, c.note)
			}
		}
	})
}
