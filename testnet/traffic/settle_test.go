package traffic

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/api"
	"grapevine/block"
	"grapevine/internal/client/failover"
	"grapevine/mempool"
)

func TestSettleWaitsForRoom(t *testing.T) { synctest.Test(t, settleWaitsForRoom) }

// settleWaitsForRoom has a pool with room for two transactions at a time, and one transaction
// that is refused for good.
func settleWaitsForRoom(t *testing.T) {
	g := network(t)
	all := txs(g, 7)
	odd := all[3]
	d := &desk{answer: func(txs []*block.Tx) ([]mempool.Verdict, error) {
		out := make([]mempool.Verdict, len(txs))
		room := 2
		for i, tx := range txs {
			switch {
			case tx.ID() == odd.ID():
				out[i] = mempool.Verdict{Status: mempool.Refused, Err: errors.New("too odd")}
			case room > 0:
				room--
				out[i] = mempool.Verdict{Status: mempool.Accepted}
			default:
				out[i] = mempool.Verdict{Status: mempool.Refused, Err: mempool.ErrSenderFull}
			}
		}
		return out, nil
	}}
	node := d.open(t, g).Client
	verdicts, err := Settle(t.Context(), node, all, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	for i, v := range verdicts {
		want := api.StatusAccepted
		if all[i] == odd {
			want = api.StatusRefused
		}
		if v.Status != want {
			t.Errorf("transaction %d is %s: %s: want %s", i, v.Status, v.Reason, want)
		}
	}
	if len(d.seen) != 7+4+2 {
		t.Errorf("%d were handed in: want 7, then the 4 without room, then 2", len(d.seen))
	}
}

func TestSettleGivesUp(t *testing.T) { synctest.Test(t, settleGivesUp) }

func settleGivesUp(t *testing.T) {
	g := network(t)
	d := &desk{answer: each(mempool.Verdict{Status: mempool.Refused, Err: mempool.ErrFull})}
	node := d.open(t, g).Client
	begun := time.Now()
	verdicts, err := Settle(t.Context(), node, txs(g, 2), time.Second)
	if waited := time.Since(begun); err != nil || verdicts[1].Status != api.StatusRefused || waited < time.Second || waited > time.Second+2*failover.BusyPause {
		t.Errorf("got %v, %v after %v: want refusals after a second", verdicts, err, waited)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := Settle(ctx, node, txs(g, 2), time.Hour); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("interrupted: %v", err)
	}
	if verdicts, err := Settle(t.Context(), dead().Client, txs(g, 2), time.Hour); err == nil || verdicts[0] != nil {
		t.Errorf("nobody there: %v, %v", verdicts, err)
	}
}
