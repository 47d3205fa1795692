package node

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/dissemination"
	"grapevine/durable"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/origin"
	"grapevine/internal/home/witness"
	"grapevine/internal/ordering/clearance"
	"grapevine/ordering"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// bootstrapPrefix begins the line of a bootstrap peer in the mark.
const bootstrapPrefix = "bootstrap:"

// rollCall drives clearance.RollCall, and keeps the mark: the file "restored", which shows that the home may lack
// something that its key has signed. The comment of package clearance explains both.
type rollCall struct {
	*view
	driver      *dissemination.Driver
	core        clearance.RollCall // owned by the solo orderer
	fullMeshMax int
	hasWitness  bool // the key has never voted: see package witness

	path     string // of the mark; empty if the node has no data directory
	isMarked bool
	// listed has the lines of the mark. They are stored, since neighbours and bootstrap peers change between starts.
	listed []string

	confirmedAt atomic.Pointer[block.Tip] // the tip when the roll call of a home that may be old ended
}

// openRollCall finds out whether the home may be an old copy, and marks it if so.
func (n *Node) openRollCall() (*rollCall, error) {
	tip := n.ledger.Tip()
	r := &rollCall{
		view:        &n.view,
		driver:      n.driver,
		path:        n.path(homefile.Restored),
		fullMeshMax: cmp.Or(2*n.cfg.Neighbours, wire.FullMeshMax),
	}
	r.core = clearance.RollCall{Started: n.started, StartTip: tip.Height, IsAlone: n.cfg.Alone}
	if r.path == "" { // there is no home that could be a copy
		r.core.DeclaredNew = true
		r.core.IsAlone = true
		return r, nil
	}

	text, markErr := os.ReadFile(r.path)
	r.isMarked = markErr == nil
	r.listed = strings.Fields(string(text))

	// A node never writes an empty mark. So the operator has just created this one, and a log beside it is part of the copy.
	isNewlyMarked := r.isMarked && len(text) == 0
	switch {
	case isNewlyMarked && homefile.Exists(n.cfg.Dir, homefile.VoteLog):
		return nil, fmt.Errorf("%s marks this home as a copy, so %s may lack votes: "+
			"run peer restore --in-place, and start again", r.path, n.path(homefile.VoteLog))
	case r.isMarked:
		markErr = witness.Drop(n.cfg.Dir) // the key may have voted since the witness was copied
	case errors.Is(markErr, fs.ErrNotExist):
		n.missingAtStart = append(n.missingAtStart, homefile.Restored)
		markErr = nil
	}

	locked, lockErr := ordering.VerifyLock(n.path(lockFile), n.cfg.Genesis.ID(), tip) // openLock reports errors
	home, homeErr := origin.Of(origin.Start{
		Dir:          n.cfg.Dir,
		Key:          n.key,
		IsFirst:      slices.Contains(n.missingAtStart, homefile.Incarnation),
		Height:       tip.Height,
		Locked:       locked,
		HasValidLock: lockErr == nil,
		IsAmendable:  n.rules().Amendable(),
		NewChain:     n.cfg.NewChain,
		ResetLock:    n.cfg.ResetLock,
	})
	if err := errors.Join(markErr, homeErr); err != nil {
		return nil, fmt.Errorf("checking whether the home is restored: %w", err)
	}
	r.hasWitness = home.HasWitness
	r.core.DeclaredNew = home.DeclaredNew
	r.core.MayBeOld = home.MayBeOld

	// The mark carries the doubt over to the next start, by when this one may have replaced the missing files.
	if r.isMarked || home.IsCopy() {
		return r, r.mark()
	}
	return r, nil
}

