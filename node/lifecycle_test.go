package node_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/api"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/dissemination"
	"grapevine/genesis"
	"grapevine/internal/api/access"
	"grapevine/internal/hooks/ledgerhook"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/node"
)

// While the ledger opens, /healthz answers, and clients are told why the node is not ready. Then the API takes over the address.
func TestHealthzAnswersWhileTheLedgerOpens(t *testing.T) {
	key := sig.NewKey([32]byte{1})
	g, err := genesis.New(genesis.Genesis{ChainID: "test", Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(key.Public())}, Admission: genesis.Admission{Type: "open"}})
	if err != nil {
		t.Fatal(err)
	}
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := free.Addr().String()
	free.Close()
	client := api.Dial(addr)
	defer client.Close()
	defer func() { ledgerhook.Open = ledger.Open }()
	ledgerhook.Open = func(cfg ledger.Config) (*ledger.Ledger, error) {
		var res *http.Response
		testkit.WaitNoError(t, "/healthz answers", func() (err error) {
			res, err = http.Get("http://" + addr + "/healthz")
			return err
		})
		defer res.Body.Close()
		if body, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK || string(body) != "ok\n" {
			t.Errorf("/healthz answers %s: %s", res.Status, body)
		}
		if reason, err := client.NotReady(t.Context()); !strings.Contains(reason, "opens its ledger") {
			t.Errorf("/readyz answers %q: %v", reason, err)
		}
		if _, err := client.Status(t.Context()); err == nil || !strings.Contains(err.Error(), "opens its ledger") {
			t.Errorf("the status is refused with %v", err)
		}
		refused, err := http.Post("http://"+addr+"/v1/txs", "application/json", nil)
		if err != nil {
			return nil, err
		}
		defer refused.Body.Close()
		if refused.StatusCode != http.StatusServiceUnavailable || refused.Header.Get("Retry-After") == "" {
			t.Errorf("a submission is refused with %s, and the headers %v", refused.Status, refused.Header)
		}
		return ledger.Open(cfg)
	}
	n, err := node.New(node.Config{Genesis: g, Key: key, API: addr, Alone: true, Listen: []string{"/ip4/127.0.0.1/udp/0/quic-v1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	go n.Run(context.Background())
	if _, err := client.Status(t.Context()); err != nil {
		t.Errorf("after the start: %v", err)
	}
}

// During a slow start a node with TLS answers clients with TLS, and probes without it.
func TestSlowStartWithTLS(t *testing.T) {
	key, dir := sig.NewKey([32]byte{1}), t.TempDir()
	g, err := genesis.New(genesis.Genesis{ChainID: "test", Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(key.Public())}, Admission: genesis.Admission{Type: "open"}})
	files := api.Access{CertFile: dir + "/crt", KeyFile: dir + "/key", TokenFile: dir + "/tokens"}
	_, certErr := access.CreateCertificate(files.CertFile, files.KeyFile, access.Subject{Name: "a", Hosts: []string{"127.0.0.1"}, Days: 1})
	token, tokenErr := api.CreateToken(files.TokenFile, "a", "read")
	free, listenErr := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(err, certErr, tokenErr, listenErr); err != nil {
		t.Fatal(err)
	}
	addr := free.Addr().String()
	free.Close()
	client, err := api.DialWith(addr, api.Credentials{Token: token, CAFile: files.CertFile})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	probe := api.Dial(addr)
	defer probe.Close()
	defer func() { ledgerhook.Open = ledger.Open }()
	ledgerhook.Open = func(cfg ledger.Config) (*ledger.Ledger, error) {
		for _, c := range []*api.Client{probe, client} {
			var reason string
			testkit.WaitNoError(t, "/readyz answers", func() (err error) {
				reason, err = c.NotReady(t.Context())
				return err
			})
			if !strings.Contains(reason, "opens its ledger") {
				t.Errorf("/readyz answers %q", reason)
			}
		}
		return ledger.Open(cfg)
	}
	n, err := node.New(node.Config{Genesis: g, Key: key, API: addr, APIAccess: files, Alone: true, Listen: []string{"/ip4/127.0.0.1/udp/0/quic-v1"}})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	go n.Run(context.Background())
	if _, err := client.Status(t.Context()); err != nil {
		t.Errorf("after the start: %v", err)
	}
}

// A peer that is stopped for good, as when a cluster scales down, takes no acknowledged transaction with it.
func TestStoppedNodeLeavesNoTransactionBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, nil)
		defer w.net.Close()
		defer w.stop()
		w.commit(2, w.tx("before"), time.Minute)
		first, last := w.tx("sent at once"), w.tx("waits for the next batch")
		w.submit(2, first)
		synctest.Wait()
		w.submit(2, last)
		w.processes[2].Cancel()
		synctest.Wait()
		if _, err := w.nodes[2].Submit(t.Context(), []*block.Tx{w.tx("too late")}); !errors.Is(err, dissemination.ErrStopped) {
			t.Errorf("a stopping node answers a submission with %v", err)
		}
		w.stopNode(2)
		w.waitFor(time.Minute, "the others have both transactions", func() bool {
			count := 0
			for height := uint64(2); height <= w.nodes[1].Tip().Height; height++ {
				if b, err := w.nodes[1].Block(height); err == nil {
					count += len(b.Txs)
				}
			}
			return count == 2
		})
	})
}

func TestNodeStopsSoonThoughNoBlockComes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, nil)
		defer w.net.Close()
		defer w.stop()
		w.commit(2, w.tx("before"), time.Minute)
		w.stopNode(0)
		w.submit(2, w.tx("waits for the orderer"))
		begun := time.Now()
		w.stopNode(2)
		testkit.AtMost(t, "time to stop", time.Since(begun), 999*time.Millisecond)
	})
}

// A leader that has nobody to hand over to does not wait.
func TestLargeLastOrdererStopsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 3, func(i int, c *node.Config) {
			if c.Dir = t.TempDir(); i == 0 {
				home(t, c)
			}
		})
		defer w.net.Close()
		defer w.stop()
		w.commit(2, w.tx("by one orderer"), time.Minute)
		time.Sleep(15 * time.Second) // virtual: as peer chain submit does, let the new orderer catch up before a change names it
		w.commit(2, w.change(0, chain.Step{Action: chain.SetOrdererThreshold, Value: 2}, chain.Step{Action: chain.AddOrderer, Key: w.configs[1].Key.Public()}), time.Minute)
		w.commit(2, w.tx("by two"), time.Minute)
		leader := w.producer()
		w.stopNode(1 - leader)
		begun := time.Now()
		w.stopNode(leader)
		testkit.AtMost(t, "time to stop", time.Since(begun), 200*time.Millisecond)
	})
}

// A stopping node waits for the running call of OnBlock, but does not deliver the backlog of blocks.
func TestNodeStopsThoughOnBlockIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestNetwork(t, 1, func(_ int, c *node.Config) {
			c.OnBlock = func(context.Context, *block.Block) error { time.Sleep(time.Second); return nil }
		})
		defer w.stop()
		for range 20 {
			w.commit(0, w.tx("one"), time.Minute)
		}
		begun := time.Now()
		w.stopNode(0)
		testkit.AtMost(t, "time to stop", time.Since(begun), 2*time.Second)
	})
}
