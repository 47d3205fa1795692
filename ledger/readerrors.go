package ledger

import (
	"errors"
	"log/slog"
	"sync"

	"grapevine/chain"
)

// maxReadErrors is the maximum number of different read errors that an open ledger logs (a guess). With so many errors, the
// operator has to verify the whole ledger anyway.
const maxReadErrors = 64

// readErrorLog logs the read errors of an open ledger. It logs each error only once.
type readErrorLog struct {
	log *slog.Logger // nil while the ledger is being opened, since Open returns the error

	mu     sync.Mutex
	logged map[string]bool // guarded by mu; texts of the errors that were logged
}

// report logs the error of a read, unless the same error was logged before. It ignores errors that are caused neither by the
// disk nor by damaged data.
func (c *readErrorLog) report(err error) {
	if err == nil || c.log == nil || errors.Is(err, ErrNotFound) || errors.Is(err, ErrInvalid) || errors.Is(err, ErrFork) || errors.Is(err, ErrGap) || errors.Is(err, chain.ErrHeader) {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if text := err.Error(); !c.logged[text] && len(c.logged) < maxReadErrors {
		c.logged[text] = true
		c.log.Error("reading the ledger", "err", err)
	}
}
