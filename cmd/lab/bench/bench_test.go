package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/testnet/outcome"
	"grapevine/testnet/scenario"
)

// known returns a row whose figures are all known.
func known(protocol, world string) row {
	return row{Seeds: 1, Source: "same", Row: outcome.Row{Protocol: protocol, World: world, Peers: 50, Blocks: 5, Seed: 1, Coverage: 0.95, P50: 100, P90: 200, P99: 300, Max: 400,
		BytesPerPeer: 100000, Redundancy: 1.5, Duplicates: 0.5, HopMax: 3, Trace: "00000000000000aa", Txs: &outcome.TxFigures{AllP99: 500, Copies: 1.5}}}
}

// runs are one in each world.
var runs = []run{{Title: "a title", World: packets, Args: "default --peers 5", Seeds: 1}, {Title: "a title", World: events, Args: "small", Seeds: 1}}

// pair is committed and fresh results that are the same, of a run in each world.
func pair() (committed, fresh results) {
	of := func() results {
		var r results
		for _, at := range runs {
			r.Runs = append(r.Runs, result{run: at, Rows: []row{known("grapevine", at.World)}, Breaches: []string{}})
		}
		return r
	}
	return of(), of()
}

const inPackets, inEvents = 0, 1

func TestCompare(t *testing.T) {
	nan := outcome.Figure(math.NaN())
	for _, c := range []struct {
		name   string
		change func(committed, fresh *results)
		says   string // a part of the only difference; "" for none
	}{
		{"nothing", func(_, _ *results) {}, ""},
		{"a little, in packets", func(_, f *results) {
			r := &f.Runs[inPackets].Rows[0]
			r.P50, r.P90, r.P99, r.Max, r.BytesPerPeer, r.Redundancy, r.Duplicates, r.Coverage = 129, 141, 389, 639, 129000, 1.94, 0.36, 0.7
		}, ""},
		{"a little, in events", func(c, f *results) {
			r := &f.Runs[inEvents].Rows[0]
			r.Source = "another"
			r.P50, r.P99, r.Max, r.BytesPerPeer, r.Trace = 109.9, 329, 479, 90001, "00000000000000bb"
		}, ""},
		{"a new run", func(c, _ *results) { c.Runs[0].Rows = nil }, "grapevine, packets (lab run default --peers 5 --world packets): there is no committed row"},
		{"a new row", func(_, f *results) { f.Runs[1].Rows = append(f.Runs[1].Rows, known("new", events)) }, "new, events (lab run small "},
		{"another trace of the same code", func(_, f *results) { f.Runs[inEvents].Rows[0].Trace = "00000000000000bb" },
			"trace is 00000000000000bb, committed is 00000000000000aa, and the code is the same"},
		{"p50 in packets", func(_, f *results) { f.Runs[inPackets].Rows[0].P50 = 131 }, "p50_ms is 131, committed is 100: +31.0 %, want at most 30 %"},
		{"p90 in events", func(_, f *results) { f.Runs[inEvents].Rows[0].P90 = 175 }, "p90_ms is 175, committed is 200: -12.5 %, want at most 10 %"},
		{"p99 in events", func(_, f *results) { f.Runs[inEvents].Rows[0].P99 = 331 }, "p99_ms is 331"},
		{"max in events", func(_, f *results) { f.Runs[inEvents].Rows[0].Max = 484 }, "max_ms is 484, committed is 400: +21.0 %, want at most 20 %"},
		{"coverage in events", func(_, f *results) { f.Runs[inEvents].Rows[0].Coverage = 0.85 }, "coverage is 0.85"},
		{"bytes in events", func(_, f *results) { f.Runs[inEvents].Rows[0].BytesPerPeer = 1102100 }, "bytes_per_peer is 1102100, committed is 100000"},
		{"redundancy in packets", func(_, f *results) { f.Runs[inPackets].Rows[0].Redundancy = 1.96 }, "redundancy is 1.96"},
		{"duplicates in packets", func(_, f *results) { f.Runs[inPackets].Rows[0].Duplicates = 0.7 }, "duplicates is 0.7"},
		{"another trace of other seeds", func(_, f *results) { r := &f.Runs[inEvents].Rows[0]; r.Seed, r.Trace = 101, "bb" }, ""},
		{"transactions' p99", func(_, f *results) { f.Runs[inEvents].Rows[0].Txs.AllP99 = 551 }, "all_p99_ms is 551"},
		{"their copies", func(_, f *results) { f.Runs[inEvents].Rows[0].Txs.Copies = 1.7 }, "copies is 1.7"},
		{"almost nothing, thrice as much", func(c, f *results) {
			c.Runs[1].Rows[0].Duplicates, f.Runs[1].Rows[0].Duplicates = 0.005, 0.015
			c.Runs[1].Rows[0].P50, f.Runs[1].Rows[0].P50 = 0.3, 0.9
		}, ""},
		{"a figure that is not known any more", func(_, f *results) { f.Runs[inEvents].Rows[0].P99 = nan }, "p99_ms is NaN, committed is 300"},
		{"figures that never were", func(c, f *results) { c.Runs[1].Rows[0].P99, f.Runs[1].Rows[0].P99 = nan, nan }, ""},
		{"a breach", func(_, f *results) { f.Runs[1].Breaches = []string{"grapevine, events, seed 1: bytes from nowhere"} }, "failed check: grapevine, events, seed 1: bytes from nowhere"},
		{"a breach that is known", func(c, f *results) {
			c.Runs[1].Breaches, f.Runs[1].Breaches = []string{"grapevine, events, seed 1: late by 2 ms"}, []string{"grapevine, events, seed 1: late by 3 ms"}
		}, ""},
	} {
		committed, fresh := pair()
		c.change(&committed, &fresh)
		var got []string
		for i, r := range fresh.Runs {
			got = append(got, compare(committed.Runs[i], measured{rows: r.Rows, breaches: r.Breaches})...)
		}
		if c.says == "" && len(got) > 0 || c.says != "" && (len(got) != 1 || !strings.Contains(got[0], c.says)) {
			t.Errorf("%s: %q, want %q", c.name, got, c.says)
		}
	}
}

