package clientsuite

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/client"
	"grapevine/internal/client/failover"
	"grapevine/internal/test/testkit"
)

// request is a call of a client's method, of new or cancel, or of next or close for its stream.
type request struct {
	Number  int             `json:"number"`
	Client  string          `json:"client"` // its name
	Call    string          `json:"call"`
	Peers   []string        `json:"peers"`
	Options json.RawMessage `json:"options"` // key and ca are files, and patience is in seconds
	Slack   float64         `json:"slack"`   // seconds that new adds to the client's time-outs for answers
	Timeout float64         `json:"timeout"` // in seconds; 0: none
	Path    string          `json:"path"`
	Payload string          `json:"payload"` // or a query's data, or a stream's prefix
	Prefix  string          `json:"prefix"`  // its type: see step.Prefix
	Tx      []byte          `json:"tx"`
	Senders []string        `json:"senders"`
	From    cursor          `json:"from"`
	// Seconds is by how much skip advances the clock of all clients in JavaScript or Python. For fork, which submits in a child
	// of Python, it is the child's time limit.
	Seconds float64 `json:"seconds"`
	// Subclass makes new create a client that overrides sign: "encoding" in JavaScript or Python, or "pausing" in JavaScript.
	Subclass string `json:"subclass"`
	// Kind is the form in which submit-as gives Payload to such a client.
	Kind string `json:"kind"`
	// Payloads are for submit-all.
	Payloads []string `json:"payloads"`
	// Checkpoint is for read, which reads a stream with the filter in Options to its end. Calls of read must not overlap.
	Checkpoint string `json:"checkpoint"`
}

type cursor struct {
	Height uint64 `json:"height"`
	Index  int    `json:"index"`
}

// reply is what the program sees.
type reply struct {
	Number   int
	Outcome  string // ok, or the class of the error: Refused, Expired, Unknown, NoResult, Pruned, OtherChain, TypeError, or Error for one without effect
	Error    string
	Code     string // of a refusal, and Check that of the application
	Check    uint32
	ID       string // of the transaction, in a receipt or an error
	Tx       []byte // from sign, or with Unknown
	Height   uint64
	Value    string   // a result's log, an answer, or the last checkpoint
	Payloads []string // in a stream's item; read adds their results
	Warnings int      // during read
	Each     []reply  // of submit-all
}

// driver makes calls in one language. Calls may overlap.
type driver func(context.Context, request) reply

// startDrivers returns the drivers of the languages that this machine has.
func startDrivers(t *testing.T) map[string]driver {
	root := filepath.Join("..", "..", "..", "clients")
	filepath.WalkDir(root, func(path string, _ fs.DirEntry, _ error) error { // go test then knows that its cached result depends on them
		_, err := os.Stat(path)
		return err
	})
	drivers := map[string]driver{"go": newGoDriver(t)}
	for language, d := range map[string]struct {
		programs      []string
		probe, script []string
	}{
		"js":     {[]string{"node", "nodejs"}, []string{"-e", "parseInt(process.versions.node) >= 20 || process.exit(1)"}, []string{"driver.test.js"}},
		"python": {[]string{"python3", "/usr/bin/python3"}, []string{"-c", "import cryptography, sys; assert sys.version_info >= (3, 10)"}, []string{"-B", "test_driver.py"}},
	} {
		for _, program := range d.programs {
			if drivers[language] == nil && exec.CommandContext(t.Context(), program, d.probe...).Run() == nil {
				cmd := exec.CommandContext(t.Context(), program, d.script...)
				cmd.Dir = filepath.Join(root, language)
				drivers[language] = startProcess(t, cmd)
			}
		}
		if drivers[language] == nil {
			t.Run(language, func(t *testing.T) { t.Skipf("no %s here runs: %s", d.programs[0], d.probe[1]) })
		}
	}
	return drivers
}

