package bench

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"grapevine/cmd/internal/cli"
	"grapevine/durable"
	"grapevine/testnet/outcome"
)

const (
	// firstSeed is the first seed of committed figures. The protocols are tuned with seeds up to lastTuningSeed, which flatter them.
	firstSeed      = 101
	lastTuningSeed = 9
	// usualSeeds is the number of seeds of a run that takes seconds.
	usualSeeds = 9
)

// The worlds in which runs take place.
const (
	events  = "events"
	packets = "packets"
)

// results is the content of the committed file: the runs with their results. To add a run, add its
// name, title, world and arguments to the file, and let an update write its results.
type results struct {
	Runs []result `json:"runs"`
}

// run is a benchmark: a command line of lab run.
type run struct {
	Name  string `json:"name"`  // for Options.Only
	Title string `json:"title"` // consecutive runs with the same title share a table
	World string `json:"world"`
	Args  string `json:"args"` // scenario and flags of lab run, separated by spaces
	// Picture is the file for the plot, which only an update draws. Empty: no plot.
	Picture string `json:"picture,omitempty"`
	// Seeds is the number of seeds with which an update repeats the run; zero means usualSeeds.
	Seeds int `json:"seeds,omitempty"`
	// Transactions says that the run has users' transactions.
	Transactions bool `json:"transactions,omitempty"`
	// Unlisted says that no document shows the run. Only such a run may keep the results of an earlier release.
	Unlisted bool `json:"unlisted,omitempty"`
}

// result is a run with its results.
type result struct {
	run
	// Published has the figures that others have published for the same network, if there are any.
	Published *published `json:"published,omitempty"`
	// Seconds has the processor time of one seed, by protocol. It serves only to estimate what an update costs.
	Seconds  map[string]float64 `json:"processor_seconds,omitempty"`
	Rows     []row              `json:"rows"`
	Breaches []string           `json:"breaches"` // the failed checks that lab run reports
}

// published has the figures that others have published for the network of a run. A figure may be unknown.
type published struct {
	Network    string         `json:"network"` // what distinguishes the network from those of the same table
	P99        outcome.Figure `json:"p99_ms"`
	Redundancy outcome.Figure `json:"redundancy"`
	Bound      outcome.Figure `json:"bound_ms"` // lower bound of P99 for any protocol
}

// row has the medians of a protocol's figures over consecutive seeds from Row.Seed on, and the traces of all.
type row struct {
	outcome.Row
	Seeds int `json:"seeds"`
	// Ranges has the least and the greatest value of the main figures by their names, if there are several seeds.
	Ranges map[string][2]outcome.Figure `json:"ranges,omitempty"`
	// Source is the hash of the code that has run. In the world "events" the same code and seeds must give the same traces.
	Source string `json:"source"`
}

func (r run) commandLine() string { return "run " + r.Args + " --world " + r.World }

// split returns the run's arguments without the flag --protocol, and the protocols of that flag. Without the flag, the only protocol is "".
func (r run) split() (args, protocols []string) {
	args = strings.Fields(r.Args)
	i := slices.Index(args, "--protocol")
	if i < 0 || i == len(args)-1 {
		return args, []string{""}
	}
	protocols = strings.Split(args[i+1], ",")
	return slices.Delete(args, i, i+2), protocols
}

// row returns the row of a protocol; for "" the first one.
func (r result) row(protocol string) (row, bool) {
	i := slices.IndexFunc(r.Rows, func(x row) bool { return x.Protocol == protocol || protocol == "" })
	if i < 0 {
		return row{}, false
	}
	return r.Rows[i], true
}

// with returns the result with new rows in place of those of the same protocols.
func (r result) with(m measured) result {
	r.Rows, r.Breaches = slices.Clone(r.Rows), slices.Clone(r.Breaches)
	for _, x := range m.rows {
		r.Rows = append(slices.DeleteFunc(r.Rows, func(old row) bool { return old.Protocol == x.Protocol }), x)
		r.Breaches = slices.DeleteFunc(r.Breaches, func(b string) bool { return isBreachOf(x.Protocol, b) })
	}
	_, protocols := r.split()
	slices.SortStableFunc(r.Rows, func(a, b row) int { return slices.Index(protocols, a.Protocol) - slices.Index(protocols, b.Protocol) })
	r.Breaches = append(append([]string{}, r.Breaches...), m.breaches...)
	return r
}

func isBreachOf(protocol, breach string) bool { return strings.HasPrefix(breach, protocol+", ") }

// breachesOf returns the breaches of a protocol.
func breachesOf(protocol string, all []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(b string) bool { return !isBreachOf(protocol, b) })
}

// load reads the committed results.
func load(file string) (results, error) {
	var r results
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return r, cli.NotFound(fmt.Errorf("there are no results in %s: run lab bench in the root directory of the source, or name the file with --file", file))
	}
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return r, fmt.Errorf("reading committed results: %s: %w", file, err)
	}
	for _, x := range r.Runs {
		for i := range x.Rows {
			if x.Rows[i].Seeds == 0 { // the file is of d6b3c6d or earlier
				x.Rows[i].Seeds = max(x.Seeds, 1)
			}
		}
	}
	return r, nil
}

// save writes JSON with one value per line, so that a diff shows each changed figure. An interrupt leaves the old file or the new one.
func save(file string, v any) error {
	text, err := json.MarshalIndent(v, "", "\t")
	if err == nil {
		err = durable.Replace(file, append(text, '\n'), 0o644)
	}
	if err != nil {
		return fmt.Errorf("writing results: %w", err)
	}
	return nil
}
