package check

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/files/homefile"
	"grapevine/internal/ordering/cutting"
	"grapevine/ledger"
	"grapevine/node"
)

// apiTimeout is how long the running peer may take to answer.
const apiTimeout = stateTimeout - 500*time.Millisecond

// state is what the home, or its running peer, knows.
type state struct {
	isStopped bool // no process has the home open
	isHung    bool // its process does not answer
	isNew     bool // it has never been started
	rules     *chain.Rules
	height    uint64
	lines     Lines

	// These are empty unless the peer has answered.
	apiAddr string
	status  *apipb.GetStatusResponse
	members []*apipb.Member
}

func describeHome(p Peer) (lines Lines) {
	lines.pass("home", p.Dir, "the key and the settings of peer "+genesis.PeerID(p.Key.Public()))
	lines.pass("home", homefile.Genesis, fmt.Sprintf("network %s, genesis %s", p.Genesis.ChainID, p.Genesis.ID().Short()))
	return lines
}

// unknownState returns the state of a home that has not been read in time.
func unknownState(p Peer) state {
	s := state{rules: chain.FromGenesis(p.Genesis)}
	s.lines.add(Warn, "peer", "the ledger", "it was not read in time", "run peer ledger verify, which has no time limit")
	return s
}

// readState reads the home's files, or asks the peer that has them open.
func readState(ctx context.Context, p Peer) state {
	s := state{rules: chain.FromGenesis(p.Genesis), isStopped: true}
	saved, faults := node.Inspect(p.Config)
	for _, err := range faults {
		if errors.Is(err, ledger.ErrHeld) {
			s.isStopped = false
		} else {
			s.lines.add(Fail, "home", "the checks of a start", err.Error(), "correct that before the next start")
		}
	}
	if saved != nil {
		s.rules, s.height = saved.Rules(), saved.Tip.Height
	}

	if homefile.Exists(p.Dir, homefile.Incarnation) && !homefile.Exists(p.Dir, homefile.Ledger) {
		s.lines.add(Warn, "home", filepath.Join(p.Dir, homefile.Ledger), "it is missing, although the peer has run",
			"put it back if you have it; otherwise the next start fetches the chain from other peers")
	}

	switch {
	case !s.isStopped:
		s.askPeer(ctx, p)
	case !homefile.Exists(p.Dir, homefile.Incarnation):
		s.isNew = true
		s.lines.pass("peer", "its files", "it has not been started yet")
	case homefile.Exists(p.Dir, homefile.Cookie):
		s.lines.add(Fail, "peer", "its files", "it does not run, and has crashed or was killed",
			"read the end of its log and the system's, correct what the other lines report, and then start it")
	default:
		s.lines.add(Warn, "peer", "its files", "it does not run",
			"the end of its log says why; correct that and what the other lines report, and then start it")
	}

	if areRulesKnown := saved != nil || s.status != nil; areRulesKnown {
		s.describeOrdering()
	}
	return s
}

// describeOrdering names the protocol of several orderers. Raft is no fault, since the administrators may have chosen it.
func (s *state) describeOrdering() {
	if len(s.rules.Orderers) == 1 {
		return
	}

	protocol := "Raft, in which one faulty orderer can stop the chain"
	if s.rules.BFT {
		protocol = "BFT"
	}
	s.lines.pass("chain", "its orderers", "they use "+protocol)
}

// runningListener returns the API's address that the home's running peer has recorded. A flag may have set it.
func runningListener(dir string) (netip.AddrPort, error) {
	cookie, _ := os.ReadFile(filepath.Join(dir, homefile.Cookie))
	_, secondLine, _ := strings.Cut(string(cookie), "\n")
	return netip.ParseAddrPort(strings.TrimSpace(secondLine))
}

// askPeer completes the state with the answers of the running peer.
func (s *state) askPeer(ctx context.Context, p Peer) {
	addr := apiconn.AddressOf(p.Dir)
	switch {
	case addr == "" && p.API == "":
		s.lines.add(Skip, "peer", "its status", "it runs without an API", "")
		return
	case addr == "":
		s.lines.add(Warn, "peer", "its status", "a process has the ledger open, and no API has left "+homefile.Cookie,
			"if the peer is starting, check again; otherwise read its log")
		return
	}

	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	client := api.Dial(addr)
	defer client.Close()
	status, statusErr := client.Status(ctx)
	current, rulesErr := change.Fetch(ctx, client)
	members, membersErr := client.Members(ctx)

	tried := "its status at " + addr
	switch err := cmp.Or(statusErr, rulesErr, membersErr); {
	case err != nil:
		s.isHung = true
		s.lines.add(Fail, "peer", tried, "its process exists, and does not answer: "+err.Error(),
			"see the line about its process, and whether it is starting or a firewall blocks that address; in a container, check there")
	case status.PeerId != genesis.PeerID(p.Key.Public()):
		s.lines.add(Fail, "peer", tried, "it runs with another key, as "+status.PeerId, "put back its "+homefile.Key)
	case current.Network != p.Genesis.ID():
		s.lines.add(Fail, "peer", tried, "it runs with another genesis, "+current.Network.Short(),
			"put back its "+homefile.Genesis+", byte for byte")
	default:
		s.apiAddr, s.status, s.members = addr, status, members.Members
		s.rules, s.height = current.Rules, current.Height
		s.judgeStatus(tried)
	}
}

// judgeStatus passes on what the running peer has found itself.
func (s *state) judgeStatus(tried string) {
	const causeFirst = "if that names no cause, see the other lines"
	switch {
	case !s.status.Ready:
		s.lines.add(Fail, "peer", tried, "not ready: "+s.status.Reason, causeFirst)
	case s.status.Note != "":
		s.lines.add(Fail, "peer", tried, s.status.Note, causeFirst)
	case s.status.Bottleneck == cutting.DiskSpace:
		s.lines.add(Fail, "peer", tried, "it refuses all transactions, since its disk is nearly full", makeRoom)
	default:
		s.lines.pass("peer", tried, fmt.Sprintf("ready, height %d, neighbours %d, started %v ago", s.height, s.status.Neighbours, s.uptime()))
	}

	if s.rules.WritersOnly && s.rules.Writers.Len() == 0 {
		s.lines.add(Warn, "chain", "its writers", "the list is empty, so every payload is refused",
			"unless that is intended, the administrators run peer chain propose --add-writer")
	}

	// With two orderers the warning is permanent, and no fault.
	isAbsent := func(o *apipb.Orderer) bool { return !o.Reachable || o.NotVoting || o.NotConnected }
	if s.status.Warning != "" && slices.ContainsFunc(s.status.Orderers, isAbsent) {
		s.lines.add(Warn, "peer", tried, s.status.Warning, causeFirst)
	}

	if advice := s.status.Bft.GetAdvice(); advice != "" {
		s.lines.add(Warn, "peer", tried, advice, `see "Placing orderers" in docs/orderers.md`)
	}
}

// uptime returns for how long the peer has been running.
func (s *state) uptime() time.Duration {
	started, _ := time.Parse(time.RFC3339Nano, s.status.Started) // every release sends it
	return time.Since(started).Round(time.Second)
}
