package throughput

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"grapevine/internal/lab/cometbft"
	"grapevine/testnet/local"
	"grapevine/testnet/traffic"
)

// cometConfig is the config.toml of a validator. What it does not set has CometBFT's default. Its settings favour a high
// throughput: no index of transactions, no second check of waiting transactions, short pauses between blocks, and no limit of the
// bandwidth that matters on loopback. With pools of 50,000 transactions CometBFT committed fewer.
const cometConfig = `
proxy_app = "kvstore"
log_level = "error"
[rpc]
laddr = "tcp://%s"
max_request_batch_size = 0
max_body_bytes = 100000000
[p2p]
laddr = "tcp://%s"
persistent_peers = "%s"
pex = false
addr_book_strict = false
allow_duplicate_ip = true
flush_throttle_timeout = "10ms"
max_packet_msg_payload_size = 65536
send_rate = 1000000000
recv_rate = 1000000000
[mempool]
size = 5000
cache_size = 200000
recheck = false
[consensus]
timeout_commit = "100ms"
create_empty_blocks = false
[storage]
discard_abci_responses = true
[tx_index]
indexer = "null"
`

// makeValidators makes the home directories of a network's validators below dir, and returns the homes and the addresses of
// the validators' RPC servers.
func makeValidators(ctx context.Context, dir, program string) (homes, rpc []string, err error) {
	if _, err := runCommand(ctx, dir, program, "testnet", "--v", fmt.Sprint(Nodes), "--o", dir); err != nil {
		return nil, nil, err
	}
	ports, err := local.FreePorts(2 * Nodes)
	if err != nil {
		return nil, nil, err
	}
	var p2p, peers []string
	for i := range Nodes {
		homes = append(homes, filepath.Join(dir, fmt.Sprintf("node%d", i)))
		rpc = append(rpc, fmt.Sprintf("127.0.0.1:%d", ports[2*i]))
		p2p = append(p2p, fmt.Sprintf("127.0.0.1:%d", ports[2*i+1]))
		id, err := runCommand(ctx, dir, program, "show-node-id", "--home", homes[i])
		if err != nil {
			return nil, nil, err
		}
		peers = append(peers, id+"@"+p2p[i])
	}
	for i, home := range homes {
		others := slices.Concat(peers[:i], peers[i+1:])
		config := fmt.Sprintf(cometConfig, rpc[i], p2p[i], strings.Join(others, ","))
		if err := os.WriteFile(filepath.Join(home, "config", "config.toml"), []byte(config), 0o644); err != nil {
			return nil, nil, err
		}
	}
	return homes, rpc, nil
}

// processes are programs that run until stop is called, or until a context ends.
type processes struct {
	ctx     context.Context
	cancel  context.CancelFunc
	started []*exec.Cmd
}

func newProcesses(ctx context.Context) *processes {
	p := &processes{}
	p.ctx, p.cancel = context.WithCancel(ctx)
	return p
}

// start starts a program with its output in a file. It gets the same share of the processors as a peer of package local.
func (p *processes) start(output, program string, args ...string) error {
	log, err := os.Create(output)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := command(p.ctx, filepath.Dir(output), program, args...)
	cmd.Env = append(cmd.Env, fmt.Sprintf("GOMAXPROCS=%d", max(1, runtime.GOMAXPROCS(0)/Nodes)))
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("starting %s: %w", program, err)
	}
	p.started = append(p.started, cmd)
	return nil
}

func (p *processes) pids() (pids []int) {
	for _, cmd := range p.started {
		pids = append(pids, cmd.Process.Pid)
	}
	return pids
}

func (p *processes) stop() {
	p.cancel()
	for _, cmd := range p.started {
		cmd.Wait() // its error is that of the interrupt
	}
}

// startValidators starts a network in a subdirectory of dir, and waits for its first block. apps are the addresses of the validators'
// applications; nil means the built-in kvstore.
func startValidators(running *processes, dir, program string, apps []string) (network validators, err error) {
	dir = filepath.Join(dir, "validators")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	homes, rpc, err := makeValidators(running.ctx, dir, program)
	if err != nil {
		return nil, err
	}
	for i, home := range homes {
		args := []string{"node", "--home", home}
		if apps != nil {
			args = append(args, "--proxy_app", apps[i])
		}
		if err := running.start(filepath.Join(home, "log"), program, args...); err != nil {
			return nil, err
		}
		network = append(network, &validator{url: "http://" + rpc[i]})
	}
	if err := network.awaitReady(running.ctx); err != nil {
		text, _ := os.ReadFile(filepath.Join(homes[0], "log"))
		return nil, errors.Join(err, fmt.Errorf("log of the first validator:\n%s", text[max(0, len(text)-2000):]))
	}
	return network, nil
}

// cometLoad returns the load for validators.
func (o Options) cometLoad(network validators) traffic.Load {
	load := o.load(network)
	load.Rate = o.CometRate
	load.Expiry = func() uint64 { return 0 } // kvstore's transactions do not expire
	return load
}

// measureComet measures a network of validators in a subdirectory of dir.
func measureComet(ctx context.Context, o Options, dir, program string, notes io.Writer) (row Row, err error) {
	running := newProcesses(ctx)
	defer running.stop()
	network, err := startValidators(running, dir, program, nil)
	if err != nil {
		return row, err
	}
	row, err = measure(ctx, o.cometLoad(network), running.pids(), notes, network.settle)
	row.Network = "CometBFT " + cometbft.Version + ", kvstore"
	return row, err
}
