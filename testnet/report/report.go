// Package report makes a propagation report from the peers' logs. For each block the report
// has the number of peers that accepted it, the latencies from the header's time, the hops, and
// the ways in which it arrived.
//
// This package is for people who test networks or study gossip protocols.
//
//	peer-0's log ─┐
//	peer-1's log ─┼─ ReadLog ─ []Fact ─ Merge ─ []Block ─ Report ─ table, JSON
//	peer-2's log ─┘
//
// Package outcome uses Spread, Figure and Column too, for the tables of scenarios' runs.
//
// The facts are the "block accepted" lines of the peers' JSON logs, one per peer and block. The
// logs do not show whether the ledgers agree: the caller checks that, and sets Report.Agree.
//
// Invariants:
//
//   - Each peer counts once for a block, with its first log line. A peer that is killed after it
//     accepted a block and before it stored the block accepts it again.
//   - The acceptances of the producer (via "own") and of newcomers count in the number of peers,
//     and not in the latencies: see arrival.IsDelivery.
//   - Two blocks at the same height have two rows, so that a fork is visible.
//
// Percentiles are by nearest rank: the p95 of seven latencies is the largest.
package report

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/dissemination/arrival"
	"grapevine/internal/text/logline"
)

// Report says how a network's blocks spread, and whether the ledgers agree. Height and Agree
// cover only the peers that were asked. If all are down, Height is that of the logs.
type Report struct {
	Peers  int     `json:"peers"`
	Asked  int     `json:"asked"` // number of peers whose ledgers were compared
	Down   []int   `json:"down"`  // numbers of the peers that were not asked
	Height uint64  `json:"height"`
	Agree  bool    `json:"agree"`            // the ledgers were compared, and have the same blocks up to Height
	Behind []int   `json:"behind,omitempty"` // numbers of the asked peers that have not reached Height
	Fork   uint64  `json:"fork,omitempty"`   // the lowest height at which two ledgers have different blocks; 0: none
	Blocks []Block `json:"blocks"`
}

// Block is how one block spread.
type Block struct {
	Height    uint64   `json:"height"`
	ID        block.ID `json:"id"`
	Txs       int      `json:"txs"`
	Bytes     int      `json:"bytes"`
	Producer  string   `json:"producer,omitempty"` // peer ID; empty: unknown
	Peers     int      `json:"peers"`              // number of peers that accepted the block, including the producer
	P50       float64  `json:"p50_ms"`             // median latency, without the producer and newcomers
	P95       float64  `json:"p95_ms"`
	Max       float64  `json:"max_ms"`
	HopMax    int      `json:"hop_max"`
	Push      int      `json:"push"`                // number of peers that got the block by push
	Shards    int      `json:"shards"`              // number of peers that got the block by shards
	Pull      int      `json:"pull"`                // number of peers that got the block by pull
	Catchup   int      `json:"catchup"`             // number of peers that got the block by catch-up
	Newcomers int      `json:"newcomers,omitempty"` // number of the peers in these four that first started after the block was made
	Waste     float64  `json:"waste"`               // mean of the bytes that a peer received in vain, for each byte of the body
	// Deprecated: use Waste.
	Duplicates float64 `json:"duplicates"`

	ShardsIn   int     `json:"shards_in"`   // useful shards that all peers received
	ShardsFrom float64 `json:"shards_from"` // mean number of peers from which a peer received useful shards
	ShardsVain int     `json:"shards_vain"` // bytes of useless shards that all peers received

	// Members is the number of peers that had started when the block was made. Merge cannot know it, and leaves it 0. If it is set, the
	// table counts only those peers.
	Members int `json:"-"`
}

// Total has the figures over all blocks. Its Height, ID and Peers have no meaning.
type Total struct {
	Block
	Blocks int
}

// Merge returns the blocks in the facts, by height.
func Merge(facts []Fact) []Block {
	blocks := []Block{}
	for _, group := range byBlock(facts) {
		b := summary(group)
		b.Height, b.ID, b.Txs, b.Bytes, b.Peers = group[0].Height, group[0].ID, group[0].Txs, group[0].Bytes, len(group)
		b.Producer = group[0].Producer
		blocks = append(blocks, b)
	}
	return blocks
}

// Totals returns the sums and percentiles over all blocks.
func Totals(facts []Fact) Total {
	groups := byBlock(facts)
	t := Total{Block: summary(slices.Concat(groups...)), Blocks: len(groups)}
	for _, group := range groups {
		t.Txs, t.Bytes = t.Txs+group[0].Txs, t.Bytes+group[0].Bytes
	}
	return t
}

