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

// rollCall drives clearance.RollCall, and keeps the mark: the file which shows that the home may lack something that its key has signed.
type rollCall struct {
	*view
	driver      *dissemination.Driver
	core        clearance.RollCall // owned by the solo orderer
	path        string             // of the mark
	fullMeshMax int
	isMarked    bool
	hasWitness  bool
	listed      []string                  // the lines of the mark, since stored neighbours and bootstrap peers change between starts
	provenAt    atomic.Pointer[block.Tip] // the tip when the roll call of a home that may be old ended
}

// openRollCall marks the home if it may be an old copy.
func (n *Node) openRollCall() (*rollCall, error) {
	tip := n.ledger.Tip()
	r := &rollCall{view: &n.view, driver: n.driver, path: n.path(homefile.Restored), fullMeshMax: cmp.Or(2*n.cfg.Neighbours, wire.FullMeshMax)}
	r.core = clearance.RollCall{Started: n.started, StartTip: tip.Height, DeclaredNew: true, IsAlone: n.cfg.Alone || r.path == ""}
	if r.path == "" {
		return r, nil
	}
	text, err := os.ReadFile(r.path)
	switch r.isMarked, r.listed = err == nil, strings.Fields(string(text)); {
	case r.isMarked && len(text) == 0 && homefile.Exists(n.cfg.Dir, homefile.VoteLog): // the operator has just created the mark
		return nil, fmt.Errorf("%s marks this home as a copy, so %s may lack votes: run peer restore --in-place, and start again", r.path, n.path(homefile.VoteLog))
	case r.isMarked:
		err = witness.Drop(n.cfg.Dir) // it has been copied too
	case errors.Is(err, fs.ErrNotExist):
		n.missingAtStart, err = append(n.missingAtStart, homefile.Restored), nil
	}
	locked, lockErr := ordering.VerifyLock(n.path(lockFile), n.cfg.Genesis.ID(), tip) // openLock reports errors
	home, homeErr := origin.Of(origin.Start{
		Dir: n.cfg.Dir, Key: n.key, IsFirst: slices.Contains(n.missingAtStart, homefile.Incarnation), Height: tip.Height, Locked: locked,
		HasValidLock: lockErr == nil, IsAmendable: n.rules().Amendable(), NewChain: n.cfg.NewChain, ResetLock: n.cfg.ResetLock,
	})
	if err = errors.Join(err, homeErr); err != nil {
		return nil, fmt.Errorf("checking whether the home is restored: %w", err)
	}
	r.hasWitness, r.core.DeclaredNew, r.core.MayBeOld = home.HasWitness, home.DeclaredNew, home.MayBeOld
	if r.isMarked || home.IsCopy() {
		err = r.mark()
	}
	return r, err
}

// mark writes the mark, and adds the peers that are required now.
func (r *rollCall) mark() error {
	for _, p := range r.host.BootstrapPeers() {
		r.listed = append(r.listed, bootstrapPrefix+string(p.Peer))
	}
	for _, p := range r.host.Expected() {
		r.listed = append(r.listed, string(p))
	}
	stored, _ := os.ReadFile(filepath.Join(filepath.Dir(r.path), homefile.Neighbours)) // later rules may expect them; the host reports errors
	for address := range strings.FieldsSeq(string(stored)) {
		r.listed = append(r.listed, address[strings.LastIndex(address, "/")+1:])
	}
	slices.Sort(r.listed)
	r.listed = slices.Compact(r.listed)
	err := durable.Replace(r.path, []byte(strings.Join(r.listed, "\n")+"\n"), 0o644)
	r.isMarked = err == nil
	return err
}

// wait is SoloConfig.Wait. NoQuorum is the error of the startup quorum.
func (r *rollCall) wait(now time.Time, height uint64, noQuorum error) error {
	if r.core.Done() {
		return nil
	}
	state, wasInDoubt := r.ledger.State(), r.core.MayBeOld
	if wasInDoubt && !r.isMarked && state.Tip.Height > 0 { // the key was declared new, but the chain is not
		if err := r.mark(); err != nil {
			return err
		}
	}
	pull, err := r.core.Wait(now, clearance.Chain{
		Tip: state.Tip.Height, TipTime: time.Unix(0, state.Tip.TimeNano), SoloSince: state.SoloSince(r.key), Height: height, Signed: r.driver.HighestSigned(),
	}, r.peers(r.required(state)), noQuorum)
	if err != nil && r.core.MayBeOld {
		r.host.AssumeBehind()
		err = r.withRemedies(err)
	}
	if pull {
		r.driver.PullFromAll()
	}
	if wasInDoubt && !r.core.MayBeOld && r.provenAt.CompareAndSwap(nil, new(state.Tip)) && r.isMarked {
		r.unmark(state.Tip.Height)
	}
	return err
}

