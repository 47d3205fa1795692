package linkbench

import (
	"bytes"
	"context"
	"debug/buildinfo"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// CometVersion is the release of CometBFT for which cometSettings were chosen.
const CometVersion = "v0.40.1"

// The addresses of each node, in its own namespace.
const (
	cometRPC  = "127.0.0.1:26657"
	cometPort = ":26656"
)

// cometSettings are the keys of config.toml that differ from their defaults. docs/benchmarks.md lists the alternatives that were tried.
var cometSettings = map[string]string{
	"proxy_app":            "kvstore",
	"log_level":            "error",
	"rpc.laddr":            "tcp://" + cometRPC,
	"p2p.laddr":            "tcp://0.0.0.0" + cometPort,
	"p2p.pex":              "false",
	"p2p.addr_book_strict": "false",

	// Each waiting client has a connection and a subscription.
	"rpc.max_open_connections":        "20000",
	"rpc.max_subscription_clients":    "20000",
	"rpc.timeout_broadcast_tx_commit": "60s",

	// No work that the benchmark does not need.
	"mempool.recheck":                "false",
	"storage.discard_abci_responses": "true",
	"tx_index.indexer":               "null",

	// No pauses, and no limits but the link's.
	"consensus.timeout_commit":             "0s",
	"consensus.peer_gossip_sleep_duration": "5ms",
	"p2p.flush_throttle_timeout":           "1ms",
	"p2p.max_packet_msg_payload_size":      "65536",
	"p2p.send_rate":                        "1000000000",
	"p2p.recv_rate":                        "1000000000",
}

// Comet is a network of CometBFT's nodes with the built-in application kvstore.
type Comet struct {
	Program  string
	Topology string            // one of Topologies
	Settings map[string]string // override cometSettings
}

// Topologies are the ways to connect CometBFT's nodes. They flood transactions and blocks, so each connection costs bandwidth.
//
//   - mesh: every node is connected to every other.
//   - leaves: the validators form a mesh, and each other node is connected to one of them.
//   - ring: like leaves, but the validators form a ring.
var Topologies = []string{"mesh", "leaves", "ring"}

func (m Comet) connects(a, b, validators int) bool {
	low, high := min(a, b), max(a, b)
	switch {
	case a == b:
		return false
	case m.Topology == "mesh":
		return true
	case high >= validators:
		return high%validators == low
	case m.Topology == "ring":
		return high-low == 1 || high-low == validators-1
	}
	return true
}

func (m Comet) settings() map[string]string {
	all := maps.Clone(cometSettings)
	maps.Copy(all, m.Settings)
	return all
}

func (m Comet) usesLibp2p() bool { return m.settings()["p2p.libp2p.enabled"] == "true" }

func (m Comet) describe(ctx context.Context) (*Curve, error) {
	version, err := m.version(ctx)
	curve := &Curve{Protocol: "cometbft", Version: version, Settings: m.settings()}
	curve.Settings["topology"] = m.Topology
	return curve, err
}

// version prefers the module's version to the program's answer, which in v0.40.1 is 0.39.0.
func (m Comet) version(ctx context.Context) (string, error) {
	if info, err := buildinfo.ReadFile(m.Program); err == nil && strings.HasPrefix(info.Main.Version, "v") {
		return info.Main.Version, nil
	}
	return output(ctx, "", m.Program, "version")
}

func (m Comet) start(ctx context.Context, c *cluster) (clients []committer, _ error) {
	ids, err := m.makeHomes(ctx, c)
	if err != nil {
		return nil, err
	}

	for i, host := range c.Hosts {
		file := filepath.Join(c.home(i), "config", "config.toml")
		if err := m.checkKeys(file); err != nil {
			return nil, err
		}
		if err := os.WriteFile(file, m.config(c, i, ids), 0o644); err != nil {
			return nil, err
		}
		if err := c.startNode(ctx, i, m.Program, "node", "--home", c.home(i)); err != nil {
			return nil, err
		}

		web := &http.Client{Transport: &http.Transport{DialContext: host.Dial, MaxIdleConnsPerHost: 1000, IdleConnTimeout: idleTimeout}}
		context.AfterFunc(ctx, web.CloseIdleConnections)
		clients = append(clients, func(ctx context.Context, payload []byte) error {
			return broadcastCommit(ctx, web, "http://"+cometRPC, payload)
		})
	}
	return clients, nil
}

// idleTimeout is shorter than the time after which a node closes an idle connection, which would fail a request that has just taken it.
const idleTimeout = 5 * time.Second

// makeHomes makes the nodes' keys and their genesis, and returns their IDs.
func (m Comet) makeHomes(ctx context.Context, c *cluster) (ids []string, _ error) {
	validators, others := fmt.Sprint(c.cfg.Orderers), fmt.Sprint(len(c.Hosts)-c.cfg.Orderers)
	unused := filepath.Join(c.dir, "unused") // the command would otherwise write to the user's home
	if _, err := output(ctx, c.dir, m.Program, "testnet", "--v", validators, "--n", others, "--o", c.dir, "--home", unused); err != nil {
		return nil, err
	}

	for i := range c.Hosts {
		args := []string{"show-node-id", "--home", c.home(i)}
		if m.usesLibp2p() {
			args = append(args, "--libp2p")
		}
		id, err := output(ctx, c.dir, m.Program, args...)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

// checkKeys refuses settings that a generated config.toml lacks, since CometBFT would ignore them.
func (m Comet) checkKeys(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}

	known := map[string]bool{}
	section := ""
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "[") {
			section = strings.Trim(line, "[]\n") + "."
		} else if key, _, isSetting := strings.Cut(line, " = "); isSetting {
			known[section+key] = true
		}
	}

	for key := range m.Settings {
		if !known[key] {
			return fmt.Errorf("this CometBFT has no setting %q: want a section and a key of %s, such as p2p.send_rate", key, file)
		}
	}
	return nil
}