// Last returns the facts about the n highest heights, or all facts if n is 0.
func Last(facts []Fact, n int) []Fact {
	var heights []uint64
	for _, f := range facts {
		heights = append(heights, f.Height)
	}
	slices.Sort(heights)
	heights = slices.Compact(heights)
	if n == 0 || n >= len(heights) {
		return facts
	}
	lowest := heights[len(heights)-n]
	return slices.DeleteFunc(slices.Clone(facts), func(f Fact) bool { return f.Height < lowest })
}

// byBlock groups the facts by block. Of each peer it keeps only the first fact about a block. The groups
// are sorted by height and ID, and the facts in a group by peer.
func byBlock(facts []Fact) [][]Fact {
	sorted := slices.Clone(facts)
	slices.SortStableFunc(sorted, func(a, b Fact) int {
		return cmp.Or(
			cmp.Compare(a.Height, b.Height),
			slices.Compare(a.ID[:], b.ID[:]),
			cmp.Compare(a.Peer, b.Peer),
			a.Time.Compare(b.Time))
	})
	var groups [][]Fact
	for i, f := range sorted {
		switch {
		case i == 0 || f.ID != sorted[i-1].ID:
			groups = append(groups, []Fact{f})
		case f.Peer != sorted[i-1].Peer:
			last := len(groups) - 1
			groups[last] = append(groups[last], f)
		}
	}
	return groups
}

// summary computes the figures of one or several blocks from the facts. It leaves Height, ID, Txs, Bytes
// and Peers zero.
func summary(facts []Fact) Block {
	var b Block
	var s Spread
	ways := map[arrival.Via]int{}
	senders, receivers := 0, 0 // of useful shards, summed over the facts
	for _, f := range facts {
		b.ShardsIn, b.ShardsVain, senders = b.ShardsIn+f.ShardsIn, b.ShardsVain+f.ShardsVain, senders+f.ShardsFrom
		if f.ShardsIn > 0 {
			receivers++
		}
		b.HopMax = max(b.HopMax, f.Hop)
		b.Waste += f.Duplicates
		ways[f.Via]++
		if arrival.IsDelivery(f.Via, f.Newcomer) {
			s.Add(f.Via, f.Latency)
		}
	}

	b.Push, b.Shards, b.Pull, b.Catchup = ways[arrival.Push], ways[arrival.Shards], ways[arrival.Pull], ways[arrival.CatchUp]
	b.Newcomers = b.arrivals() - len(s.latencies)
	b.ShardsFrom = math.Round(100*float64(senders)/float64(max(receivers, 1))) / 100 // two decimal places
	b.Waste = math.Round(100*b.Waste/float64(max(b.arrivals(), 1))) / 100
	b.Duplicates = b.Waste
	if b.hasLatencies() {
		b.P50, b.P95, b.Max = float64(s.Rank(50)), float64(s.Rank(95)), float64(s.Rank(100))
	}
	return b
}

// arrivals returns the number of peers that got the block from another one.
func (b Block) arrivals() int { return b.Push + b.Shards + b.Pull + b.Catchup }

func (b Block) hasLatencies() bool { return b.arrivals() > b.Newcomers }

// Spread collects the latencies of deliveries, and counts the deliveries by each way. It can cover one
// block or several.
type Spread struct {
	latencies []time.Duration
	sorted    bool
	vias      map[arrival.Via]int
}

// Add adds a delivery, with its way and its latency from the block's time.
func (s *Spread) Add(via arrival.Via, latency time.Duration) {
	if s.vias == nil {
		s.vias = map[arrival.Via]int{}
	}
	s.vias[via]++
	s.latencies, s.sorted = append(s.latencies, latency), false
}

// Count returns the number of deliveries by any of the given ways.
func (s *Spread) Count(ways ...arrival.Via) int {
	n := 0
	for _, via := range ways {
		n += s.vias[via]
	}
	return n
}

// Rank returns a percentile of the latencies by nearest rank, in milliseconds with a resolution of a
// microsecond.
func (s *Spread) Rank(percent int) Figure {
	if len(s.latencies) == 0 {
		return Figure(math.NaN())
	}
	if !s.sorted {
		slices.Sort(s.latencies)
		s.sorted = true
	}
	at := (len(s.latencies)*percent + 99) / 100 // the rank from 1, rounded up
	return Figure(math.Round(float64(s.latencies[max(at, 1)-1])/float64(time.Microsecond)) / 1000)
}

