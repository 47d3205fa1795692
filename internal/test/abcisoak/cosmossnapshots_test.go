package abcisoak

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"grapevine/internal/app/snapshots"
	"grapevine/internal/files/homefile"
	"grapevine/testnet/local"
)

const (
	snapshotPeriod = time.Second // the peers' snapshot_interval
	snapshotBlocks = 4           // the applications' snapshot-interval
	// snapshotAccounts makes the state large enough for a kill to hit a snapshot or a restore.
	snapshotAccounts = 5000
)

// snapshotChain is a chain that has blocks only when the test sends transactions.
type snapshotChain struct {
	*killer
	transfers   int // of one token, to the first account
	sequence    uint64
	contract    string        // its address; "": the chain has none
	restoreTime time.Duration // that of an undisturbed one
}

func TestSoakCosmosSnapshots(t *testing.T) {
	for _, p := range []sdkProgram{simd, wasmd} {
		t.Run(p.name(), func(t *testing.T) {
			c := newSnapshotChain(t, p)
			c.prune()
			c.join()

			c.measureRestore()
			for n := range cmp.Or(*kills, 50) {
				c.killOnce(n)
			}

			c.callContract(0)
			c.certifyNext()
			height, hash := agreedState(c.ctx, t, c.net)
			t.Logf("%v; all peers have the hash %s at height %d", c.counts, hash, height)
		})
	}
}

func newSnapshotChain(t *testing.T, p sdkProgram) *snapshotChain {
	c := &snapshotChain{killer: &killer{
		sdkChain: newSDKChain(t, p, 1, snapshotAccounts),
		appFlags: fmt.Sprint("--log_level info --log_format json --min-retain-blocks 1 --state-sync.snapshot-keep-recent 2 --state-sync.snapshot-interval ", snapshotBlocks),
		hashes:   map[uint64]string{},
		counts:   map[string]int{},
	}}
	c.shortenEvidence()
	down := c.up(local.Config{Settings: map[string]string{"gateway": "true", "keep": "1", "snapshot_interval": snapshotPeriod.String()}})
	if p == wasmd {
		c.storeContract()
	}
	c.transfer(0)
	agreedState(c.ctx, t, c.net)

	down() // a restart begins a new file of the ledger, so the blocks so far can be pruned
	for _, peer := range c.net.Peers {
		c.replicas = append(c.replicas, c.newReplica(peer))
	}
	return c
}

// shortenEvidence changes the genesis, by which the SDK would retain 100,000 blocks.
func (c *snapshotChain) shortenEvidence() {
	raw, err := os.ReadFile(c.genesis())
	var g object
	must(c.t, errors.Join(err, json.Unmarshal(raw, &g)))

	params := g["consensus"].(object)["params"].(object)
	params["evidence"].(object)["max_age_num_blocks"] = "1"
	raw, err = json.Marshal(g)
	must(c.t, errors.Join(err, os.WriteFile(c.genesis(), raw, 0o644)))
}

// storeContract instantiates one of the contracts that wasmd has for its own tests.
func (c *snapshotChain) storeContract() {
	download := exec.CommandContext(c.ctx, "go", "mod", "download", "-json", "github.com/CosmWasm/wasmd@"+wasmd.version)
	download.Dir = c.dir
	out, err := download.Output()
	var module struct{ Dir string }
	must(c.t, errors.Join(err, json.Unmarshal(out, &module)))
	c.tx(0, "wasm", "store", filepath.Join(module.Dir, "x/wasm/keeper/testdata/reflect_2_0.wasm"), "--gas", "9000000")
	c.tx(0, "wasm", "instantiate", "1", "{}", "--label", "reflect", "--no-admin", "--amount", "100"+denom, "--gas", "900000")

	var list struct{ Contracts []string }
	must(c.t, json.Unmarshal([]byte(c.query(0, "wasm", "list-contract-by-code", "1")), &list))
	c.contract = list.Contracts[0]
}

// callContract makes the contract pay the first account.
func (c *snapshotChain) callContract(peer int) {
	if c.contract == "" {
		return
	}
	payment := fmt.Sprintf(`{"bank": {"send": {"to_address": %q, "amount": [{"denom": %q, "amount": "1"}]}}}`, c.accounts[0].address, denom)
	c.tx(peer, "wasm", "execute", c.contract, `{"reflect_msg": {"msgs": [`+payment+`]}}`, "--gas", "900000")
	c.transfers++
	c.query(peer, "wasm", "contract-state", "smart", c.contract, `{"owner": {}}`)
}

// transfer makes a block through a peer, and returns its height.
func (c *snapshotChain) transfer(peer int) uint64 {
	var result struct {
		Height   uint64               `json:",string"`
		CheckTx  struct{ Log string } `json:"check_tx"`
		TxResult struct{ Code int }   `json:"tx_result"`
	}
	must(c.t, call(c.ctx, c.url(peer), "broadcast_tx_commit", object{"tx": c.nextTransfer()}, &result))
	if result.Height == 0 || result.TxResult.Code != 0 {
		c.t.Fatalf("a transfer has the result %+v", result)
	}
	return result.Height
}

func (c *snapshotChain) nextTransfer() []byte {
	tx := c.accounts[1].transfer(c.accounts[0].address, 1, c.sequence)
	c.sequence++
	c.transfers++
	return tx
}

