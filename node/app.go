package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/app"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/internal/app/execution"
	"grapevine/internal/app/results"
	"grapevine/internal/files/homefile"
	"grapevine/internal/text/refusal"
	"grapevine/ledger"
)

// hasHadApp reports whether this node has an application, or had one at an earlier start.
func (n *Node) hasHadApp() bool {
	return n.cfg.App != nil || mayHaveData(n.path(homefile.Results)) || mayHaveData(n.path(homefile.Snapshots))
}

// mayHaveData looks into a directory of the home, since peer reset can only empty one that is on its own volume.
func mayHaveData(dir string) bool {
	_, err := os.Lstat(dir)
	if dir == "" || errors.Is(err, fs.ErrNotExist) {
		return false
	}

	entries, err := homefile.DataIn(dir)
	return len(entries) > 0 || err != nil // a link may lead to a volume that is not mounted
}

// openApp opens the results, and creates the application's runner. If the application is left out for one start, the ledger keeps its
// blocks nevertheless.
func (n *Node) openApp() error {
	if n.cfg.App == nil {
		if n.hasHadApp() {
			n.ledger.Retain(n.ledger.Base())
			n.cfg.Logger.Warn("this peer had an application, and has none now: it deletes no blocks",
				"remedy", "set app again, or stop the peer and run peer reset results snapshots")
		}
		return nil
	}
	store, err := results.Open(n.path(resultsDir), n.cfg.Genesis.ID())
	if err != nil {
		return err
	}
	store.CheckRoom = reserve{&n.view, n.cfg.Dir}.check
	n.closers = append(n.closers, store.Close)
	n.app = execution.New(execution.Config{
		App: n.cfg.App, Ledger: n.ledger, Store: store, Trust: n.cfg.AppTrust, Logger: n.cfg.Logger,
		RefusedFile: n.path(filepath.Join(resultsDir, homefile.Refused)),
		Network:     app.Network{ID: n.cfg.Genesis.ID(), Name: n.cfg.Genesis.ChainID, Orderers: chain.FromGenesis(n.cfg.Genesis).Orderers},
		IsDisputed:  func() bool { return len(n.comparison.objectors()) > 0 },
		Dropped:     func(id block.ID) bool { return n.pool.Dropped(id) != nil },
		Late:        n.poolChecked,
		Backfill: func() string {
			if b := n.driver.Backfill(); !b.Missing {
				return b.String()
			}
			return ""
		},
	})
	n.comparison = &stateComparison{view: &n.view, app: n.app, results: store, dir: n.path(resultsDir), seed: n.cfg.Seed}
	return n.disk.Pin(resultsDir)
}

var errNoApp = errors.New("this node has no application: set Config.App")

// Query reads the state of Config.App, and returns the height of the last block that the answer reflects. It first waits until the
// application has executed the block at minHeight. It fails at once while the application does not work.
func (n *Node) Query(ctx context.Context, q app.Query, minHeight uint64) (_ app.Result, height uint64, _ error) {
	if n.app == nil {
		return app.Result{}, 0, errNoApp
	}
	return n.app.Query(ctx, ctx, q, minHeight)
}

// Result waits until a payload is committed and Config.App has executed it, and returns its result and the height of its block. A result
// that exceeds the limits of package app is truncated. The error matches block.ErrExpired if the transaction will never be committed.
func (n *Node) Result(ctx context.Context, t *block.Tx) (_ app.Result, height uint64, _ error) {
	if n.app == nil {
		return app.Result{}, 0, errNoApp
	}
	place, err := n.awaitTx(ctx, t)
	if err != nil {
		return app.Result{}, 0, fmt.Errorf("transaction %s: %w", t.ID().Short(), err)
	}
	record, err := n.app.Results(ctx, place.Height)
	if err != nil {
		return app.Result{}, place.Height, fmt.Errorf("transaction %s: %w", t.ID().Short(), err)
	}
	return record.Result(place.Index).Result, place.Height, nil
}

// awaitTx waits until a transaction is committed or has expired.
func (n *Node) awaitTx(ctx context.Context, t *block.Tx) (ledger.Place, error) {
	for {
		tip := n.ledger.Tip().Height
		committed, unknownBelow, err := n.ledger.EverCommitted(t)
		switch {
		case err != nil:
			return ledger.Place{}, err
		case committed:
			place, err := n.ledger.FindTx(t.ID())
			if err == nil { // the index has a block a moment before the tip does
				err = n.ledger.Await(ctx, place.Height, n.closed)
			}
			return place, err
		case tip >= t.Expiry && unknownBelow > 0:
			return ledger.Place{}, refusal.UnknownBelow(unknownBelow)
		case tip >= t.Expiry && n.driver.Halted() == nil: // a halted chain may continue on another branch
			return ledger.Place{}, block.ErrExpired
		}
		if err := n.ledger.Await(ctx, tip+1, n.closed); err != nil {
			return ledger.Place{}, err
		}
	}
}

// apiApp implements api.Application.
type apiApp struct{ n *Node }

// appForAPI returns nil if the node has no application.
func (n *Node) appForAPI() api.Application {
	if n.app == nil {
		return nil
	}
	return apiApp{n}
}

// maxDiffering is the number of differing peers that the status names.
const maxDiffering = 16

func (a apiApp) Status() *apipb.AppStatus {
	s, v := a.n.app.Status(), a.n.comparison.verdict()
	status := &apipb.AppStatus{
		Height: s.Height, Hash: fmt.Sprintf("%x", s.Hash), ComparedAt: v.Compared, Agreeing: uint32(v.Agreeing),
		Differing: v.Differing[:min(len(v.Differing), maxDiffering)],
		Snapshots: snapshotStatus(a.n.snapshots),
	}
	if s.Problem != nil {
		status.Problem = s.Problem.Error()
	}
	status.DivergedAt = a.n.comparison.divergedAt()
	if noQuorum := a.n.comparison.judge.Uncertified(); noQuorum != nil {
		status.UncertifiedAt = noQuorum.Height
		status.Uncertified = noQuorum.Error()
	}
	return status
}

func (a apiApp) Query(ctx, waiting context.Context, q app.Query, minHeight uint64) (*apipb.QueryResponse, error) {
	answer, height, err := a.n.app.Query(ctx, waiting, q, minHeight)
	log := results.Bound(app.Result{Log: answer.Log}, app.MaxLog).Log
	return &apipb.QueryResponse{Height: height, Code: answer.Code, Log: log, Data: answer.Data}, err
}

func (a apiApp) Results(ctx context.Context, height uint64) (api.BlockResults, error) {
	record, err := a.n.app.Results(ctx, height)
	switch {
	case errors.Is(err, execution.ErrPending):
		return api.BlockResults{Execution: api.ExecutionPending}, nil
	case errors.Is(err, execution.ErrUnknown):
		unknown := api.BlockResults{Execution: api.ExecutionUnknown}
		if record, _ := a.n.app.Record(height); record != nil {
			unknown.Hash = record.Hash
		}
		return unknown, nil
	case err != nil:
		return api.BlockResults{}, err
	}
	return api.BlockResults{Execution: api.ExecutionDone, Hash: record.Hash, Of: func(index int) *apipb.TxResult {
		r := record.Result(index)
		return &apipb.TxResult{Code: r.Code, Log: r.Log, Data: r.Data, Truncated: r.Truncated}
	}}, nil
}