// Fact is the acceptance of a block by a peer. Its fields are those of the log line, which has
// arrival.Accepted.Attrs.
type Fact struct {
	// Peer is the peer's number in the network.
	Peer       int           `json:"-"`
	Time       time.Time     `json:"time"` // when the peer accepted the block
	Height     uint64        `json:"height"`
	ID         block.ID      `json:"id"`
	Txs        int           `json:"txs"`
	Bytes      int           `json:"bytes"`
	Via        arrival.Via   `json:"via"`
	From       string        `json:"from"` // peer ID of the sender
	Hop        int           `json:"hop"`
	Latency    time.Duration `json:"latency"`    // nanoseconds from the header's time to the acceptance
	Missing    int           `json:"missing"`    // number of transactions that the peer had to fetch
	Duplicates float64       `json:"duplicates"` // see arrival.Accepted.Waste

	// Releases before 0.9.0 log none of these three.
	Producer string         `json:"producer,omitempty"` // peer ID of the header's producer
	Arrived  *time.Duration `json:"arrived,omitempty"`  // nanoseconds from the header's time until the peer had the whole block
	Newcomer bool           `json:"newcomer,omitempty"` // the block was made before the peer first started

	ShardsIn   int `json:"shards_in"`   // useful shards received, if the block is coded
	ShardsFrom int `json:"shards_from"` // number of peers that sent the useful shards
	ShardsVain int `json:"shards_vain"` // bytes of useless shards received
}

// Line is one line of a peer's log. Fact is set only for "block accepted" lines.
type Line struct {
	Time  time.Time
	Level string
	Msg   string
	Fact  *Fact

	raw []byte
}

// Decode decodes the line's attributes into a struct with JSON tags.
func (l Line) Decode(into any) error { return json.Unmarshal(l.raw, into) }

// ErrNotJSON says that a log line is not a complete line of a peer's logger. It may be part of a
// panic's stack trace, or a line that was cut off when the process was killed.
var ErrNotJSON = errors.New("not a line of a JSON log")

// ParseLine parses one line of a peer's JSON log. When a peer is killed while it writes a line, the
// restarted peer continues on the same line. ParseLine then returns the last object on the line.
func ParseLine(peer int, raw []byte) (Line, error) {
	raw = bytes.TrimSpace(raw)
	l, err := parseObject(peer, raw)
	if err == nil {
		return l, nil
	}
	if at := bytes.LastIndex(raw, []byte(`{"time":`)); at > 0 {
		if l, later := parseObject(peer, raw[at:]); later == nil {
			return l, nil
		}
	}
	return Line{}, err
}

func parseObject(peer int, raw []byte) (Line, error) {
	if len(raw) == 0 || raw[0] != '{' {
		return Line{}, ErrNotJSON
	}
	var head struct {
		Time  time.Time `json:"time"`
		Level string    `json:"level"`
		Msg   string    `json:"msg"`
	}
	if err := json.Unmarshal(raw, &head); err != nil {
		return Line{}, fmt.Errorf("%w: %w", ErrNotJSON, err)
	}
	l := Line{Time: head.Time, Level: head.Level, Msg: head.Msg, raw: raw}
	if head.Msg != logline.BlockAccepted {
		return l, nil
	}
	f := Fact{Peer: peer}
	if err := json.Unmarshal(raw, &f); err != nil {
		return Line{}, fmt.Errorf("%q line: %w", logline.BlockAccepted, err)
	}
	if f.Height == 0 || f.ID.IsZero() {
		return Line{}, fmt.Errorf("%q line without height or id: %s", logline.BlockAccepted, raw)
	}
	l.Fact = &f
	return l, nil
}

// ReadLog returns the facts in one peer's log, and the number of lines that it cannot parse. It ignores
// an incomplete last line, which is still being written.
func ReadLog(peer int, r io.Reader) (facts []Fact, unread int, err error) {
	unread, err = ReadLines(peer, r, func(l Line) {
		if l.Fact != nil {
			facts = append(facts, *l.Fact)
		}
	})
	return facts, unread, err
}

// ReadLines calls a function with each line of one peer's log, in order. It treats unparsable lines as
// ReadLog does.
func ReadLines(peer int, r io.Reader, with func(Line)) (unread int, err error) {
	in := bufio.NewReaderSize(r, 64<<10)
	for {
		raw, err := readLineEnd(in)
		if errors.Is(err, io.EOF) {
			return unread, nil
		}
		if err != nil {
			return unread, fmt.Errorf("reading log of peer %d: %w", peer, err)
		}
		l, err := ParseLine(peer, raw)
		if err != nil {
			unread++
		} else {
			with(l)
		}
	}
}

// maxLine is more than the length of any line that a peer logs.
const maxLine = 1 << 20

// readLineEnd returns the next line, or only the end of one above maxLine. A log that is truncated while its writer does not append begins
// with as many zeros as it had bytes.
func readLineEnd(in *bufio.Reader) (line []byte, err error) {
	for {
		part, err := in.ReadSlice('\n')
		line = append(line, part...)
		if !errors.Is(err, bufio.ErrBufferFull) {
			return line, err
		}
		if len(line) > maxLine {
			line = append(line[:0], part...)
		}
	}
}
