package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	"grapevine/testnet/throughput"
)

// throughputFlags are the flags of lab bench --throughput.
type throughputFlags struct {
	throughput.Options
	enabled bool
}

func (t *throughputFlags) add(flags *pflag.FlagSet) {
	flags.BoolVar(&t.enabled, "throughput", false, "measure the transactions per second of real peers and of CometBFT instead")
	flags.Float64Var(&t.Rate, "rate", 13000, "throughput: transactions per second that Grapevine is offered")
	flags.Float64Var(&t.CometRate, "comet-rate", 8000, "throughput: transactions per second that CometBFT is offered, best a little more than it can commit")
	flags.DurationVar(&t.Duration, "duration", time.Minute, "throughput: how long each network gets transactions")
	flags.Var(cli.Count(&t.ABCIPairs, 0, 100), "abci", "throughput: in this number of pairs of runs, both systems execute kvstore behind a socket")
	t.Size, t.Orderers, t.Runs = 250, 1, 1
	flags.Var(cli.Count(&t.Runs, 1, 100), "runs", "throughput: number of runs of each system, which alternate; several give medians and ranges")
	flags.Var(cli.Size(&t.Size), "size", "throughput: size of each payload")
	flags.Var(cli.Count(&t.Orderers, 1, throughput.Nodes), "orderers", "throughput: number of orderers among the four peers")
	flags.StringVar(&t.Ordering, "ordering", "bft", "throughput: protocol of several orderers, bft or raft")
	flags.Var(cli.Count(&t.Pairs, 0, 100), "pairs", "throughput: compare BFT with Raft in this number of pairs of runs, and omit CometBFT")
	flags.BoolVar(&t.Secure, "secure", false, "throughput: with --pairs, compare peers that have TLS, tokens and 10,000 writers with plain ones")
	flags.StringVar(&t.Shape, "shape", "", "throughput: shape of the load, which --pairs compares with batches: "+strings.Join(throughput.Shapes(), ", "))
	flags.Var(cli.Count(&t.Fill, 0, 1_000_000_000), "fill", "throughput: number of transactions in the ledgers before the measurement")
	flags.Var(cli.Path(&t.Peer), "peer-binary", "throughput: path of the peer program (default: built from the source)")
	flags.Var(cli.Path(&t.Comet), "comet-binary", "throughput: path of the cometbft program (default: fetched and built, which takes minutes)")
	flags.Var(cli.Path(&t.Baseline), "baseline", "throughput: path of another peer program, which --pairs compares under the same load")
}

// check returns an error for values without a meaning, and for flags that do not belong together.
func (t *throughputFlags) check(flags *pflag.FlagSet) error {
	others := []string{"abci", "rate", "comet-rate", "duration", "size", "orderers", "ordering", "pairs", "runs", "secure", "shape", "fill", "peer-binary", "comet-binary", "baseline"}
	hint := "needs --throughput"
	if t.enabled {
		others, hint = []string{"file", "quick", "update", "tables", "estimate", "only", "protocol", "seeds", "jobs"}, "means nothing with --throughput"
	}
	if i := slices.IndexFunc(others, flags.Changed); i >= 0 {
		return cli.Usagef("--%s %s", others[i], hint)
	}

	comparesCost := t.Shape != "" || t.Baseline != ""
	switch {
	case t.Shape != "" && !slices.Contains(throughput.Shapes(), t.Shape):
		return cli.Usagef("--shape %q: want one of %s", t.Shape, strings.Join(throughput.Shapes(), ", "))
	case (comparesCost || t.Fill > 0) && (t.Secure || t.ABCIPairs > 0):
		return cli.Usagef("--shape, --fill and --baseline do not work with --secure or --abci: leave one of them out")
	case t.Baseline != "" && t.Pairs == 0:
		return cli.Usagef("--baseline compares pairs of runs: add --pairs 5")
	case t.Shape == "restarted" && t.Fill == 0:
		return cli.Usagef("--shape restarted needs a filled ledger: add --fill 1500000")
	case t.ABCIPairs > 0 && t.Pairs > 0:
		return cli.Usagef("--abci and --pairs are different comparisons: use only one of them")
	case t.Runs > 1 && (t.Pairs > 0 || t.ABCIPairs > 0):
		return cli.Usagef("--pairs and --abci have their own number of runs: leave --runs out")
	case t.Ordering != "bft" && t.Ordering != "raft":
		return cli.Usagef("--ordering %q: want bft or raft", t.Ordering)
	case t.Secure && t.Pairs == 0:
		return cli.Usagef("--secure compares pairs of runs: add --pairs 5")
	case t.Orderers == 1 && (t.Pairs > 0 && !t.Secure && !comparesCost || flags.Changed("ordering")):
		return cli.Usagef("--ordering and --pairs need several orderers: add --orderers 4")
	case t.Pairs > 0 && (flags.Changed("ordering") || flags.Changed("comet-rate") || t.Comet != ""):
		return cli.Usagef("--ordering, --comet-rate and --comet-binary mean nothing with --pairs")
	}
	if min(t.Rate, t.CometRate)*t.Duration.Seconds() < 1 {
		return cli.Usagef("--rate %v, --comet-rate %v, --duration %v: want at least one transaction for each network", t.Rate, t.CometRate, t.Duration)
	}
	if t.Size < throughput.MinSize {
		return cli.Usagef("--size is %d: want at least %d bytes, so that random payloads differ", t.Size, throughput.MinSize)
	}
	return t.findPrograms()
}

// findPrograms makes the paths of the given programs absolute.
func (t *throughputFlags) findPrograms() error {
	for flag, path := range map[string]*string{"peer-binary": &t.Peer, "comet-binary": &t.Comet, "baseline": &t.Baseline} {
		if *path == "" {
			continue
		}
		found, err := exec.LookPath(*path)
		if err == nil {
			*path, err = filepath.Abs(found)
		}
		if err != nil {
			return cli.NotFound(fmt.Errorf("--%s: %w", flag, err))
		}
	}
	return nil
}
