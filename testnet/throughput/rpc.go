package throughput

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/internal/lab/cometbft"
	"grapevine/testnet/traffic"
)

// validators are the validators of a CometBFT network. They implement traffic.Deliverer.
type validators []*validator

// validator is a validator with a JSON-RPC server.
type validator struct {
	url    string
	height int // height up to which its blocks are counted
	txs    int // transactions in these blocks
}

// callTimeout is how long a validator may take to answer a request.
const callTimeout = 30 * time.Second

// post sends a JSON-RPC request, or a batch of them, and decodes the response.
func (v *validator) post(ctx context.Context, request []byte, response any) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, v.url, bytes.NewReader(request))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := httpClient.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if err := json.NewDecoder(res.Body).Decode(response); err != nil {
		return fmt.Errorf("%s answered %s: %w", v.url, res.Status, err)
	}
	return nil
}

// httpClient keeps a connection for each concurrent request, and uses no proxy.
var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: callers}}

// rpcError is the error in a JSON-RPC response.
type rpcError struct {
	Message string `json:"message"`
	Data    string `json:"data"`
}

// Error implements error.
func (e *rpcError) Error() string { return e.Message + ": " + e.Data }

// verdict is the response to broadcast_tx_sync.
type verdict struct {
	Error  *rpcError `json:"error"`
	Result struct {
		Code int    `json:"code"` // 0: the transaction is accepted
		Log  string `json:"log"`
	} `json:"result"`
}

// Count implements traffic.Deliverer.
func (v validators) Count() int { return len(v) }

// Deliver implements traffic.Deliverer. It submits the payloads as kvstore's transactions to one validator.
func (v validators) Deliver(ctx context.Context, to int, txs []*block.Tx) (traffic.Outcome, error) {
	var out traffic.Outcome
	verdicts := make([]verdict, 1)
	var response any = &verdicts
	if len(txs) == 1 { // CometBFT answers a batch of one without a list
		response = &verdicts[0]
	}
	if err := v[to].post(ctx, broadcast(txs), response); err != nil {
		return out, err
	}
	if len(verdicts) != len(txs) {
		return out, fmt.Errorf("%s answered %d of %d transactions", v[to].url, len(verdicts), len(txs))
	}
	out.Reasons = map[string]*block.Tx{}
	for i, r := range verdicts {
		switch {
		case r.Error != nil:
			out.Refused++
			reason, _, _ := strings.Cut(r.Error.Data, ":") // numbers that differ each time follow
			out.Reasons[reason] = txs[i]
		case r.Result.Code != 0:
			out.Refused++
			out.Reasons[fmt.Sprintf("code %d %s", r.Result.Code, r.Result.Log)] = txs[i]
		default:
			out.Accepted++
		}
	}
	return out, nil
}

// broadcast returns a batch of requests that submit transactions.
func broadcast(txs []*block.Tx) []byte {
	batch := []byte{'['}
	for i, t := range txs {
		if i > 0 {
			batch = append(batch, ',')
		}
		batch = fmt.Appendf(batch, `{"jsonrpc":"2.0","id":%d,"method":"broadcast_tx_sync","params":{"tx":"`, i)
		batch = base64.StdEncoding.AppendEncode(batch, cometbft.KeyValue(t.Payload))
		batch = append(batch, `"}}`...)
	}
	return append(batch, ']')
}

// blockchain is the response to the request blockchain: the headers of at most 20 blocks.
type blockchain struct {
	Error  *rpcError `json:"error"`
	Result struct {
		LastHeight string `json:"last_height"`
		Metas      []struct {
			Txs    string `json:"num_txs"`
			Header struct {
				Height string `json:"height"`
			} `json:"header"`
		} `json:"block_metas"`
	} `json:"result"`
}

// maxHeaders is the number of headers that a validator returns at once.
const maxHeaders = 20

