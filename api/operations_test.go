package api

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/test/testkit"
	"grapevine/ledger"
	"grapevine/mempool"
)

// slowOperations take a time, unless their context ends.
type slowOperations struct {
	recoveryStub
	takes time.Duration
}

func (s *slowOperations) await(ctx context.Context) error {
	select {
	case <-time.After(s.takes):
		return nil
	case <-ctx.Done():
		time.Sleep(time.Second) // a shutdown has to wait for this
		return context.Cause(ctx)
	}
}

func (s *slowOperations) stepDown(ctx context.Context) (block.PublicKey, error) {
	return block.PublicKey{1}, s.await(ctx)
}

func (s *slowOperations) FreezeOrderer(ctx context.Context, _ *chain.FreezeRequest) (*chain.Frozen, []*block.Block, error) {
	return &chain.Frozen{}, nil, s.await(ctx)
}

func (s *slowOperations) Recover(ctx context.Context, _ []chain.Sealed) error { return s.await(ctx) }

// loggingErrors returns the logger of a program that wants only errors.
func loggingErrors(log *testkit.Buffer) *slog.Logger {
	return slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelError}))
}

// abandonOperations calls each operation that waits for its effect, by HTTP/2, and hangs up.
func (w *world) abandonOperations() {
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	httpClient := w.newClient(&protocols)
	defer httpClient.CloseIdleConnections()
	client := apipbconnect.NewNodeClient(httpClient, "http://localhost")
	impatient := func() context.Context {
		ctx, cancel := context.WithCancel(w.t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		return ctx
	}

	next := block.New(w.orderer.SignHeader(block.Draft(w.cfg.Genesis.ID(), block.Limits{}, w.cfg.Ledger.Tip(), 1, w.orderer.Public(), nil)), nil)
	seal := &block.Seal{Kind: block.SealByAdministrators, Signers: 1, Signatures: make([]block.Signature, 1)}
	freeze := &chain.FreezeRequest{Set: block.ID{1}}
	freeze.Sign(w.orderer, w.cfg.Genesis.ID())

	client.StepDown(impatient(), connect.NewRequest(&apipb.StepDownRequest{}))
	client.FreezeOrderer(impatient(), connect.NewRequest(&apipb.FreezeOrdererRequest{Request: freeze.Bytes()}))
	client.SubmitRecovery(impatient(), connect.NewRequest(&apipb.SubmitRecoveryRequest{Blocks: [][]byte{block.AppendSeal(next.Bytes(), seal)}}))
	synctest.Wait()
}

func TestOutcomeDoesNotDependOnTheClientsPatience(t *testing.T) {
	for name, tt := range map[string]struct {
		takes, untilStop time.Duration
		want             string
	}{
		"it ends":          {time.Second, time.Minute, "done"},
		"it does not end":  {time.Hour, time.Minute, "unknown"},
		"the server stops": {time.Hour, 0, "unknown"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log testkit.Buffer
				slow := &slowOperations{takes: tt.takes}
				w := newWorld(t, func(c *Config) {
					c.Listener, c.Logger = NewMemory(), loggingErrors(&log)
					c.StepDown, c.Recovery = slow.stepDown, slow
				})
				w.abandonOperations()
				time.Sleep(tt.untilStop)
				w.stop()

				for _, line := range []string{"StepDown", "FreezeOrderer", "SubmitRecovery.* height=1"} {
					wantLogLine(t, log.String(), `api operation.*`+line+`.* outcome=`+tt.want)
				}
			})
		})
	}
}

func TestFailureThatMayHaveHadAnEffectIsUnknown(t *testing.T) {
	var log testkit.Buffer
	w := newWorld(t, func(c *Config) {
		c.Logger, c.OpenPrune = loggingErrors(&log), true
		c.Prune = func(ledger.Keep) error { return errors.New("a file remains") }
		c.Submit = func(context.Context, []*block.Tx) ([]mempool.Verdict, error) { return nil, mempool.ErrJournal }
	})
	change := block.TxFields{Kind: block.KindConfig, Payload: []byte("change")}.WithSignature(block.Signature{})
	for _, tx := range []*block.Tx{change, w.tx("a payload is no operation")} {
		request := &apipb.SubmitTxsRequest{Txs: [][]byte{tx.Bytes()}}
		apipbconnect.NewNodeClient(w.client, "http://"+w.server.Addr()).SubmitTxs(t.Context(), connect.NewRequest(request))
	}
	r := w.request(http.MethodPost, apipbconnect.NodePruneLedgerProcedure, `{"keep":"1"}`)
	r.Header.Set("Content-Type", "application/json")
	w.do(r)

	wantLogLine(t, log.String(), `SubmitTxs.* change=`+change.ID().String()+` outcome=unknown`)
	wantLogLine(t, log.String(), `PruneLedger.* keep=1 deleted_blocks=0 outcome=unknown`)
	if strings.Count(log.String(), "\n") != 2 {
		t.Errorf("the log has other lines:\n%s", &log)
	}
}
