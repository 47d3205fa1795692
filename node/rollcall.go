package node

import (
	"maps"
	"os"
	"path"
	"slices"
	"time"

	"grapevine/internal/files/homefile"
	"grapevine/internal/ordering/clearance"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// withRollCall returns SoloConfig.Wait: the startup quorum, and then clearance.RollCall. NoLock is the error of a lost lock, or nil.
func (n *Node) withRollCall(quorum func(time.Time, uint64) error, noLock error) (func(time.Time, uint64) error, error) {
	mark, isMarked, err := n.openMark()
	call := &clearance.RollCall{
		Started: n.started, StartTip: n.ledger.Tip().Height, MayBeOld: isMarked, DeclaredNew: slices.Contains(mark, newKeyMark),
		IsAlone: n.cfg.Alone || n.cfg.Dir == "", NoLock: noLock,
	}
	return func(now time.Time, height uint64) error {
		if call.Done() {
			return nil
		}
		noQuorum, state := quorum(now, height), n.ledger.State()
		pull, err := call.Wait(now, clearance.Chain{
			Tip: state.Tip.Height, TipTime: time.Unix(0, state.Tip.TimeNano), SoloSince: state.SoloSince(n.key), Height: height, Signed: n.driver.HighestSigned(),
		}, n.rollCallPeers(mark), noQuorum)
		if pull {
			n.driver.PullFromAll()
		}
		if isMarked && !call.MayBeOld {
			isMarked = false
			os.Remove(n.path(homefile.Restored)) // if the mark remains, the next start only repeats the roll call
		}
		return err
	}, err
}

// rollCallPeers returns the members, and the required peers that are none. Mark has the lines of the home's mark.
func (n *Node) rollCallPeers(mark []string) (list []clearance.Peer) {
	required, state := map[wire.PeerID]bool{}, n.ledger.State()
	for _, p := range n.host.Expected() {
		required[p] = true
	}
	for _, id := range mark {
		if key, err := p2p.KeyFromPeerID(wire.PeerID(id)); err == nil && state.Rules().Admits(key) {
			required[wire.PeerID(id)] = true
		}
	}
	for _, address := range n.cfg.Bootstrap {
		if key, err := p2p.KeyFromPeerID(wire.PeerID(path.Base(address))); err == nil && key != n.key && !state.Removed(key) {
			required[p2p.PeerIDFromKey(key)] = true
		}
	}
	for _, m := range n.host.Members() {
		if m.Peer != n.host.ID() {
			list = append(list, clearance.Peer{
				ID: string(m.Peer), Name: label(m.Peer, m.Name), IsRequired: required[m.Peer], IsNeighbour: m.Neighbour,
				HasAnswered: m.Neighbour || m.State == "alive" && m.LastHeard.After(n.started), Height: m.Height, ClockAhead: m.ClockOffset,
			})
			delete(required, m.Peer)
		}
	}
	for _, p := range slices.Sorted(maps.Keys(required)) {
		list = append(list, clearance.Peer{ID: string(p), Name: p.Short(), IsRequired: true})
	}
	return list
}
