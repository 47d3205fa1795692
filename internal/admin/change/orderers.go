package change

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"grapevine/api/apipb"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/client/apicall"
	"grapevine/internal/text/errkind"
)

// ordererActions are the actions that change who must sign a block.
var ordererActions = []chain.Action{chain.AddOrderer, chain.RemoveOrderer, chain.SetOrdererThreshold, chain.SetOrdering}

// The times for which AwaitOrderers waits.
const (
	maxCatchUp        = 2 * time.Minute
	startupQuorumTime = 15 * time.Second // more than a peer with a new connection needs to hear what other peers know of its key
	pollInterval      = 200 * time.Millisecond
)

// census is what a node knows about the orderers after a change.
type census struct {
	running   []string      // peer IDs of those that run and vote
	remaining int           // those of heard that are orderers already, and not behind
	heard     int           // orderers with a sign of life since the check began
	behind    *apipb.Member // a new orderer whose chain is too short; nil: none
}

// CheckOrderers returns an error if a new orderer is not running, or if fewer of the next orderers are running than must sign a block.
// There would be no more blocks, and no later change could correct that. An orderer that the node knows not to vote is not running.
func (c *File) CheckOrderers(ctx context.Context, n Node, current Current) error {
	if !has(c.Change.Steps, ordererActions...) {
		return nil
	}
	next, err := current.Preview(&c.Change)
	if err != nil {
		return errkind.Refusedf("%w", err)
	}
	_, err = takeCensus(ctx, n, current, next, time.Now())
	return err
}

// AwaitOrderers is CheckOrderers for a change that is about to take effect. An orderer that has just crashed counts as reachable for some
// seconds, so it waits for new signs of life. It also waits until the new orderers have caught up. One that is behind cannot know whether
// it has signed blocks in its new set, and the others have to confirm that in a block. If they are too few for that, AwaitOrderers gives
// the new ones time to ask. It reports a long wait to progress. Its last step is CheckConnections.
func (c *File) AwaitOrderers(ctx context.Context, n Node, current Current, progress io.Writer) error {
	if !has(c.Change.Steps, ordererActions...) {
		return nil
	}
	next, err := current.Preview(&c.Change)
	if err != nil {
		return errkind.Refusedf("%w", err)
	}
	for start, reported := time.Now(), false; ; {
		got, err := takeCensus(ctx, n, current, next, start)
		waited := time.Since(start)
		mustAsk := has(c.Change.Steps, chain.AddOrderer) && got.remaining < next.Threshold && next.Threshold > 1
		switch {
		case err != nil:
			return err
		case got.behind == nil && got.heard >= next.Threshold && (!mustAsk || waited >= startupQuorumTime):
			return c.CheckConnections(ctx, n, current, progress)
		case waited > maxCatchUp && got.behind != nil:
			return errkind.Refusedf("peer %s is at height %d of %d, and would have to catch up before it can order: try again when peer members shows the same height", got.behind.PeerId, got.behind.Height, current.Height)
		case waited > maxCatchUp:
			return errkind.Refusedf("the node at %s has heard from %d of the next orderers in %v, and %d must sign a block: start the others, or ask another node", n.Addr(), got.heard, maxCatchUp, next.Threshold)
		case !reported && waited > 2*time.Second:
			fmt.Fprintln(progress, "waiting until the next orderers have answered and caught up, and other peers have confirmed that new keys are new")
			reported = true
		}
		if apicall.Sleep(ctx, pollInterval) != nil {
			return got.interrupted(ctx, current.Height)
		}
	}
}

// interrupted returns the error of a wait for the next orderers, which need the blocks up to a height, after its context has ended.
func (c *census) interrupted(ctx context.Context, height uint64) error {
	switch {
	case !errors.Is(ctx.Err(), context.DeadlineExceeded):
		return context.Cause(ctx)
	case c.behind != nil:
		return errkind.TimedOutf("peer %s is at height %d of %d, and has to catch up before it can order: try again when peer members shows the same height", c.behind.PeerId, c.behind.Height, height)
	}
	return errkind.TimedOutf("the next orderers are not ready yet, which can take more than %v: try again with a longer --timeout", startupQuorumTime)
}

// takeCensus counts the next orderers. It returns the errors of CheckOrderers.
func takeCensus(ctx context.Context, n Node, current Current, next *chain.Rules, start time.Time) (got census, err error) {
	elapsed := time.Since(start) // before the requests, so that their duration makes no sign of life look newer
	s, err := n.Status(ctx)
	if err != nil {
		return got, err
	}
	var down, idle, added []string
	for _, key := range next.Orderers {
		id := genesis.PeerID(key)
		at := slices.IndexFunc(s.Orderers, func(o *apipb.Orderer) bool { return o.PeerId == id })
		switch {
		case !current.IsOrderer(key):
			added = append(added, id)
		case at < 0 || !s.Orderers[at].Reachable:
			down = append(down, id)
		case s.Orderers[at].NotVoting:
			idle = append(idle, id)
		case id == s.PeerId || s.Orderers[at].LastHeard > 0 && time.Duration(s.Orderers[at].LastHeard) <= elapsed:
			if got.heard++; s.Orderers[at].Behind == 0 {
				got.remaining++
			}
		}
	}
	if err := got.addNew(ctx, n, added, current.Height, elapsed); err != nil {
		return got, err
	}
	absent := slices.Concat(down, idle)
	got.running = slices.DeleteFunc(IDs(next.Orderers), func(id string) bool { return slices.Contains(absent, id) })
	if running := len(got.running); running < next.Threshold {
		return got, errkind.Refusedf("after this change %d of %s must sign a block, and only %d are running, so there would be no more blocks: the node at %s %s. Start or repair them first, or remove them in the same change", next.Threshold, count(len(next.Orderers), "orderer"), running, n.Addr(), absentText(down, idle))
	}
	return got, nil
}

// absentText says which orderers a node cannot reach, and which ones it knows not to vote.
func absentText(down, idle []string) string {
	var parts []string
	if len(down) > 0 {
		parts = append(parts, "does not hear from "+strings.Join(down, ", "))
	}
	if len(idle) > 0 {
		parts = append(parts, "gets no votes from "+strings.Join(idle, ", "))
	}
	return strings.Join(parts, ", and ")
}

// addNew counts new orderers, which need the blocks up to a height. It returns an error if one is not alive.
func (c *census) addNew(ctx context.Context, n Node, ids []string, height uint64, elapsed time.Duration) error {
	if len(ids) == 0 {
		return nil
	}
	members, err := n.Members(ctx)
	if err != nil {
		return err
	}
	for _, id := range ids {
		at := slices.IndexFunc(members.Members, func(m *apipb.Member) bool { return m.PeerId == id && (m.State == "alive" || m.Neighbour || m.Self) })
		if at < 0 {
			return errkind.Refusedf("the node at %s sees no live member %s, and without running orderers there would be no more blocks: start this peer first, and admit it if only members may connect; if you have just done so, try again in some seconds: peer members lists all that are alive", n.Addr(), id)
		}
		m := members.Members[at]
		if m.Height < height {
			c.behind = m
		}
		detail, err := n.Member(ctx, id)
		if err != nil {
			return err
		}
		if m.Self || time.Duration(detail.GetNow().GetSilent()) <= elapsed {
			c.heard++
		}
	}
	return nil
}
