package life

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/witness"
	"grapevine/internal/test/generators/explore"
	"grapevine/p2p/wire"
)

// Nobody sees a member depart while all peers are stopped. It may be retired, and the status then has to say how to go on without it.
// Or it may return late and get the last block, and a restored orderer then has to wait for it.

const (
	replaceMemberAction = "replace a member while all are stopped"
	lateMemberAction    = "restore the orderer without a member that was late"
	retiredByAdvice     = "advice: retire members"
)

// retirementActions are the actions that only addRetirements chooses.
var retirementActions = []action{
	{replaceMemberAction, 0, (*network).replaceMember},
	{lateMemberAction, 0, (*network).restoreWithoutLateMember},
}

// addRetirements begins lives of open networks with enough replacements for the retired members to outnumber the others. It draws
// all lives with one orderer, whose startup quorum counts the stored members, and a quarter of the others. The restore comes first,
// since it would wait for the retired members too.
func addRetirements(seed uint64, s setup, steps []step) []step {
	rng := rand.New(rand.NewPCG(seed, 9))
	isDrawn := s.Orderers == 1 || rng.IntN(4) == 0
	if s.Permissioned || !isDrawn {
		return steps
	}
	draw := func(action string) step {
		return step{Action: action, Peer: rng.IntN(60), Arg: rng.IntN(720), Millis: rng.IntN(6000)}
	}

	var replacements []step
	for range s.Peers {
		replacements = append(replacements, draw(replaceMemberAction))
	}
	return slices.Concat([]step{draw(lateMemberAction)}, replacements, steps)
}

// findPlainMember returns a peer that is neither the anchor nor an orderer, or nil.
func (w *network) findPlainMember(s step) *peer {
	return w.find(s, func(p *peer) bool { return p != w.anchor() && !p.rules().IsOrderer(p.key.Public()) })
}

// replaceMember stops all peers, and starts them with a newcomer in the place of a plain member.
func (w *network) replaceMember(s step) bool {
	p := w.findPlainMember(s)
	if p == nil {
		return false
	}
	defer w.clients.paused.Store(w.clients.paused.Swap(true))
	w.settle()

	var stopping sync.WaitGroup
	for _, each := range w.peers() {
		stopping.Go(variant(s.Arg, each.stop, each.kill))
	}
	stopping.Wait()

	p.home.isLost.Store(true)
	w.retired = append(w.retired, genesis.PeerID(p.key.Public()))
	p.key, p.home = sig.NewKey([32]byte{2, byte(len(w.hosts))}), w.newHome()
	w.must(witness.Write(p.home.dir, p.key.Public()))
	w.giveNewAddress(p)

	w.settle()
	w.pass(acquaintanceTime)
	return true
}

// retireAsAdvised deletes the retired members from a peer's stored neighbours, if its status advises that and names one of them.
func (p *peer) retireAsAdvised() {
	if !p.runs() {
		return
	}
	status := fmt.Sprint(p.node().Ready())
	isNamed := func(id string) bool { return strings.Contains(status, wire.PeerID(id).Short()) }
	if !strings.Contains(status, "retire them") || !slices.ContainsFunc(p.w.retired, isNamed) {
		return
	}

	p.w.logf("remedy: %v retires members, since it said: %s", p, status)
	explore.Count(retiredByAdvice, 1)
	p.whileStopped(func() {
		lines := slices.DeleteFunc(p.storedNeighbours(), func(line string) bool { return slices.Contains(p.w.retired, path.Base(line)) })
		text := strings.Join(append(lines, ""), "\n")
		p.w.must(os.WriteFile(filepath.Join(p.home.dir, homefile.Neighbours), []byte(text), 0o600))
	})
}

// storedNeighbours returns the addresses in a peer's home.
func (p *peer) storedNeighbours() []string {
	text, err := os.ReadFile(filepath.Join(p.home.dir, homefile.Neighbours))
	p.w.must(err)
	return strings.Fields(string(text))
}

// restoreWithoutLateMember backs up the only orderer while a member is late after a maintenance window. That member later gets a block
// that no other has, and is down when the orderer is restored. The history's checks notice a second block at that height.
func (w *network) restoreWithoutLateMember(s step) bool {
	orderer := w.find(s, func(p *peer) bool { return p.rules().IsOrderer(p.key.Public()) })
	late := w.findPlainMember(s)
	if late == nil || len(orderer.rules().Orderers) > 1 {
		return false
	}
	others := slices.DeleteFunc(w.peers(), func(p *peer) bool { return p == orderer || p == late })
	defer w.clients.paused.Store(w.clients.paused.Swap(true))
	w.settle()

	// The orderer stops first, and so sees no departure.
	for _, p := range slices.Concat([]*peer{orderer, late}, others) {
		p.stop()
	}
	for _, p := range append(others, orderer) {
		p.start()
	}
	w.commitAt(orderer, orderer)
	w.pass(2 * time.Minute) // time to store its neighbours
	orderer.backUp()
	w.settle()

	for _, p := range others {
		p.stop()
	}
	w.commitAt(orderer, late)
	orderer.kill()
	late.stop()

	orderer.replaceHome(orderer.backup)
	orderer.resetLock = true
	for _, p := range append(others, orderer) {
		p.start()
	}
	if w.waitFor(time.Minute, orderer.isReady) {
		w.fail("a restored orderer signs without a member that it has known", "%v has the last block", late)
	}

	// The restore continues as the manual says: the operator starts the missing peer.
	orderer.hasForgot.Store(false)
	w.settle()
	return true
}

// commitAt has a ready orderer make a block, and waits until a peer has it.
func (w *network) commitAt(orderer, receiver *peer) {
	if !w.waitFor(patience, orderer.isReady) {
		w.stalled("an orderer with most of its members does not become ready", orderer)
	}

	height := orderer.height()
	t := w.clients.sign(clientKey, height+orderer.rules().Limits.MaxLifetime, 0)
	hasBlock := func() bool { return receiver.height() > height }
	if !w.clients.submit(w.t.Context(), orderer, t) || !w.waitFor(patience, hasBlock) {
		w.stalled("a ready orderer makes no block", orderer)
	}
}
