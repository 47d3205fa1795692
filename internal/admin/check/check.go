// Package check examines a peer's home, its machine and its network, whether or not the peer runs. It changes nothing.
//
// The examination of the network has two halves. survey.go visits the other peers, and asks them whom they reach.
// outbound.go, path.go, inbound.go and network.go judge these findings, without any I/O.
//
// This package is for contributors.
package check

import (
	"context"
	"fmt"
	"slices"
	"time"

	"grapevine/internal/machine/sshagent"
	"grapevine/node"
)

// The time limits. The survey's three steps take 23 s at most, so that a check ends within 30 s.
const (
	stateTimeout = 4 * time.Second
	totalTimeout = 28 * time.Second
)

// Peer is what peer start would run.
type Peer struct {
	node.Config                 // it must pass its Check
	AppAddress  string          // of an ABCI application; empty: none
	Agent       *sshagent.Agent // has the secret of the key; nil: the key has it

	HasEmulatedLink bool // it is in a testnet whose peers answer only each other
}

// Run makes all checks. If the context ends earlier, the result means nothing.
func Run(ctx context.Context, p Peer) Lines {
	ctx, cancel := context.WithTimeout(ctx, totalTimeout)
	defer cancel()

	var agent Lines
	if p.Agent != nil {
		line, key := checkAgent(p.Agent)
		if agent = (Lines{line}); key.IsZero() { // without it, the peer neither runs nor can connect
			return slices.Concat(describeHome(p), agent)
		}
		p.Key = key
	}

	// A disk may hang, and a large ledger may take long. Neither must keep the network from being examined.
	reading := begin(func() state { return readState(ctx, p) })
	early, cancelEarly := context.WithTimeout(ctx, stateTimeout)
	defer cancelEarly()
	s := reading.await(early, unknownState(p))

	stuck := func(topic, tried, next string) Lines {
		return Lines{{Fail, topic, tried, fmt.Sprintf("no answer within %v", totalTimeout), next}}
	}
	const examineDisk = "examine the volume and the system's log"
	disk := begin(func() Lines { return slices.Concat(checkOwners(p.Dir), checkDisk(p, s)) })
	api := begin(func() Lines { return checkAPI(p, s) })
	app := begin(func() Lines { return checkApp(ctx, p, s) })
	process := begin(func() Lines { return checkProcess(p, s) })
	progress := begin(func() Lines { return checkProgress(ctx, s) })

	listeners := checkListeners(p, s)
	names := begin(func() Lines { return checkAdvertisedNames(ctx, p) })
	network := checkNetwork(ctx, p, s)

	return slices.Concat(
		describeHome(p),
		agent,
		reading.await(ctx, s).lines,
		process.await(ctx, nil),
		checkSettings(p, s),
		disk.await(ctx, stuck("disk", p.Dir, examineDisk)),
		api.await(ctx, stuck("api", "its files", examineDisk)),
		app.await(ctx, stuck("application", "its genesis", examineDisk)),
		listeners,
		names.await(ctx, nil),
		network,
		progress.await(ctx, nil),
	)
}

// task is a function that runs in the background, and may never return.
type task[T any] struct {
	done   chan struct{}
	result T
}

func begin[T any](run func() T) *task[T] {
	t := &task[T]{done: make(chan struct{})}
	go func() {
		defer close(t.done)
		t.result = run()
	}()
	return t
}

// await returns the task's result, or a substitute if there is none when the context ends.
func (t *task[T]) await(ctx context.Context, substitute T) T {
	select {
	case <-t.done:
	case <-ctx.Done():
	}

	select {
	case <-t.done:
		return t.result
	default:
		return substitute
	}
}
