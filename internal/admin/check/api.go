package check

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"grapevine/genesis"
	"grapevine/internal/api/access"
	"grapevine/internal/p2p/address"
)

// checkAPI examines the API's port, its credentials and its certificate.
func checkAPI(p Peer, s state) (lines Lines) {
	if p.API == "" {
		return nil
	}
	if s.isStopped {
		lines.addBind("api", p.API, tryBind("tcp", p.API))
	}

	found := access.Inspect(access.Settings(p.APIAccess), p.Dir, time.Now())
	addr, _ := netip.ParseAddrPort(p.API)
	isPublic := p.APIPublic && !addr.Addr().IsLoopback()
	hasTLS := p.APIAccess.CertFile != ""
	admitsOthers := cmp.Or(p.APIAccess.Anonymous, "none") != "none" || p.APIAccess.ClientCAFile != ""

	listener, _ := runningListener(p.Dir)
	hasOtherPort := addr.Port() != 0 && listener.Port() != addr.Port()
	hasOtherReach := addr.IsValid() && listener.Addr().IsLoopback() != addr.Addr().IsLoopback()

	const tried = "who may use it"
	switch {
	case s.status != nil && (hasOtherPort || hasOtherReach):
		lines.add(Warn, "api", tried, fmt.Sprintf("the peer listens on %v, but the setting api is %s", listener, p.API),
			"restart the peer, and see that neither --api nor GRAPEVINE_API overrides the setting")
	case found.CredentialsErr != nil:
		lines.add(Fail, "api", tried, found.CredentialsErr.Error(), "correct the file: until then its clients are refused")
	case !isPublic && found.Certificate != nil && hasExternalName(found.Certificate):
		lines.add(Warn, "api", tried, "only clients on this machine, at "+p.API+", although the certificate is meant for others",
			"unless a proxy passes their requests on, set api to 0.0.0.0 with its port, and api_public")
	case !isPublic:
		lines.pass("api", tried, "only clients on this machine")
	case !found.Secured:
		lines.add(Warn, "api", tried, "whoever reaches it can read the chain and submit",
			"run peer token create, or confirm it with api_anonymous")
	case found.Tokens == 0 && !admitsOthers:
		lines.add(Warn, "api", tried, "no client, since there is no token", "run peer token create")
	case !hasTLS && found.Tokens > 0:
		lines.add(Warn, "api", tried, "it has no TLS, so tokens cross the network in clear text", "run peer cert create")
	default:
		lines.pass("api", tried, fmt.Sprintf("clients on other machines; tokens: %d", found.Tokens))
	}

	if hasTLS {
		lines.addCertificate(p, found, isPublic)
	}
	return lines
}

func (all *Lines) addCertificate(p Peer, found access.Inspection, isPublic bool) {
	const replace = "replace the files, for example with peer cert create --replace --host NAME"
	file, cert := p.APIAccess.CertFile, found.Certificate
	if found.CertificateErr != nil {
		all.add(Fail, "certificate", file, found.CertificateErr.Error(), "install a valid certificate with its own key, or "+replace)
		return
	}

	result := fmt.Sprintf("valid until %s for %s", cert.NotAfter.Format(time.DateOnly), cmp.Or(join(namesOf(cert)), "no name"))
	ownNames := ownHostNames(p)
	isCovered := func(host string) bool { return cert.VerifyHostname(host) == nil }

	switch {
	case found.ExpiresSoon:
		all.add(Warn, "certificate", file, "it expires soon: "+result, replace)
	case found.UnknownIssuer != "":
		all.add(Warn, "certificate", file,
			fmt.Sprintf("its chain may be incomplete: the issuer %s is neither in the file nor trusted on this machine", found.UnknownIssuer),
			"append the issuer's certificate to the file: without an intermediate certificate, clients refuse the connection")
	case isPublic && !hasExternalName(cert):
		all.add(Warn, "certificate", file, result+", so clients on other machines have to pin it", replace)
	case len(p.APIHosts) > 0 && !slices.ContainsFunc(p.APIHosts, isCovered):
		all.add(Warn, "certificate", file, result+", but api_hosts has "+join(p.APIHosts), replace)
	case isPublic && len(p.APIHosts) == 0 && len(ownNames) > 0 && !slices.ContainsFunc(ownNames, isCovered):
		all.add(Warn, "certificate", file, result+", but other peers know this machine as "+join(ownNames),
			"if clients use the certificate's name, confirm it in api_hosts; otherwise "+replace)
	default:
		all.pass("certificate", file, result)
	}
}

func namesOf(cert *x509.Certificate) []string {
	names := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	return names
}

func hasExternalName(cert *x509.Certificate) bool {
	return slices.ContainsFunc(namesOf(cert), func(name string) bool { return !address.Parts{Host: name}.IsLoopback() })
}

// ownHostNames returns the names that the settings advertise and bootstrap have for the peer itself.
func ownHostNames(p Peer) (names []string) {
	addrs := slices.Clone(p.Advertise)
	for _, full := range p.Bootstrap {
		if addr, id := address.CutPeer(full); id == genesis.PeerID(p.Key.Public()) {
			addrs = append(addrs, addr)
		}
	}

	for _, addr := range addrs {
		if parts := address.Split(addr); !parts.IP().IsValid() && !slices.Contains(names, parts.Host) {
			names = append(names, parts.Host)
		}
	}
	return names
}
