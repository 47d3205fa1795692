package clientsuite

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/test/testkit"
)

// program is the user of a client in one language. Whatever the case expects, it checks that the client tells the truth.
type program struct {
	*run
	name   string
	driver driver
	links  []link

	count   int    // of its payloads
	key     string // that the last of them sets
	tx      []byte // for commit
	receipt uint64 // the height in the last one

	isBlocks bool     // the kind of its stream
	height   uint64   // of the stream's last item
	unread   []string // values that the stream has yielded
}

// take makes a step's call, and returns what is wrong.
func (p *program) take(s step) error {
	if s.Call == "burst" {
		return p.burst(s)
	}
	r, start := p.request(s), time.Now()
	got, err := p.call(r, s)
	if err := cmp.Or(err, s.check(got, time.Since(start), p.links)); err != nil {
		return err
	}
	switch s.Call {
	case "sign":
		p.tx = got.Tx
		if tx, err := block.DecodeTx(got.Tx); got.Outcome == "ok" && (err != nil || tx.Sender != p.world.key.Public()) {
			return fmt.Errorf("the transaction is not one of the client's key: %v", err)
		}
	case "submit", "commit":
		if p.receipt = max(p.receipt, got.Height); got.Outcome == "Unknown" {
			p.tx = got.Tx
		}
		return p.checkOutcome(r, got)
	case "query":
		return p.checkAnswer(s, got)
	}
	return nil
}

func (p *program) request(s step) request {
	r := request{Client: p.name, Call: s.Call, Timeout: s.Timeout, Path: s.Path, Prefix: s.Prefix, Senders: []string{p.world.key.Public().String()}}
	switch s.Call {
	case "new":
		for _, l := range p.links {
			r.Peers = append(r.Peers, p.Scheme+l.addr)
		}
		r.Options, r.Slack = p.options(s, r.Peers), p.slack().Seconds()
	case "sign", "submit":
		p.count++
		p.key = fmt.Sprint(p.name, " ", p.count)
		if r.Payload = p.key + "=" + s.Value + strings.Repeat("x", max(s.Size, 0)); s.Size < 0 {
			r.Payload = ""
		}
	case "commit":
		if r.Tx = p.tx; s.Stale {
			r.Tx = p.world.key.SignTx(p.world.plain.network(), block.TxFields{Expiry: 1, Payload: []byte(p.name + "=")}).Bytes()
		}
	case "query":
		r.Payload = p.key + strings.Repeat("x", s.Size)
	case "txs", "blocks":
		if r.Payload, r.From = p.prefix, p.from; s.Whole {
			r.From = cursor{Height: 1}
		} else if s.Call == "blocks" {
			r.From.Height++
		}
		p.isBlocks, p.height = s.Call == "blocks", r.From.Height-1
	}
	return r
}

// call makes a call. For next it reads items up to the next value of the case, and checks that there is no gap or repeat.
func (p *program) call(r request, s step) (reply, error) {
	ctx := patient(p.t)
	if r.Call != "next" {
		return p.driver(ctx, r), nil
	}
	for len(p.unread) == 0 {
		got := p.driver(ctx, r)
		if got.Outcome != "ok" {
			return got, nil
		}
		if got.Height <= p.height || p.isBlocks && got.Height != p.height+1 || got.Height == 1 && len(got.Payloads) > 0 {
			return got, fmt.Errorf("after height %d the stream has yielded height %d with %.40q", p.height, got.Height, got.Payloads)
		}
		p.height = got.Height
		for _, payload := range got.Payloads {
			if value, isOwn := strings.CutPrefix(payload, p.prefix); isOwn || !p.isBlocks {
				p.unread = append(p.unread, value)
			}
		}
	}
	value := p.unread[0]
	if p.unread = p.unread[1:]; value != s.Value {
		return reply{}, fmt.Errorf("the stream has yielded %.100q, want %q", value, s.Value)
	}
	return reply{Outcome: "ok"}, nil
}

// checkOutcome checks what a client has reported against the ledger: a receipt means that the payload is there once, and a refusal that it is not.
func (p *program) checkOutcome(r request, got reply) error {
	tx := r.Tx
	if got.Outcome == "Unknown" {
		tx = got.Tx
	}
	if got.Outcome != "Error" && (got.ID == "" || tx != nil && got.ID != fmt.Sprintf("%x", sha256.Sum256(tx))) {
		return fmt.Errorf("the outcome %s has the ID %q, which is not the transaction's", got.Outcome, got.ID)
	}
	key, _, _ := strings.Cut(r.Payload, "=")
	if r.Call == "commit" {
		key, _, _ = strings.Cut(string(testkit.Must(block.DecodeTx(r.Tx)).Payload), "=")
	}

	// The orderer sends a block while it stores it, so another peer's receipt can be ahead of the orderer's tip.
	orderer := p.world.plain
	height := max(orderer.Tip().Height, got.Height)
	if _, _, err := orderer.Query(patient(p.t), app.Query{}, height); err != nil { // it waits until that block is executed
		return err
	}
	copies := orderer.copies(key)
	switch got.Outcome {
	case "ok", "NoResult":
		id := testkit.Must(block.ParseID(got.ID))
		index := orderer.indexOf(id, got.Height)
		if key != "" && !slices.Equal(copies, []block.ID{id}) || index < 0 || got.Outcome == "ok" && got.Value != "set" {
			return fmt.Errorf("the receipt has height %d and the log %q, and the chain has the payload %d times, with the index %d there", got.Height, got.Value, len(copies), index)
		}
	case "Unknown":
	default:
		if len(copies) > 0 && (r.Call == "submit" || got.Outcome == "Expired") {
			return fmt.Errorf("the outcome is %s, but the chain has the payload: %s", got.Outcome, got.Error)
		}
	}
	return nil
}

func (p *program) checkAnswer(s step, got reply) error {
	if got.Outcome != "ok" {
		return nil
	}
	if got.Value != s.Value || got.Height < p.receipt {
		return fmt.Errorf("the answer is %q at height %d, want %q at height %d or more", got.Value, got.Height, s.Value, p.receipt)
	}
	if g := p.links[s.At].gateway; g != nil {
		if _, asked := g.seen(); asked < p.receipt {
			return fmt.Errorf("the query has asked for height %d, want %d of the last receipt", asked, p.receipt)
		}
	}
	return nil
}

func (p *program) burst(s step) error {
	s.Call = "submit"
	errs := make([]error, s.Times)
	var calls sync.WaitGroup
	for i := range errs {
		r := p.request(s)
		calls.Go(func() {
			got := p.driver(patient(p.t), r)
			errs[i] = cmp.Or(s.check(got, 0, p.links), p.checkOutcome(r, got))
		})
	}
	calls.Wait()
	return cmp.Or(errs...)
}
