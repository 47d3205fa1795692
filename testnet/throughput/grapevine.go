package throughput

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/genesis"
	"grapevine/internal/lab/cometbft"
	"grapevine/testnet/ledgers"
	"grapevine/testnet/local"
	"grapevine/testnet/traffic"
)

// maxSignAhead bounds how long before their due time transactions are signed, since they expire.
const maxSignAhead = 5 * time.Minute

// senders is the number of keys that sign. It is the same with and without a list of writers, since it affects the cost of signatures.
const senders = 100

// buildPeer builds the peer program of this checkout in a directory, and returns its path.
func buildPeer(ctx context.Context, dir string) (string, error) {
	program := filepath.Join(dir, "peer")
	if _, err := runCommand(ctx, "", "go", "build", "-o", program, "grapevine/cmd/peer"); err != nil {
		return "", fmt.Errorf("%w\nrun lab bench in the root directory of the source", err)
	}
	return program, nil
}

// measureGrapevine measures a new network of peers in a directory.
func measureGrapevine(ctx context.Context, o Options, program, dir string, notes io.Writer) (row Row, err error) {
	cfg := local.Config{Dir: dir, Peers: Nodes, Orderers: o.Orderers, Ordering: o.Ordering, Binary: program, Secure: o.Secure, App: o.kvstoreCommand}
	if o.Secure {
		cfg.Writers = genesis.MaxWriters
	}
	net, err := local.Begin(cfg)
	if err != nil {
		return row, err
	}
	defer func() {
		_, ended := net.End(stopping)
		err = errors.Join(err, ended)
	}()
	starts, err := net.Start(net.All())
	if err == nil {
		err = net.Await(ctx, starts)
	}
	if err != nil {
		return row, err
	}
	var sender traffic.Sender
	var pids []int
	var stores kvstores
	for _, p := range net.Peers {
		client, err := dial(net.Network, p)
		if err != nil {
			return row, err
		}
		defer client.Close()
		sender.Peers = append(sender.Peers, traffic.Peer{Name: p.Name(), Client: client})
		pids = append(pids, p.Process.PID)
		if cfg.App != "" {
			pids, stores = append(pids, p.App.Process.PID), append(stores, p.App.Address)
		}
	}
	status, err := sender.Status(ctx)
	if err != nil {
		return row, err
	}
	load := o.load(&sender)
	if load.Genesis, err = block.ParseID(status.GenesisId); err != nil {
		return row, err
	}
	if load.Keys, err = net.WriterKeys(senders); err != nil {
		return row, err
	}
	following, stop := context.WithCancel(ctx)
	defer stop()
	load.Expiry = sender.Follow(following, status)
	if cfg.App != "" {
		load.Shape = cometbft.KeyValue
		return measure(ctx, load, pids, notes, stores.settle)
	}
	row, err = measure(ctx, load, pids, notes, func(ctx context.Context, _ int) (int, time.Time, error) {
		err := ledgers.Quiet(ctx, sender.Peers, settling, func(uint32) {})
		at := time.Now()
		if err != nil {
			return 0, at, err
		}
		committed, err := countTxs(ctx, sender.Peers[0])
		return committed, at, err
	})
	row.Network = "Grapevine"
	return row, err
}

// dial returns a client of a peer. In a secure network it uses TLS and a token, as an application would, and not the operator's cookie.
func dial(net *local.Network, p local.Peer) (*api.Client, error) {
	if !net.Secure {
		return api.Dial(p.API), nil
	}
	token, err := os.ReadFile(net.TokenPath("submit"))
	if err != nil {
		return nil, err
	}
	return api.DialWith("https://"+p.API, api.Credentials{Token: strings.TrimSpace(string(token)), CAFile: net.CertPath()})
}

// load returns the load for a network.
func (o Options) load(to traffic.Deliverer) traffic.Load {
	return traffic.Load{Rate: o.Rate, Duration: o.Duration, Size: o.Size, Senders: senders, Sender: to, SignAhead: min(o.Duration, maxSignAhead)}
}

// countTxs returns the number of transactions in a peer's ledger.
func countTxs(ctx context.Context, p traffic.Peer) (int, error) {
	status, err := p.Client.Status(ctx)
	if err != nil || status.Height == 0 {
		return 0, err
	}
	txs := 0
	for b, err := range p.Client.Watch(ctx, &apipb.WatchBlocksRequest{From: 1, Txs: api.TxsNone}) {
		if err != nil {
			return 0, fmt.Errorf("counting the transactions of %s: %w", p.Name, err)
		}
		txs += int(b.Header.GetTxs())
		if b.Header.GetHeight() >= status.Height {
			break
		}
	}
	return txs, nil
}
