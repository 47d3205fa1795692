package change

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/chain"
	"grapevine/internal/client/apicall"
	"grapevine/internal/p2p/reach"
	"grapevine/internal/text/errkind"
)

const (
	// meetingTime is how long a failed test is repeated. Peers that have just joined need some seconds to learn each
	// other's addresses, and a peer that answers another inquiry may miss one test.
	meetingTime = 12 * time.Second
	retestAfter = time.Second
	// maxListedPairs is the number of pairs that a message names: all of four orderers.
	maxListedPairs = 6
)

// CheckConnections returns an error unless a quorum of the next orderers reach each other, since they vote over direct
// connections. It writes to notes what could not be tested, and which connections are missing beyond the quorum.
// AwaitOrderers includes this check.
func (c *File) CheckConnections(ctx context.Context, n Node, current Current, notes io.Writer) error {
	if !has(c.Change.Steps, ordererActions...) {
		return nil
	}
	next, err := current.Preview(&c.Change)
	if err != nil {
		return errkind.Refusedf("%w", err)
	}
	if next.Threshold == 1 {
		return nil
	}

	began := time.Now()
	for isFirst := true; ; isFirst = false {
		got, err := takeCensus(ctx, n, current, next, began)
		if err != nil {
			return err
		}
		pairs, err := n.TestConnections(ctx, got.running)
		if err != nil {
			return excuseTest(err, n, notes)
		}

		test := connectionTest{got.running, pairs, next}
		switch {
		case test.hasQuorum(reach.Apart, reach.Unanswered):
			test.warn(notes)
			return nil
		case isFirst:
			fmt.Fprintln(notes, "too few of the next orderers reach each other: testing again")
		case time.Since(began) >= meetingTime:
			return test.refusal(n)
		}
		if apicall.Sleep(ctx, retestAfter) != nil {
			return got.interrupted(ctx, current.Height)
		}
	}
}

// excuseTest writes a note and returns nil if the error means that this node makes no test for this client.
func excuseTest(err error, n Node, notes io.Writer) error {
	const untested = "warning: it was not tested whether the next orderers reach each other"
	switch connect.CodeOf(err) {
	case connect.CodeUnimplemented, connect.CodeNotFound:
		fmt.Fprintf(notes, "%s, since the node at %s has older software. If no quorum does, the chain stops\n", untested, n.Addr())
	case connect.CodePermissionDenied, connect.CodeUnauthenticated: // then the client cannot submit the change either
		fmt.Fprintf(notes, "%s, which needs the scope submit. peer chain submit tests it\n", untested)
	default:
		return fmt.Errorf("testing the connections between the next orderers: %w", err)
	}
	return nil
}

// connectionTest is the result of a test among those of the next orderers that run.
type connectionTest struct {
	running []string
	pairs   []*apipb.PeerPair
	next    *chain.Rules
}

// hasQuorum reports whether there is a quorum without any pair in the given states.
func (t connectionTest) hasQuorum(without ...string) bool {
	var apart [][2]string
	for _, p := range t.pairs {
		if slices.Contains(without, p.State) {
			apart = append(apart, [2]string{p.First, p.Second})
		}
	}
	return reach.HasQuorum(t.running, t.next.Threshold, apart)
}

// list returns an indented line for each pair in the given states.
func (t connectionTest) list(states ...string) string {
	var lines []string
	for _, p := range t.pairs {
		if !slices.Contains(states, p.State) {
			continue
		}
		line := fmt.Sprintf("  %s and %s", p.First, p.Second)
		switch p.State {
		case reach.Apart:
			line += ": " + p.Reason
		case reach.Unanswered:
			line += ": neither has answered this node"
		}
		lines = append(lines, line+"\n")
	}

	if more := len(lines) - maxListedPairs; more > 0 {
		lines = append(lines[:maxListedPairs], fmt.Sprintf("  and %d more\n", more))
	}
	return strings.Join(lines, "")
}

// warn writes the doubts about a change that passes.
func (t connectionTest) warn(notes io.Writer) {
	if !t.hasQuorum(reach.Apart, reach.Unanswered, reach.TooOld) {
		fmt.Fprintf(notes, "warning: these of the next orderers have older software, and cannot tell whether they reach "+
			"each other. If no quorum does, the chain stops:\n%s", t.list(reach.TooOld))
	}
	if missing := t.list(reach.Apart, reach.Unanswered); missing != "" {
		fmt.Fprintf(notes, "warning: no connection was found between these of the next orderers, so fewer orderers may "+
			"fail; peer check at each names the cause:\n%s", missing)
	}
}

func (t connectionTest) refusal(n Node) error {
	remedy := "Open the firewalls between them, or correct their setting advertise: peer check at each names the cause"
	if t.hasQuorum(reach.Apart) {
		remedy = fmt.Sprintf("The node at %s does not reach enough of them to tell: ask an orderer with --api", n.Addr())
	}
	return errkind.Refusedf("after this change %d of %s must reach each other, or there would be no more blocks. "+
		"No connection was found between\n%s%s",
		t.next.Threshold, count(len(t.next.Orderers), "orderer"), t.list(reach.Apart, reach.Unanswered), remedy)
}
