package change

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
)

// fakeNode reports the orderers 1 to 4, and the member 5. It is orderer 1.
type fakeNode struct {
	Node
	crashed map[byte]time.Time // when a peer has sent its last sign of life
	behind  byte               // the orderer that lacks blocks
	idle    byte               // the orderer that is reachable, and does not vote
}

func id(peer byte) string { return genesis.PeerID(block.PublicKey{peer}) }

func keys(peers ...byte) (keys []block.PublicKey) {
	for _, p := range peers {
		keys = append(keys, block.PublicKey{p})
	}
	return keys
}

func step(a chain.Action, peer byte) chain.Step {
	return chain.Step{Action: a, Key: block.PublicKey{peer}}
}

// fourOrderers returns valid rules with the given administrators.
func fourOrderers(administrators []block.PublicKey, threshold int) *chain.Rules {
	limits := block.Limits{MaxTxBytes: genesis.DefaultMaxTxBytes, MaxBodyBytes: genesis.DefaultMaxBodyBytes, MaxBlockTxs: 10, HeaderVersion: block.HeaderVersion3}
	return &chain.Rules{Orderers: keys(1, 2, 3, 4), Threshold: 3, Administrators: administrators, AdministratorThreshold: threshold, Limits: limits}
}

func (n fakeNode) silence(peer byte) time.Duration {
	if at, ok := n.crashed[peer]; ok {
		return time.Since(at) + time.Millisecond
	}
	return time.Millisecond
}

func (n fakeNode) Addr() string { return "alice" }

func (n fakeNode) Status(context.Context) (*apipb.GetStatusResponse, error) {
	s := &apipb.GetStatusResponse{PeerId: id(1)}
	for p := byte(1); p <= 4; p++ {
		o := &apipb.Orderer{PeerId: id(p), Reachable: n.silence(p) < 4*time.Second, LastHeard: int64(n.silence(p)), NotVoting: p == n.idle}
		if p == n.behind {
			o.Behind = 1
		}
		s.Orderers = append(s.Orderers, o)
	}
	return s, nil
}

func (n fakeNode) Members(context.Context) (*apipb.GetMembersResponse, error) {
	if n.silence(5) > 10*time.Second {
		return &apipb.GetMembersResponse{}, nil
	}
	return &apipb.GetMembersResponse{Members: []*apipb.Member{{PeerId: id(5), State: "alive"}}}, nil
}

func (n fakeNode) Member(context.Context, string) (*apipb.GetMemberResponse, error) {
	return &apipb.GetMemberResponse{Now: &apipb.Judgement{Silent: int64(n.silence(5))}}, nil
}

// A change is refused if too few running orderers remain, even if one has crashed just now. If too few remain to renew a new orderer,
// that one gets time to ask the others about its key.
func TestEnoughOrderersRemain(t *testing.T) {
	add, remove := step(chain.AddOrderer, 5), step(chain.RemoveOrderer, 1)
	all := chain.Step{Action: chain.SetOrdererThreshold, Value: 4}
	for name, c := range map[string]struct {
		steps                 []chain.Step
		crashed, behind, idle byte
		refusal               string
		waits                 bool
	}{
		"all run":                           {steps: []chain.Step{all}},
		"the threshold rises":               {steps: []chain.Step{all}, crashed: 4, refusal: "only 3 are running"},
		"running ones are removed":          {steps: []chain.Step{remove, step(chain.RemoveOrderer, 2)}, crashed: 4, refusal: "does not hear from " + id(4)},
		"voting ones are removed":           {steps: []chain.Step{remove, step(chain.RemoveOrderer, 2)}, idle: 4, refusal: "gets no votes from " + id(4)},
		"the idle one is removed":           {steps: []chain.Step{step(chain.RemoveOrderer, 4)}, idle: 4},
		"one is replaced while one is idle": {steps: []chain.Step{add, remove}, idle: 3, waits: true},
		"the crashed one is removed":        {steps: []chain.Step{step(chain.RemoveOrderer, 4)}, crashed: 4},
		"one is added, and all must sign":   {steps: []chain.Step{add, {Action: chain.SetOrdererThreshold, Value: 5}}, crashed: 4, refusal: "only 4 are running"},
		"the new one has crashed":           {steps: []chain.Step{add, {Action: chain.SetOrdererThreshold, Value: 5}}, crashed: 5, refusal: "no live member"},
		"one is replaced":                   {steps: []chain.Step{add, remove}},
		"one is replaced while one is down": {steps: []chain.Step{add, remove}, crashed: 3, waits: true},
		"one is replaced while one lags":    {steps: []chain.Step{add, remove}, behind: 3, waits: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			rules, start := fourOrderers(keys(9), 1), time.Now()
			n, file := fakeNode{crashed: map[byte]time.Time{c.crashed: start}, behind: c.behind, idle: c.idle}, New(rules, WithThresholds(c.steps, rules))
			err := file.AwaitOrderers(t.Context(), n, Current{Rules: rules}, io.Discard)
			if (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s: the error is %v, want %q", name, err, c.refusal)
			}
			if waited := time.Since(start); err == nil && waited >= startupQuorumTime != c.waits {
				t.Errorf("%s: it has waited for %v", name, waited)
			}
			if later := file.Check(t.Context(), n, Current{Rules: rules}); (later != nil) != (err != nil) {
				t.Errorf("%s: a later proposal has the error %v", name, later)
			}
		})
	}
}
