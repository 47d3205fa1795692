package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"grapevine/api/apipb"
	"grapevine/api/codec"
	"grapevine/cmd/internal/cli"
	"grapevine/internal/p2p/emulation"
	"grapevine/testnet/report"
)

// peerStatus is a row of peer testnet status.
type peerStatus struct {
	Peer       int    `json:"peer"`
	PeerID     string `json:"peer_id"`
	API        string `json:"api"`
	PID        int    `json:"pid"`
	State      string `json:"state"` // ready, not ready, silent, paused or down
	Reason     string `json:"reason"`
	Height     uint64 `json:"height"`
	TipID      string `json:"tip_id"`
	Neighbours uint32 `json:"neighbours"`
	PoolTxs    uint32 `json:"pool_txs"`
	Memory     int    `json:"memory_bytes"` // resident memory; 0: unknown on this operating system
	Role       string `json:"role"`         // as roleOf returns it, also for a peer that is down
	// AppPID is the process of the peer's application. It is nil without applications, and 0 if the application is down.
	AppPID *int `json:"app_pid,omitempty"`
	// AppGRPC and AppREST are the values of {grpc} and {rest} in the application's command.
	AppGRPC string `json:"app_grpc,omitempty"`
	AppREST string `json:"app_rest,omitempty"`

	gossip string // its settings, for people; empty: it has not answered
}

func (s peerStatus) isRunningOrderer() bool {
	isOrderer := s.Role == "orderer" || s.Role == "leader"
	return isOrderer && s.State != "down" && s.State != "silent" && s.State != "paused"
}

// testnetOverview is the output of peer testnet status.
type testnetOverview struct {
	ChainID string       `json:"chain_id"`
	Peers   []peerStatus `json:"peers"`
	// Orderers is the number of orderers, and Threshold is how many of them must sign a block. They are zero if no peer has
	// answered. Term is Raft's term, or zero without Raft.
	Orderers  int    `json:"orderers"`
	Threshold uint32 `json:"orderer_threshold"`
	Term      uint64 `json:"term"`
	Ordering  string `json:"ordering"` // solo, bft or raft
	// BFT is nil unless an orderer of BFT has answered. It has the last round change and the equivocations that any of them reports,
	// and the leader's advice.
	BFT     *apipb.BFTStatus `json:"-"`
	Warning string           `json:"warning"`         // that no further orderer may fail
	Links   *linksView       `json:"links,omitempty"` // nil without emulated links
}

func testnetStatus() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "Show the status of each peer of a testnet",
		Example: "  peer testnet status\n  peer testnet status -o json | jq '.peers[].height'",
		Args:    cobra.NoArgs,
	}
	dir, out := dirFlag(cmd), cli.OutputFlag(cmd)
	cmd.RunE = withNetwork(dir, func(cmd *cobra.Command, _ []string, n *network) error {
		all, err := n.overview(cmd.Context())
		if err != nil {
			return err
		}
		n.addCatchup(all.Peers)
		return out.Write(cmd, all, func(w io.Writer) error {
			err := report.WriteAligned(w, cli.Width(os.Stdout), peerColumns, all.Peers)
			all.printGossip(w)
			all.printLinks(w)
			all.printOrdering(w)
			all.printLeaderAdvice(w, n.dir)
			n.printAdvice(w, all.Peers)
			n.printStoppedApps(w, all.Peers)
			return err
		})
	})
	return cmd
}

// MarshalJSON implements json.Marshaler. The field bft has the format of the API.
func (all testnetOverview) MarshalJSON() (_ []byte, err error) {
	type fields testnetOverview
	view := struct {
		fields
		BFT json.RawMessage `json:"bft,omitempty"`
	}{fields: fields(all)}
	if all.BFT != nil {
		if view.BFT, err = codec.Line(all.BFT); err != nil {
			return nil, err
		}
	}
	return json.Marshal(view)
}

// addCatchup adds to the gossip of peers that their config.toml turns catch-up off. The API does not tell it.
func (n *network) addCatchup(peers []peerStatus) {
	for i, p := range n.Peers {
		stored := defaultSettings()
		_, err := stored.loadFile(filepath.Join(p.Home, configFile))
		if err == nil && !stored.Catchup && peers[i].gossip != "" {
			peers[i].gossip += ", catchup false"
		}
	}
}