// causeSnapshot sends transfers until one will make the block of a new period's snapshot. It returns that height, without waiting for it.
func (c *snapshotChain) causeSnapshot(peer int) uint64 {
	height, _ := agreedState(c.ctx, c.t, c.net)
	time.Sleep(snapshotPeriod)
	for (height+1)%snapshotBlocks != 0 {
		height = c.transfer(peer)
	}
	must(c.t, broadcast(c.ctx, c.url(peer), c.nextTransfer()))
	return height + 1
}

func (c *snapshotChain) certifyNext() { c.awaitCertified(c.causeSnapshot(0), c.replicas...) }

// snapshotAt returns a replica's snapshot at a height, or nil.
func snapshotAt(r replica, height uint64) *snapshots.Snapshot {
	store, _ := snapshots.Open(filepath.Join(r.Home, homefile.Snapshots), nil) // the peer may be deleting an older one
	for _, s := range store.All() {
		if s.Height() == height {
			return s
		}
	}
	return nil
}

// awaitCertified waits until replicas have made the snapshot that a quorum signs. All bytes of their states are then equal.
func (c *snapshotChain) awaitCertified(height uint64, replicas ...replica) {
	const quorum = 3
	for _, r := range replicas {
		eventually(c.ctx, c.t, func() error {
			if s := snapshotAt(r, height); s == nil || len(s.Signed().Signatures) < quorum {
				return fmt.Errorf("%s has no certified snapshot at height %d", r.Name(), height)
			}
			return nil
		})
	}
}

func (c *snapshotChain) prune() {
	for range 3 { // the SDK retains the blocks of two intervals
		c.certifyNext()
	}
	for _, r := range c.replicas {
		eventually(c.ctx, c.t, func() error {
			s, err := c.checkedStatus(r)
			if err != nil || s.Base <= 1 {
				return errors.Join(fmt.Errorf("%s has not pruned", r.Name()), err)
			}
			c.t.Logf("%s has the blocks %d to %d", r.Name(), s.Base, s.Height)
			return nil
		})
	}
}

// join adds a fifth peer while the last block is that of a snapshot, so its application gets no block before the first transfer.
func (c *snapshotChain) join() {
	ports, err := local.FreePorts(3)
	must(c.t, err)
	first := c.net.Peers[0]
	p := local.Peer{
		Index: len(c.net.Peers),
		Home:  filepath.Join(c.dir, "new-peer"),
		API:   fmt.Sprint("127.0.0.1:", ports[0]),
		App:   local.App{Address: fmt.Sprint("tcp://127.0.0.1:", ports[1]), Dir: filepath.Join(c.dir, "new-app")},
	}
	out, err := exec.CommandContext(c.ctx, c.net.Binary, "init", "--home", p.Home, "--genesis", filepath.Join(first.Home, "genesis.json"),
		"--listen", fmt.Sprintf("/ip4/127.0.0.1/udp/%d/quic-v1", ports[2]), "--bootstrap", first.Listen[0]+"/p2p/"+first.ID,
		"--api", p.API, "--app", p.App.Address, "--gateway", "--keep", "1", "--snapshot-interval", snapshotPeriod.String()).CombinedOutput()
	if err != nil {
		c.t.Fatalf("peer init: %v\n%s", err, out)
	}
	must(c.t, os.CopyFS(filepath.Join(p.App.Dir, "config"), os.DirFS(filepath.Join(first.App.Dir, "config"))))

	begun := time.Now()
	r := c.newReplica(p)
	c.net.Peers, c.replicas = append(c.net.Peers, p), append(c.replicas, r)
	height, hash := agreedState(c.ctx, c.t, c.net)
	c.t.Logf("a fifth peer has the hash %s at height %d after %v, from a snapshot of %d bytes",
		hash, height, time.Since(begun).Round(time.Second/10), snapshotAt(r, height).Manifest.Size())

	must(c.t, call(c.ctx, c.url(p.Index), "block", object{}, &object{}))
	c.logWhatNeedsABlock(p.Index)
	c.tx(p.Index, "bank", "send", "validator", c.accounts[0].address, "1"+denom)
	c.transfers++
	c.callContract(p.Index)
	c.certifyNext()
}

// logWhatNeedsABlock tries what depends on a block's header, which the SDK does not have after a restore. The manual lists the results.
func (c *snapshotChain) logWhatNeedsABlock(peer int) {
	commands := map[string][]string{"a simulation": {
		"tx", "bank", "send", c.accounts[1].address, c.accounts[0].address, "1" + denom, "--dry-run", "--keyring-backend", "test", "--chain-id", chainID,
	}}
	if c.contract != "" {
		commands["a smart query"] = []string{"query", "wasm", "contract-state", "smart", c.contract, `{"owner": {}}`}
	}
	for name, args := range commands {
		_, err := c.try(c.homes[0], append(args, "--node", c.url(peer))...)
		lines := strings.Split(strings.TrimSpace(fmt.Sprint(err)), "\n")
		c.t.Logf("before the next block, %s has the error %s", name, lines[len(lines)-1])
	}
}

// reset gives a replica an empty application, as the manual describes.
func (c *snapshotChain) reset(r replica) {
	end(syscall.SIGKILL, r.app)
	for _, name := range []string{"data", "wasm"} {
		must(c.t, os.RemoveAll(filepath.Join(r.App.Dir, name)))
	}
	r.app.start(c.t)
}
