package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"runtime"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/lab/bench"
	"grapevine/cmd/lab/internal/against"
)

const (
	againstList = "testnet/bench/against.txt"
	drawnDir    = "bin/drawn"
)

// againstFlags are the flags of lab bench --against.
type againstFlags struct {
	old, candidate string
	seed           uint64
}

func (a *againstFlags) add(flags *pflag.FlagSet) {
	a.seed = 1
	flags.Var(cli.Path(&a.old), "against", "path of an older lab program: say what has become worse since")
	flags.Var(cli.Path(&a.candidate), "candidate", "against: path of the newer lab program (default: this one)")
	flags.Var(cli.Number(&a.seed), "seed", "against: first seed of each scenario, and seed of the drawn networks")
}

// check returns an error for flags that do not belong together.
func (a *againstFlags) check(flags *pflag.FlagSet) error {
	others, hint := []string{"candidate", "seed"}, "needs --against"
	if flags.Changed("against") {
		others, hint = []string{"throughput", "quick", "update", "tables", "estimate", "protocol"}, "means nothing with --against"
	}
	if i := slices.IndexFunc(others, flags.Changed); i >= 0 {
		return cli.Usagef("--%s %s", others[i], hint)
	}
	return nil
}

// run compares the programs. The options have the flags that all of lab bench shares.
func (a *againstFlags) run(cmd *cobra.Command, o bench.Options) error {
	comparison, err := a.comparison(cmd.Flags(), o)
	if err != nil {
		return err
	}
	cases, err := a.cases(cmd.Flags(), o)
	if err != nil {
		return err
	}

	fmt.Fprintf(cmd.ErrOrStderr(), "comparing %s with %s, from seed %d on\n", a.candidate, a.old, a.seed)
	report := comparison.Run(cmd.Context(), cases, func(done int, r against.Result) {
		fmt.Fprintf(cmd.ErrOrStderr(), "%d/%d %v\n", done, len(cases), r)
	})

	if err := report.Write(cmd.OutOrStdout()); err != nil {
		return err
	}
	if len(report) < len(cases) {
		return fmt.Errorf("interrupted after %d of %d scenarios", len(report), len(cases))
	}
	return report.Err()
}

func (a *againstFlags) comparison(flags *pflag.FlagSet, o bench.Options) (against.Comparison, error) {
	if !flags.Changed("candidate") {
		a.candidate = o.Lab
	}
	if !flags.Changed("jobs") {
		o.Jobs = runtime.GOMAXPROCS(0)
	}

	for _, path := range []string{a.old, a.candidate} {
		if _, err := exec.LookPath(path); err != nil {
			return against.Comparison{}, cli.NotFound(fmt.Errorf("%w: want a lab program; scripts/bench.sh --against builds that of a revision", err))
		}
	}
	return against.Comparison{Old: against.Lab(a.old), New: against.Lab(a.candidate), Seed: a.seed, MinSeeds: max(o.Seeds, 1), Jobs: o.Jobs}, nil
}

func (a *againstFlags) cases(flags *pflag.FlagSet, o bench.Options) ([]against.Case, error) {
	if flags.Changed("only") && len(o.Only) == 0 {
		return nil, cli.Usagef("--only names no scenario: leave it out to compare all")
	}

	list := against.List{Path: againstList, Seed: a.seed, Drawn: drawnDir}
	if flags.Changed("file") {
		list.Path = o.File
	}

	cases, err := list.Read()
	if errors.Is(err, fs.ErrNotExist) {
		return nil, cli.NotFound(fmt.Errorf("%w: run the command in the root directory of the source, or check the list that --file names", err))
	}
	if err != nil {
		return nil, cli.Usage(err)
	}

	cases, err = against.Select(cases, o.Only)
	if err != nil {
		return nil, cli.Usagef("--only: %v of %s", err, list.Path)
	}
	return cases, nil
}
