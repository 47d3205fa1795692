package life

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/app"
	"grapevine/internal/admin/repair"
	"grapevine/internal/test/generators/explore"
	"grapevine/internal/test/testapp"
)

// In lives with mishaps, an operator does whatever the status advises, even to the last right state. If the advice has a condition,
// such as "if the state is a correct copy", the operator knows the true answer.

const (
	// reactionTime is how long a peer is not ready before its operator reads the status.
	reactionTime = 4 * time.Second
	// lastResortAfter is how long an operator waits before fetching blocks or a state by hand.
	lastResortAfter = 40 * time.Second
)

// aside is what an operator has set aside. As the manual allows, it is deleted when the peer is ready again.
type aside struct {
	states  []*testapp.App
	ledgers []span
}

// remedy is a piece of advice. Apply gets the pattern's submatches, and reports false if a condition of the advice does not hold.
type remedy struct {
	name    string
	pattern *regexp.Regexp
	apply   func(p *peer, match []string) bool
}

// remedies has the advice with a condition before its alternative.
var remedies = []remedy{
	{"make room", regexp.MustCompile(`make room`), func(p *peer, _ []string) bool { return p.makeRoom() }},
	{"trust the replay", regexp.MustCompile(`if that program was wrong, start the peer once with --app-trust (\d+)`), (*peer).trustReplay},
	{"trust the state", regexp.MustCompile(`once with --app-trust (\d+)`), (*peer).trustState},
	{"reset the results", regexp.MustCompile(`if this peer's are wrong, stop it and run peer reset results`), (*peer).resetResults},
	{"skip blocks", regexp.MustCompile(`no peer has the block at height`), (*peer).resetLedger},
	{"refetch blocks", regexp.MustCompile(`if this peer has pruned them.*peer ledger reset`), (*peer).resetLedger},
	{"refetch all blocks", regexp.MustCompile(`from height (\d+) on.*another still has them.*peer ledger reset`), (*peer).refetchBlocks},
	{"put the state back", regexp.MustCompile(`put (its last|the application's) state back`), (*peer).putBackAsAdvised},
	{"replay", regexp.MustCompile(`run peer reset snapshots, and start once with --snapshot-interval 0 --keep all`), (*peer).resetAndReplay},
	{"mend Restore", regexp.MustCompile(`the program must be able to read a snapshot`), (*peer).mendRestore},
	{"import an archive", regexp.MustCompile(`import an archive`), (*peer).importChain},
	{"copy a state", regexp.MustCompile(`a copy of another peer's state`), (*peer).copyState},
	{"omit the flags", regexp.MustCompile(`omit the flag|if the network has them, set snapshot_interval`), (*peer).omitFlags},
	{"reset the application", regexp.MustCompile(`(correct the program, and )?reset the application`), (*peer).resetAsAdvised},
}

var (
	hasDiverged = regexp.MustCompile(`the application has diverged`)
	asksToWait  = regexp.MustCompile(`wait if this peer is catching up`)
)

// followAdvice applies the first remedy that a peer's status names.
func (p *peer) followAdvice() {
	proc := p.process.Load()
	problem := p.problems()
	if problem == nil {
		p.finishRepair()
		return
	}

	status := problem.Error()
	if hasDiverged.MatchString(status) && !p.wasWrong { // reported later, so that the life shows what the advice leads to
		p.w.misjudgement = fmt.Sprintf("%v: %s", p, status)
	}
	if proc.troubledSince.IsZero() {
		proc.troubledSince = time.Now()
	}
	isTooSoon := min(p.troubledFor(), time.Since(proc.lastRemedy)) < reactionTime
	if isTooSoon || asksToWait.MatchString(status) && p.troubledFor() < lastResortAfter {
		return
	}

	for _, r := range remedies {
		if match := r.pattern.FindStringSubmatch(status); match != nil && r.apply(p, match) {
			p.w.logf("remedy: %s, since %v said: %s", r.name, p, status)
			proc.lastRemedy = time.Now()
			explore.Count("advice: "+r.name, 1)
			return
		}
	}
}

// problems returns what peer status would show. Ready names only one problem, and none of a peer that falls behind.
func (p *peer) problems() error {
	n := p.node()
	err := n.Ready()
	if p.needsNewLedger() {
		err = errors.Join(err, errors.New(n.DegradedReason()))
	}
	if err == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(p.w.t.Context(), time.Millisecond)
	defer cancel()
	_, _, ofApp := n.Query(ctx, app.Query{}, 0)
	if ofApp == nil || strings.Contains(err.Error(), ofApp.Error()) {
		return err
	}
	return errors.Join(err, ofApp)
}

func (p *peer) troubledFor() time.Duration { return time.Since(p.process.Load().troubledSince) }

// finishRepair cleans up at a peer that is ready.
func (p *peer) finishRepair() {
	proc := p.process.Load()
	proc.troubledSince = time.Time{}
	proc.appTrust = 0
	p.aside = aside{}
	if proc.isWithoutSnapshots {
		p.stop()
		p.start()
	}
}

// setStateAside resets the application.
func (p *peer) setStateAside() {
	if p.app.IsWhole() {
		p.aside.states = append(p.aside.states, p.app.Copy())
	}
	p.app.Restart(0)
}

