package membership

import (
	"slices"

	"grapevine/block"
)

// voters are the members that vote on whether another member is dead: this peer and its live neighbours. Neighbours in one
// address group share a vote, since one attacker may run many peers there. In a permissioned network each neighbour has a
// separate vote, and so has each neighbour with a local address. The address of a neighbour is the remote address of the
// connection, and not an address in the neighbour's record.
type voters struct {
	view *view
	net  *network

	ownBallot ballot    // this peer's vote
	list      []voter   // in the view's order; empty: countVoters has to be called
	prefixes  []uint64  // prefixes of the voters' keys, in the order of list
	votes     int       // number of votes; a shared vote counts once
	accusing  []*ballot // ballots with at least one suspicion; reused by calls of tally
}

type voter struct {
	*member
	*ballot
}

// ballot is one vote, which several voters may share.
type ballot struct {
	votingGroup
	sharers    int // number of voters that share the vote
	suspecting int // number of these voters that suspect a member; used only during tally
}

// votingGroup identifies a group of peers that share a vote: all peers of an address group, or a single peer.
type votingGroup struct {
	group string
	key   block.PublicKey // the key of a single peer; zero for an address group
}

func (v votingGroup) hash() uint32 { return groupHash(v.group + string(v.key[:])) }

// votingGroupOf returns the voting group of a neighbour, given the remote address of its connection.
func (v *voters) votingGroupOf(k block.PublicKey, addr string) votingGroup {
	if v.view.permissioned || isLocalAddr(addr) {
		return votingGroup{key: k}
	}
	return votingGroup{group: Group(addr)}
}

// ballotFor returns the ballot of a new neighbour. If another neighbour is in the same voting group, the two share a
// ballot.
func (v *voters) ballotFor(k block.PublicKey, addr string) *ballot {
	group := v.votingGroupOf(k, addr)
	for _, x := range v.net.links { // the result does not depend on the map's order: all neighbours of a group have the same ballot
		if x.votingGroup == group {
			return x.ballot
		}
	}
	return &ballot{votingGroup: group}
}

// regroup assigns new ballots to all neighbours, after Config.Permissioned has changed.
func (v *voters) regroup() {
	ballots := make(map[votingGroup]*ballot)
	for k, x := range v.net.links { // the result does not depend on the map's order
		group := v.votingGroupOf(k, x.addr)
		if ballots[group] == nil {
			ballots[group] = &ballot{votingGroup: group}
		}
		x.ballot = ballots[group]
	}
	v.reset()
}

// reset makes the next vote count the voters again.
func (v *voters) reset() { v.list = v.list[:0] }

// ballot returns the ballot of a voter.
func (v *voters) ballot(m *member) *ballot {
	if m == v.view.self {
		return &v.ownBallot
	}
	return v.net.links[m.Owner].ballot
}

// isVoter reports whether a member takes part in votes.
func (v *voters) isVoter(m *member) bool {
	return m.linked && m.isLive() && !v.view.isEquivocator(m)
}

// countVoters lists the current voters, and counts their votes.
func (v *voters) countVoters() {
	v.list = v.list[:0]
	v.prefixes = v.prefixes[:0]
	for i, m := range v.view.order {
		if !v.isVoter(m) {
			continue
		}
		b := v.ballot(m)
		b.sharers = 0
		v.list = append(v.list, voter{m, b})
		v.prefixes = append(v.prefixes, v.view.prefixes[i])
	}

	v.votes = 0
	for _, x := range v.list {
		if x.sharers == 0 { // the first voter with this ballot
			v.votes++
		}
		x.sharers++
	}
}

// suspectedByMost reports whether the majority of the votes suspect a member. The member's own vote does not count. A
// shared vote suspects the member if the majority of the voters that share it suspect the member.
func (v *voters) suspectedByMost(m *member) bool {
	if len(v.list) == 0 {
		v.countVoters()
	}

	// At most this peer and each accuser have a vote against the member. In a large partition, that bound often saves the tally.
	maxAgainst := 1
	for _, a := range m.askers {
		if a.suspects {
			maxAgainst++
		}
	}
	isMajorityPossible := 2*maxAgainst > v.votes-1
	if !isMajorityPossible {
		return false
	}

	against, total := v.tally(m)
	return 2*against > total
}

// tally returns the number of votes that suspect a member, and the total number of votes without the member's own.
func (v *voters) tally(m *member) (against, total int) {
	v.accusing = v.accusing[:0]
	addSuspicion := func(b *ballot) {
		if b.suspecting == 0 {
			v.accusing = append(v.accusing, b)
		}
		b.suspecting++
	}

	// Collect the suspicions of this peer and of the other voters on their ballots.
	if m.isSuspected() {
		addSuspicion(&v.ownBallot)
	}
	for _, a := range m.askers {
		if !a.suspects {
			continue
		}
		i, found := slices.BinarySearch(v.prefixes, a.prefix)
		isOtherVoter := found && v.list[i].member != m && v.isVoter(v.list[i].member)
		if isOtherVoter {
			addSuspicion(v.list[i].ballot)
		}
	}

	// The member has no say about itself.
	total = v.votes
	var accused *ballot // the member's own ballot; nil: the member is no voter
	if v.isVoter(m) {
		accused = v.ballot(m)
		if accused.sharers == 1 {
			total--
		}
	}

	// A ballot is against the member if most of its sharers are.
	for _, b := range v.accusing {
		sharers := b.sharers
		if b == accused { // the member itself does not count
			sharers--
		}
		if 2*b.suspecting > sharers {
			against++
		}
		b.suspecting = 0
	}
	return against, total
}
