package node

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"time"

	"grapevine/durable"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/witness"
	"grapevine/internal/ordering/clearance"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// mayBeOld reports whether the home may lack blocks that its key has signed. It marks a home that was made by hand from an existing key, as
// a restore marks its own: after a restart during the catch-up, nothing else would tell it from an intact one.
func (n *Node) mayBeOld() (bool, error) {
	tip, mark := n.ledger.Tip(), n.path(homefile.Restored)
	if mark == "" || n.cfg.NewChain && tip.Height == 0 {
		return false, nil
	}
	if tip.Height == 0 && slices.Contains(n.missingAtStart, homefile.Incarnation) && !n.isDeclaredNew(tip) {
		if isNewKey, err := witness.Exists(n.cfg.Dir, n.key); err != nil || isNewKey {
			return n.cfg.ResetLock, err
		}
		n.missingAtStart = append(n.missingAtStart, homefile.Restored)
		return true, durable.Replace(mark, nil, 0o644)
	}
	_, err := os.Stat(mark)
	return n.cfg.ResetLock || !errors.Is(err, fs.ErrNotExist), nil
}

// withRollCall returns SoloConfig.Wait: the startup quorum, and then clearance.RollCall. NoLock is the error of a lost lock, or nil.
func (n *Node) withRollCall(quorum func(time.Time, uint64) error, noLock error) (func(time.Time, uint64) error, error) {
	mayBeOld, err := n.mayBeOld()
	call := &clearance.RollCall{
		Started: n.started, StartTip: n.ledger.Tip().Height, MayBeOld: mayBeOld, IsAlone: n.cfg.Alone || n.cfg.Dir == "", NoLock: noLock,
	}
	return func(now time.Time, height uint64) error {
		if call.Done() {
			return nil
		}
		peers := n.rollCallPeers()
		call.Hear(peers)
		if err := quorum(now, height); err != nil {
			return cmp.Or(noLock, err)
		}
		state := n.ledger.State()
		if state.Tip.Height > height { // the answer would not hold for the caller's tip
			return cmp.Or(noLock, errors.New("it catches up first"))
		}
		pull, err := call.Wait(now, clearance.Chain{
			Tip: state.Tip.Height, TipTime: time.Unix(0, state.Tip.TimeNano), SoloSince: state.SoloSince(n.key), Height: height, Signed: n.driver.HighestSigned(),
		}, peers)
		if pull {
			n.driver.PullFromAll()
		}
		if call.Done() && n.cfg.Dir != "" {
			os.Remove(n.path(homefile.Restored)) // if the mark remains, the next start only repeats the roll call
		}
		return err
	}, err
}

// rollCallPeers returns the members, and the required peers that are none.
func (n *Node) rollCallPeers() (list []clearance.Peer) {
	required, state := map[wire.PeerID]bool{}, n.ledger.State()
	for _, p := range n.host.Expected() {
		required[p] = true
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
