package recovery

import (
	"testing"

	"grapevine/block"
)

// fork gives the members 2 and 3 one block at height 2, and member 4 another one.
func (n *network) fork() (ours, theirs *block.Block) {
	n.t.Helper()
	ours, theirs = n.propose(n.member(2).state, 0), n.propose(n.member(2).state, 0)
	for i, b := range map[int]*block.Block{2: ours, 3: ours, 4: theirs} {
		if err := n.member(i).append(n.sealed(b)); err != nil {
			n.t.Fatal(err)
		}
	}
	return ours, theirs
}

// A trusted block does not decide between branches that both have it. The administrator has to name a later one.
func TestForkAboveTheTrustedBlock(t *testing.T) {
	inNetwork(t, 1, func(n *network) {
		common := n.member(2).state.Tip
		ours, _ := n.fork()
		n.refuses(Options{Trust: common}, "different blocks at height 2", "--trust 2:ID")
		n.recovers(Options{Trust: ours.Tip()}, ours)
	})
}

// An administrator who names a trusted block does not seal a file whose blocks leave it out.
func TestFileContinuesAnotherBranchThanTheTrustedOne(t *testing.T) {
	inNetwork(t, 2, func(n *network) {
		ours, theirs := n.fork()
		for i := range n.administrators {
			if _, err := n.run(Options{Trust: ours.Tip(), Keys: n.administrators[i : i+1]}); err != nil {
				t.Fatal(err)
			}
		}
		_, err := n.run(Options{Trust: theirs.Tip()})
		r, readErr := readState(n.file)
		if readErr != nil {
			t.Fatal(readErr)
		}
		if signed, _ := r.Signers(n.start.Rules()); err == nil || len(signed) != 1 || len(n.member(3).chain) != 2 {
			t.Fatalf("%d administrators have sealed the other branch, which has %d blocks: %v", len(signed), len(n.member(3).chain), err)
		}
		n.recovers(Options{Trust: ours.Tip()}, ours)
	})
}
