package outcome

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/testnet/report"
)

// Row has the figures of a run.
type Row struct {
	Protocol string `json:"protocol"`
	World    string `json:"world"`
	Peers    int    `json:"peers"`
	Blocks   int    `json:"blocks"`
	Seed     uint64 `json:"seed"`
	Ordering string `json:"ordering,omitempty"` // solo, bft or raft; empty in a part
	// Coverage is the share of expected deliveries that push or shards made. A delivery of a
	// block is expected at each peer, other than the producer, that ran when the block was made.
	Coverage Figure `json:"coverage"`
	// P50 to Max are the latencies of the expected deliveries that happened, from the
	// block's time, in milliseconds. Percentiles are by nearest rank.
	P50 Figure `json:"p50_ms"`
	P90 Figure `json:"p90_ms"`
	P99 Figure `json:"p99_ms"`
	Max Figure `json:"max_ms"`
	// BytesPerPeer is the bytes received while blocks were in flight, per block and peer. It
	// excludes peers that never ran after the first block. In a run without blocks it is per
	// second and peer.
	BytesPerPeer Figure `json:"bytes_per_peer"`
	// Redundancy is the bytes that all peers received, divided by the bytes of the bodies that
	// they needed: one body for each delivery.
	Redundancy Figure `json:"redundancy"`
	// Duplicates is the bytes of duplicate bodies, divided by the bytes of the needed bodies.
	Duplicates Figure `json:"duplicates"`
	// Idle is the bytes that a peer received per second while no block was in flight.
	Idle Figure `json:"idle_bytes"`
	// Busiest is the largest upload of a peer, divided by the mean. Orderer is the upload of the
	// first block's producer, divided by the bytes of all blocks' bodies.
	Busiest Figure `json:"busiest_upload"`
	Orderer Figure `json:"orderer_upload"`
	HopMax  Figure `json:"hop_max"`
	// Noticed is the longest time that the membership took to converge after a crash, a join or the end of a
	// partition, in milliseconds: then every peer knew which peers ran. Only the event world measures it, with live
	// membership. JSON omits unknown values of Noticed and Estimated.
	Noticed *Figure `json:"noticed_ms,omitempty"`
	// Estimated is the largest relative error of the peers' estimates of the network's size at the end.
	Estimated *Figure `json:"estimated,omitempty"`
	// Drift is the p99 of the last quarter of the blocks, divided by the p99 of the first
	// quarter. It is nil when there are too few blocks, or several kinds.
	Drift *Figure `json:"drift,omitempty"`
	// Standstill is the longest time in which transactions waited and no block was accepted, in milliseconds. It is nil if
	// there is one orderer.
	Standstill *Figure `json:"standstill_ms,omitempty"`
	Trace      string  `json:"trace"` // 16 hex digits; empty in a world that is not deterministic
	// LeaderChanges is the number of blocks whose producer differs from that of the block before. Parts have zero.
	LeaderChanges int `json:"leader_changes"`
	// Txs has the end-to-end figures of users' transactions, if the run has any. The other figures are of blocks alone.
	Txs *TxFigures `json:"txs,omitempty"`
	// Loads has the same figures for each load, if there are several.
	Loads []LoadFigures `json:"loads,omitempty"`
	// Rejoins has an entry for each fault after which peers return while users submit transactions, in order of time.
	Rejoins []Rejoin `json:"rejoins,omitempty"`
	// Parts has the figures of each kind of blocks at each class of peers, if there are
	// several. Kind and Class are set only in a part.
	Parts []Row  `json:"parts,omitempty"`
	Kind  string `json:"kind,omitempty"`
	Class string `json:"class,omitempty"`
}

// inMillis returns a duration as an optional figure, which is nil if the duration is zero.
func inMillis(d time.Duration) *Figure {
	if d == 0 {
		return nil
	}
	return new(Figure(d.Seconds() * 1000))
}

// known returns an optional figure, or NaN if it is nil.
func known(f *Figure) Figure {
	if f == nil {
		return Figure(math.NaN())
	}
	return *f
}

// Figure is a number or unknown.
type Figure = report.Figure

// Row computes the figures. It ignores arrivals of unknown blocks.
func (o *Outcome) Row() Row {
	r := o.whole()
	r.Parts, r.Txs = o.parts(), o.txFigures()
	r.Loads = o.loadFigures()
	r.LeaderChanges = o.leaderChanges()
	r.Rejoins = o.rejoins()
	r.Ordering = o.Ordering
	return r
}