// startProcess starts a driver that reads requests and writes replies as lines of JSON.
func startProcess(t *testing.T, cmd *exec.Cmd) driver {
	var (
		mu      sync.Mutex // guards input and number
		number  int
		waiting sync.Map
		stderr  strings.Builder
	)
	input, output, ended := json.NewEncoder(testkit.Must(cmd.StdinPipe())), testkit.Must(cmd.StdoutPipe()), make(chan struct{})
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer close(ended)
		defer cmd.Wait()
		for replies := json.NewDecoder(bufio.NewReader(output)); ; {
			var r reply
			if replies.Decode(&r) != nil {
				return
			}
			if to, ok := waiting.LoadAndDelete(r.Number); ok {
				to.(chan reply) <- r
			}
		}
	}()
	t.Cleanup(func() { <-ended })
	return func(ctx context.Context, r request) reply {
		to := make(chan reply, 1)
		mu.Lock()
		number++
		r.Number = number
		waiting.Store(number, to)
		input.Encode(r)
		mu.Unlock()
		select {
		case got := <-to:
			return got
		case <-ended:
			return reply{Outcome: "the end of the process", Error: stderr.String()}
		case <-ctx.Done():
			return reply{Outcome: "no end"}
		}
	}
}

// goClient is a client in Go with its stream.
type goClient struct {
	*client.Client
	ctx    context.Context // of its calls and its stream
	cancel context.CancelCauseFunc
	next   func() (reply, error, bool)
	stop   func()
	log    strings.Builder
}

