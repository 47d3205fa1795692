package p2p

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"

	"grapevine/internal/p2p/address"
)

// withOtherTransport adds the fallback of each address of a peer, wherever the address is from. For a QUIC address it
// always adds the TCP address, which quicFirst dials later. For a TCP address it adds the QUIC address only after a dial
// has failed, since the operator may have a reason to configure only TCP.
func (h *Host) withOtherTransport(info peer.AddrInfo) peer.AddrInfo {
	if h.cfg.ListenPacket != nil { // TCP is disabled
		return info
	}
	hasFailed := h.dials.hasFailed(info.ID)

	all := slices.Clone(info.Addrs)
	for _, a := range info.Addrs {
		parts := address.Split(a.String())
		needsFallback := parts.Transport == address.QUIC || parts.Transport == address.TCP && hasFailed
		if !needsFallback {
			continue
		}
		other, err := ma.NewMultiaddr(parts.Fallback().String())
		if err == nil && !slices.ContainsFunc(all, other.Equal) {
			all = append(all, other)
		}
	}
	return peer.AddrInfo{ID: info.ID, Addrs: all}
}

const (
	// lookupTimeout is the time-out of a DNS look-up. It is not a part of upkeep.DialTimeout. By default a resolver waits 5 s for each of up to
	// three name servers, and always begins with the first one.
	lookupTimeout = 20 * time.Second
	// lookupPatience is how long the IP addresses of a peer wait for the look-ups of its names.
	lookupPatience = time.Second
)

// dialer opens connections. Any goroutine may use it.
type dialer struct {
	swarm  *swarm.Swarm
	lookup func(ctx context.Context, family, name string) ([]netip.Addr, error) // resolves DNS names; tests replace it
}

// reach connects to a peer by any of its addresses. If the look-ups of its names are slow, it dials its IP addresses meanwhile.
func (d *dialer) reach(ctx context.Context, info peer.AddrInfo) error {
	literal := slices.DeleteFunc(slices.Clone(info.Addrs), func(a ma.Multiaddr) bool { return nameOf(a) != dnsName{} })
	if len(literal) == len(info.Addrs) {
		return d.dialAddrs(ctx, info.ID, literal)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var addrs []ma.Multiaddr
	var resolveErr error
	resolved := make(chan struct{})
	go func() {
		defer close(resolved)
		addrs, resolveErr = d.resolve(ctx, info.Addrs)
	}()
	select {
	case <-resolved:
	case <-time.After(lookupPatience):
		if len(literal) > 0 && d.dialAddrs(ctx, info.ID, literal) == nil {
			cancel()
			<-resolved
			return nil
		}
		<-resolved
	}
	if len(addrs) == 0 && resolveErr != nil {
		return resolveErr
	}
	err := d.dialAddrs(ctx, info.ID, addrs)
	if err != nil && resolveErr != nil {
		err = fmt.Errorf("%w; %w", resolveErr, err)
	}
	return err
}

// dnsName is a name to look up, with the IP versions as in net.Resolver.LookupNetIP.
type dnsName struct{ family, name string }

// nameOf returns the name with which an address begins, or the zero value.
func nameOf(a ma.Multiaddr) dnsName {
	if host, _ := ma.SplitFirst(a); host != nil {
		if family, ok := map[int]string{ma.P_DNS: "ip", ma.P_DNS4: "ip4", ma.P_DNS6: "ip6"}[host.Protocol().Code]; ok {
			return dnsName{family, host.Value()}
		}
	}
	return dnsName{}
}

// resolve resolves the DNS names in addresses, all at the same time. It omits names that cannot be resolved, and returns an error that lists
// these names with the causes. libp2p could resolve the names too, but its errors do not contain the causes.
func (d *dialer) resolve(ctx context.Context, addrs []ma.Multiaddr) (out []ma.Multiaddr, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	names := make([]dnsName, len(addrs))
	ips, errs := make([][]netip.Addr, len(addrs)), make([]error, len(addrs)) // at the index of a name's first address
	var lookups sync.WaitGroup
	for i, a := range addrs {
		n := nameOf(a)
		if names[i] = n; n == (dnsName{}) || slices.Index(names, n) < i {
			continue
		}
		lookups.Go(func() {
			if ips[i], errs[i] = d.lookup(ctx, n.family, n.name); errs[i] != nil {
				errs[i] = fmt.Errorf("the name %s cannot be resolved: %w", n.name, errs[i])
			}
		})
	}
	lookups.Wait()
	for i, a := range addrs {
		if names[i] == (dnsName{}) {
			out = append(out, a)
			continue
		}
		_, rest := ma.SplitFirst(a)
		for _, ip := range ips[slices.Index(names, names[i])] {
			ip = ip.Unmap().WithZone("")
			protocol := "/ip6/"
			if ip.Is4() {
				protocol = "/ip4/"
			}
			if m, err := ma.NewMultiaddr(protocol + ip.String()); err == nil {
				out = append(out, m.Encapsulate(rest))
			}
		}
	}
	return out, errors.Join(errs...)
}