// mark writes the mark, and adds the peers that are required now.
func (r *rollCall) mark() error {
	for _, p := range r.host.BootstrapPeers() {
		r.listed = append(r.listed, bootstrapPrefix+string(p.Peer))
	}
	for _, p := range r.host.Expected() {
		r.listed = append(r.listed, string(p))
	}

	// Later rules may open the network, and then expect the stored neighbours. The host reports errors of this file.
	stored, _ := os.ReadFile(filepath.Join(filepath.Dir(r.path), homefile.Neighbours))
	for address := range strings.FieldsSeq(string(stored)) {
		id := address[strings.LastIndex(address, "/")+1:]
		r.listed = append(r.listed, id)
	}

	slices.Sort(r.listed)
	r.listed = slices.Compact(r.listed)
	err := durable.Replace(r.path, []byte(strings.Join(r.listed, "\n")+"\n"), 0o644)
	r.isMarked = err == nil
	return err
}

// wait returns why the roll call keeps the solo orderer from signing, or nil. Height is as in SoloConfig.Wait, and
// noQuorum is the error of the startup quorum.
func (r *rollCall) wait(now time.Time, height uint64, noQuorum error) error {
	if r.core.Done() {
		return nil
	}
	state := r.ledger.State()
	wasInDoubt := r.core.MayBeOld

	// A home in doubt has no mark only if its key was declared new. That declaration ends when a block arrives.
	if wasInDoubt && !r.isMarked && state.Tip.Height > 0 {
		if err := r.mark(); err != nil {
			return err
		}
	}

	known := clearance.Chain{
		Tip:       state.Tip.Height,
		TipTime:   time.Unix(0, state.Tip.TimeNano),
		SoloSince: state.SoloSince(r.key),
		Height:    height,
		Signed:    r.driver.HighestSigned(),
	}
	peers := r.peers(r.required(state))
	pull, reason := r.core.Wait(now, known, peers, noQuorum)

	if reason != nil && r.core.MayBeOld {
		r.host.AssumeBehind() // so that it also dials bootstrap peers that only later blocks admit
		reason = r.withRemedies(reason)
	}
	if pull {
		r.driver.PullFromAll()
	}

	isConfirmedNow := wasInDoubt && !r.core.MayBeOld
	if isConfirmedNow {
		isFirst := r.confirmedAt.CompareAndSwap(nil, new(state.Tip))
		if isFirst && r.isMarked {
			r.unmark(state.Tip.Height)
		}
	}
	return reason
}

// withRemedies completes the reason why a restored orderer waits.
func (r *rollCall) withRemedies(reason error) error {
	return clearance.AfterRestore(reason, r.rules().Amendable())
}

// unmark replaces the mark by the height of the confirmation, so that a later start notices if the ledger has fallen
// below it. If that fails, the next start only repeats the roll call.
func (r *rollCall) unmark(height uint64) {
	path := filepath.Join(filepath.Dir(r.path), homefile.RestoredAt)
	if err := durable.Replace(path, fmt.Appendln(nil, height), 0o644); err != nil {
		return
	}
	diskwatch.Remove(r.path)
}

// isCurrent reports whether no earlier process can have signed above a block. It is safe to call concurrently with wait.
func (r *rollCall) isCurrent(now time.Time, tip block.Tip) bool {
	confirmed := r.confirmedAt.Load()
	if confirmed != nil && tip.Height > confirmed.Height {
		return true
	}

	peers := func() []clearance.Peer { return r.peers(nil) }
	return r.core.IsYounger(now, tip.Height, time.Unix(0, tip.TimeNano), peers)
}

// isCurrentFunc returns ReplicaConfig.IsCurrent. It is nil if catching up suffices: the operator vouches for the ledger,
// or the key has never voted.
func (r *rollCall) isCurrentFunc(closing *ownClosing) func(time.Time, block.Tip) bool {
	hasNeverVoted := r.hasWitness && !r.core.MayBeOld
	if r.core.IsAlone || hasNeverVoted {
		return nil
	}

	// This key may have voted in a set of orderers that most peers have not seen. Their heights therefore do not show that
	// this ledger is current.
	return func(now time.Time, tip block.Tip) bool {
		height := closing.height()
		includesOwnClosing := height > 0 && tip.Height >= height
		return includesOwnClosing || r.isCurrent(now, tip)
	}
}

