package api

import (
	"slices"
	"testing"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/internal/client/apicall"
	"grapevine/internal/test/testkit"
)

func TestIDsStandForPendingAndCommittedTransactions(t *testing.T) {
	inBubble(t, nil, func(w *world) {
		node := apicall.Of(w.waitingClient())
		committed, pending := w.tx("a"), w.tx("b")
		w.grow(committed)
		w.submit(w.t.Context(), []*block.Tx{pending})
		time.AfterFunc(time.Second, func() { w.grow(pending) })

		req := &apipb.SubmitTxsRequest{Ids: []string{pending.ID().String(), committed.ID().String()}, Wait: new(maxWait.Nanoseconds())}
		got := testkit.Must(apicall.Call(w.t.Context(), node, node.RPC.SubmitTxs, req)).Verdicts
		if len(got) != 2 || got[0].Height != 2 || got[1].Height != 1 {
			w.t.Errorf("got %v, want the heights 2 and 1", got)
		}
	})
}

func TestWrongIDsFailTheirRequest(t *testing.T) {
	inBubble(t, nil, func(w *world) {
		node := apicall.Of(w.waitingClient())
		small, large, absent := w.tx("a"), w.tx(string(make([]byte, 8<<10))), w.tx("b")
		w.grow(small, large)
		times := func(count int, t *block.Tx) []string { return slices.Repeat([]string{t.ID().String()}, count) }

		for name, c := range map[string]struct {
			ids  []string
			txs  [][]byte
			want connect.Code
		}{
			"one is absent":  {append(times(1, small), absent.ID().String()), nil, connect.CodeNotFound},
			"abbreviated":    {[]string{small.ID().Short()}, nil, connect.CodeInvalidArgument},
			"beside txs":     {times(1, small), [][]byte{absent.Bytes()}, connect.CodeInvalidArgument},
			"too many":       {times(maxSubmitIDs+1, small), nil, connect.CodeInvalidArgument},
			"too many bytes": {times(maxSubmitIDs, large), nil, connect.CodeInvalidArgument},
		} {
			_, err := apicall.Call(w.t.Context(), node, node.RPC.SubmitTxs, &apipb.SubmitTxsRequest{Ids: c.ids, Txs: c.txs})
			if connect.CodeOf(err) != c.want {
				w.t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		}
	})
}
