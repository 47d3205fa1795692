package faulttest

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// process is a program that a test has started.
type process struct {
	cmd    *exec.Cmd
	log    *testkit.Buffer // both of its outputs
	exited chan struct{}
}

func launch(t *testing.T, words ...string) *process {
	t.Helper()
	p := &process{cmd: exec.Command(words[0], words[1:]...), log: &testkit.Buffer{}, exited: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr = p.log, p.log
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}

	go func() {
		p.cmd.Wait()
		close(p.exited)
	}()
	t.Cleanup(func() { p.end(t, syscall.SIGKILL) })
	return p
}

func (p *process) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// wait returns the exit code, which is -1 after a kill.
func (p *process) wait(t *testing.T) int {
	t.Helper()
	testkit.Wait(t, "the process exits", p.hasExited)
	return p.cmd.ProcessState.ExitCode()
}

func (p *process) end(t *testing.T, signal syscall.Signal) int {
	t.Helper()
	p.cmd.Process.Signal(signal) // it may have exited
	return p.wait(t)
}

// The roles of the peer whose calls fail.
const (
	orderer = "orderer" // the only one
	member  = "member"
	voter   = "voter" // one of two orderers with BFT
)

var roles = []string{orderer, member, voter}

// blockTxs is so low that a memtable has the least size.
const blockTxs = 500

var clientKey = sig.NewKey([32]byte{1})

// network has the peer whose calls fail, in the directory "home". Unless that is the only orderer, "other" has an orderer.
type network struct {
	program, dir, role string
	api                string
	genesis            block.ID

	peer, other  *process
	acknowledged map[string]*block.Tx // by ID
	nonce        uint64
}

// newNetwork returns a stopped network, whose ledgers have four tables and as many files of blocks. The fifth table begins a compaction.
func newNetwork(t *testing.T, role string) *network {
	t.Helper()
	n := &network{program: peerPath(t), dir: filepath.Join(memoryDir(t), "network"), role: role, acknowledged: map[string]*block.Tx{}}
	n.initHomes(t)
	for range 4 {
		n.addTable(t)
	}
	return n
}

// memoryDir returns a temporary directory in which syncs take no time.
func memoryDir(t *testing.T) string {
	dir, err := os.MkdirTemp("/dev/shm", "faults-*")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func (n *network) path(names ...string) string { return filepath.Join(n.dir, filepath.Join(names...)) }

func (n *network) initHomes(t *testing.T) {
	t.Helper()
	ports := testkit.Must(local.FreePorts(3))
	n.api = fmt.Sprint("127.0.0.1:", ports[0])
	address := func(i int) string { return fmt.Sprintf("/ip4/127.0.0.1/udp/%d/quic-v1", ports[i]) }
	home := []string{"init", "--home", n.path("home"), "--api", n.api, "--listen", address(1)}
	other := []string{"init", "--home", n.path("other"), "--api", "off", "--listen", address(2)}
	rules := []string{"--max-block-txs", fmt.Sprint(blockTxs), "--max-body-bytes", "256KiB"}

	if n.role == orderer {
		n.mustRun(t, slices.Concat(home, rules, []string{"--alone"})...)
	} else {
		homeID, otherID := n.newKey(t, "home"), n.newKey(t, "other")
		ordering := []string{"--alone"}
		if n.role == voter {
			ordering = []string{"--orderer", homeID}
		}
		n.mustRun(t, slices.Concat(other, rules, ordering)...)
		n.mustRun(t, append(home, "--genesis", n.path("other", "genesis.json"), "--bootstrap", address(2)+"/p2p/"+otherID)...)
	}
	n.genesis = testkit.Must(genesis.Parse(testkit.Must(os.ReadFile(n.path("home", "genesis.json"))))).ID()
}

func (n *network) newKey(t *testing.T, home string) (peerID string) {
	t.Helper()
	var key struct {
		PeerID string `json:"peer_id"`
	}
	if err := json.Unmarshal([]byte(n.mustRun(t, "key", "new", "--home", n.path(home), "-o", "json")), &key); err != nil {
		t.Fatal(err)
	}
	return key.PeerID
}

// launch starts the program, after the words of a tracer if there are any.
func (n *network) launch(t *testing.T, prefix []string, args ...string) *process {
	t.Helper()
	p := launch(t, slices.Concat(prefix, []string{n.program}, args)...)
	testkit.PrintOnFailure(t, fmt.Sprint(args), p.log.String)
	return p
}

// mustRun runs a command that has to succeed, and returns its output.
func (n *network) mustRun(t *testing.T, args ...string) string {
	t.Helper()
	p := launch(t, append([]string{n.program}, args...)...)
	if code := p.wait(t); code != 0 {
		t.Fatalf("peer %v exits with %d: %s", args, code, p.log)
	}
	return p.log.String()
}

// start starts the peers that do not run, and waits until the peer is ready or has exited.
func (n *network) start(t *testing.T, prefix ...string) {
	t.Helper()
	if n.role != orderer && (n.other == nil || n.other.hasExited()) {
		n.other = n.launch(t, nil, "start", "--home", n.path("other"))
		testkit.Wait(t, "the other peer runs", func() bool { return n.other.hasLogged("node started") })
	}

	n.peer = n.launch(t, prefix, "start", "--home", n.path("home"))
	n.await(t, "the peer is ready", func(ctx context.Context, c *api.Client) error {
		reason, err := c.NotReady(ctx)
		if reason != "" {
			return fmt.Errorf("not ready: %s", reason)
		}
		return err
	})
}

// await waits until a request succeeds, or the peer has exited.
func (n *network) await(t *testing.T, what string, try func(context.Context, *api.Client) error) {
	t.Helper()
	client := api.Dial(n.api)
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Deadline())
	defer cancel()

	testkit.WaitNoError(t, what, func() error {
		if n.peer.hasExited() {
			return nil
		}
		return try(ctx, client)
	})
}