// printGossip prints the gossip settings of the peers that have answered. Peers with the same settings share a line.
func (all testnetOverview) printGossip(w io.Writer) {
	texts, peersWith := groupPeers(all.Peers, func(s peerStatus) string { return s.gossip })
	for _, text := range texts {
		owners := peersText(peersWith[text])
		switch {
		case len(peersWith[text]) == len(all.Peers):
			owners = "each peer"
		case len(texts) == 1:
			owners = "each peer that answers"
		}
		fmt.Fprintf(w, "gossip of %s: %s\n", owners, text)
	}
}

// printLinks prints the lines about emulated links.
func (all testnetOverview) printLinks(w io.Writer) {
	all.Links.print(w)
	if all.Links != nil && all.Links.Warning != "" {
		fmt.Fprintln(w, "warning: "+all.Links.Warning)
	}
}

// printOrdering prints the lines about several orderers.
func (all testnetOverview) printOrdering(w io.Writer) {
	if all.Orderers <= 1 {
		return
	}
	name := func(id string) string {
		if i := slices.IndexFunc(all.Peers, func(s peerStatus) bool { return s.PeerID == id }); i >= 0 {
			return fmt.Sprintf("peer %d", all.Peers[i].Peer)
		}
		return shortPeerID(id)
	}

	running := 0
	for _, s := range all.Peers {
		if s.isRunningOrderer() {
			running++
		}
	}
	fmt.Fprintln(w, quorumText(running, all.Orderers, all.Threshold, "orderers run")+protocolText(all.Ordering, all.Term, all.BFT))

	if c := all.BFT.GetLastChange(); c != nil {
		fmt.Fprintf(w, "last round change: %s: %s\n", roundChangeText(c, name), c.Reason)
	}
	for _, e := range all.BFT.GetEquivocations() {
		fmt.Fprintf(w, "equivocation: %s; -o json has the proof\n", equivocationText(e, name))
	}
	if warning := all.Warning; warning != "" {
		for _, s := range all.Peers {
			short := shortPeerID(s.PeerID)
			warning = strings.NewReplacer(named(short, fmt.Sprint("peer-", s.Peer)), name(s.PeerID), short, name(s.PeerID)).Replace(warning)
		}
		fmt.Fprintln(w, "warning: "+warning)
	}
}

// printLeaderAdvice prints the advice of a badly placed leader, with a command that reaches that peer.
func (all testnetOverview) printLeaderAdvice(w io.Writer, dir string) {
	for _, s := range all.Peers {
		if s.Role == "leader" && all.BFT.GetAdvice() != "" {
			flags := fmt.Sprintf("--peer %d --dir %s", s.Peer, cli.ShellQuoted(dir))
			advice := strings.Replace(all.BFT.Advice, "at this peer", flags, 1)
			fmt.Fprintf(w, "advice of peer %d: %s\n", s.Peer, strings.ReplaceAll(advice, "; ", "\n  "))
		}
	}
}

// printReasons prints why peers are not ready, or why transactions wait. Peers with the same reason share a line.
func printReasons(w io.Writer, peers []peerStatus) {
	reasons, peersWith := groupPeers(peers, func(s peerStatus) string { return s.Reason })
	for _, reason := range reasons {
		fmt.Fprintf(w, "%s: %s\n", peersText(peersWith[reason]), reason)
	}
}

// groupPeers returns the different texts of some peers, except the empty one, and the peers that have each.
func groupPeers(peers []peerStatus, textOf func(peerStatus) string) (texts []string, peersWith map[string][]int) {
	peersWith = map[string][]int{}
	for _, s := range peers {
		text := textOf(s)
		if text == "" {
			continue
		}
		if peersWith[text] == nil {
			texts = append(texts, text)
		}
		peersWith[text] = append(peersWith[text], s.Peer)
	}
	return texts, peersWith
}

// printStoppedApps prints which applications are down, and the remedy.
func (n *network) printStoppedApps(w io.Writer, peers []peerStatus) {
	for i, s := range peers {
		if s.AppPID != nil && *s.AppPID == 0 && s.State != "down" {
			fmt.Fprintf(w, "the application of peer %d is down: see %s, and start it with peer testnet start %d --dir %s\n", i, n.Peers[i].App.Log(), i, cli.ShellQuoted(n.dir))
		}
	}
}

