//go:build linux

package deploy

import (
	"fmt"
	"testing"
)

// lan is a bridge in the tests' own network namespace.
type lan struct{ hosts int }

// host is a network namespace with an address in a lan.
type host struct {
	namespace string
	ip        string
	name      string
}

func newLAN(t *testing.T) *lan {
	t.Helper()
	run(t, "sh", "-c", "ip link add lan type bridge && ip address add 10.97.0.1/24 dev lan && ip link set lan up")
	t.Cleanup(func() { run(t, "ip", "link", "delete", "lan") })
	return &lan{}
}

// add adds a host until the test ends.
func (l *lan) add(t *testing.T, name string) *host {
	t.Helper()
	l.hosts++
	h := &host{namespace: fmt.Sprintf("host%d", l.hosts), ip: fmt.Sprintf("10.97.0.%d", l.hosts+1), name: name}
	run(t, "sh", "-euc", `ip netns add $0
		ip link add $0 type veth peer name eth0 netns $0 && ip link set $0 master lan up
		ip -n $0 address add $1/24 dev eth0 && ip -n $0 link set eth0 up && ip -n $0 link set lo up`, h.namespace, h.ip)
	t.Cleanup(func() { run(t, "sh", "-euc", "ip link delete $0 && ip netns delete $0", h.namespace) })
	return h
}
