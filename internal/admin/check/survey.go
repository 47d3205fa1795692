package check

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"grapevine/api"
	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/p2p/address"
	"grapevine/internal/p2p/reach"
	"grapevine/internal/p2p/visit"
	"grapevine/p2p"
)

// survey is what a check has found out about the network.
type survey struct {
	state
	self     block.PublicKey
	usesMDNS bool
	orderers []block.PublicKey // by the latest rules that are known
	quorum   int
	targets  []*target
	local    localWays
	offered  []string // where the others were asked to visit this peer
	// isInviting is set if the peer is meant to accept connections.
	isInviting bool
}

// target is an orderer or a bootstrap peer.
type target struct {
	key       block.PublicKey
	name      string   // its tag, if it has one
	bootstrap []string // its addresses in that setting
	published []string // the others that are known

	attempts    []reach.Attempt
	isNeighbour bool // of the running peer
	answer      reach.Answer
	quality     visit.Quality
}

// best returns the visit that has come furthest, preferably by QUIC.
func (t *target) best() reach.Attempt {
	return reach.MostTelling(slices.Concat(over(t.attempts, address.QUIC), over(t.attempts, address.TCP)))
}

// isOld reports whether the peer's software knows no inquiries.
func (t *target) isOld() bool { return t.answer.IsOld }

// over returns the attempts with a transport.
func over(attempts []reach.Attempt, transport string) []reach.Attempt {
	return slices.DeleteFunc(slices.Clone(attempts), func(a reach.Attempt) bool {
		return address.Split(a.Addr).Transport != transport
	})
}

// at returns the attempts at some addresses, and at their fallbacks.
func at(attempts []reach.Attempt, addrs ...string) []reach.Attempt {
	addrs = address.WithFallbacks(addrs)
	return slices.DeleteFunc(slices.Clone(attempts), func(a reach.Attempt) bool { return !slices.Contains(addrs, a.Addr) })
}

// checkNetwork visits the known peers, asks them whom they reach, and then visits the orderers that they have named.
func checkNetwork(ctx context.Context, p Peer, st state) (lines Lines) {
	if p.HasEmulatedLink {
		lines.add(Skip, "network", "other peers", "no probe passes a testnet's emulated links", "peer testnet status shows the links, and peer testnet heal ends a cut")
		return lines
	}

	network := p2p.Network{ID: p.Genesis.ID(), FormOf: p.Genesis.EquivalentFile}
	visitor, err := visit.NewStandalone(p.Key, network.ID, network.CheckHello)
	if err != nil {
		lines.add(Fail, "network", "a socket for the check", err.Error(), "correct that, and check again")
		return lines
	}
	defer visitor.Close()

	s := newSurvey(p, st)
	s.visitAll(ctx, visitor.Visitor)

	stopListening := s.offerAddrs(p, visitor)
	s.askAll(ctx, visitor.Visitor)
	stopListening()

	s.learnFromAnswers()
	s.visitAll(ctx, visitor.Visitor)
	s.local = readLocalWays(s.targets)
	return s.judge()
}

// newSurvey returns a survey with the addresses that the settings, the running peer and its last run know.
func newSurvey(p Peer, st state) *survey {
	s := &survey{state: st, self: p.Key.Public(), usesMDNS: p.MDNS, orderers: st.rules.Orderers, quorum: st.rules.Threshold}
	s.isInviting = s.isOrderer(s.self) || len(p.Advertise) > 0
	for _, full := range p.Bootstrap {
		addr, id := address.CutPeer(full)
		if key, err := genesis.ParsePeerID(id); err == nil && key != s.self {
			t := s.ensureTarget(key)
			t.bootstrap = append(t.bootstrap, addr)
		}
	}
	s.addOrderers()

	saved, _ := os.ReadFile(filepath.Join(p.Dir, homefile.Neighbours)) // a peer does without it too
	for _, t := range s.targets {
		for full := range strings.FieldsSeq(string(saved)) {
			if addr, id := address.CutPeer(full); id == genesis.PeerID(t.key) {
				t.published = append(t.published, addr)
			}
		}
		for _, m := range st.members {
			if m.PeerId == genesis.PeerID(t.key) {
				t.name, t.published, t.isNeighbour = m.Name, m.Addrs, m.Neighbour
			}
		}
	}
	return s
}

func (s *survey) isOrderer(key block.PublicKey) bool { return slices.Contains(s.orderers, key) }

func (s *survey) ensureTarget(key block.PublicKey) *target {
	for _, t := range s.targets {
		if t.key == key {
			return t
		}
	}
	t := &target{key: key}
	s.targets = append(s.targets, t)
	return t
}

func (s *survey) addOrderers() {
	for _, key := range s.orderers {
		if key != s.self {
			s.ensureTarget(key)
		}
	}
}

// reached returns the targets that have answered a visit.
func (s *survey) reached() []*target {
	return slices.DeleteFunc(slices.Clone(s.targets), func(t *target) bool { return !t.best().IsReached() })
}