// commit submits new transactions, and waits until the last one is committed, or the peer has exited.
func (n *network) commit(t *testing.T, count int) {
	t.Helper()
	txs := make([]*block.Tx, count)
	for i := range txs {
		n.nonce++
		txs[i] = clientKey.SignTx(n.genesis, block.TxFields{Nonce: n.nonce, Expiry: 5000, Payload: []byte("payload")})
	}

	n.await(t, "the peer acknowledges the transactions", func(ctx context.Context, c *api.Client) error {
		verdicts, err := c.Submit(ctx, txs...)
		for i, v := range verdicts {
			if v.Status == api.StatusRefused {
				err = fmt.Errorf("refused: %s", v.Reason)
			} else {
				n.acknowledged[v.Id] = txs[i]
			}
		}
		return err
	})
	n.await(t, "the peer commits the transactions", func(ctx context.Context, c *api.Client) error {
		found, err := c.Tx(ctx, txs[count-1].ID())
		if err == nil && found.Status != api.StatusCommitted {
			return fmt.Errorf("the last one is %s", found.Status)
		}
		return err
	})
}

// stop stops the peers that run.
func (n *network) stop(t *testing.T) {
	t.Helper()
	for _, p := range []*process{n.peer, n.other} {
		if p != nil {
			p.end(t, syscall.SIGTERM)
		}
	}
}

// addTable commits a block in a run of its own, since each stop writes a table.
func (n *network) addTable(t *testing.T) {
	t.Helper()
	n.start(t)
	n.commit(t, 5)
	if n.peer.hasExited() {
		t.Fatal("the peer has exited without a fault")
	}
	n.stop(t)
}

// save copies a stopped network. The result puts that copy in place of the network's files, and returns it.
func (n *network) save(t *testing.T) (restore func(*testing.T) *network) {
	t.Helper()
	saved, copied := *n, filepath.Join(memoryDir(t), "network")
	saved.acknowledged = maps.Clone(n.acknowledged)
	replaceDir(t, copied, n.dir)

	return func(t *testing.T) *network {
		fresh := saved
		fresh.acknowledged = maps.Clone(saved.acknowledged)
		replaceDir(t, fresh.dir, copied)
		return &fresh
	}
}

func replaceDir(t *testing.T, dir, original string) {
	t.Helper()
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("cp", "-a", "--sparse=always", original, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// committedIDs returns how often the peer's blocks have each transaction, and the height of the oldest block.
func committedIDs(ctx context.Context, c *api.Client) (counts map[string]int, base uint64, err error) {
	status, err := c.Status(ctx)
	if err != nil {
		return nil, 0, err
	}

	counts = map[string]int{}
	for height := status.Base; height <= status.Height; height++ {
		b, err := c.Block(ctx, &apipb.GetBlockRequest{Height: height, Txs: "ids"})
		if err != nil {
			return nil, 0, err
		}
		for _, id := range b.Body.TxIds {
			counts[id]++
		}
	}
	return counts, status.Base, nil
}
