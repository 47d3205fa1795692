// Package latency measures how long a client waits for a single write: at four Grapevine peers with one orderer and with four, and at four
// members of etcd. All are processes on this machine, and one network runs at a time. It is for the command lab latency.
//
// A client sends one write after another, to the four nodes in turn, over HTTP/2 connections that are already open. A write counts from
// the request until the answer. Grapevine answers when the node has synced the block with the transaction. etcd answers when most members
// have synced the entry, and the node has applied it.
package latency

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"grapevine/internal/client/apicall"
)

const (
	// nodes is the number of peers or members of each network.
	nodes = 4
	// warmUp is the number of writes that are not measured. They open the connections.
	warmUp = 5 * nodes
	// stopping is how long processes may take to stop before they are killed.
	stopping = 10 * time.Second
)

// Config configures Run. All fields but Etcd are required.
type Config struct {
	Dir      string        // for the networks' files
	Peer     string        // path of the peer program
	Etcd     string        // path of the etcd program; "": etcd is not measured
	Patience time.Duration // how long a network may take to be ready, and a write to be answered
	Rounds   int           // number of new networks of each kind
	Writes   int           // number of measured writes in each network
	Size     int           // bytes of each payload
	Pause    time.Duration // between an answer and the next request
}

// network is a running network.
type network interface {
	// prepare returns a function that writes a payload at a node, and returns when it is durable. Only that function is timed.
	prepare(node int, payload []byte) func(context.Context) error
	stop() error
}

// kind is a kind of network.
type kind struct {
	name  string
	start func(ctx context.Context, cfg Config, dir string) (network, error)
}

// Run measures each kind of network once in each round, and writes its progress to notes. The files of a network that has failed remain.
func Run(ctx context.Context, cfg Config, notes io.Writer) (Results, error) {
	kinds := []kind{{"Grapevine, one orderer", startPeers(1)}, {"Grapevine, four orderers", startPeers(4)}}
	if cfg.Etcd != "" {
		kinds = append(kinds, kind{etcdName, startEtcd})
	}
	results := make(Results, len(kinds))
	for round := range cfg.Rounds {
		for turn := range kinds {
			i := (round + turn) % len(kinds) // so that a machine that becomes slower favours none
			times, err := measure(ctx, cfg, kinds[i], filepath.Join(cfg.Dir, fmt.Sprintf("round-%d-%d", round+1, turn+1)))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", kinds[i].name, err)
			}
			slices.Sort(times)
			r := Round{P50: times[(len(times)-1)/2], P99: times[(99*len(times)-1)/100]}
			fmt.Fprintf(notes, "round %d of %d, %s: p50 %.1f ms\n", round+1, cfg.Rounds, kinds[i].name, milliseconds(r.P50))
			results[i].Network, results[i].Rounds = kinds[i].name, append(results[i].Rounds, r)
		}
	}
	return results, nil
}

// measure starts a network in a new directory, and returns the time of each write.
func measure(ctx context.Context, cfg Config, k kind, dir string) ([]time.Duration, error) {
	if err := os.MkdirAll(cfg.Dir, 0o755); err != nil {
		return nil, err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, fmt.Errorf("%w: remove it, or name another directory", err)
	}
	net, err := k.start(ctx, cfg, dir)
	if err != nil {
		return nil, err
	}
	times, err := timeWrites(ctx, cfg, net)
	if err := errors.Join(err, net.stop()); err != nil {
		return nil, err
	}
	return times, os.RemoveAll(dir)
}

func timeWrites(ctx context.Context, cfg Config, net network) ([]time.Duration, error) {
	var times []time.Duration
	for i := range warmUp + cfg.Writes {
		payload := make([]byte, cfg.Size)
		rand.Read(payload)
		write := net.prepare(i%nodes, payload)
		limited, cancel := context.WithTimeout(ctx, cfg.Patience)
		begun := time.Now()
		err := write(limited)
		times = append(times, time.Since(begun))
		cancel()
		if err != nil {
			return nil, fmt.Errorf("write %d, at node %d: %w", i+1, i%nodes, err)
		}
		if err := apicall.Sleep(ctx, cfg.Pause); err != nil {
			return nil, err
		}
	}
	return times[warmUp:], nil
}
