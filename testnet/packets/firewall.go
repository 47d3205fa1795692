package packets

import (
	"sync"
	"time"
)

// firewallMemory is how long a firewall lets answers pass after an outgoing packet. It is Linux's default for UDP.
const firewallMemory = 30 * time.Second

// firewalls is the state of the firewalls of all peers that only dial out.
type firewalls struct {
	lastSent sync.Map // by sender and receiver, [2]int: the time of the last outgoing packet
}

// passesFirewalls says whether a packet that is sent now gets through. Nothing passes between two firewalls, as between
// two NATs without hole punching.
func (n *network) passesFirewalls(from, to int) bool {
	if n.plan.Accepts(to) {
		if !n.plan.Accepts(from) {
			n.firewalls.lastSent.Store([2]int{from, to}, time.Now())
		}
		return true
	}
	last, isAnswer := n.firewalls.lastSent.Load([2]int{to, from})
	return isAnswer && time.Since(last.(time.Time)) <= firewallMemory
}