// count returns the number of transactions in the blocks, which must be those from height first to height last.
func (b *blockchain) count(first, last int) (int, error) {
	if got, want := len(b.Result.Metas), last-first+1; got != want {
		return 0, fmt.Errorf("CometBFT returned %d headers for heights %d to %d, want %d", got, first, last, want)
	}
	total := 0
	for i, m := range b.Result.Metas { // the highest is the first
		if m.Header.Height != strconv.Itoa(last-i) {
			return 0, fmt.Errorf("a header at height %s, want %d", m.Header.Height, last-i)
		}
		txs, err := strconv.Atoi(m.Txs)
		if err != nil {
			return 0, fmt.Errorf("transactions of block %s: %w", m.Header.Height, err)
		}
		total += txs
	}
	return total, nil
}

// headers requests the headers of the blocks from one height to another. Two zeros mean the latest blocks.
func (v *validator) headers(ctx context.Context, first, last int) (*blockchain, error) {
	request := fmt.Sprintf(`{"jsonrpc":"2.0","id":0,"method":"blockchain","params":{"minHeight":"%d","maxHeight":"%d"}}`, first, last)
	var b blockchain
	if err := v.post(ctx, []byte(request), &b); err != nil {
		return nil, err
	}
	if b.Error != nil {
		return nil, b.Error
	}
	return &b, nil
}

// follow counts the transactions of the blocks that the validator has committed since the last call.
func (v *validator) follow(ctx context.Context) error {
	latest, err := v.headers(ctx, 0, 0)
	if err != nil {
		return err
	}
	tip, err := strconv.Atoi(latest.Result.LastHeight)
	if err != nil {
		return err
	}
	for v.height < tip {
		first, last := v.height+1, min(v.height+maxHeaders, tip)
		b, err := v.headers(ctx, first, last)
		if err != nil {
			return err
		}
		txs, err := b.count(first, last)
		if err != nil {
			return err
		}
		v.height, v.txs = last, v.txs+txs
	}
	return nil
}

// pollEvery is how often the validators are asked for their height.
const pollEvery = 50 * time.Millisecond

// poll calls done until it returns true, and gives up after a while.
func poll(ctx context.Context, done func(context.Context) bool) error {
	ctx, cancel := context.WithTimeout(ctx, settling)
	defer cancel()
	for !done(ctx) {
		if err := apicall.Sleep(ctx, pollEvery); err != nil {
			return err
		}
	}
	return nil
}

// awaitReady waits until every validator has the first block, for which most of them must be connected.
func (v validators) awaitReady(ctx context.Context) error {
	var last error
	err := poll(ctx, func(ctx context.Context) bool {
		for _, each := range v {
			if last = each.follow(ctx); last != nil || each.height == 0 {
				return false
			}
		}
		return true
	})
	if err != nil {
		return errors.Join(fmt.Errorf("the validators have no block: %w", err), last)
	}
	return nil
}

// standstill is how long no validator commits a transaction when no more are to come. Validators drop some of the transactions
// that they have accepted, if their pools are full.
const standstill = 10 * time.Second

// settle waits until every validator has committed the accepted transactions, or until a standstill. It returns the number of
// committed transactions, and when the last of them was committed.
func (v validators) settle(ctx context.Context, accepted int) (int, time.Time, error) {
	return settleCounts(ctx, accepted, len(v), func(ctx context.Context, i int) (int, error) {
		err := v[i].follow(ctx)
		return v[i].txs, err
	})
}

// settleCounts implements a settler with a function that returns the number of transactions at one of the nodes.
func settleCounts(ctx context.Context, accepted, nodes int, count func(context.Context, int) (int, error)) (committed int, at time.Time, err error) {
	at = time.Now()
	counted := 0 // by all nodes
	waited := poll(ctx, func(ctx context.Context) bool {
		total, least := 0, math.MaxInt
		for i := range nodes {
			var txs int
			if txs, err = count(ctx, i); err != nil {
				return false
			}
			total, least = total+txs, min(least, txs)
		}
		if total > counted {
			counted, at = total, time.Now()
		}
		committed = least
		return committed >= accepted || time.Since(at) > standstill
	})
	if waited != nil {
		return 0, at, errors.Join(fmt.Errorf("%d of %d accepted transactions are committed: %w", committed, accepted, waited), err)
	}
	return committed, at, nil
}
