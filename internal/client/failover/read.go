package failover

import (
	"context"
	"errors"
	"fmt"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/client/apicall"
)

// HasApp reports whether some peer has reported an application.
func (p *Peers) HasApp() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.hasApp
}

var errNotExecuted = errors.New("has not executed the transaction yet")

// Result returns the application's result of a committed transaction. It waits for the execution until no transaction
// of the client has succeeded for the patience.
func (p *Peers) Result(ctx context.Context, id block.ID) (result *apipb.TxResult, err error) {
	t := p.newTour()
	t.isCommit = true
	err = t.do(ctx, turn, func(ctx context.Context, node *apicall.Node) error {
		got, err := node.Tx(ctx, id, turn)
		switch result = got.GetResult(); {
		case err != nil || result != nil:
			return err
		case got.Status == apicall.StatusCommitted && got.Execution != apicall.ExecutionPending, got.Status == apicall.StatusUndetermined && got.KnownTo >= p.Height():
			return final{fmt.Errorf("the node at %s does not have the result", node.Conn.Addr)}
		}
		return fmt.Errorf("the node at %s %w", node.Conn.Addr, errNotExecuted)
	})
	return result, err
}

// AwaitResult is like Result, but waits until ctx is done while some peer may still execute the transaction.
func (p *Peers) AwaitResult(ctx context.Context, id block.ID) (*apipb.TxResult, error) {
	for {
		result, err := p.Result(ctx, id)
		if !errors.Is(err, errNotExecuted) {
			return result, err
		}
		if err := apicall.Sleep(ctx, BusyPause); err != nil {
			return nil, err
		}
	}
}

// Query reads the application's state at a peer that has reached the request's minimum height.
func (p *Peers) Query(ctx context.Context, path string, data []byte, minHeight uint64) (res *apipb.QueryResponse, err error) {
	req := &apipb.QueryRequest{Path: path, Data: data, MinHeight: minHeight, Wait: new(turn.Nanoseconds())}
	err = p.newTour().do(ctx, turn, func(ctx context.Context, node *apicall.Node) error {
		if res, err = apicall.Call(ctx, node, node.RPC.Query, req); err == nil && res.Height < minHeight {
			return fmt.Errorf("the answer of the node at %s is damaged: it has the height %d, want %d or more", node.Conn.Addr, res.Height, minHeight)
		}
		return err
	})
	return res, err
}
