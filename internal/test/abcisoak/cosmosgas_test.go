package abcisoak

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"grapevine/api"
	"grapevine/testnet/local"
)

// One account sends 1,000 transfers, of which a block takes 50. The leader is killed three times, so that they gather.
// With a least interval, the killed orderers also return to a backlog.
func TestSoakCosmosGasHoldsAcrossLeaders(t *testing.T) {
	for _, interval := range []time.Duration{0, 2 * time.Second} {
		t.Run(interval.String(), func(t *testing.T) {
			c := newSDKChain(t, simd, 1, 2)
			c.setMaxGas("10000000")
			c.up(local.Config{Settings: withGateway(), MinBlockInterval: interval})
			dir := filepath.Join(c.dir, "testnet")

			var txs [][]byte
			entry := 0
			send := func(count int) {
				for range count {
					tx := c.accounts[0].transfer(c.accounts[1].address, 1, uint64(len(txs)))
					must(t, c.offer(c.url(entry), tx))
					txs = append(txs, tx)
				}
			}

			send(100)
			for range 3 {
				leader := c.leader(entry)
				if leader == entry { // another peer can check the next sequence only after it has executed the last
					entry = (entry + 1) % len(c.net.Peers)
					c.wantSuccess(entry, txs)
				}
				must(t, local.Kill(dir, leader))
				send(300)
				eventually(c.ctx, t, func() error {
					if c.leader(entry) == leader {
						return errors.New("the killed leader is not replaced")
					}
					return nil
				})
				must(t, local.Start(c.ctx, dir, leader, patience))
			}

			c.wantSuccess(entry, txs)
			height, hash := agreedState(c.ctx, t, c.net)
			t.Logf("%d of %[1]d transfers have succeeded; all peers have the hash %s at height %d", len(txs), hash, height)
		})
	}
}

func (c *sdkChain) setMaxGas(limit string) {
	raw, err := os.ReadFile(c.genesis())
	must(c.t, err)
	var g object
	must(c.t, json.Unmarshal(raw, &g))

	g["consensus"].(object)["params"].(object)["block"].(object)["max_gas"] = limit
	raw, err = json.Marshal(g)
	must(c.t, err)
	must(c.t, os.WriteFile(c.genesis(), raw, 0o644))
}

// leader returns the number of the leader, as a peer sees it.
func (c *sdkChain) leader(at int) int {
	client := api.Dial(c.net.Peers[at].API)
	defer client.Close()
	status, err := client.Status(c.ctx)
	must(c.t, err)
	return slices.IndexFunc(c.net.Peers, func(p local.Peer) bool { return p.ID == status.Leader })
}

// wantSuccess waits until a peer has executed transactions, and fails the test unless all have the code 0.
func (c *sdkChain) wantSuccess(peer int, txs [][]byte) {
	for i, tx := range txs {
		var found struct {
			Result struct {
				Code int
				Log  string
			} `json:"tx_result"`
		}
		hash := sha256.Sum256(tx)
		eventually(c.ctx, c.t, func() error { return call(c.ctx, c.url(peer), "tx", object{"hash": hash[:]}, &found) })
		if found.Result.Code != 0 {
			c.t.Fatalf("transfer %d has the result %+v", i, found.Result)
		}
	}
}
