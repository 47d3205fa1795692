package throughput

import (
	"context"
	crand "crypto/rand"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/api/codec"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/lab/cputime"
	"grapevine/testnet/report"
	"grapevine/testnet/traffic"
)

// Each peer has clientsPerPeer clients, each with a connection and up to openPerClient requests. Without a bound, the
// generator would take the peers' processors.
const clientsPerPeer, openPerClient = 32, 32

var openLoopColumns = []report.Column[Row]{
	{Head: "committed, 99 % within", Cell: func(r Row) string { return fmt.Sprintf("%.2f s", r.commitP99.Seconds()) }},
	{Head: "changes of the leader", Cell: func(r Row) string { return strconv.Itoa(r.leaderChanges) }},
}

var openLoopMedians = []report.Column[[]Row]{
	medianColumn("committed, 99 % within (s)", "%.2f", func(r Row) float64 { return r.commitP99.Seconds() }),
	medianColumn("changes of the leader", "%.0f", func(r Row) float64 { return float64(r.leaderChanges) }),
}

// openLoad makes a request for each transaction at a random time, whether or not earlier ones are answered. It retries nothing.
type openLoad struct {
	traffic.Load
	clients []*openClient
	unsent  int // transactions whose client had no room, or that were too late

	mu          sync.Mutex
	accepted    []acceptance         // guarded by mu
	unaccepted  int                  // guarded by mu; refused or unanswered transactions
	committedAt map[string]time.Time // guarded by mu; by ID
}

type openClient struct {
	conn     *leanConn
	key      sig.Key
	requests errgroup.Group
}

func (c *openClient) submit(ctx context.Context, tx *block.Tx) (*apipb.TxVerdict, error) {
	request, err := codec.Proto{}.Marshal(&apipb.SubmitTxsRequest{Txs: [][]byte{tx.Bytes()}})
	if err != nil {
		return nil, err
	}
	answer, err := c.conn.call(ctx, request)
	if err != nil {
		return nil, err
	}

	var res apipb.SubmitTxsResponse
	err = codec.Proto{}.Unmarshal(answer, &res)
	if err != nil || len(res.Verdicts) != 1 {
		return nil, fmt.Errorf("the answer is no verdict: %.200q", answer)
	}
	return res.Verdicts[0], nil
}

type acceptance struct {
	id            string
	due, answered time.Time
}

// measureOpenLoop measures an openLoad on a chain of the given height.
func (r *peerRun) measureOpenLoop(ctx context.Context, load traffic.Load, height uint64, pids []int) (Row, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)

	l := &openLoad{Load: load, committedAt: map[string]time.Time{}}
	for i := range Nodes * clientsPerPeer {
		conn, err := dialLean(ctx, r.net.Peers[i%Nodes].API)
		if err != nil {
			return Row{}, err
		}
		go func() { stop(conn.receive()) }()

		c := &openClient{conn: conn, key: sig.Generate()}
		c.requests.SetLimit(openPerClient)
		l.clients = append(l.clients, c)
	}

	changesBefore, err := r.leaderChanges(ctx)
	if err != nil {
		return Row{}, err
	}
	go func() { stop(l.watchCommits(ctx, r.sender.Peers[0].Client, height)) }()

	before := cputime.Now(pids)
	end := l.offer(ctx)
	used := cputime.Now(pids).Since(before)

	if err := l.settle(ctx); err != nil {
		return Row{}, fmt.Errorf("waiting for the commit of the accepted transactions: %w", err)
	}
	changes, err := r.leaderChanges(ctx)
	if err != nil {
		return Row{}, err
	}
	fmt.Fprintf(r.notes, "   %d transactions were accepted, %d refused or unanswered, and %d unsent\n", len(l.accepted), l.unaccepted, l.unsent)
	noteDisturbance(r.notes, used)

	row := l.row(end)
	row.Processor = used.Nodes
	row.Memory = largestMemory(pids)
	row.leaderChanges = changes - changesBefore
	return row, nil
}