// program writes a shell script that stands where the program does.
func program(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "lab")
	if err := os.WriteFile(file, []byte("#!/bin/sh\n"+text), 0o700); err != nil {
		t.Fatal(err)
	}
	return file
}

func sameCode(context.Context, string) (string, error) { return "same", nil }

func TestPlay(t *testing.T) {
	args := task{run: run{World: events, Args: "small --protocol a,b --peers 5"}, protocol: "b", firstSeed: 101}.args(1)
	got, err := player{lab: program(t, `
echo "grapevine, events, seed 1: p99 of the latency is 2 ms: want at most 1 ms" >&2
echo "to run it again: lab run" >&2
echo '[{"protocol":"'"$*"'","p99_ms":2}]'
exit 6`)}.play(t.Context(), args)
	if err != nil || len(got.Rows) != 1 || got.Rows[0].Protocol != "run small --peers 5 --protocol b --world events --seed 102 -o json" || got.Rows[0].P99 != 2 {
		t.Errorf("got %+v, %v", got, err)
	}
	if fmt.Sprint(got.Breaches) != "[grapevine, events, seed 1: p99 of the latency is 2 ms: want at most 1 ms]" {
		t.Errorf("breaches are %q", got.Breaches)
	}
	for text, says := range map[string]string{"echo no scenario >&2; exit 2": "no scenario", "echo no JSON": "printed no rows"} {
		if got, err := (player{lab: program(t, text)}).play(t.Context(), args); err == nil || !strings.Contains(err.Error(), says) || !strings.Contains(err.Error(), "small --peers 5") {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
	}
}

// TestBench goes the whole way, with a program that is quick and always the same.
func TestBench(t *testing.T) {
	file := filepath.Join(t.TempDir(), "results.json")
	const same = `echo '[{"protocol":"grapevine","world":"events","peers":9,"coverage":0.9996,"p50_ms":12.5,"p99_ms":1234.5,"bytes_per_peer":2048,"redundancy":null}]'`
	do := func(o Options, says, fails string) string {
		t.Helper()
		var out, notes bytes.Buffer
		o.File, o.hash = file, sameCode
		err := Run(t.Context(), o, &out, &notes)
		if (err == nil) != (fails == "") || err != nil && !strings.Contains(err.Error(), fails) {
			t.Errorf("%+v: error %v, want %q", o, err, fails)
		}
		if !strings.Contains(notes.String(), says) {
			t.Errorf("%+v: the notes do not say %q: %s", o, says, notes.String())
		}
		return out.String()
	}
	do(Options{Tables: true}, "", "there are no results in "+file)
	planned := results{Runs: []result{{run: runs[0]}, {run: runs[1]}}}
	if err := save(file, planned); err != nil {
		t.Fatal(err)
	}
	do(Options{Lab: program(t, same)}, "there is no committed row", "differences from "+file)
	if now, err := load(file); err != nil || now.Runs[0].Rows != nil {
		t.Errorf("results were written without --update: %+v, %v", now, err)
	}
	do(Options{Lab: program(t, same), Update: true}, "there is no committed row", "")
	table := do(Options{Lab: program(t, same)}, "nothing differs", "")
	const line = "| grapevine | events | 9 |"
	if strings.Count(table, "\n**") != 1 || strings.Count(table, line) != len(runs) {
		t.Errorf("tables are\n%s", table)
	}
	if again := do(Options{Tables: true}, "", ""); again != table {
		t.Errorf("tables of the committed results are\n%s", again)
	}
	other := program(t, strings.ReplaceAll(same, "12.5", "15"))
	do(Options{Lab: other, Quick: true}, "p50_ms is 15, committed is 12.5: +20.0 %, want at most 10 %", "differences")
	do(Options{Lab: other, Quick: true, Update: true}, "", "")
	got, err := load(file)
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range got.Runs {
		want := outcome.Figure(12.5)
		if r.World == events {
			want = 15
		}
		if r.run != runs[i] || r.Rows[0].P50 != want {
			t.Errorf("%s in %s was written as %+v, want p50 %v", r.Title, r.World, r.Rows, want)
		}
	}
	do(Options{Lab: program(t, "exit 1")}, "", "exit status 1")
	if err := os.WriteFile(file, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	do(Options{Tables: true}, "", file)
}

func TestRunsCanBePlayed(t *testing.T) {
	committed, err := load("../../../testnet/bench/results.json")
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range committed.Runs {
		if slices.ContainsFunc(committed.Runs[:i], func(o result) bool { return o.Name == r.Name }) || r.Name == "" {
			t.Errorf("%+v has no name of its own", r.run)
		}
		name, _, _ := strings.Cut(r.Args, " ")
		if strings.Contains(name, "/") {
			name = filepath.Join("..", "..", "..", name) // from the module's root
		}
		if s, err := scenario.Find(name); err != nil || r.Transactions != (s.Load.TxRate > 0) {
			t.Errorf("%s: transactions is %v, and the scenario's tx_rate %v: %v", r.Name, r.Transactions, s.Load.TxRate, err)
		}
		if r.World != events && r.World != packets {
			t.Errorf("%q is no world", r.World)
		}
	}
}

// An update of some rows continues after a failure, and records medians, ranges and seeds. It leaves the other rows as they are.
func TestUpdateOfSomeRows(t *testing.T) {
	dir := t.TempDir()
	file, page, calls := filepath.Join(dir, "results.json"), filepath.Join(dir, "page.md"), filepath.Join(dir, "calls")
	users := run{Name: "txs-a", Title: "users", World: events, Args: "small --protocol ours,theirs", Seeds: 3, Transactions: true, Picture: "a.svg"}
	before := results{Runs: []result{{run: users, Seconds: map[string]float64{"ours": 60}, Rows: []row{known("theirs", events)}}, {run: runs[1]}}}
	if err := errors.Join(save(file, before), os.WriteFile(page, []byte("<!-- lab bench: transactions -->\n\n| old |\n\ntext\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	lab := func(last string) string {
		return program(t, `echo "$*" >>'`+calls+`'
case "$*" in
*"--seed 101"*) echo '[{"protocol":"ours","seed":101,"p50_ms":1,"trace":"a","txs":{"all_p99_ms":900,"copies":1.1}}]' ;;
*"--seed 102"*) echo '[{"protocol":"ours","seed":102,"p50_ms":2,"trace":"b","txs":{"all_p99_ms":700,"copies":1.3}}]' ;;
*) `+last+` ;;
esac`)
	}
	o := Options{File: file, Update: true, Only: []string{"txs-*"}, Protocols: []string{"ours"}, Cache: filepath.Join(dir, "cache"), Pages: []string{page}, hash: sameCode}
	var notes bytes.Buffer
	if o.Lab = lab("exit 1"); Run(t.Context(), o, io.Discard, &notes) == nil {
		t.Fatal("the third seed has not failed")
	}
	o.Lab = lab(`echo '[{"protocol":"ours","seed":103,"p50_ms":3,"trace":"c","txs":{"all_p99_ms":800,"copies":1.2}}]'`)
	if err := Run(t.Context(), o, io.Discard, &notes); err != nil {
		t.Fatal(err)
	}
	if n := notes.String(); !strings.Contains(n, "about 3.0 minutes") || !strings.Contains(n, "about 1.0 minutes") {
		t.Errorf("the estimates are not of three seeds and then of one:\n%s", n)
	}
	if text, err := os.ReadFile(calls); err != nil || strings.Count(string(text), "--protocol ours ") != 4 || strings.Count(string(text), "\n") != 4 {
		t.Errorf("the calls were %s, %v: want one for each seed, and the third again", text, err)
	}
	after, err := load(file)
	if rows := after.Runs[0].Rows; err != nil || len(rows) != 2 || rows[0].P50 != 2 || rows[0].Trace != "a b c" || rows[1].P50 != 100 {
		t.Errorf("the rows are %+v, %v", rows, err)
	}
	const want = "| users | ours | events | 0.00 s | 0.00 s (0.00–0.00) | 0.80 s (0.70–0.90) | 0.00 (0.00–0.00) | 1.20 (1.10–1.30) | 3 |\n" +
		"| users | theirs | events | 0.00 s | 0.00 s | 0.50 s | 0.00 | 1.50 | 1† |\n\ntext\n"
	if text, err := os.ReadFile(page); err != nil || !strings.HasSuffix(string(text), want) || strings.Contains(string(text), "old") {
		t.Errorf("the page is\n%s%v", text, err)
	}
	o.Protocols, o.Seeds = nil, 1
	if err := Run(t.Context(), o, io.Discard, io.Discard); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(calls); err != nil || !strings.HasSuffix(string(text), "--protocol ours,theirs --world events --seed 101 --plot a.svg -o json\n") {
		t.Errorf("an update of all protocols has not drawn the plot: %s, %v", text, err)
	}
	if o.Only = []string{"txs-b"}; !strings.Contains(fmt.Sprint(Run(t.Context(), o, io.Discard, io.Discard)), "--only txs-b matches no run: the names are txs-a") {
		t.Error("an unknown name is not refused")
	}
}

func TestSourceHash(t *testing.T) {
	a, err := sourceHash(t.Context(), events)
	if err != nil {
		t.Fatal(err)
	}
	b, err := sourceHash(t.Context(), events)
	if err != nil || a != b || len(a) != 32 {
		t.Errorf("hashes %q and %q, %v", a, b, err)
	}
	var x, y bytes.Buffer
	for i, text := range []string{"package a", "package b"} {
		file := filepath.Join(t.TempDir(), "x.go")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := hashFile([]*bytes.Buffer{&x, &y}[i], file); err != nil {
			t.Fatal(err)
		}
	}
	if x.String() == y.String() || strings.Contains(x.String(), os.TempDir()) {
		t.Errorf("files are hashed as %q and %q", x.String(), y.String())
	}
}

func TestDocumentsShowTheCommittedResults(t *testing.T) {
	committed, err := load("../../../testnet/bench/results.json")
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile("../../../docs/benchmarks.md")
	if err != nil {
		t.Fatal(err)
	}

	page := string(text)
	if want, err := withTables(page, committed.Runs); err != nil || want != page {
		t.Errorf("the tables are not those of the results (%v): run lab bench --tables --update", err)
	}
	for name := range pageTables {
		if !strings.Contains(page, "<!-- lab bench: "+name+" -->\n\n|") {
			t.Errorf("no document has the table %q", name)
		}
	}
}
