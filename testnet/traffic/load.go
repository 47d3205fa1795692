package traffic

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"sort"
	"strings"
	"sync"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/text/refusal"
	"grapevine/internal/text/textfile"
)

// Load is a stream of transactions at a constant mean rate.
type Load struct {
	Rate     float64 // transactions per second
	Duration time.Duration
	Size     int       // bytes of each payload
	Senders  int       // number of keys that sign in turn; zero means 100
	Keys     []sig.Key // the keys that sign in turn, for a network with writers; none: Senders random ones
	Sender   Deliverer
	Genesis  block.ID
	Expiry   func() uint64            // returns the expiry height for new transactions
	Progress func(offered, total int) // may be nil
	// SignAhead is how long before their due time transactions are signed. The load begins when all transactions of this time are
	// signed, so that signing takes no processor time from peers on the same machine. At most 1.5 million signed transactions wait,
	// which take 100 MB. Zero means two seconds.
	SignAhead time.Duration
	Signed    func(signed, total int) // may be nil
	// Shape, unless it is nil, turns a random payload into one that an application accepts. It must be deterministic.
	Shape func([]byte) []byte
	// Random returns the random stream for a purpose and a number. Further calls must return
	// the same stream from its beginning. Nil means streams that differ in each run.
	Random func(purpose string, number uint64) *rand.Rand
	// Arrivals has the due time of each of the Rate × Duration transactions, ascending. Nil means equal intervals.
	Arrivals []time.Duration
}

// count returns the number of the load's transactions.
func (l Load) count() int { return int(l.Rate * l.Duration.Seconds()) }

// DueBy returns how many transactions have become due when the load has run for a time.
func (l Load) DueBy(elapsed time.Duration) int {
	if l.Arrivals == nil {
		return min(l.count(), int(elapsed.Seconds()*l.Rate)+1)
	}
	return sort.Search(len(l.Arrivals), func(i int) bool { return l.Arrivals[i] > elapsed })
}

// dueAt returns when the transaction with a number from 0 is due.
func (l Load) dueAt(number int) time.Duration {
	if l.Arrivals == nil {
		return time.Duration(float64(number) / l.Rate * float64(time.Second))
	}
	return l.Arrivals[number]
}

// Deliverer submits transactions to peers, which have numbers from 0. Sender implements it for
// peers with an API.
type Deliverer interface {
	Count() int
	Deliver(ctx context.Context, first int, txs []*block.Tx) (Outcome, error)
}

// Result is the result of a load, as commands print it.
type Result struct {
	Offered   int      `json:"offered"`    // transactions submitted
	Accepted  int      `json:"accepted"`   // transactions acknowledged
	Refused   int      `json:"refused"`    // transactions refused
	Failed    int      `json:"failed"`     // transactions that no peer answered
	Retried   int      `json:"retried"`    // requests without an answer, which went to another peer
	Late      int      `json:"late"`       // transactions submitted more than 100 ms after they were due
	Seconds   float64  `json:"seconds"`    // time until the last answer
	Rate      float64  `json:"rate"`       // accepted transactions per second of submission
	P50       float64  `json:"p50_ms"`     // median latency of the requests, from the due time to the answer
	P95       float64  `json:"p95_ms"`     // 95th percentile of the same latency
	Max       float64  `json:"max_ms"`     // maximum of the same latency
	Reasons   []string `json:"reasons"`    // reasons of refusals, at most ten
	LastError string   `json:"last_error"` // the last error of the failed transactions
}

const (
	defaultSenders = 100
	// tick is the time between requests. Each request has all transactions that have become due
	// and goes to one peer: at 500 transactions per second it has ten, as from a gateway.
	tick = 20 * time.Millisecond
	// defaultSignAhead and maxSigned are documented at Load.SignAhead.
	defaultSignAhead = 2 * time.Second
	maxSigned        = 1_500_000
	// lateness is the delay that a scheduler may cause on a busy machine. With larger delays the
	// latencies would measure the load generator and not the network.
	lateness = 100 * time.Millisecond
	// inFlight bounds the concurrent requests. At 50 requests per second the bound is reached
	// only when the peers do not answer for 40 s. Only then is the load no longer open-loop.
	inFlight = 2000
)

