package recovery

import (
	"errors"
	"strings"
	"testing"

	"grapevine/internal/text/errkind"
)

// No orderer is frozen if a new one has stopped while the file was on its way to the next administrator.
func TestNewOrdererStopsBetweenSignatures(t *testing.T) {
	inNetwork(t, 2, func(n *network) {
		if _, err := n.run(Options{Add: n.public(4)}); err != nil {
			t.Fatal(err)
		}
		all, second := n.members, Options{Keys: n.administrators[1:]}
		n.members = all[:2]
		n.refuses(second, "no live member "+n.id(4), "another --file")
		if n.member(2).frozen || n.member(3).frozen {
			t.Fatal("an orderer is frozen")
		}
		n.members = all
		n.recovers(Options{Keys: n.administrators})
	})
}

// A member that was down returns with a final block after the file has got its blocks. The seal that would discard this block is completed
// only if the administrator ignores the member.
func TestMemberReturnsWithABlockBetweenSeals(t *testing.T) {
	inNetwork(t, 2, func(n *network) {
		all, late := n.members, n.member(4)
		if err := late.append(n.sealed(n.propose(late.state, 0))); err != nil {
			t.Fatal(err)
		}
		n.members = all[:2]
		for i := range n.administrators {
			if _, err := n.run(Options{Keys: n.administrators[i : i+1]}); err != nil {
				t.Fatal(err)
			}
		}
		n.members = all
		_, err := n.run(Options{})
		if !errors.Is(err, errkind.ErrRefused) || !strings.Contains(err.Error(), "--ignore "+n.id(4)) || len(n.member(3).chain) != 1 {
			t.Fatalf("the other members have %d blocks, and the error is %v", len(n.member(3).chain), err)
		}
		n.recovers(Options{Ignored: n.public(4)})
	})
}