// whole computes the figures over all blocks and peers.
func (o *Outcome) whole() Row {
	r := Row{Protocol: o.Protocol, World: o.World, Peers: len(o.Peers), Blocks: len(o.Blocks), Seed: o.Seed, HopMax: Figure(math.NaN())}
	if o.Trace != 0 {
		r.Trace = fmt.Sprintf("%016x", o.Trace)
	}
	var spread report.Spread
	var bodies float64 // bytes of one body for each delivery
	for _, d := range o.Deliveries() {
		bodies += float64(o.Blocks[d.Block].Bytes)
		if hop := Figure(d.Hop); hop >= 0 && !(hop <= r.HopMax) { // also true while HopMax is unknown (NaN)
			r.HopMax = hop
		}
		if d.Expected {
			spread.Add(d.Via, d.Latency)
		}
	}
	r.Coverage = report.Ratio(float64(spread.Count(arrival.Push, arrival.Shards)), float64(o.Expected()))
	r.P50, r.P90, r.P99, r.Max = spread.Rank(50), spread.Rank(90), spread.Rank(99), spread.Rank(100)
	r.Drift = o.drift()
	o.traffic(&r, bodies)
	r.Noticed, r.Standstill = inMillis(o.Noticed), inMillis(o.Standstill)
	if o.Estimated != nil {
		r.Estimated = new(report.Ratio(*o.Estimated, 1))
	}
	return r
}

// leastQuarter is the least number of blocks in a quarter for Drift: the p99 of a single block depends
// on one peer.
const leastQuarter = 2

// drift computes Row.Drift.
func (o *Outcome) drift() *Figure {
	n := len(o.Blocks)
	quarter := n / 4
	if quarter < leastQuarter || len(different(o.Blocks, func(b Block) string { return b.Kind })) > 1 {
		return nil
	}
	var first, last report.Spread
	for _, d := range o.Deliveries() {
		switch {
		case d.Expected && d.Block < quarter:
			first.Add(d.Via, d.Latency)
		case d.Expected && d.Block >= n-quarter:
			last.Add(d.Via, d.Latency)
		}
	}
	if f := report.Ratio(float64(last.Rank(99)), float64(first.Rank(99))); f.Known() {
		return &f
	}
	return nil
}

// traffic computes the row's figures about traffic. Bodies is the total size of the needed bodies.
func (o *Outcome) traffic(r *Row, bodies float64) {
	var received, duplicates, idle, sent, busiest int64
	var first time.Duration // when the first block was made
	if len(o.Blocks) > 0 {
		first = o.Blocks[0].At
	}
	peers := 0 // number of peers that ran after the first block
	for _, p := range o.Peers {
		received, duplicates, idle = received+p.Received-p.IdleBytes, duplicates+p.DuplicateBytes, idle+p.IdleBytes
		sent, busiest = sent+p.Sent, max(busiest, p.Sent)
		if p.wasUp(first, o.End) {
			peers++
		}
	}
	divisor := cmp.Or(float64(len(o.Blocks)), o.End.Seconds()) // per block; without blocks: per second
	r.BytesPerPeer = report.Ratio(float64(received), float64(peers)*divisor)
	r.Idle = report.Ratio(float64(idle), float64(peers)*o.IdleTime.Seconds())
	r.Busiest, r.Orderer = report.Ratio(float64(busiest)*float64(peers), float64(sent)), report.Ratio(o.produced())
	r.Redundancy, r.Duplicates = report.Ratio(float64(received), bodies), report.Ratio(float64(duplicates), bodies)
}

// produced returns the upload of the first block's producer, and the bytes of all blocks' bodies.
func (o *Outcome) produced() (sent, bodies float64) {
	_, producers := o.producers()
	for i, b := range o.Blocks {
		if p := producers[i]; i == 0 && p >= 0 {
			sent = float64(o.Peers[p].Sent)
		}
		bodies += float64(b.Bytes)
	}
	return sent, bodies
}

// Delivery is the first acceptance of a block by a peer other than its producer.
type Delivery struct {
	Arrival
	Block    int           // index into Blocks
	Latency  time.Duration // from the block's time
	Expected bool          // the peer ran when the block was made
}

// Deliveries returns all deliveries, in order of time.
func (o *Outcome) Deliveries() []Delivery {
	byID, producers := o.producers()
	type pair struct{ block, peer int }
	seen := make(map[pair]bool, len(o.Arrivals))
	var out []Delivery
	for _, a := range o.Arrivals {
		b, ok := byID[a.ID]
		if !ok || a.Peer == producers[b] || seen[pair{b, a.Peer}] {
			continue
		}
		seen[pair{b, a.Peer}] = true
		at := o.Blocks[b].At
		out = append(out, Delivery{Arrival: a, Block: b, Latency: a.At - at, Expected: o.Peers[a.Peer].IsUp(at)})
	}
	return out
}

