// Package linkbench measures latency against load with real processes over emulated links: Grapevine's peers, and CometBFT's nodes.
//
//	linkbench.go  a new network for each load
//	grapevine.go  starts peers
//	comet.go      starts the nodes of CometBFT, and has their settings
//	load.go       offers one load, and measures it
//	runs.go       the median and the range of repeated runs
//	result.go     the curves, as JSON and as a table
//
// This package is for contributors.
package linkbench

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"grapevine/internal/client/apicall"
	"grapevine/internal/lab/cometbft"
	"grapevine/internal/lab/tunnet"
)

// Config describes a benchmark.
type Config struct {
	Network  tunnet.Config
	Orderers int // the first hosts order or validate
	Origins  int // the last hosts have clients
	TxSize   int
	Loads    []int64       // bits of payloads a second, in ascending order
	Duration time.Duration // of the measured part of each load
	Within   time.Duration // the p99 up to which a load is carried
	Runs     int           // of each system under each load, at least 1
	// EndsEarly omits a system's loads after the first that overloads it.
	EndsEarly bool

	Dir      string        // gets a subdirectory for each network, which stays after a failure
	Patience time.Duration // how long a network may take to start, and to commit the rest of a load
}

// System is a program that commits payloads: Grapevine or Comet.
type System interface {
	// describe returns a curve without points.
	describe(ctx context.Context) (*Curve, error)
	// start starts a node on each host, and returns their clients.
	start(ctx context.Context, c *cluster) ([]committer, error)
}

// committer submits a payload to one node, and returns when that node has committed it.
type committer func(ctx context.Context, payload []byte) error

// Run measures each system under each load, and writes a line for each run to notes. With an error it returns the runs before it. When it
// returns, all processes that it started have ended.
func Run(ctx context.Context, cfg Config, systems []System, notes io.Writer) (*Result, error) {
	result := newResult(cfg)
	var contenders []contender
	for _, system := range systems {
		curve, err := system.describe(ctx)
		if err != nil {
			return result, err
		}
		result.Curves = append(result.Curves, curve)
		measure := func(load int64) (Point, error) { return runLoad(ctx, cfg, system, load) }
		contenders = append(contenders, contender{curve, measure})
	}
	return result, raiseLoad(cfg, contenders, notes)
}

// contender is a system that is being measured.
type contender struct {
	curve   *Curve
	measure func(load int64) (Point, error)
}

// raiseLoad adds a point for each load to the contenders' curves.
func raiseLoad(cfg Config, contenders []contender, notes io.Writer) error {
	for _, load := range cfg.Loads {
		runs, err := alternate(contenders, load, cfg.Runs, notes)
		for i, c := range contenders {
			if len(runs[i]) > 0 {
				c.curve.add(medianOf(runs[i]))
			}
		}
		if err != nil {
			return err
		}

		if cfg.EndsEarly {
			contenders = slices.DeleteFunc(contenders, func(c contender) bool {
				return c.curve.Points[len(c.curve.Points)-1].isOverloaded(cfg.Within)
			})
		}
	}
	return nil
}

// alternate returns each contender's runs of one load. The contenders begin the rounds in turn, so that a machine that becomes slower
// favours none.
func alternate(contenders []contender, load int64, rounds int, notes io.Writer) ([][]Point, error) {
	runs := make([][]Point, len(contenders))
	for round := range rounds {
		for turn := range contenders {
			i := (round + turn) % len(contenders)
			name := fmt.Sprintf("%s at %s", contenders[i].curve.Protocol, megabits(float64(load)))
			point, err := contenders[i].measure(load)
			if err != nil {
				return runs, fmt.Errorf("%s: %w", name, err)
			}
			runs[i] = append(runs[i], point)
			fmt.Fprintf(notes, "%s: p99 %s\n", name, seconds(point.P99))
		}
	}
	return runs, nil
}

// runLoad measures one load in a new network, so that it inherits no backlog.
func runLoad(ctx context.Context, cfg Config, system System, load int64) (_ Point, err error) {
	c := &cluster{cfg: cfg}
	if c.dir, err = os.MkdirTemp(cfg.Dir, "network-"); err != nil {
		return Point{}, err
	}
	defer func() {
		if err == nil || ctx.Err() != nil {
			os.RemoveAll(c.dir)
		}
	}()

	if c.Network, err = tunnet.Open(cfg.Network); err != nil {
		return Point{}, err
	}
	defer c.Close()
	return c.run(ctx, system, load)
}

// cluster is the nodes of one network.
type cluster struct {
	*tunnet.Network
	cfg Config
	dir string

	processes *cometbft.Processes
}

func (c *cluster) run(ctx context.Context, system System, load int64) (Point, error) {
	c.processes, ctx = cometbft.NewProcesses(ctx)
	defer c.processes.Stop()
	c.processes.Env = []string{fmt.Sprint("GOMAXPROCS=", c.coresPerNode())}

	clients, err := system.start(ctx, c)
	if err != nil {
		return Point{}, err
	}
	if err := c.awaitCommits(ctx, clients); err != nil {
		return Point{}, err
	}
	point := c.measure(ctx, clients[len(clients)-c.cfg.Origins:], load)
	return point, context.Cause(ctx)
}

// awaitCommits waits until a payload has been committed through each node.
func (c *cluster) awaitCommits(ctx context.Context, clients []committer) error {
	const retryAfter = 200 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Patience)
	defer cancel()

	for i, commit := range clients {
		for {
			err := commit(ctx, newPayload(c.cfg.TxSize))
			if err == nil {
				break
			}
			if apicall.Sleep(ctx, retryAfter) != nil {
				return fmt.Errorf("%w: node %d has committed nothing: %v", context.Cause(ctx), i, err)
			}
		}
	}
	return nil
}

// home returns a peer's directory.
func (c *cluster) home(node int) string { return filepath.Join(c.dir, fmt.Sprint("node", node)) }

// coresPerNode is each node's share of the processors, as in a testnet.
func (c *cluster) coresPerNode() int { return max(1, runtime.GOMAXPROCS(0)/len(c.Hosts)) }

// startNode starts a program on a host. The run fails if it ends.
func (c *cluster) startNode(node int, program string, args ...string) error {
	return c.processes.Start(c.Hosts[node].Start, c.home(node)+".log", program, args...)
}
