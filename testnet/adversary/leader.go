package adversary

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"grapevine/internal/lab/leaderfaults"
)

// leaderFaultTakes is about the time from one faulty leader to the next.
const leaderFaultTakes = 4 * time.Second

// playLeader runs a case in which the leader is faulty. It needs four orderers, so it has a network of its own.
func playLeader(ctx context.Context, cfg Config, c *Case) (Row, error) {
	cfg.Network.Dir = filepath.Join(cfg.Network.Dir, strings.ReplaceAll(c.Name, " ", "-"))
	res, err := leaderfaults.Run(ctx, leaderfaults.Config{
		Network: cfg.Network, Kinds: []leaderfaults.Kind{c.leader}, Faults: max(1, int(cfg.Duration/leaderFaultTakes)), Rate: cfg.Rate,
	})
	return Row{
		Case: c.Name, What: c.What, Breaches: append([]string{}, res.Breaches()...),
		P50: millis(leaderfaults.Percentile(res.Waits, 50)), P95: millis(leaderfaults.Percentile(res.Waits, 95)),
	}, err
}