func newGoDriver(t *testing.T) driver {
	var clients sync.Map
	return func(limit context.Context, r request) reply {
		if r.Call == "new" {
			c := &goClient{stop: func() {}}
			c.ctx, c.cancel = context.WithCancelCause(t.Context())
			clients.Store(r.Client, c)
		}
		stored, _ := clients.Load(r.Client)
		ctx := stored.(*goClient).ctx
		if r.Timeout > 0 {
			var cancel func()
			ctx, cancel = context.WithTimeout(ctx, seconds(r.Timeout))
			t.Cleanup(cancel)
		}
		to := make(chan reply, 1)
		go func() { to <- classify(stored.(*goClient).call(ctx, r)) }()
		select {
		case got := <-to:
			return got
		case <-limit.Done():
			return reply{Outcome: "no end"}
		}
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func (c *goClient) call(ctx context.Context, r request) (got reply, err error) {
	switch r.Call {
	case "new":
		cfg := configOf(r)
		cfg.Logger = slog.New(slog.NewTextHandler(&c.log, nil))
		if c.Client, err = client.New(cfg); err == nil {
			failover.Of(c.Client).Slack = seconds(r.Slack)
		}
	case "cancel":
		c.cancel(client.ErrExpired)
	case "height":
		got.Height, err = c.Height(ctx)
	case "sign":
		var tx *block.Tx
		if tx, err = c.Sign(ctx, []byte(r.Payload)); err == nil {
			got.Tx = tx.Bytes()
		}
	case "submit":
		return replyOf(c.Submit(ctx, []byte(r.Payload)))
	case "commit":
		return replyOf(c.Commit(ctx, testkit.Must(block.DecodeTx(r.Tx))))
	case "submit-all":
		return c.submitAll(ctx, r.Payloads)
	case "query":
		answer, err := c.Query(ctx, client.Query{Path: r.Path, Data: []byte(r.Payload)})
		return reply{Value: string(answer.Data), Height: answer.Height}, err
	case "txs", "blocks":
		c.next, c.stop = iter.Pull2(c.stream(ctx, r))
	case "read":
		return c.read(ctx, r)
	case "next":
		got, err, _ = c.next()
	case "close":
		if c.stop(); c.Client != nil {
			c.Close()
		}
	}
	return got, err
}

func (c *goClient) submitAll(ctx context.Context, texts []string) (got reply, _ error) {
	var payloads [][]byte
	for _, text := range texts {
		payloads = append(payloads, []byte(text))
	}

	receipts, err := c.SubmitAll(ctx, payloads)
	errs := make([]error, len(receipts))
	if incomplete, ok := errors.AsType[*client.IncompleteError](err); ok {
		errs, err = incomplete.Errors, nil
	}
	for i, r := range receipts {
		got.Each = append(got.Each, classify(replyOf(r, errs[i])))
	}
	return got, err
}

func configOf(r request) client.Config {
	var o struct {
		Key, CA, Network string
		Patience         float64
		Token            json.RawMessage
	}
	testkit.Must(o, json.Unmarshal(r.Options, &o))
	cfg := client.Config{Peers: r.Peers, Key: testkit.Must(sig.LoadKey(o.Key)), CAFile: o.CA, Patience: seconds(o.Patience)}
	if o.Token != nil && json.Unmarshal(o.Token, &cfg.Token) != nil {
		testkit.Must(o, json.Unmarshal(o.Token, &cfg.Tokens))
	}
	if o.Network != "" {
		cfg.Network = testkit.Must(block.ParseID(o.Network))
	}
	return cfg
}

func (c *goClient) stream(ctx context.Context, r request) iter.Seq2[reply, error] {
	return func(yield func(reply, error) bool) {
		if r.Call == "blocks" {
			c.Blocks(ctx, r.From.Height)(func(b *block.Block, err error) bool {
				if err != nil {
					return yield(reply{}, err)
				}
				got := reply{Height: b.Height}
				for _, t := range b.Txs {
					if t.Kind == block.KindPayload {
						got.Payloads = append(got.Payloads, string(t.Payload))
					}
				}
				return yield(got, nil)
			})
			return
		}
		filter := client.Filter{Prefix: []byte(r.Payload), Senders: []block.PublicKey{block.PublicKey(testkit.Must(block.ParseID(r.Senders[0])))}}
		c.Txs(ctx, client.Cursor(r.From), filter)(func(b client.Batch, err error) bool {
			got := reply{Height: b.Next.Height - 1}
			for _, e := range b.Entries {
				got.Payloads = append(got.Payloads, string(e.Payload))
			}
			return yield(got, err)
		})
	}
}

func (c *goClient) read(ctx context.Context, r request) (got reply, _ error) {
	var filter client.Filter
	if err := json.Unmarshal(r.Options, &filter); err != nil {
		return got, err
	}

	for batch, err := range c.Resume(ctx, r.Checkpoint, filter) {
		if err != nil {
			return got, err
		}
		for _, e := range batch.Entries {
			text := string(e.Payload)
			if e.Result != nil {
				text += fmt.Sprintf("(%d %s)", e.Result.Code, e.Result.Log)
			}
			got.Payloads = append(got.Payloads, text)
		}
		got.Value = batch.Checkpoint
	}
	got.Warnings = strings.Count(c.log.String(), "WARN")
	return got, nil
}

func replyOf(r client.Receipt, err error) (reply, error) {
	got := reply{Height: r.Height, Value: r.Log}
	if r.Tx != nil {
		got.ID, got.Tx = r.Tx.ID().String(), r.Tx.Bytes()
	}
	return got, err
}

func classify(got reply, err error) reply {
	if got.Outcome = "ok"; err == nil {
		return got
	}
	var classes []string // more than one is wrong
	if refused, ok := errors.AsType[*client.RefusedError](err); ok {
		got.Code, got.Check, classes = refused.Code, refused.Check.Code, []string{"Refused"}
	}
	for class, target := range map[string]error{
		"Expired": client.ErrExpired, "Unknown": client.ErrUnknown, "NoResult": client.ErrNoResult,
		"Pruned": client.ErrPruned, "OtherChain": client.ErrOtherChain,
	} {
		if errors.Is(err, target) {
			classes = append(classes, class)
		}
	}
	got.Outcome, got.Error = cmp.Or(strings.Join(classes, " and "), "Error"), err.Error()
	return got
}