// beforeReset extends ReplicaConfig.Wait for an orderer whose operator resets its state. It will vote without a marker,
// so it needs a confirmation as a single orderer does. The result has its own core, since it may run beside wait.
func (r *rollCall) beforeReset(quorum func(time.Time, uint64) error) func(time.Time, uint64) error {
	core := clearance.RollCall{MayBeOld: true}

	return func(now time.Time, height uint64) error {
		noQuorum := quorum(now, height)
		state := r.ledger.State()
		if state.Tip.Height > height { // the ledger has grown since the caller read it
			return errors.New("it catches up first")
		}
		if r.isCurrent(now, state.Tip) {
			return noQuorum
		}

		r.host.AssumeBehind()
		peers := r.peers(r.required(state))
		return r.withRemedies(core.WaitForReset(height, peers, noQuorum))
	}
}

// required reports by ID whether a peer has to answer.
func (r *rollCall) required(state *chain.State) map[string]bool {
	rules := state.Rules()
	bootstrap := r.host.BootstrapPeers()

	ids := map[string]bool{}
	for _, p := range r.host.Expected() {
		ids[string(p)] = true
	}
	for _, key := range rules.Orderers {
		ids[string(p2p.PeerIDFromKey(key))] = key != r.key
	}

	for _, line := range r.listed {
		id, isBootstrap := strings.CutPrefix(line, bootstrapPrefix)
		key, err := p2p.KeyFromPeerID(wire.PeerID(id))
		if err != nil || key == r.key {
			continue
		}

		if rules.Admits(key) {
			ids[id] = true
		} else if isBootstrap {
			// A block that this ledger lacks may have admitted it. Even a removed peer may have been admitted again, so
			// it is required as long as Config.Bootstrap names it.
			isStillConfigured := indexOfPeer(bootstrap, id) >= 0
			ids[id] = !state.Removed(key) || isStillConfigured
		}
	}
	return ids
}

// peers returns the other members, followed by the peers in required that are not members. It changes the map.
func (r *rollCall) peers(required map[string]bool) (list []clearance.Peer) {
	members := r.host.Members()
	isPartialMesh := len(members) > r.fullMeshMax
	for _, m := range members {
		if m.Peer == r.host.ID() {
			continue
		}

		// A relayed heartbeat counts as an answer only where not every member can be a neighbour.
		isHeardOf := isPartialMesh && m.State == "alive" && m.LastHeard.After(r.started)
		id := string(m.Peer)
		list = append(list, clearance.Peer{
			ID:          id,
			Name:        label(m.Peer, m.Name),
			IsRequired:  required[id],
			IsNeighbour: m.Neighbour,
			HasAnswered: m.Neighbour || isHeardOf,
			Height:      m.Height,
			ClockAhead:  m.ClockOffset,
		})
		delete(required, id)
	}

	bootstrap := r.host.BootstrapPeers()
	for _, id := range slices.Sorted(maps.Keys(required)) {
		p := clearance.Peer{ID: id, Name: wire.PeerID(id).Short(), IsRequired: required[id]}

		// A peer that the rules do not admit is never a member. It answers by its Hello, if it is a bootstrap peer.
		key, err := p2p.KeyFromPeerID(wire.PeerID(id))
		if err == nil && !r.rules().Admits(key) {
			p.IsUnadmitted = true
			p.IsRemoved = r.ledger.State().Removed(key)
			if i := indexOfPeer(bootstrap, id); i >= 0 {
				p.HasAnswered = bootstrap[i].Neighbour
				p.Height = bootstrap[i].Height
			}
		}
		list = append(list, p)
	}
	return list
}

// indexOfPeer returns the index of the member with a peer ID, or -1.
func indexOfPeer(members []p2p.Member, id string) int {
	return slices.IndexFunc(members, func(m p2p.Member) bool { return string(m.Peer) == id })
}
