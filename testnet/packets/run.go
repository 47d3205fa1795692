package packets

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// The protocols.
const (
	grapevine      = scenario.Grapevine
	fabricProtocol = "fabric"
	enhanced       = "fabric-enhanced"
	gossipsub      = "gossipsub"
	chunked        = "gossipsub-chunked"
)

// Protocols returns the names of the protocols that Run can play, Grapevine's first.
func Protocols() []string { return []string{grapevine, fabricProtocol, enhanced, gossipsub, chunked} }

// maxPeers bounds the peers of a run. With blocks of 1 MiB a common machine can simulate about
// a tenth of them.
const maxPeers = 1000

// Check refuses a plan or protocol that this world cannot play.
func Check(plan *scenario.Plan, protocol string) error {
	switch {
	case !slices.Contains(Protocols(), protocol):
		return fmt.Errorf("protocol %q: the packet world runs %s", protocol, strings.Join(Protocols(), ", "))
	case plan.Peers > maxPeers:
		return fmt.Errorf("%d peers: the packet world runs %d at most: want fewer, or world = %q", plan.Peers, maxPeers, scenario.Events)
	case plan.Membership == scenario.Static:
		return fmt.Errorf("membership = %q: the packet world has complete nodes, which discover each other: want %q, or world = %q", plan.Membership, scenario.Auto, scenario.Events)
	}
	if i := slices.IndexFunc(plan.Faults, scenario.Fault.Hostile); i >= 0 {
		return fmt.Errorf("fault[%d] (%s): the packet world has no malicious peers: leave the fault out, or use world = %q", i, plan.Faults[i].Kind, scenario.Events)
	}
	if plan.Orderers > 1 && protocol != grapevine {
		return fmt.Errorf("orderers %d: protocol %q has one orderer: leave orderers out, or use protocol %s", plan.Orderers, protocol, grapevine)
	}
	if plan.Load.TxRate == 0 {
		return nil
	}
	if protocol == fabricProtocol || protocol == enhanced {
		return fmt.Errorf("load.tx_rate with protocol %q, which has no transactions: leave it out, or use protocol %s, %s or %s", protocol, grapevine, gossipsub, chunked)
	}
	for _, e := range plan.Events {
		if plan.Orderers == 1 && e.Kind == scenario.Kill && slices.Contains(e.Peers, 0) {
			return errors.New("load.tx_rate with a crash of peer 0: the restarted orderer would have lost its lock, and would sign no blocks: crash other peers, or leave tx_rate out")
		}
	}
	return nil
}

// newPeers makes the peers of a protocol.
func newPeers(w *world, protocol string) (peerSet, error) {
	if protocol == grapevine {
		return newNodes(w)
	}
	return newGossip(w, protocol), nil
}

// listenAddr returns the multiaddr on which the peer with an IP address listens.
func listenAddr(ip net.IP) string { return fmt.Sprintf("/ip4/%s/udp/4001/quic-v1", ip) }

// Run plays the plan with one protocol in a child process. The child runs this same program, whose
// main must call Child before anything else. Run calls progress, unless it is nil, with the share done,
// 0…1. When ctx ends, Run kills the child and returns the cause of ctx.
func Run(ctx context.Context, plan *scenario.Plan, protocol string, progress func(float64)) (*outcome.Outcome, error) {
	if err := Check(plan, protocol); err != nil {
		return nil, err
	}
	if os.Getenv(childVariable) != "" {
		return nil, errors.New("this process is the child of a simulation: main must call packets.Child before anything else")
	}
	exe, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("finding the executable for the child process: %w", err)
	}
	out, err := simulate(exec.CommandContext(ctx, exe), request{plan.Scenario, protocol}, progress)
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return out, err
}

