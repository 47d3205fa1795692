package change

import (
	"context"
	"slices"
	"strings"
	"testing"

	"grapevine/api/apipb"
	"grapevine/chain"
)

const versionBFT = 15

// mixedNode reports the members 1 to 9, of which one has older software and one is dead.
type mixedNode struct {
	Node
	old, dead byte
}

func (n mixedNode) Members(context.Context) (*apipb.GetMembersResponse, error) {
	res := &apipb.GetMembersResponse{}
	for p := byte(1); p <= 9; p++ {
		m := &apipb.Member{PeerId: id(p), State: "alive", Self: p == 1, Neighbour: p != 1, Protocol: versionBFT, Software: "new"}
		switch p {
		case n.old:
			m.Protocol, m.Software = versionBFT-1, "old"
		case n.dead:
			m.State, m.Neighbour, m.Protocol = "dead", false, 0
		}
		res.Members = append(res.Members, m)
	}
	return res, nil
}

func adding(peers ...byte) (steps []chain.Step) {
	for _, p := range peers {
		steps = append(steps, step(chain.AddOrderer, p))
	}
	return steps
}

// A network that gets several orderers uses BFT unless the flags ask for Raft. Any other network keeps its protocol unless it is asked.
func TestProtocolAfterAChange(t *testing.T) {
	solo, raft, bft := fourOrderers(keys(9), 1), fourOrderers(keys(9), 1), fourOrderers(keys(9), 1)
	solo.Orderers, solo.Threshold, bft.BFT = keys(1), 1, true
	threshold := func(n uint64) []chain.Step {
		return append(adding(2, 3, 4), chain.Step{Action: chain.SetOrdererThreshold, Value: n})
	}
	for name, c := range map[string]struct {
		rules     *chain.Rules
		steps     []chain.Step
		protocol  string
		isBFT     bool
		threshold int
		note      string
	}{
		"one becomes four":        {rules: solo, steps: adding(2, 3, 4), isBFT: true, threshold: 3},
		"with Raft":               {rules: solo, steps: adding(2, 3, 4), protocol: Raft, threshold: 3},
		"with the quorum":         {rules: solo, steps: threshold(3), isBFT: true, threshold: 3},
		"with another threshold":  {rules: solo, steps: threshold(4), threshold: 4, note: "implies --ordering raft"},
		"one is replaced":         {rules: solo, steps: append(adding(2), step(chain.RemoveOrderer, 1)), threshold: 1},
		"one switches":            {rules: solo, protocol: BFT, isBFT: true, threshold: 1},
		"Raft grows":              {rules: raft, steps: adding(5, 6, 7, 8), threshold: 5},
		"Raft grows and switches": {rules: raft, steps: adding(5, 6, 7, 8), protocol: BFT, isBFT: true, threshold: 6},
		"BFT grows":               {rules: bft, steps: adding(5, 6, 7, 8), isBFT: true, threshold: 6},
		"BFT grows and says so":   {rules: bft, steps: adding(5), protocol: BFT, isBFT: true, threshold: 4},
	} {
		var note strings.Builder
		steps, err := Ordering{c.protocol, versionBFT}.Apply(Current{Rules: c.rules}, c.steps, &note)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		next, err := c.rules.Preview(&New(c.rules, WithThresholds(steps, c.rules)).Change)
		if err != nil || next.BFT != c.isBFT || next.Threshold != c.threshold {
			t.Errorf("%s: the next rules are %+v, %v", name, next, err)
		}
		if (note.Len() > 0) != (c.note != "") || !strings.Contains(note.String(), c.note) {
			t.Errorf("%s: the note is %q, want %q", name, note.String(), c.note)
		}
	}
	for protocol, want := range map[string]string{Raft: "cannot return to Raft", BFT: "uses BFT already"} {
		if _, err := (Ordering{Protocol: protocol}).Apply(Current{Rules: bft}, nil, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("--ordering %s in a network with BFT: %v, want %q", protocol, err, want)
		}
	}
}

// The switch is refused while a member could not follow it. Force passes over all but orderers with older software.
func TestSwitchNamesOldMembers(t *testing.T) {
	rules := fourOrderers(keys(9), 1)
	file := New(rules, append(adding(5), chain.Step{Action: chain.SetOrdering, Value: chain.OrderByBFT}))
	for _, c := range []struct {
		node     mixedNode
		refusal  string
		canForce bool
	}{
		{mixedNode{}, "", true},
		{mixedNode{old: 7}, id(7) + " has the software old", true},
		{mixedNode{dead: 2}, "", true},
		{mixedNode{old: 2}, id(2) + " has the software old", false},
		{mixedNode{old: 5}, id(5) + " has the software old", false},
	} {
		for _, force := range []bool{false, true} {
			err := Ordering{Version: versionBFT}.CheckMembers(t.Context(), c.node, Current{Rules: rules}, file, force)
			if refuses := c.refusal != "" && !(force && c.canForce); (err != nil) != refuses || refuses && !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("with %+v and force %v the error is %v", c, force, err)
			}
		}
	}
	if notes := file.Notes(rules); !slices.ContainsFunc(notes, func(n string) bool { return strings.Contains(n, "cannot return to Raft") }) {
		t.Errorf("the notes are %q", notes)
	}
	if flags := file.flags(); !strings.Contains(flags, "--ordering bft") {
		t.Errorf("the flags that propose the change again are %s", flags)
	}
}

func TestOnlyAMemberThatIsKnownToBeOldCountsAsOld(t *testing.T) {
	for m, want := range map[*apipb.Member]bool{
		{Neighbour: true, Protocol: versionBFT - 1}:                    true,
		{Neighbour: true, Protocol: versionBFT}:                        false,
		{State: "alive", Software: "grapevine/0.1.0+d6b3c6d.20260101"}: true,
		{State: "dead", Software: "grapevine/0.1.0"}:                   false,
		{State: "alive", Software: "grapevine/0.5.0"}:                  false,
		{State: "alive", Software: "an embedder's program"}:            false,
	} {
		if got := isOlder(m, versionBFT); got != want {
			t.Errorf("%v counts as old: %v", m, got)
		}
	}
}

func TestRecoveryNamesOldMembersAndItsOwnRemedy(t *testing.T) {
	current := Current{Rules: fourOrderers(keys(9), 1)}
	toBFT := chain.Step{Action: chain.SetOrdering, Value: chain.OrderByBFT}
	file := New(current.Rules, append(adding(5), step(chain.RemoveOrderer, 4), toBFT))
	for _, c := range []struct {
		node              mixedNode
		protocol, refusal string
	}{
		{mixedNode{dead: 7}, "", ""},
		{mixedNode{old: 4}, "", ""},
		{mixedNode{old: 7}, "", "use --ordering bft"},
		{mixedNode{old: 7}, BFT, ""},
		{mixedNode{old: 5}, BFT, "every orderer"},
	} {
		err := Ordering{c.protocol, versionBFT}.CheckRecovery(t.Context(), c.node, current, file)
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("with %+v the error is %v", c, err)
		}
	}
}
