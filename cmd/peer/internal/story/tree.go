package story

import (
	"cmp"
	"slices"
)

// row is a peer with the lines that join it to its parent.
type row struct {
	Peer
	branch string // empty for a root
}

// tree returns the peers that have got the block or passed it on, each below its sender.
func (s *Story) tree() (rows []row) {
	arrived := slices.DeleteFunc(slices.Clone(s.Peers), func(p Peer) bool { return p.Accepted == nil })
	slices.SortStableFunc(arrived, func(a, b Peer) int {
		return cmp.Compare(*cmp.Or(a.Arrived, a.Accepted), *cmp.Or(b.Arrived, b.Accepted))
	})

	isShown := map[int]bool{}
	var add func(p Peer, branch, indent string)
	add = func(p Peer, branch, indent string) {
		isShown[p.Peer] = true
		rows = append(rows, row{p, branch})

		children := slices.DeleteFunc(slices.Clone(arrived), func(q Peer) bool {
			return q.From == nil || *q.From != p.Peer || isShown[q.Peer]
		})
		for i, child := range children {
			if i < len(children)-1 {
				add(child, indent+"├─ ", indent+"│  ")
			} else {
				add(child, indent+"└─ ", indent+"   ")
			}
		}
	}

	if s.Producer != nil {
		add(s.Peers[*s.Producer], "", "")
	}
	for _, p := range arrived {
		if !isShown[p.Peer] {
			add(s.rootOf(p), "", "")
		}
	}
	return rows
}

// rootOf returns a peer's furthest known ancestor. Senders form a cycle if a peer has relayed the announcement, and
// has later fetched the block from one of its descendants.
func (s *Story) rootOf(p Peer) Peer {
	isVisited := map[int]bool{}
	for p.From != nil && !isVisited[*p.From] {
		isVisited[p.Peer] = true
		p = s.Peers[*p.From]
	}
	return p
}