// leader returns the number of the peer that makes the blocks.
func (n *network) leader(ctx context.Context) (int, error) {
	all, err := n.overview(ctx)
	if err != nil {
		return 0, err
	}
	for _, s := range all.Peers {
		isOnlyOrderer := all.Orderers == 1 && s.Role == "orderer"
		if s.Role == "leader" || isOnlyOrderer {
			return s.Peer, nil
		}
	}
	return 0, cli.Refused(errors.New("the orderers have no leader now: see peer testnet status --dir " + cli.ShellQuoted(n.dir)))
}

// overview returns the status of all peers.
func (n *network) overview(ctx context.Context) (testnetOverview, error) {
	links, err := readLinks(emulation.Dir(n.dir))
	if err != nil {
		return testnetOverview{}, err
	}

	all := testnetOverview{ChainID: n.ChainID, Links: links}
	var answers []*apipb.GetStatusResponse
	for i := range n.Peers {
		s, answer, err := n.status(ctx, i)
		if err != nil {
			return all, err
		}
		if all.Peers = append(all.Peers, s); answer != nil {
			answers = append(answers, answer)
		}
	}
	all.addOrdering(answers)
	return all, nil
}

// addOrdering adds the roles and the state of the orderers, as the best informed peer reports them.
func (all *testnetOverview) addOrdering(answers []*apipb.GetStatusResponse) {
	if len(answers) == 0 {
		return
	}
	latest := slices.MaxFunc(answers, func(a, b *apipb.GetStatusResponse) int { return slices.Compare(knowledge(a), knowledge(b)) })
	all.Orderers, all.Threshold, all.Term, all.Warning = len(latest.Orderers), latest.OrdererThreshold, latest.Term, latest.Warning
	all.Ordering = latest.Ordering
	for i := range all.Peers {
		all.Peers[i].Role = roleOf(latest, all.Peers[i].PeerID)
	}
	if latest.Bft == nil {
		return
	}
	all.BFT = &apipb.BFTStatus{Round: latest.Bft.Round}
	for _, s := range answers {
		if s.PeerId == latest.Leader {
			all.BFT.Advice = s.Bft.GetAdvice()
		}
		if c := s.Bft.GetLastChange(); c != nil && slices.Compare(weight(c), weight(all.BFT.LastChange)) > 0 {
			all.BFT.LastChange = c
		}
		for _, e := range s.Bft.GetEquivocations() {
			if !slices.ContainsFunc(all.BFT.Equivocations, func(x *apipb.Equivocation) bool { return x.Orderer == e.Orderer }) {
				all.BFT.Equivocations = append(all.BFT.Equivocations, e)
			}
		}
	}
}

// knowledge ranks a peer by how recent its view of the leader is. In an idle network, an orderer of BFT that has restarted is in an
// earlier round than the others, and names an outdated leader.
func knowledge(s *apipb.GetStatusResponse) []uint64 {
	number := map[bool]uint64{true: 1}
	if s.Bft == nil {
		return []uint64{0, s.Term, number[s.Leader != ""]}
	}
	return []uint64{1, s.Height, uint64(s.Bft.Round), number[s.Ready]}
}

// weight ranks a round change, which may be nil. Among reports of the same change, it prefers one that knows the cause.
func weight(c *apipb.RoundChange) []uint64 {
	number := map[bool]uint64{true: 1}
	return []uint64{c.GetHeight(), uint64(c.GetRound()), number[c.GetCode() != "followed"]}
}

// orderersHint returns a message if too few orderers run to order transactions, and otherwise "".
func (all testnetOverview) orderersHint(dir string) string {
	running, stopped := 0, -1
	for _, s := range all.Peers {
		switch {
		case s.Role == "":
		case s.State == "down" || s.State == "paused":
			stopped = s.Peer
		default:
			running++
		}
	}
	if stopped < 0 || running >= int(all.Threshold) {
		return ""
	}

	verb := "start"
	if all.Peers[stopped].State == "paused" {
		verb = "resume"
	}
	command := fmt.Sprintf("peer testnet %s %d --dir %s", verb, stopped, cli.ShellQuoted(dir))
	if all.Orderers == 1 {
		return fmt.Sprintf("peer %d is the orderer, and no transaction is committed until it runs again: %s it with %s", stopped, verb, command)
	}
	return fmt.Sprintf("%d of %d orderers run, and the quorum is %d: no transaction is committed until you %s another, as with %s", running, all.Orderers, all.Threshold, verb, command)
}

