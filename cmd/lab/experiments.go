package main

import (
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"grapevine/cmd/internal/cli"
	"grapevine/testnet/experiments"
	"grapevine/testnet/plot"
	"grapevine/testnet/report"
)

const reconcileHelp = `Compare protocols for anti-entropy when messages have no room for all changes. This repeats
an experiment from "Efficient Reconciliation and Flow Control for Anti-Entropy Protocols"
by van Renesse and others (2008).

There are 128 members. Each owns 64 keys, and keeps a replica of the keys of all others.
Once a second each member writes one value, and exchanges missing values with a random
other member, up to the size limit of a message. From 25 s to 75 s each member writes two
values a second; from 120 s on it writes none.

The variants differ in which missing values are sent first:

  precise-oldest, precise-newest
                   the values that were written first, or last
  scuttle-breadth  one value of each owner in turn, in the order of versions
  scuttle-depth    all values of the owner with the most missing values, and
                   then those of the next owner
  + flow           with flow control, which lowers the write rate when messages
                   are full

A key is stale at a member if its owner has a newer value. The columns are:

  stale            largest number of stale keys, over all members, since 25 s
  longest          longest time that a key was stale, since 25 s
  back after       time from 75 s until the previous column's figure was normal
                   again: at most 1.25 times its maximum between 15 s and 25 s.
                   More than 45 s means that it became normal only after all
                   writes had ended
  not written      values that flow control prevented members from writing`

func reconcileCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "reconcile",
		Short: "Compare anti-entropy protocols under overload",
		Long:  reconcileHelp,
		Example: `  lab reconcile
  lab reconcile --budget 80 --plot reconcile.png
  lab reconcile --seed 7 -o json | jq -r '.[] | [.variant, .longest_s] | @tsv'`,
		Args: cobra.NoArgs,
	}
	seed, budget := uint64(1), 100
	cmd.Flags().Var(cli.Number(&seed), "seed", "seed of the random keys and of the random pairs of members")
	cmd.Flags().Var(cli.Count(&budget, 10, 10000), "budget", "largest number of values in a message; the normal load needs 64")
	picture := ""
	cmd.Flags().Var(cli.Path(&picture), "plot", "file for a plot of both figures over time: .svg or .png")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if picture != "" {
			if err := plot.CheckChart(picture); err != nil {
				return cli.Usage(err)
			}
		}
		variants := experiments.Reconcile(budget, seed)
		err := out.Write(cmd, variants, func(w io.Writer) error {
			return report.WriteAligned(w, cli.Width(os.Stdout), variantColumns, variants)
		})
		if err == nil && picture != "" {
			err = variantChart(variants, budget, seed).Write(picture)
		}
		return err
	}
	return cmd
}

var variantColumns = []report.Column[experiments.Reconciled]{
	{Head: "variant", Left: true, Cell: func(v experiments.Reconciled) string { return v.Name }},
	{Head: "stale", Cell: func(v experiments.Reconciled) string { return strconv.Itoa(v.Stale) }},
	{Head: "back after", Cell: func(v experiments.Reconciled) string { return fmt.Sprintf("%.0f s", v.StaleBack) }},
	{Head: "longest", Cell: func(v experiments.Reconciled) string { return fmt.Sprintf("%.1f s", v.Longest) }},
	{Head: "back after", Cell: func(v experiments.Reconciled) string { return fmt.Sprintf("%.0f s", v.LongestBack) }},
	{Head: "not written", Cell: func(v experiments.Reconciled) string { return strconv.Itoa(v.Refused) }},
}

func variantChart(variants []experiments.Reconciled, budget int, seed uint64) plot.Chart {
	c := plot.Chart{
		Title:  fmt.Sprintf("128 members, 64 keys each, %d values a message, seed %d: twice the load from 25 s to 75 s, none from 120 s", budget, seed),
		Time:   "s",
		Panels: []string{"stale mappings, thousands", "longest staleness, s"},
	}
	for i, v := range variants {
		var stale, longest []float64
		for _, s := range v.Seconds {
			stale, longest = append(stale, float64(s.Stale)/1000), append(longest, s.Longest)
		}
		// Each variant without flow control is followed by the same variant with it, which gets the same
		// colour and a dashed line.
		c.Curves = append(c.Curves, plot.Curve{Name: v.Name, Hue: i / 2, Dashed: i%2 == 1, At: [][]float64{stale, longest}})
	}
	return c
}

const forwardHelp = `Measure how many peers a message reaches by probabilistic forwarding alone: a peer that
receives the message for the first time forwards it to some of its neighbours, and no
peer requests a message that it has missed. The first column has the rule by which peers
choose these neighbours:

  1.5 of the neighbours   each with the same probability, 1.5 on average
  6                       6 random neighbours
  9, 2 fewer each hop     9 random neighbours at the first hop, 2 fewer at each
                          further hop, but at least one

If peers choose less than one neighbour on average, the message dies out. The more
neighbours they choose, the larger is the share of the peers that it reaches. To reach
all N peers takes about ln N neighbours. The other columns are:

  reached       share of the peers that a message reaches, on average
  reached all   share of the messages that reach all peers
  copies        number of copies that a peer receives, on average
  hops          largest number of hops`

func forwardCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "forward",
		Short: "Measure how many peers probabilistic forwarding reaches",
		Long:  forwardHelp,
		Example: `  lab forward
  lab forward --peers 1000 --degree 8
  lab forward --seed 7 -o json | jq -r '.[] | [.tells, .reached] | @tsv'`,
		Args: cobra.NoArgs,
	}
	seed, peers, degree, messages := uint64(1), 1000, 64, 200
	cmd.Flags().Var(cli.Number(&seed), "seed", "seed of the random neighbours and of the random forwarding")
	cmd.Flags().Var(cli.Count(&peers, 2, 20_000), "peers", "number of peers")
	cmd.Flags().Var(cli.Count(&degree, 1, 256), "degree", "smallest number of neighbours of a peer")
	cmd.Flags().Var(cli.Count(&messages, 1, 10_000), "messages", "number of messages for each rule")
	out := cli.OutputFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if degree >= peers {
			return cli.Usagef("--degree %d of %d peers: want %d at most", degree, peers, peers-1)
		}
		rows, err := experiments.Forward(cmd.Context(), peers, degree, messages, seed)
		if err != nil {
			return err
		}
		return out.Write(cmd, rows, func(w io.Writer) error {
			return report.WriteAligned(w, cli.Width(os.Stdout), forwardColumns, rows)
		})
	}
	return cmd
}

var forwardColumns = []report.Column[experiments.Forwarded]{
	{Head: "forwards to", Left: true, Cell: func(f experiments.Forwarded) string { return f.Tells }},
	{Head: "reached", Cell: func(f experiments.Forwarded) string { return fmt.Sprintf("%.1f %%", 100*f.Reached) }},
	{Head: "reached all", Cell: func(f experiments.Forwarded) string { return fmt.Sprintf("%.1f %%", 100*f.Whole) }},
	{Head: "copies", Cell: func(f experiments.Forwarded) string { return fmt.Sprintf("%.2f", f.Told) }},
	{Head: "hops", Cell: func(f experiments.Forwarded) string { return strconv.Itoa(f.Hops) }},
}
