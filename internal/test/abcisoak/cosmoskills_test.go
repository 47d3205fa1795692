package abcisoak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block/sig"
	"grapevine/client"
	"grapevine/testnet/local"
)

// Peers and their Cosmos SDK applications are killed or stopped under load. The testnet would restart an application with its peer, so the
// test runs the processes itself.
func TestSoakCosmosKills(t *testing.T) {
	c := newSDKChain(t, simd, 1, 1+senders)
	c.up(local.Config{})()
	k := &killer{sdkChain: c, hashes: map[uint64]string{}, counts: map[string]int{}}
	for _, p := range c.net.Peers {
		k.replicas = append(k.replicas, k.newReplica(p))
	}
	for _, r := range k.replicas {
		k.awaitHeight(r, 1)
	}
	stop := c.startTransfers(&k.paused)
	for n := 0; n < cmp.Or(*kills, 200); n += 2 {
		time.Sleep(rand.N(500 * time.Millisecond))
		order := rand.Perm(len(k.replicas))
		k.interrupt(k.newFault(n, order[0]), k.newFault(n+1, order[1]))
		if n%20 == 18 {
			t.Log(k.counts)
		}
	}
	sent := stop()
	height, hash := agreedState(c.ctx, t, c.net)
	for _, p := range c.net.Peers {
		c.wantReceived(p, sent)
	}
	t.Logf("%v; %d transfers in %d blocks; all peers have the hash %s", k.counts, sent, height, hash)
}

// process is a program that the test starts again and again.
type process struct {
	command func() *exec.Cmd
	log     string
	running *exec.Cmd
}

func (p *process) start(t *testing.T) {
	log, err := os.OpenFile(p.log, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	must(t, err)
	p.running = p.command()
	p.running.Stdout, p.running.Stderr = log, log
	must(t, errors.Join(p.running.Start(), log.Close()))
}

// end sends a signal to the processes at once, and waits for them.
func end(signal syscall.Signal, processes ...*process) {
	for _, p := range processes {
		p.running.Process.Signal(signal)
	}
	for _, p := range processes {
		p.running.Wait()
	}
}

type replica struct {
	local.Peer
	peer, app *process
}

type killer struct {
	*sdkChain
	appFlags string // besides startFlags
	replicas []replica
	hashes   map[uint64]string // the first that a replica has reported for each height
	height   uint64            // the greatest of these
	counts   map[string]int
	paused   atomic.Bool // on a busy machine, a replica would not catch up under load
}

func (k *killer) newReplica(p local.Peer) replica {
	binary, err := filepath.Abs(*peerBinary)
	must(k.t, err)
	r := replica{
		p, &process{log: p.Log(), command: func() *exec.Cmd { return exec.CommandContext(k.ctx, binary, "start", "--home", p.Home) }},
		&process{log: p.App.Log(), command: func() *exec.Cmd {
			return k.command(p.App.Dir, strings.Fields("start --with-comet=false --address "+p.App.Address+" "+startFlags+" "+k.appFlags)...)
		}},
	}
	r.app.start(k.t)
	r.peer.start(k.t)
	k.t.Cleanup(func() { end(syscall.SIGKILL, r.peer, r.app) })
	return r
}

// fault is a signal to processes of a replica.
type fault struct {
	replica
	name    string
	signal  syscall.Signal
	victims []*process // in the order of their start
}

func (k *killer) newFault(n, index int) fault {
	r, signal := k.replicas[index], []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM}[n/3%2]
	what := []string{"peer", "application", "both"}[n%3]
	return fault{r, fmt.Sprint(what, " ", signal), signal, [][]*process{{r.peer}, {r.app}, {r.app, r.peer}}[n%3]}
}

// interrupt ends processes under load, restarts them, and waits until their replicas execute blocks again. Only a killed peer whose
// application lives on may need the remedy.
func (k *killer) interrupt(faults ...fault) {
	var ending sync.WaitGroup
	for _, f := range faults {
		ending.Go(func() { end(f.signal, f.victims...) })
	}
	ending.Wait()
	k.paused.Store(true)
	for _, f := range faults {
		f.victims[0].start(k.t)
	}
	for _, f := range faults {
		if len(f.victims) == 1 {
			continue
		}
		if rand.N(2) == 0 { // the peer then sees nothing of the restart
			k.awaitListening(f.replica)
		}
		f.peer.start(k.t)
	}
	for _, f := range faults {
		if k.counts[f.name]++; k.awaitHeight(f.replica, 0) {
			if k.counts["remedies"]++; f.name != "peer killed" {
				k.t.Errorf("%s needs a restart of its application after: %s", f.Name(), f.name)
			}
		}
	}
	k.paused.Store(false)
	next := k.height + 1
	for _, r := range k.replicas {
		if k.awaitHeight(r, next) {
			k.t.Errorf("%s needs a restart of its application, although it was ready", r.Name())
		}
	}
}