// Expected returns the number of expected deliveries: one for each block and each peer, other than the
// producer, that ran when the block was made.
func (o *Outcome) Expected() int {
	_, producers := o.producers()
	n := 0
	for i, b := range o.Blocks {
		for p := range o.Peers {
			if p != producers[i] && o.Peers[p].IsUp(b.At) {
				n++
			}
		}
	}
	return n
}

// producers returns the blocks' indices by ID, and the producer of each block, or -1 when it is unknown. An orderer that has spread
// another's block again accepts it as its own, too. Leaders are stable, so the claim counts that continues a term, or else begins the
// longest one.
func (o *Outcome) producers() (byID map[block.ID]int, producers []int) {
	byID = make(map[block.ID]int, len(o.Blocks))
	for i, b := range o.Blocks {
		byID[b.ID] = i
	}
	claims := make([][]int, len(o.Blocks))
	for _, a := range o.Arrivals {
		if b, ok := byID[a.ID]; ok && a.Via == arrival.Own {
			claims[b] = append(claims[b], a.Peer)
		}
	}

	for len(producers) < len(claims) {
		producers = append(producers, longestTerm(claims[len(producers):])...)
	}
	return byID, producers
}

// longestTerm returns the peer that claims the most consecutive blocks from the first on, once for each of them. If nobody claims the
// first block, it returns -1 once.
func longestTerm(claims [][]int) []int {
	leader, longest := -1, 1
	for _, peer := range claims[0] {
		length := 1
		for length < len(claims) && slices.Contains(claims[length], peer) {
			length++
		}
		if length >= longest {
			leader, longest = peer, length
		}
	}
	return slices.Repeat([]int{leader}, longest)
}

// parts computes Row.Parts. It omits parts without any expected delivery, such as a class with only the
// orderer.
func (o *Outcome) parts() []Row {
	kinds, classes := different(o.Blocks, func(b Block) string { return b.Kind }), different(o.Peers, func(p Peer) string { return p.Class })
	var parts []Row
	for _, kind := range kinds {
		for _, class := range classes {
			part := o.part(kind, class)
			if part.Expected() == 0 {
				continue
			}
			r := part.whole()
			r.Kind, r.Class, r.Orderer = kind, class, Figure(math.NaN())
			if len(kinds) > 1 { // traffic is not counted by kind of block
				for _, f := range []*Figure{&r.BytesPerPeer, &r.Redundancy, &r.Duplicates, &r.Idle, &r.Busiest} {
					*f = Figure(math.NaN())
				}
			}
			r.Peers = len(slices.DeleteFunc(slices.Clone(o.Peers), func(p Peer) bool { return p.Class != class }))
			parts = append(parts, r)
		}
	}
	if len(parts) < 2 {
		return nil
	}
	return parts
}

// part returns the outcome with only one kind of blocks, and only one class of peers besides the
// producers.
func (o *Outcome) part(kind, class string) *Outcome {
	part := *o
	part.Trace, part.Noticed, part.Estimated, part.Standstill = 0, 0, nil, 0
	part.Blocks = slices.DeleteFunc(slices.Clone(o.Blocks), func(b Block) bool { return b.Kind != kind })
	part.Arrivals = slices.DeleteFunc(slices.Clone(o.Arrivals), func(a Arrival) bool {
		return a.Via != arrival.Own && o.Peers[a.Peer].Class != class
	})
	part.Peers = slices.Clone(o.Peers)
	for i, p := range o.Peers {
		if p.Class != class {
			part.Peers[i] = Peer{Downtime: []Span{{0, Forever}}}
		}
	}
	return &part
}

// different returns the distinct values of a property, in the order of their first occurrence.
func different[T any](list []T, property func(T) string) []string {
	var out []string
	for _, item := range list {
		if s := property(item); !slices.Contains(out, s) {
			out = append(out, s)
		}
	}
	return out
}

// runColumns are the columns that identify a run.
var runColumns = []report.Column[Row]{
	{Head: "protocol", Cell: func(r Row) string { return cmp.Or(r.Part(), r.Protocol) }},
	{Head: "world", Cell: func(r Row) string { return r.World }},
	{Head: "peers", Cell: func(r Row) string { return strconv.Itoa(r.Peers) }, Spare: 6},
	{Head: "blocks", Cell: func(r Row) string { return strconv.Itoa(r.Blocks) }, Spare: 3},
}