// putStateBack moves the last state that was set aside to its old place, so no copy of it remains.
func (p *peer) putStateBack() {
	last := len(p.aside.states) - 1
	p.app.Replace(p.aside.states[last])
	p.aside.states = p.aside.states[:last]
	p.w.logf("the state of %v at height %d is put back", p, p.app.State().Height)
	explore.Count("states put back", 1)
}

func (p *peer) setLedgerAside() {
	p.aside.ledgers = append(p.aside.ledgers, p.blocks())
	p.home.newLedger()
}

func (w *network) parseHeight(text string) uint64 {
	height, err := strconv.ParseUint(text, 10, 64)
	w.must(err)
	return height
}

func (p *peer) trustReplay(match []string) bool {
	if p.wasWrong {
		p.whileStopped(func() { p.appTrust = p.w.parseHeight(match[1]) })
	}
	return p.wasWrong
}

func (p *peer) trustState(match []string) bool {
	if !p.w.isRight(p.app.App) {
		return false
	}
	p.hasAdopted = true
	p.whileStopped(func() { p.appTrust = p.w.parseHeight(match[1]) })
	return true
}

// repeatFlags passes the flags for one start again, since they have not had their effect yet.
func (p *peer) repeatFlags() {
	proc := p.process.Load()
	p.appTrust, p.withoutSnapshots = proc.appTrust, proc.isWithoutSnapshots
}

func (p *peer) resetLedger([]string) bool {
	p.repeatFlags()
	p.whileStopped(p.setLedgerAside)
	return true
}

func (p *peer) refetchBlocks(match []string) bool {
	needed := p.w.parseHeight(match[1])
	hasThem := func(other *peer) bool { return other.ledger().Base() <= needed && other.height() >= p.height() }
	return p.needsLastResort() && slices.ContainsFunc(p.w.peers(), hasThem) && p.resetLedger(nil)
}

func (p *peer) resetAndReplay([]string) bool {
	if !p.needsLastResort() {
		return false
	}
	p.withoutSnapshots = true
	p.whileStopped(func() {
		p.setStateAside()
		p.resetPart("snapshots")
	})
	return true
}

// mendRestore installs a program that reads all snapshots.
func (p *peer) mendRestore([]string) bool {
	if !p.needsLastResort() {
		return false
	}
	p.w.unreadable.endAt(0)
	return true
}

func (p *peer) resetResults([]string) bool {
	if !p.wasWrong {
		return false
	}
	p.hasAdopted = true
	p.whileStopped(func() { p.resetPart("results") })
	return true
}

// resetPart does what peer reset does.
func (p *peer) resetPart(part string) {
	_, err := repair.Reset(p.home.dir, part)
	p.w.must(err)
}

// omitFlags lets a peer use the snapshots that its flags rule out.
func (p *peer) omitFlags([]string) bool {
	if p.troubledFor() < lastResortAfter || p.needsLastResort() {
		return false
	}
	p.stop()
	p.start()
	return true
}

func (p *peer) resetAsAdvised(match []string) bool {
	if blamesProgram := match[1] != ""; blamesProgram {
		p.app.Diverge(0)
	}
	if p.app.State().Height == 0 {
		return false
	}
	p.setStateAside()
	return true
}

func (p *peer) putBackAsAdvised([]string) bool {
	states := p.aside.states
	isWorthIt := len(states) > 0 && p.w.isRight(states[len(states)-1]) && states[len(states)-1].State().Height+1 >= p.ledger().Base()
	if !isWorthIt || !p.needsLastResort() {
		return false
	}
	p.whileStopped(p.putStateBack)
	return true
}

// needsLastResort reports whether the operator has to bring a state or blocks. While there is a good snapshot, that would only hide
// that the peer does not restore it.
func (p *peer) needsLastResort() bool {
	return p.troubledFor() >= lastResortAfter && !slices.ContainsFunc(p.w.replicas(), (*peer).canRestoreAlone)
}

// importChain gives a peer all blocks, if they still exist.
func (p *peer) importChain([]string) bool {
	if !p.needsLastResort() || !p.w.hasBlocksAfter(0) {
		return false
	}
	p.repeatFlags()
	p.whileStopped(func() {
		p.setLedgerAside()
		p.fillLedger(&backup{blocks: p.w.history.wholeChain()})
	})
	return true
}

func (p *peer) copyState([]string) bool {
	source := p.w.find(step{}, (*peer).servesRightState)
	if source == nil || !p.needsLastResort() {
		return false
	}
	p.hasAdopted = true
	p.whileStopped(func() { p.app.Replace(source.app.App) })
	return true
}

// repairWrongReplica follows "Repairing a replica whose peer stays ready" in docs/applications.md, as an alert makes operators do.
func (w *network) repairWrongReplica() {
	p := w.find(step{}, func(p *peer) bool { return p.app != nil && p.isReady() && p.hasWrongState() })
	if p == nil || time.Since(p.reachableSince()) < reactionTime {
		return
	}

	w.logf("remedy: %v executes block %d again", p, w.faultyBlock.Load())
	explore.Count("repairs of ready replicas", 1)
	p.appTrust = w.faultyBlock.Load()
	p.whileStopped(p.setStateAside)
}
