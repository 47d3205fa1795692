package statetest

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"grapevine/api"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/client"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

var enduranceTime = flag.Duration("endurance", 0, "how long TestSoakEndurance runs; scripts/soak.sh --endurance sets it")

const (
	endurancePeers    = 7
	enduranceLifetime = 3000 // in blocks; short enough for the index to be pruned early in the run
	enduranceSamples  = 120
	samplesPerRestart = 3
	downtime          = 10 * time.Second
	meanSubmitPause   = 600 * time.Millisecond
	paddingBytes      = 5000
)

// The first four peers are orderers.
var (
	steadyPeers    = []int{3, 4}
	restartedPeers = []int{0, 5, 1, 6, 2}
)

// endurance is a testnet under load. Each peer has one sender, which numbers its transactions.
type endurance struct {
	t            *testing.T
	dir          string
	net          *local.Network
	acknowledged [endurancePeers]atomic.Int64
	committed    [endurancePeers]atomic.Int64
}

// Seven peers with emulated links, an application, snapshots and pruning run under load, while five of them are restarted in turn.
// The resource use of the other two must level off, and no transaction may be lost or reordered.
func TestSoakEndurance(t *testing.T) {
	if *enduranceTime == 0 {
		t.Skip("a campaign: run scripts/soak.sh --endurance")
	}
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	e := startEndurance(t)

	var senders, reader sync.WaitGroup
	defer reader.Wait()
	defer senders.Wait()
	defer stop()
	end := time.Now().Add(*enduranceTime)
	reader.Go(func() { e.checkOrder(ctx) })
	for i := range endurancePeers {
		senders.Go(func() { e.send(ctx, i, end) })
	}

	history := e.restartAndSample(ctx)
	senders.Wait()

	e.wantAllCommitted()
	e.wantSameState(ctx)
	for _, i := range steadyPeers {
		wantLevel(t, e.net.Peers[i].Name(), history[i])
	}
}

func startEndurance(t *testing.T) *endurance {
	dir := testkit.Must(os.MkdirTemp("", "endurance"))
	t.Cleanup(func() {
		_, err := local.Down(dir, testkit.LongDeadline)
		must(t, err)
		if t.Failed() {
			t.Logf("the network's files are in %s", dir)
			return
		}
		os.RemoveAll(dir)
	})

	application := fmt.Sprintf("%q diskstore {address} {dir} %d", testkit.Must(os.Executable()), 4<<20)
	up := exec.Command(peerProgram.Path(t), "testnet", "up", "--dir", dir, "-n", fmt.Sprint(endurancePeers), "--orderers", "4",
		"--latency", "50ms", "--bandwidth", "10mbit", "--app", application, "--snapshot-interval", "2m",
		"--keep", "100MiB", "--max-lifetime", fmt.Sprint(enduranceLifetime))
	clitest.Run(t, up).Want(t, cli.ExitOK)
	return &endurance{t: t, dir: dir, net: testkit.Must(local.Open(dir))}
}

// send submits to one peer until the run ends. It never resubmits an acknowledged transaction, which would hide its loss.
func (e *endurance) send(ctx context.Context, i int, end time.Time) {
	peer := api.Dial(e.net.Peers[i].API)
	defer peer.Close()
	signer := testkit.Must(client.New(client.Config{Peers: []string{e.net.Peers[steadyPeers[0]].API}, Key: sig.Generate()}))
	defer signer.Close()

	padding := make([]byte, paddingBytes)
	for number := int64(1); time.Now().Before(end); number++ {
		rand.Read(padding)
		tx, err := signer.Sign(ctx, fmt.Appendf(nil, "set %d %d %s", i, number, padding))
		if err == nil {
			err = submitUntilAcknowledged(ctx, peer, tx)
		}
		if err != nil {
			e.t.Errorf("transaction %d of sender %d: %v", number, i, err)
			return
		}
		e.acknowledged[i].Store(number)
	}
}