// offer begins each request when it is due, and returns when the load has ended.
func (l *openLoad) offer(ctx context.Context) (end time.Time) {
	next := time.Now()
	end = next.Add(l.Duration)
	for next.Before(end) && ctx.Err() == nil {
		due := next
		c := l.clients[rand.IntN(len(l.clients))]
		submit := func() error {
			l.submit(ctx, c, due)
			return nil
		}
		isTooLate := time.Now().After(end) // this process lacks processor time
		if isTooLate || !c.requests.TryGo(submit) {
			l.unsent++
		}

		next = due.Add(time.Duration(rand.ExpFloat64() / l.Rate * float64(time.Second)))
		time.Sleep(min(time.Until(next), time.Until(end)))
	}
	return end
}

func (l *openLoad) submit(ctx context.Context, c *openClient, due time.Time) {
	payload := make([]byte, l.Size)
	crand.Read(payload)
	tx := traffic.Signer{Key: c.key, Genesis: l.Genesis, Expiry: l.Expiry()}.Sign(payload)

	ctx, cancel := context.WithTimeout(ctx, settling)
	defer cancel()
	verdict, err := c.submit(ctx, tx)

	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil || verdict.Status == api.StatusRefused {
		l.unaccepted++
		return
	}
	l.accepted = append(l.accepted, acceptance{id: verdict.Id, due: due, answered: time.Now()})
}

// watchCommits records when a peer reports the transactions above a height, until the stream fails or ctx is done.
func (l *openLoad) watchCommits(ctx context.Context, peer *api.Client, height uint64) error {
	for b, err := range peer.Watch(ctx, &apipb.WatchBlocksRequest{From: height + 1, Txs: api.TxsIDs}) {
		if err != nil {
			return err
		}
		now := time.Now()
		l.mu.Lock()
		for _, id := range b.Body.GetTxIds() {
			l.committedAt[id] = now
		}
		l.mu.Unlock()
	}
	return nil
}

// settle waits until all requests have ended, and all accepted transactions are committed.
func (l *openLoad) settle(ctx context.Context) error {
	for _, c := range l.clients {
		c.requests.Wait()
	}
	return poll(ctx, func(context.Context) bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return !slices.ContainsFunc(l.accepted, func(a acceptance) bool { return l.committedAt[a.id].IsZero() })
	})
}

// row returns the figures of a settled load. Commits after its end do not count for the rate, since they would hide a
// chain that stands still under the load.
func (l *openLoad) row(end time.Time) Row {
	l.mu.Lock()
	defer l.mu.Unlock()

	row := Row{Network: "Grapevine", Offered: l.Rate, Took: l.Duration}
	var answers, commits []time.Duration
	for _, a := range l.accepted {
		committed := l.committedAt[a.id]
		if committed.Before(end) {
			row.Committed++
		}
		answers = append(answers, a.answered.Sub(a.due))
		commits = append(commits, committed.Sub(a.due))
	}

	row.P95 = percentile(answers, 95)
	row.commitP99 = percentile(commits, 99)
	return row
}

// percentile sorts times, and returns one of their percentiles, or 0 if there are none.
func percentile(times []time.Duration, percent int) time.Duration {
	if len(times) == 0 {
		return 0
	}
	slices.Sort(times)
	return times[len(times)*percent/100]
}

// leaderChanges returns the highest number of leader changes that any peer reports.
func (r *peerRun) leaderChanges(ctx context.Context) (most int, _ error) {
	for _, p := range r.net.Peers {
		metrics, err := readMetrics(ctx, p.API)
		if err != nil {
			return 0, fmt.Errorf("reading the metrics of %s: %w", p.Name(), err)
		}
		most = max(most, leaderChangesIn(metrics))
	}
	return most, nil
}

func readMetrics(ctx context.Context, addr string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/metrics", nil)
	if err != nil {
		return "", err
	}
	res, err := httpClient.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()

	if res.StatusCode != http.StatusOK {
		return "", fmt.Errorf("it has answered %s", res.Status)
	}
	text, err := io.ReadAll(res.Body)
	return string(text), err
}

// leaderChangesIn returns the round changes of BFT, or the elections of Raft, in a peer's metrics.
func leaderChangesIn(metrics string) (changes int) {
	for line := range strings.SplitSeq(metrics, "\n") {
		series, value, _ := strings.Cut(line, " ")
		name, _, _ := strings.Cut(series, "{")
		if name == "grapevine_orderer_round_changes_total" || name == "grapevine_orderer_term" {
			count, _ := strconv.Atoi(value) // always a small number
			changes += count
		}
	}
	return changes
}