// simulate starts the child process, sends it a request, and reads its outcome.
func simulate(child *exec.Cmd, r request, progress func(float64)) (*outcome.Outcome, error) {
	var stderr head
	files, err := os.MkdirTemp("", "lab-packets-") // removed here, since the child may be killed
	if err != nil {
		return nil, fmt.Errorf("making a directory for the simulated peers' files: %w", err)
	}
	defer os.RemoveAll(files)
	child.Env, child.Stderr = append(os.Environ(), childVariable+"=1", "TMPDIR="+files), &stderr
	stdin, inErr := child.StdinPipe()
	frames, outErr := child.StdoutPipe()
	if err := errors.Join(inErr, outErr, child.Start()); err != nil {
		return nil, fmt.Errorf("starting the simulation's child process: %w", err)
	}
	sendErr := gob.NewEncoder(stdin).Encode(r) // stdin stays open, since the child exits when it is closed
	last, err := read(frames, progress)
	if err != nil {
		_ = child.Process.Kill() // after an invalid frame the child may still run
	}
	_, _ = io.Copy(io.Discard, frames)
	exitErr := child.Wait()
	switch {
	case last.Err != "":
		return nil, errors.New(last.Err)
	case err != nil || exitErr != nil:
		return nil, fmt.Errorf("the simulation's child process: %w\n%s", errors.Join(sendErr, err, exitErr), strings.TrimSpace(string(stderr)))
	}
	return last.Outcome, nil
}

// read returns the last frame. It passes the progress in the earlier frames to progress.
func read(r io.Reader, progress func(float64)) (frame, error) {
	frames := gob.NewDecoder(r)
	for {
		var f frame
		if err := frames.Decode(&f); err != nil {
			return frame{}, fmt.Errorf("reading the outcome: %w", err)
		}
		if f.Outcome != nil || f.Err != "" {
			return f, nil
		}
		if progress != nil {
			progress(f.Share)
		}
	}
}

// head is a writer that keeps only the first headMax bytes. They hold the cause of a panic;
// the stacks of a thousand goroutines follow.
type head []byte

const headMax = 8 << 10

func (h *head) Write(p []byte) (int, error) {
	*h = append(*h, p[:min(len(p), headMax-len(*h))]...)
	return len(p), nil
}

// childVariable is the environment variable that marks a child process of Run.
const childVariable = "GRAPEVINE_PACKETS_CHILD"

// request is what the child reads from its standard input. The child makes the plan itself: the
// same scenario always gives the same plan.
type request struct {
	Scenario scenario.Scenario
	Protocol string
}

// frame is a message on the child's standard output. The last frame has an outcome or an error;
// the others have the share done.
type frame struct {
	Share   float64
	Outcome *outcome.Outcome
	Err     string
}

// Child plays the request and exits when the process is a child of Run; in any other process it
// does nothing. Main must call it before anything else. A synctest bubble needs a *testing.T. Outside
// of tests only testing.Main provides one, and testing.Main parses the command line and exits.
func Child() {
	if os.Getenv(childVariable) == "" {
		return
	}
	signal.Ignore(os.Interrupt) // Ctrl-C reaches both processes; the parent ends the child
	frames := gob.NewEncoder(os.Stdout)
	os.Stdout = os.Stderr // keeps the output of package testing out of the frames
	var r request
	if err := gob.NewDecoder(os.Stdin).Decode(&r); err != nil {
		fmt.Fprintln(os.Stderr, "reading the request:", err)
		os.Exit(1)
	}
	go func() { // runs outside the bubble, and exits when the parent has ended
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1)
	}()
	matchAll := func(string, string) (bool, error) { return true, nil }
	testing.Main(matchAll, []testing.InternalTest{{Name: "Packets", F: func(t *testing.T) {
		if err := frames.Encode(answer(t, r, frames)); err != nil {
			t.Fatal(err)
		}
	}}}, nil, nil)
}

// answer plays a request in a bubble. It writes the progress to frames and returns the last frame.
func answer(t *testing.T, r request, frames *gob.Encoder) (last frame) {
	plan, err := r.Scenario.Plan()
	if err != nil {
		return frame{Err: err.Error()}
	}
	reported := 0 // per cent
	progress := func(share float64) {
		if percent := int(share * 100); percent > reported {
			reported = percent
			_ = frames.Encode(frame{Share: share}) // if writing fails, so does writing the last frame
		}
	}
	synctest.Test(t, func(*testing.T) {
		last.Outcome, err = play(plan, r.Protocol, newPeers, progress)
	})
	if err != nil {
		last.Err = err.Error()
	}
	return last
}