// config returns a node's config.toml. CometBFT converts strings to the type of each setting.
func (m Comet) config(c *cluster, node int, ids []string) (text []byte) {
	var peers, libp2pPeers []string
	for other, host := range c.Hosts {
		if m.connects(node, other, c.cfg.Orderers) {
			peers = append(peers, ids[other]+"@"+host.IP+cometPort)
			libp2pPeers = append(libp2pPeers, fmt.Sprintf("{host = %q, id = %q, persistent = true}", host.IP+cometPort, ids[other]))
		}
	}

	settings := m.settings()
	if m.usesLibp2p() {
		text = fmt.Appendf(text, "p2p.libp2p.bootstrap_peers = [%s]\n", strings.Join(libp2pPeers, ", "))
	} else {
		settings["p2p.persistent_peers"] = strings.Join(peers, ",")
	}
	if node >= c.cfg.Orderers { // it proposes no blocks, so it has to pass its transactions on
		settings["mempool.broadcast"] = "true"
	}

	for _, key := range slices.Sorted(maps.Keys(settings)) {
		text = fmt.Appendf(text, "%s = %q\n", key, settings[key])
	}
	return text
}

// broadcastCommit submits a transaction to a node's RPC server, and waits until that node has committed it.
func broadcastCommit(ctx context.Context, web *http.Client, url string, tx []byte) error {
	call := fmt.Appendf(nil, `{"jsonrpc":"2.0","id":1,"method":"broadcast_tx_commit","params":{"tx":"%s"}}`, base64.StdEncoding.EncodeToString(tx))
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(call))
	if err != nil {
		return err
	}
	response, err := web.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}

	var answer struct {
		Result struct {
			Height uint64 `json:"height,string"`
		} `json:"result"`
	}
	if json.Unmarshal(body, &answer) != nil || answer.Result.Height == 0 {
		return fmt.Errorf("not committed: %.200s", body)
	}
	return nil
}
