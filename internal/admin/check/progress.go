package check

import (
	"context"
	"fmt"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
)

const (
	// maxWait is how long transactions may wait for the next block. It allows for several changes of the leader.
	maxWait = 10 * time.Second
	// progressPoll is the interval at which the running peer is asked.
	progressPoll = 200 * time.Millisecond
)

// checkProgress sees whether the transactions in the running peer's pool get a block. It submits none.
func checkProgress(ctx context.Context, s state) Lines {
	if s.status.GetPoolTxs() == 0 {
		return nil
	}
	client := api.Dial(s.apiAddr)
	defer client.Close()
	return awaitProgress(ctx, s.status, maxWait+s.rules.MinBlockInterval, client.Status)
}

type statusReader func(context.Context) (*apipb.GetStatusResponse, error)

func awaitProgress(ctx context.Context, first *apipb.GetStatusResponse, patience time.Duration, read statusReader) (lines Lines) {
	const topic = "chain"
	tried := fmt.Sprintf("a block for the pending transactions (%d)", first.PoolTxs)

	for began := time.Now(); time.Since(began) < patience; time.Sleep(progressPoll) {
		status, err := read(ctx)
		if err != nil {
			lines.add(Skip, topic, tried, err.Error(), "")
			return lines
		}
		if status.Height > first.Height || status.PoolTxs == 0 {
			lines.pass(topic, tried, fmt.Sprintf("height %d", status.Height))
			return lines
		}
	}

	lines.add(Warn, topic, tried, fmt.Sprintf("none has come within %v", patience),
		"unless other lines give the cause, run peer check at the orderers")
	return lines
}