// withRemedies completes the reason why a restored orderer waits.
func (r *rollCall) withRemedies(reason error) error {
	if r.rules().Amendable() {
		return clearance.AdviseRecovery(reason)
	}
	return reason
}

// unmark replaces the mark by the height of the proof. If that fails, the next start only repeats the roll call.
func (r *rollCall) unmark(height uint64) {
	if durable.Replace(filepath.Join(filepath.Dir(r.path), homefile.RestoredAt), fmt.Appendln(nil, height), 0o644) == nil {
		os.Remove(r.path)
	}
}

// isCurrent reports whether no earlier process can have signed above a block. It is safe to call concurrently with wait.
func (r *rollCall) isCurrent(now time.Time, tip block.Tip) bool {
	proven := r.provenAt.Load()
	return proven != nil && tip.Height > proven.Height || r.core.IsYounger(now, tip.Height, time.Unix(0, tip.TimeNano), func() []clearance.Peer { return r.peers(nil) })
}

// beforeReset extends ReplicaConfig.Wait for an orderer whose operator resets its state. The result may run beside wait.
func (r *rollCall) beforeReset(quorum func(time.Time, uint64) error) func(time.Time, uint64) error {
	core := clearance.RollCall{MayBeOld: true}
	return func(now time.Time, height uint64) error {
		noQuorum, state := quorum(now, height), r.ledger.State()
		switch {
		case state.Tip.Height > height:
			return errors.New("it catches up first")
		case r.isCurrent(now, state.Tip):
			return noQuorum
		}
		r.host.AssumeBehind()
		return r.withRemedies(core.WaitForReset(height, r.peers(r.required(state)), noQuorum))
	}
}

// required reports by ID whether a peer has to answer. A removed bootstrap peer may have been admitted again, so it is required
// as long as Config.Bootstrap names it.
func (r *rollCall) required(state *chain.State) map[string]bool {
	ids, bootstrap := map[string]bool{}, r.host.BootstrapPeers()
	for _, p := range r.host.Expected() {
		ids[string(p)] = true
	}
	for _, key := range state.Rules().Orderers {
		ids[string(p2p.PeerIDFromKey(key))] = key != r.key
	}
	for _, line := range r.listed {
		id, isBootstrap := strings.CutPrefix(line, bootstrapPrefix) // a later block may have admitted it
		if key, err := p2p.KeyFromPeerID(wire.PeerID(id)); err == nil && key != r.key && (state.Rules().Admits(key) || isBootstrap) {
			ids[id] = state.Rules().Admits(key) || !state.Removed(key) || slices.ContainsFunc(bootstrap, func(m p2p.Member) bool { return string(m.Peer) == id })
		}
	}
	return ids
}

// peers returns the other members, followed by the peers in required that are not members. It changes the map.
func (r *rollCall) peers(required map[string]bool) (list []clearance.Peer) {
	members := r.host.Members()
	isPartialMesh := len(members) > r.fullMeshMax // then it has to believe those that relay a heartbeat
	for _, m := range members {
		if id := string(m.Peer); m.Peer != r.host.ID() {
			list = append(list, clearance.Peer{
				ID: id, Name: label(m.Peer, m.Name), IsRequired: required[id], IsNeighbour: m.Neighbour,
				HasAnswered: m.Neighbour || isPartialMesh && m.State == "alive" && m.LastHeard.After(r.started), Height: m.Height, ClockAhead: m.ClockOffset,
			})
			delete(required, id)
		}
	}
	bootstrap := r.host.BootstrapPeers()
	for _, id := range slices.Sorted(maps.Keys(required)) {
		p := clearance.Peer{ID: id, Name: wire.PeerID(id).Short(), IsRequired: required[id]}
		if key, err := p2p.KeyFromPeerID(wire.PeerID(id)); err == nil && !r.rules().Admits(key) {
			p.IsUnadmitted, p.IsRemoved = true, r.ledger.State().Removed(key)
			if i := slices.IndexFunc(bootstrap, func(m p2p.Member) bool { return string(m.Peer) == id }); i >= 0 {
				p.HasAnswered, p.Height = bootstrap[i].Neighbour, bootstrap[i].Height
			}
		}
		list = append(list, p)
	}
	return list
}
