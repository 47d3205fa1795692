package node

import (
	"grapevine/internal/api/access"
	"grapevine/internal/api/starting"
)

// answerWhileStarting serves the API's address during a slow start, until stop is called.
func (n *Node) answerWhileStarting() (stop func(), err error) {
	doing := func(secured bool) string {
		if n.disk.Err() != nil && !secured {
			return "it opens its ledger, and its disk does not answer"
		}
		return "it opens its ledger"
	}
	return starting.Step{
		API: n.cfg.API, Access: access.Settings(n.cfg.APIAccess), Dir: n.cfg.Dir, Logger: n.cfg.Logger,
		Doing:  doing,
		OnSlow: func() { n.cfg.Logger.Info("opening the ledger and the journal", "dir", n.cfg.Dir) },
	}.Answer()
}