// Run submits the load, and returns when every submitted transaction is answered or has failed.
// When ctx ends, Run submits no further transactions.
func (l Load) Run(ctx context.Context) (Result, error) {
	total := l.count()
	if total < 1 || l.Size < 0 {
		return Result{}, fmt.Errorf("a rate of %v/s for %v with payloads of %d bytes gives no transaction: want larger values", l.Rate, l.Duration, l.Size)
	}
	if l.Arrivals != nil && len(l.Arrivals) != total {
		return Result{}, fmt.Errorf("%d arrival times for %d transactions: want one for each", len(l.Arrivals), total)
	}
	if l.Random == nil {
		seed := rand.Uint64()
		l.Random = func(purpose string, number uint64) *rand.Rand {
			h := fnv.New64a()
			fmt.Fprint(h, seed, purpose)
			return rand.New(rand.NewPCG(h.Sum64(), number))
		}
	}
	signCtx, stopSigning := context.WithCancel(ctx)
	defer stopSigning()
	signed := newSignedLoad(l, total)
	go signed.sign(signCtx)
	select {
	case <-signed.ready:
	case <-ctx.Done():
	}
	run := loadRun{load: l, peers: l.Random("peers", 0), slots: make(chan struct{}, inFlight)}
	start := time.Now()
	run.offer(ctx, start, total, signed)
	offering := time.Since(start)
	run.requests.Wait()
	return run.result(time.Since(start), offering), nil
}

// loadRun is the state of a running load.
type loadRun struct {
	load     Load
	peers    *rand.Rand    // draws the peers; only offer uses it
	slots    chan struct{} // has one element for each concurrent request
	requests sync.WaitGroup

	mu        sync.Mutex
	outcome   Outcome
	res       Result
	latencies []time.Duration
}

// offer submits the transactions that are due at each tick, until all are submitted or ctx ends.
func (r *loadRun) offer(ctx context.Context, start time.Time, total int, signed *signedLoad) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for offered := 0; offered < total; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		due := r.load.DueBy(time.Since(start))
		var txs []*block.Tx
		for ; offered < due; offered++ {
			t := signed.next()
			if t == nil {
				break
			}
			txs = append(txs, t)
		}
		if len(txs) == 0 {
			continue
		}
		first := offered - len(txs)
		r.request(ctx, start.Add(r.load.dueAt(first)), txs)
		if r.load.Progress != nil {
			r.load.Progress(offered, total)
		}
	}
}

// request submits transactions without waiting for the answer. Due is the due time of the first.
func (r *loadRun) request(ctx context.Context, due time.Time, txs []*block.Tx) {
	select {
	case r.slots <- struct{}{}:
	case <-ctx.Done():
		return
	}
	late := time.Since(due) > lateness
	peer := r.peers.IntN(r.load.Sender.Count())
	r.requests.Go(func() {
		defer func() { <-r.slots }()
		// The end of ctx stops new requests, and does not cancel this one.
		out, err := r.load.Sender.Deliver(context.WithoutCancel(ctx), peer, txs)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.outcome.Add(out)
		r.res.Offered += len(txs)
		if late {
			r.res.Late += len(txs)
		}
		if err != nil {
			r.res.Failed += len(txs)
			r.res.LastError = err.Error()
			return
		}
		r.latencies = append(r.latencies, time.Since(due))
	})
}

// result returns the load's result. Total is the time until the last answer, and offering the time until the
// last request.
func (r *loadRun) result(total, offering time.Duration) Result {
	res := r.res
	res.Accepted = r.outcome.Accepted + r.outcome.Duplicate
	res.Refused, res.Retried = r.outcome.Refused+len(r.outcome.Busy), r.outcome.Retried
	res.Seconds = total.Seconds()
	res.Rate = float64(res.Accepted) / max(offering.Seconds(), 1e-9)
	slices.Sort(r.latencies)
	if n := len(r.latencies); n > 0 {
		res.P50, res.P95, res.Max = millis(r.latencies[n/2]), millis(r.latencies[n*95/100]), millis(r.latencies[n-1])
	}
	res.Reasons = slices.AppendSeq([]string{}, maps.Keys(r.outcome.Reasons))
	slices.Sort(res.Reasons)
	return res
}

// Err returns an error if any transaction failed or was refused.
func (r Result) Err() error {
	switch {
	case r.Failed > 0:
		return fmt.Errorf("%d of %d transactions were not answered: %w", r.Failed, r.Offered, errors.New(r.LastError))
	case r.Refused > 0:
		return fmt.Errorf("%d of %d transactions were refused: %s", r.Refused, r.Offered, r.Reasons[0])
	}
	return nil
}

func millis(d time.Duration) float64 {
	return float64(d.Round(time.Microsecond)) / float64(time.Millisecond)
}

