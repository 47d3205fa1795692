package appgenesis

import (
	"log/slog"
	"time"

	"grapevine/chain"
)

// recentBlock is the age up to which the rules of a block count as current. It exceeds the allowed skew of clocks.
const recentBlock = time.Minute

// Review logs once which needs the rules of a running network do not meet. It is not safe for concurrent use.
type Review struct {
	Needs  Needs
	Logger *slog.Logger

	isDone bool
}

// Block reviews the rules of the first recent block. Those of older ones may have been corrected since.
func (r *Review) Block(madeAt time.Time, rules *chain.Rules) {
	if r.isDone || time.Since(madeAt) > recentBlock {
		return
	}

	r.isDone = true
	for _, need := range r.Needs.Unmet(rules) {
		r.Logger.Warn("the network lacks a rule for its application", "why", need.Risk, "remedy", need.Command())
	}
}