func (k *killer) awaitListening(r replica) {
	eventually(k.ctx, k.t, func() error {
		socket, err := net.Dial("tcp", strings.TrimPrefix(r.App.Address, "tcp://"))
		if err != nil {
			return err
		}
		return socket.Close()
	})
}

// checkedStatus returns a replica's status, and compares its hash with those of the others.
func (k *killer) checkedStatus(r replica) (*apipb.GetStatusResponse, error) {
	c := api.Dial(r.API)
	defer c.Close()
	s, err := c.Status(k.ctx)
	if err != nil {
		return nil, err
	}

	if other := k.hashes[s.App.Height]; s.App.DivergedAt > 0 || other != "" && other != s.App.Hash {
		k.t.Fatalf("%s has a wrong state: %v, and another replica had the hash %s", r.Name(), s.App, other)
	}
	k.hashes[s.App.Height], k.height = s.App.Hash, max(k.height, s.App.Height)
	return s, nil
}

// awaitHeight waits until a replica is ready at a height. It applies the remedy that the peer names, at most once, and reports whether it has.
func (k *killer) awaitHeight(r replica, height uint64) (isRemedied bool) {
	eventually(k.ctx, k.t, func() error {
		if k.t.Failed() {
			k.t.FailNow()
		}
		s, err := k.checkedStatus(r)
		if err != nil {
			return err
		}
		if strings.Contains(s.App.Problem, "restart the application while the peer is running") && !isRemedied {
			isRemedied = true
			end(syscall.SIGTERM, r.app)
			r.app.start(k.t)
		}
		if !s.Ready || s.App.Height < height {
			return fmt.Errorf("%s executes no blocks: %v: %s", r.Name(), s.App, s.Reason)
		}
		return nil
	})
	return isRemedied
}

// senders is the number of accounts that send transfers.
const senders = 8

// startTransfers makes each sender pay the first account again and again. The function stop returns the number of transfers.
func (c *sdkChain) startTransfers(paused *atomic.Bool) (stop func() int) {
	var sent atomic.Int64
	var running sync.WaitGroup
	working, cancel := context.WithCancel(c.ctx)
	stop = func() int { cancel(); running.Wait(); return int(sent.Load()) }
	c.t.Cleanup(func() { stop() })
	for first, from := range c.accounts[1:] {
		cfg := client.Config{Key: sig.Generate(), Patience: patience}
		for i := range c.net.Peers {
			cfg.Peers = append(cfg.Peers, c.net.Peers[(first+i)%len(c.net.Peers)].API)
		}
		sender, err := client.New(cfg)
		must(c.t, err)
		running.Go(func() {
			defer sender.Close()
			for sequence := uint64(0); working.Err() == nil; time.Sleep(rand.N(200 * time.Millisecond)) {
				if paused.Load() {
					continue
				}
				r, err := sender.Submit(c.ctx, from.transfer(c.accounts[0].address, 1, sequence))
				if refused, ok := errors.AsType[*client.RefusedError](err); ok && strings.Contains(refused.Check.Log, "sequence mismatch") {
					continue // that replica has not executed the last transfer yet
				}
				if err != nil || r.Code != 0 {
					c.t.Errorf("transfer %d of %s has the result %+v, %v", sequence, from.address, r.Result, err)
					return
				}
				sequence++
				sent.Add(1)
			}
		})
	}
	return stop
}

// wantReceived checks that the first account has got each transfer once.
func (c *sdkChain) wantReceived(p local.Peer, count int) {
	reader, err := client.New(client.Config{Peers: []string{p.API}})
	must(c.t, err)
	defer reader.Close()
	answer, err := reader.Query(c.ctx, client.Query{Path: "/cosmos.bank.v1beta1.Query/Balance", Data: proto(c.accounts[0].address, denom)})
	if want := proto(proto(denom, fmt.Sprint(funds+count))); err != nil || !slices.Equal(answer.Data, want) {
		c.t.Errorf("%s has the balance %q, want %q: %v", p.Name(), answer.Data, want, err)
	}
}