func submitUntilAcknowledged(ctx context.Context, peer *api.Client, tx *block.Tx) error {
	ctx, cancel := context.WithTimeout(ctx, downtime+testkit.LongDeadline)
	defer cancel()
	for {
		time.Sleep(mathrand.N(2 * meanSubmitPause))
		verdicts, err := peer.Submit(ctx, tx)
		if err == nil && verdicts[0].Status != "refused" {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("it is not acknowledged: %v, %v", verdicts, err)
		}
	}
}

// checkOrder follows the chain, in which each sender's numbers must be consecutive.
func (e *endurance) checkOrder(ctx context.Context) {
	reader := testkit.Must(client.New(client.Config{Peers: []string{e.net.Peers[steadyPeers[1]].API}}))
	defer reader.Close()

	for batch, err := range reader.Txs(ctx, client.Cursor{}, client.Filter{}) {
		if err != nil && ctx.Err() == nil {
			e.t.Errorf("the stream has ended: %v", err)
		}
		for _, entry := range batch.Entries {
			var sender, number int64
			testkit.Must(fmt.Sscanf(string(entry.Payload), "set %d %d", &sender, &number))
			if previous := e.committed[sender].Swap(number); number != previous+1 {
				e.t.Errorf("block %d has transaction %d of sender %d after %d", entry.Height, number, sender, previous)
			}
		}
	}
}

// restartAndSample runs for the whole duration, and returns the samples of each steady peer.
func (e *endurance) restartAndSample(ctx context.Context) map[int][]usage {
	history := map[int][]usage{}
	begun := time.Now()
	for sample := 1; sample <= enduranceSamples; sample++ {
		due := *enduranceTime / enduranceSamples * time.Duration(sample)
		select {
		case <-ctx.Done():
			e.t.Fatal("interrupted")
		case <-time.After(time.Until(begun.Add(due))):
		}

		for _, i := range steadyPeers {
			used := measureUsage(e.t, e.net.Peers[i])
			history[i] = append(history[i], used)
			e.t.Logf("%v: peer %d uses %v", due, i, used)
		}
		if sample%samplesPerRestart == 1 {
			e.restart(ctx, sample/samplesPerRestart)
		}
	}
	return history
}

// restart ends the peer whose turn it is, and starts it again. Crashes and planned stops alternate.
func (e *endurance) restart(ctx context.Context, turn int) {
	i := restartedPeers[turn%len(restartedPeers)]
	how := []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM}[turn%2]
	process := testkit.Must(local.Open(e.dir)).Peers[i].Process
	if !testkit.Must(process.Running()) {
		e.t.Fatalf("peer %d has ended by itself", i)
	}

	must(e.t, syscall.Kill(process.PID, how))
	testkit.Wait(e.t, "the peer has ended", func() bool { return !testkit.Must(process.Running()) })
	time.Sleep(downtime)

	begun := time.Now()
	must(e.t, local.Start(ctx, e.dir, i, testkit.LongDeadline))
	e.t.Logf("peer %d was %v, and is ready %.1f s after its start", i, how, time.Since(begun).Seconds())
}

func (e *endurance) wantAllCommitted() {
	total := int64(0)
	for i := range endurancePeers {
		want := e.acknowledged[i].Load()
		testkit.Wait(e.t, fmt.Sprintf("the %d transactions of sender %d are committed", want, i), func() bool { return e.committed[i].Load() == want })
		total += want
	}
	e.t.Logf("all %d acknowledged transactions are committed", total)
}

// wantSameState checks that all peers have pruned, and have executed the same transactions in the same order.
func (e *endurance) wantSameState(ctx context.Context) {
	statusOf := func(p local.Peer) *status {
		peer := api.Dial(p.API)
		defer peer.Close()
		s, err := peer.Status(ctx)
		must(e.t, err)
		return s
	}

	for _, p := range e.net.Peers {
		testkit.Wait(e.t, p.Name()+" has the state of the followed peer", func() bool {
			own, followed := statusOf(p), statusOf(e.net.Peers[steadyPeers[1]])
			return own.App.Height == followed.Height && own.App.Hash == followed.App.Hash
		})

		s := statusOf(p)
		e.t.Logf("%s has the blocks %d to %d", p.Name(), s.Base, s.Height)
		if s.Base <= 1 {
			e.t.Errorf("%s has not pruned, which takes a run of about 30 minutes", p.Name())
		}
	}
}
