package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/test/testkit"
)

// auditRun is a drawn run, with what its log has to say.
type auditRun struct {
	*auditedNetwork
	random   *rand.Rand
	outcomes map[string]string // by the remote address of each operation; from the network's state, and not from answers
	others   int               // number of reloads and refusals
	mayLose  bool              // the reader has been gone
}

// Operations, clients that hang up, reloads of the level, floods of other lines and a failing reader are drawn. The log has the true
// outcome of each operation, or counts its line as lost. It loses none while its reader exists.
func TestLargeAuditLogTellsWhatHasHappened(t *testing.T) {
	seeds := uint64(4)
	if testkit.IsCampaign() {
		seeds = 100
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &auditRun{auditedNetwork: newAuditedNetwork(t), random: rand.New(rand.NewPCG(seed, 0)), outcomes: map[string]string{}}
				r.spendWaits()
				states := readerStates
				if seed%2 == 0 {
					states = readerGone
				}
				for range 60 {
					r.step(states)
				}
				r.stop()
				r.check()
			})
		})
	}
}

// spendWaits leaves only operations waiting for the reader. Other lines wait with a lock, at which a bubble's clock would stand still.
func (r *auditRun) spendWaits() {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	r.log.waitsPaid = time.Now().Add(24 * time.Hour)
}

// step draws one step. The reader gets only the states below a limit.
func (r *auditRun) step(states readerState) {
	n, name := r.nodes[0], fmt.Sprint("n", r.requests)
	switch r.random.IntN(10) {
	case 0, 1:
		r.reader.set(readerState(r.random.IntN(int(states))))
		r.mayLose = r.mayLose || r.reader.is(readerGone)
	case 2:
		r.reloadLevel([]string{"info", "warn", "error"}[r.random.IntN(3)])
		r.others++
	case 3:
		for range 500 {
			r.started.cfg.Logger.Error("flood", "text", strings.Repeat("x", maxQueuedLog/400))
		}
	case 4:
		r.call("stranger.example", "SetTags", "{}", time.Minute)
		r.others++
	case 5:
		key := []string{"valid", "Not Valid"}[r.random.IntN(2)]
		r.operate("SetTags", fmt.Sprintf(`{"set":{%q:%q}}`, key, name), "failed", func() bool { return n.Tags(n.ID())[key] == name })
	case 6:
		r.operate("SendEvent", fmt.Sprintf(`{"name":%q}`, name), "failed", func() bool { return r.heard.Load() == name })
	default:
		if r.random.IntN(3) > 0 {
			testkit.Must(r.nodes[1].StepDown(r.t.Context()))
		}
		leader := r.commit()
		r.operate("StepDown", "{}", "unchanged", func() bool { return r.commit() != leader })
	}
	time.Sleep(time.Second + time.Millisecond) // so that each refusal gets a line
}

// operate makes an operation's request, and finds out its outcome.
func (r *auditRun) operate(method, body, withoutEffect string, hasEffect func() bool) {
	patience := []time.Duration{time.Millisecond, 100 * time.Millisecond, time.Minute, time.Minute}[r.random.IntN(4)]
	isAnswered := r.call("localhost", method, body, patience)
	remote := remoteOf(r.requests).String()

	isRead := r.reader.is(readerPrompt) || r.reader.is(readerSlow)
	if isAnswered && isRead && !strings.Contains(r.reader.String(), `"remote":"`+remote+`"`) {
		r.t.Errorf("%s from %s is answered before its line is written", method, remote)
	}
	if !isAnswered && patience == time.Minute {
		r.t.Errorf("%s from %s is not answered", method, remote)
	}

	time.Sleep(3 * time.Second)
	r.outcomes[remote] = withoutEffect
	if hasEffect() {
		r.outcomes[remote] = "done"
	}
}

func (r *auditRun) check() {
	written, lost, lostAudit := 0, 0, 0
	for _, line := range r.reader.lines() {
		if slices.Contains([]string{"api operation", "api request refused", "settings reloaded"}, line.Msg) {
			written++
		}
		if want := r.outcomes[line.Remote]; line.Outcome != want {
			r.t.Errorf("the outcome of the request from %s is %q, want %q", line.Remote, line.Outcome, want)
		}
		if line.Msg == "log lines lost" {
			lost, lostAudit = lost+line.Lines, lostAudit+line.AuditLines
		}
	}

	r.t.Logf("%d audit lines are written and %d lost; %d other lines are lost", written, lostAudit, lost-lostAudit)
	if want := len(r.outcomes) + r.others; written+lostAudit != want || lostAudit > 0 && !r.mayLose {
		r.t.Errorf("want %d audit lines, and losses only if the reader has been gone", want)
	}
	if audit, other := lostByMetric(r.log, "audit"), lostByMetric(r.log, "other"); audit != lostAudit || other != lost-lostAudit {
		r.t.Errorf("the metric counts %d audit lines and %d others", audit, other)
	}
}

// The times are virtual. Operations wait for the reader all the while.
func TestLargeChainKeepsItsPaceWhileTheLogsReaderHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newAuditedNetwork(t)
		defer w.stop()
		timeOfBlocks := func() time.Duration {
			begun := time.Now()
			for range 50 {
				w.commit()
			}
			return time.Since(begun)
		}
		usual := timeOfBlocks()

		w.reader.set(readerHung)
		operated := make(chan struct{})
		go func() {
			defer close(operated)
			for range 5 {
				if !w.call("localhost", "SetTags", "{}", auditTimeout+time.Second) {
					t.Error("an operation is not answered")
				}
			}
		}()
		synctest.Wait() // the first operation's line is being written
		testkit.AtMost(t, "time of 50 blocks", timeOfBlocks(), usual+usual/4)
		<-operated
	})
}
