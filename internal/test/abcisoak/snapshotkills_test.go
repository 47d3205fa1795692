package abcisoak

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"grapevine/client"
	"grapevine/internal/files/homefile"
)

// killOnce makes the kill with a number. Thirty kills have every combination of replica, victims and activity.
func (c *snapshotChain) killOnce(n int) {
	f := c.newFault(n%3, n%len(c.replicas))
	if n%2 == 0 {
		c.killDuringSnapshot(f)
	} else {
		c.killDuringRestore(f)
	}
	c.t.Logf("%d: %s, %s: %v", n+1, f.Name(), f.name, c.counts)
}

// watch returns as soon as a condition holds. What it waits for may last only some milliseconds.
func (c *snapshotChain) watch(what string, holds func() bool) {
	for begun := time.Now(); !holds(); time.Sleep(200 * time.Microsecond) {
		if c.ctx.Err() != nil || time.Since(begun) > patience {
			c.t.Fatalf("waiting in vain for %s", what)
		}
	}
}

func exists(path ...string) bool {
	_, err := os.Stat(filepath.Join(path...))
	return err == nil
}

func isRestoring(r replica) bool { return exists(r.Home, homefile.Restoring) }

var draftName = regexp.MustCompile(`^temporary-\d+$`)

func isCopying(r replica) bool {
	entries, _ := os.ReadDir(filepath.Join(r.Home, homefile.Snapshots))
	return slices.ContainsFunc(entries, func(e os.DirEntry) bool { return draftName.MatchString(e.Name()) })
}

// countInLog returns how often a replica's application has logged a text.
func (c *snapshotChain) countInLog(r replica, text string) int {
	log, err := os.ReadFile(r.App.Log())
	must(c.t, err)
	return strings.Count(string(log), text)
}

// killDuringSnapshot kills an application while it writes its snapshot, or a peer while it copies that.
func (c *snapshotChain) killDuringSnapshot(f fault) {
	const begins, ends = "creating state snapshot", "completed state snapshot"
	others := slices.Delete(slices.Clone(c.replicas), f.Index, f.Index+1)
	begun, ended := c.countInLog(f.replica, begins), c.countInLog(f.replica, ends)
	height := c.causeSnapshot(others[0].Index)

	if slices.Contains(f.victims, f.peer) {
		c.watch("a copy", func() bool { return isCopying(f.replica) || snapshotAt(f.replica, height) != nil })
	} else {
		c.watch("a snapshot", func() bool { return c.countInLog(f.replica, begins) > begun })
		time.Sleep(rand.N(50 * time.Millisecond))
	}
	end(syscall.SIGKILL, f.victims...)

	switch {
	case c.countInLog(f.replica, ends) == ended:
		c.counts["interrupted snapshots"]++
	case isCopying(f.replica):
		c.counts["interrupted copies"]++
		others = c.replicas // the peer repeats it
	default:
		c.counts["late kills"]++
	}
	c.revive(f, height)
	c.awaitCertified(height, others...)
}

func (c *snapshotChain) beginRestore(r replica) {
	c.reset(r)
	c.watch("a restore", func() bool { return isRestoring(r) })
}

func (c *snapshotChain) measureRestore() {
	r := c.replicas[0]
	c.beginRestore(r)
	begun := time.Now()
	c.watch("the end of a restore", func() bool { return !isRestoring(r) })
	c.restoreTime = time.Since(begun)
	c.t.Logf("a restore takes %v", c.restoreTime.Round(time.Millisecond))
}

func (c *snapshotChain) killDuringRestore(f fault) {
	height, _ := agreedState(c.ctx, c.t, c.net)
	c.beginRestore(f.replica)
	begun, delay := time.Now(), rand.N(c.restoreTime)
	c.watch("the time of a kill", func() bool { return time.Since(begun) > delay || !isRestoring(f.replica) })
	lasted := time.Since(begun)
	end(syscall.SIGKILL, f.victims...)

	if isRestoring(f.replica) {
		c.counts["interrupted restores"]++
	} else {
		c.counts["late kills"]++
		c.restoreTime = lasted
	}
	c.revive(f, height)
}

// reactionTime is the operator's. It lets the peer meet what a kill has left, before a reset removes that.
const reactionTime = 8 * time.Second

// revive starts the victims, follows the peer's advice at most once, and checks the state as soon as the replica is ready.
func (c *snapshotChain) revive(f fault, height uint64) {
	for _, victim := range f.victims {
		victim.start(c.t)
	}

	begun, isRemedied := time.Now(), false
	eventually(c.ctx, c.t, func() error {
		s, err := c.checkedStatus(f.replica)
		if err != nil || s.Ready && s.App.Height == height {
			return err
		}
		if !isRemedied && time.Since(begun) > reactionTime {
			isRemedied = c.follow(f.replica, s.App.Problem)
		}
		return fmt.Errorf("%s is not ready at height %d: %v: %s", f.Name(), height, s.App, s.Reason)
	})

	c.wantReceived(f.Peer, c.transfers)
	if c.contract != "" {
		c.wantCode(f.replica)
	}
}

// follow applies the remedy that a problem names, and reports whether there is one.
func (c *snapshotChain) follow(r replica, problem string) bool {
	switch {
	case strings.Contains(problem, "reset the application"):
		c.counts["advised resets"]++
		c.reset(r)
	case strings.Contains(problem, "restart the application while the peer is running"):
		c.counts["advised restarts"]++
		end(syscall.SIGTERM, r.app)
		r.app.start(c.t)
	default:
		return false
	}
	c.t.Logf("%s: %s", r.Name(), problem)
	return true
}

// wantCode checks that a replica has the contract's code, which is restored last, and which the state's hash does not cover.
func (c *snapshotChain) wantCode(r replica) {
	reader, err := client.New(client.Config{Peers: []string{r.API}})
	must(c.t, err)
	defer reader.Close()

	answer, err := reader.Query(c.ctx, client.Query{Path: "/cosmwasm.wasm.v1.Query/Code", Data: proto(uint64(1))})
	if err != nil || !strings.Contains(string(answer.Data), "\x00asm") {
		c.t.Fatalf("%s lacks the contract's code: %s, %v", r.Name(), answer.Log, err)
	}
}