// Columns are the columns of a table of runs with blocks, in a terminal and in documents.
var Columns = slices.Concat(runColumns, []report.Column[Row]{
	{Head: "by push", Cell: func(r Row) string { return r.Coverage.Percent() }, Spare: 1},
	{Head: "p50", Cell: func(r Row) string { return r.P50.Millis() }},
	{Head: "p90", Cell: func(r Row) string { return r.P90.Millis() }},
	{Head: "p99", Cell: func(r Row) string { return r.P99.Millis() }},
	{Head: "max", Cell: func(r Row) string { return r.Max.Millis() }},
	{Head: "bytes/peer", Cell: func(r Row) string { return r.BytesPerPeer.Size() }},
	{Head: "copies", Cell: func(r Row) string { return r.Redundancy.Times() }, Spare: 2},
	{Head: "waste", Cell: func(r Row) string { return r.Duplicates.Times() }, Spare: 4},
	{Head: "idle/peer/s", Cell: func(r Row) string { return r.Idle.Size() }, Spare: 6},
	{Head: "busiest up", Cell: func(r Row) string { return r.Busiest.Times() }, Spare: 6},
	{Head: "orderer up", Cell: func(r Row) string { return r.Orderer.Times() }, Spare: 6},
	{Head: "hops", Cell: func(r Row) string { return r.HopMax.Count() }, Spare: 5},
})

// idleColumns are the columns of runs without blocks.
var idleColumns = slices.Concat(runColumns, []report.Column[Row]{
	{Head: "bytes/peer/s", Cell: func(r Row) string { return r.BytesPerPeer.Size() }},
	{Head: "changes known to all after", Cell: func(r Row) string { return known(r.Noticed).Millis() }},
	{Head: "peers estimated within", Cell: func(r Row) string { return known(r.Estimated).Show("%.2f %%", 100) }},
})

// driftColumn is an additional column for runs with a Drift.
var driftColumn = report.Column[Row]{Head: "drift", Cell: func(r Row) string { return known(r.Drift).Times() }, Spare: 7}

// standstillColumn is an additional column for runs with several orderers.
var standstillColumn = report.Column[Row]{Head: "stood still", Cell: func(r Row) string { return known(r.Standstill).Millis() }}

// leadersColumn is in the table of transactions. Runs of several orderers without that table have it with their blocks.
var leadersColumn = report.Column[Row]{Head: "new leaders", Spare: 2, Cell: func(r Row) string {
	if r.Part() != "" {
		return ""
	}
	return strconv.Itoa(r.LeaderChanges)
}}

// Part describes the kind of blocks and the class of peers of a part; it returns "" for a whole run.
func (r Row) Part() string {
	var parts []string
	if r.Kind != "" {
		parts = append(parts, r.Kind+" blocks")
	}
	if r.Class != "" {
		parts = append(parts, r.Class+" peers")
	}
	return strings.Join(parts, ", ")
}

// WithParts returns the rows of a table: each run, followed by its parts.
func WithParts(rows []Row) []Row {
	var out []Row
	for _, r := range rows {
		out = append(append(out, r), r.Parts...)
	}
	return out
}

// WriteTable writes a table with a row for each run and each of its parts. It omits columns that exceed the width in
// characters, and lists them below the table. A width of 0 means no limit. Runs with users' transactions first get a table of their
// end-to-end figures.
func WriteTable(w io.Writer, width int, rows []Row) error {
	if withTxs := txRows(rows); len(withTxs) > 0 {
		var table strings.Builder
		_ = report.WriteAligned(&table, width, TxColumns, withTxs) // a Builder never fails
		writeRejoins(&table, rows)
		if _, err := fmt.Fprintf(w, "transactions, from the request until durable at their own peer and at all peers:\n%s\nblocks alone:\n", &table); err != nil {
			return err
		}
	}
	rows = WithParts(rows)
	return report.WriteAligned(w, width, columnsOf(rows), rows)
}

// Cells returns the cells of WriteTable's table by rows. The first row has the headings.
func Cells(rows []Row) [][]string {
	rows = WithParts(rows)
	return report.Cells(columnsOf(rows), rows)
}

// columnsOf returns the columns for a table with the given rows.
func columnsOf(rows []Row) []report.Column[Row] {
	columns := idleColumns
	if slices.ContainsFunc(rows, func(r Row) bool { return r.Blocks > 0 }) {
		columns = Columns
	}
	if slices.ContainsFunc(rows, func(r Row) bool { return r.Drift != nil }) {
		columns = append(slices.Clip(columns), driftColumn)
	}
	if slices.ContainsFunc(rows, func(r Row) bool { return r.Standstill != nil && r.Txs == nil }) {
		columns = append(slices.Clip(columns), leadersColumn)
	}
	if slices.ContainsFunc(rows, func(r Row) bool { return r.Standstill != nil }) {
		columns = append(slices.Clip(columns), standstillColumn)
	}
	return columns
}