// stateAndRole returns the cell of the column STATE.
func stateAndRole(s peerStatus) string {
	if s.Role == "" {
		return s.State
	}
	return s.State + ", " + s.Role
}

// peerColumns are the columns of peer testnet status.
var peerColumns = []report.Column[peerStatus]{
	{Head: "PEER", Left: true, Cell: func(s peerStatus) string { return strconv.Itoa(s.Peer) }},
	{Head: "STATE", Left: true, Cell: stateAndRole},
	{Head: "HEIGHT", Left: true, Cell: ifAnswering(func(s peerStatus) string { return strconv.FormatUint(s.Height, 10) })},
	{Head: "TIP", Left: true, Spare: 3, Cell: ifAnswering(func(s peerStatus) string { return fmt.Sprintf("%.8s", s.TipID) })},
	{Head: "NEIGHBOURS", Left: true, Cell: ifAnswering(func(s peerStatus) string { return strconv.Itoa(int(s.Neighbours)) })},
	{Head: "POOL", Left: true, Cell: ifAnswering(func(s peerStatus) string { return strconv.Itoa(int(s.PoolTxs)) })},
	{Head: "MEMORY", Left: true, Spare: 1, Cell: ifRunning(func(s peerStatus) string { return report.Size(s.Memory) })},
	{Head: "PROCESS", Left: true, Spare: 2, Cell: ifRunning(func(s peerStatus) string { return strconv.Itoa(s.PID) })},
	{Head: "API", Left: true, Cell: func(s peerStatus) string { return s.API }},
}

// ifAnswering returns a cell that has a dash if the peer did not answer.
func ifAnswering(cell func(peerStatus) string) func(peerStatus) string {
	return dashIn(cell, "down", "silent", "paused")
}

// ifRunning returns a cell that has a dash if the peer's process does not run.
func ifRunning(cell func(peerStatus) string) func(peerStatus) string { return dashIn(cell, "down") }

// dashIn returns a cell that has a dash if the peer is in one of the states.
func dashIn(cell func(peerStatus) string, states ...string) func(peerStatus) string {
	return func(s peerStatus) string {
		if slices.Contains(states, s.State) {
			return "–"
		}
		return cell(s)
	}
}

// statusTimeout is how long a peer may take to answer. A peer that takes longer has the state "silent".
const statusTimeout = 3 * time.Second

// status returns the status of peer i, and the peer's answer. The answer is nil if there is none.
func (n *network) status(ctx context.Context, i int) (peerStatus, *apipb.GetStatusResponse, error) {
	p := n.Peers[i]
	s := peerStatus{Peer: i, PeerID: p.ID, API: p.API, State: "down"}
	if n.AppCommand != "" {
		s.AppGRPC, s.AppREST = p.App.GRPC, p.App.REST
		s.AppPID = new(0)
		if running, _ := p.App.Process.Running(); running {
			*s.AppPID = p.App.Process.PID
		}
	}
	running, err := p.Process.Running()
	if !running || err != nil {
		return s, nil, err
	}
	s.PID, s.Memory = p.Process.PID, p.Process.Memory()
	if p.Paused() {
		s.State = "paused"
		return s, nil, nil
	}

	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	got, err := n.clients[i].Status(ctx)
	if err != nil {
		s.State, s.Reason = "silent", fmt.Sprintf("the process runs, but does not answer at %s: see %s", p.API, p.Log())
		return s, nil, nil
	}
	s.State, s.Reason = "ready", cmp.Or(got.Reason, got.Note)
	if !got.Ready {
		s.State = "not ready"
	}
	s.Height, s.TipID, s.Neighbours, s.PoolTxs = got.Height, got.TipId, got.Neighbours, got.PoolTxs
	s.gossip = "mode " + got.Mode + ", " + gossipText(got)
	return s, got, nil
}