// Signer makes transactions of one sender for one network.
type Signer struct {
	Key     sig.Key
	Genesis block.ID
	Expiry  uint64
}

// exactNonces bounds the nonces of Sign. JSON readers that use doubles for numbers read smaller nonces exactly.
const exactNonces = 1 << 53

// Sign returns a signed transaction with a random nonce. So equal payloads give different transactions.
func (s Signer) Sign(payload []byte) *block.Tx {
	return s.Key.SignTx(s.Genesis, block.TxFields{Nonce: rand.Uint64N(exactNonces), Expiry: s.Expiry, Payload: payload})
}

// Batch returns count transactions with the given size in bytes, or with an empty payload if the size
// is smaller than that. The stream provides the nonces and the payloads.
func (s Signer) Batch(count, bytes int, stream *rand.Rand) []*block.Tx {
	txs := make([]*block.Tx, count)
	for k := range txs {
		f := randomFields(max(0, bytes-block.TxOverhead), stream)
		f.Expiry = s.Expiry
		txs[k] = s.Key.SignTx(s.Genesis, f)
	}
	return txs
}

// randomFields returns a transaction's nonce and payload from a stream.
func randomFields(payloadSize int, stream *rand.Rand) block.TxFields {
	payload := make([]byte, payloadSize)
	fillRandom(payload, stream)
	return block.TxFields{Nonce: stream.Uint64(), Payload: payload}
}

// fillRandom fills a slice with random bytes, seeded from a stream.
func fillRandom(text []byte, stream *rand.Rand) {
	var seed [32]byte
	for i := 0; i < len(seed); i += 8 {
		binary.LittleEndian.PutUint64(seed[i:], stream.Uint64())
	}
	rand.NewChaCha8(seed).Read(text) // never returns an error
}

// Expiry returns the expiry height for a transaction that is signed at a height, in a network with the
// given maximum lifetime.
func Expiry(height, lifetime uint64) uint64 { return refusal.SafeExpiry(height, lifetime) }

// Log is a file with the IDs of acknowledged transactions, one per line in hexadecimal. Each call of
// Add is one write, which is complete when the call returns. So the file survives a kill of the
// process.
type Log struct{ f *os.File }

// OpenLog opens a log for appending, and creates the file if there is none.
func OpenLog(path string) (*Log, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return nil, fmt.Errorf("opening the log of acknowledged transactions: %w", err)
	}
	return &Log{f}, nil
}

// Add appends IDs to the log.
func (l *Log) Add(ids []block.ID) error {
	var b strings.Builder
	for _, id := range ids {
		b.WriteString(id.String())
		b.WriteByte('\n')
	}
	_, err := l.f.WriteString(b.String())
	return err
}

// Close closes the log.
func (l *Log) Close() error { return l.f.Close() }

// ReadLog returns the IDs in a log. A missing file counts as an empty log.
func ReadLog(path string) ([]block.ID, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the log of acknowledged transactions: %w", err)
	}
	defer f.Close()
	var ids []block.ID
	in := bufio.NewScanner(f)
	for n := 1; in.Scan(); n++ {
		id, err := block.ParseID(in.Text())
		if err != nil {
			return nil, fmt.Errorf("%s, line %d: %w", path, n, err)
		}
		ids = append(ids, id)
	}
	return ids, in.Err()
}

// Line is a payload from one line of a file.
type Line struct {
	Number  int // line number, from 1
	Payload []byte
	File    string // its path, if there are several files
}

// ReadLines reads a text file with a payload on each line. Payloads have neither line breaks nor a
// byte order mark. ReadLines skips empty lines and lines with only white space. It returns an error
// that names the line if a line has more than longest bytes or is not UTF-8 text.
func ReadLines(r io.Reader, longest int) ([]Line, error) {
	file, err := textfile.ReadAllBulk(r, func(head []byte) error {
		_, err := parseLines(head, longest)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("reading lines: %w", err)
	}
	return parseLines(file, longest)
}

func parseLines(file []byte, longest int) ([]Line, error) {
	text, err := textfile.Decode(file)
	if err != nil {
		return nil, err
	}
	var lines []Line
	number := 0
	for line := range bytes.SplitSeq(text, []byte("\n")) {
		number++
		line = bytes.TrimSuffix(line, []byte("\r"))
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		if len(line) > longest {
			return nil, fmt.Errorf("line %d has %d bytes: the network takes payloads of at most %d", number, len(line), longest)
		}
		lines = append(lines, Line{Number: number, Payload: line})
	}
	return lines, nil
}