// visitAll visits the addresses that have no attempt yet: each one in bootstrap, and the published ones until one works.
func (s *survey) visitAll(ctx context.Context, v visit.Visitor) {
	var visiting sync.WaitGroup
	for _, t := range s.targets {
		configured := address.WithFallbacks(t.bootstrap)
		matters := func(addr string, sofar []reach.Attempt) bool {
			atPublished := at(slices.Concat(t.attempts, sofar), t.published...)
			return slices.Contains(configured, addr) || visit.EachTransport(addr, atPublished)
		}
		addrs := slices.DeleteFunc(address.WithFallbacks(slices.Concat(t.bootstrap, t.published)), func(addr string) bool {
			return len(at(t.attempts, addr)) > 0
		})
		visiting.Go(func() { t.attempts = append(t.attempts, v.Try(ctx, t.key, reach.Sendable(addrs), matters)...) })
	}
	visiting.Wait()
}

// offerAddrs chooses where the others are to visit this peer. If it is stopped, the check listens in its place.
func (s *survey) offerAddrs(p Peer, visitor *visit.Standalone) (stopListening func()) {
	stopListening = func() {}
	if !s.isInviting || s.isHung || len(s.reached()) == 0 {
		return stopListening
	}

	if s.isStopped {
		asked := s.reached()
		admits := func(key block.PublicKey) bool {
			return s.rules.Admits(key) || slices.ContainsFunc(asked, func(t *target) bool { return t.key == key })
		}
		var err error
		stopListening, err = visitor.Listen(p.Listen, admits)
		if err != nil { // checkListeners has reported it
			return stopListening
		}
	}

	published := publishedAddrs(p, s.state)
	for _, addr := range address.WithFallbacks(published) {
		parts := address.Split(addr)
		isUsefulFallback := len(p.Advertise) > 0 && hasTransport(p.Listen, parts.Transport)
		if parts.Port != "0" && (slices.Contains(published, addr) || isUsefulFallback) {
			s.offered = append(s.offered, addr)
		}
	}
	return stopListening
}

func hasTransport(addrs []string, transport string) bool {
	return slices.ContainsFunc(addrs, func(addr string) bool { return address.Split(addr).Transport == transport })
}

// askAll sends an inquiry to each peer that was reached, and measures the path to it.
func (s *survey) askAll(ctx context.Context, v visit.Visitor) {
	var asking sync.WaitGroup
	var doubtful []*target
	for _, t := range s.targets {
		way := t.best()
		if !way.IsReached() {
			if t.isNeighbour {
				doubtful = append(doubtful, t)
			}
			continue
		}

		asking.Go(func() {
			measuring := begin(func() visit.Quality { return v.Measure(ctx, t.key, way.Dialled) })
			var outcome reach.Outcome
			t.answer, outcome = v.AskAt(ctx, t.key, way.Dialled, reach.Inquiry{Addrs: s.offered})
			t.quality = measuring.await(ctx, visit.Quality{})

			if outcome == reach.NotAdmitted && !t.hasPoorPath() { // a removed member may connect only once
				for i := range t.attempts {
					t.attempts[i].Outcome = outcome
				}
			}
		})
	}
	s.confirmNeighbours(ctx, doubtful)
	asking.Wait()
}

// confirmNeighbours lets the running peer test its connections to peers that no visit has reached. Either they have
// dialled it, or the connections have outlived their paths.
func (s *survey) confirmNeighbours(ctx context.Context, doubtful []*target) {
	if len(doubtful) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, visit.InquiryTimeout)
	defer cancel()
	client := api.Dial(s.apiAddr)
	defer client.Close()

	ids := []string{genesis.PeerID(s.self)}
	for _, t := range doubtful {
		ids = append(ids, genesis.PeerID(t.key))
	}
	pairs, _ := client.TestConnections(ctx, ids) // without the test, its list of members stands
	for _, pair := range pairs {
		if i := slices.Index(ids[1:], pair.Second); i >= 0 && pair.First == ids[0] {
			doubtful[i].isNeighbour = pair.State == reach.Connected
		}
	}
}

// learnFromAnswers takes over the orderers and the addresses that other peers know.
func (s *survey) learnFromAnswers() {
	if !s.status.GetReady() {
		s.learnOrderers()
	}

	for _, t := range s.targets {
		if own, found := t.answer.About(t.key); found {
			t.published = addrsOf(own)
		}
		if t.best().IsReached() {
			continue
		}
		for _, informant := range s.targets {
			f, _ := informant.answer.About(t.key)
			t.published = slices.Concat(t.published, addrsOf(f))
		}
	}
}

// learnOrderers takes over the orderers of the peer with the longest chain, since the home's rules may be outdated.
func (s *survey) learnOrderers() {
	height := s.height
	for _, t := range s.reached() {
		var orderers []block.PublicKey
		for _, f := range t.answer.Findings {
			if f.IsOrderer {
				orderers = append(orderers, f.Peer)
			}
		}
		if tip := t.best().Hello.Tip; tip > height && len(orderers) > 0 && len(orderers) <= reach.MaxPeers {
			height, s.orderers = tip, orderers
		}
	}

	if len(s.orderers) != len(s.rules.Orderers) {
		s.quorum = block.Quorum(len(s.orderers))
	}
	s.targets = slices.DeleteFunc(s.targets, func(t *target) bool { return !s.isOrderer(t.key) && len(t.bootstrap) == 0 })
	s.addOrderers()
}

func addrsOf(f reach.Finding) (addrs []string) {
	for _, a := range f.Attempts {
		addrs = append(addrs, a.Addr)
	}
	return addrs
}
