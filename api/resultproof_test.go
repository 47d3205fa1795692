package api

import (
	"context"
	"net/http"
	"testing"

	"grapevine/internal/app/execution"
	"grapevine/internal/app/outcomes"
	"grapevine/ledger"
	"grapevine/proof"
)

func TestResultProofErrorsSayWhetherToRetry(t *testing.T) {
	next := make(chan error, 1)
	w := newWorld(t, func(c *Config) {
		c.ProveResult = func(context.Context, ledger.Place) (*proof.Result, error) { return nil, <-next }
	})
	tx := w.tx("one")
	w.grow(tx)

	for _, test := range []struct {
		err    error
		status int
		code   string
	}{
		{execution.ErrPending, http.StatusServiceUnavailable, "unavailable"},
		{&outcomes.NoQuorumError{}, http.StatusServiceUnavailable, "unavailable"},
		{execution.ErrUnknown, http.StatusNotFound, "not_found"},
		{outcomes.ErrNoApplication, http.StatusBadRequest, "failed_precondition"},
		{outcomes.ErrContradicted, http.StatusBadRequest, "failed_precondition"},
	} {
		next <- test.err
		status, body := w.get("/v1/txs/" + tx.ID().Short() + "/result-proof")
		w.want(test.err.Error(), status, body, test.status, test.code, test.err.Error())
	}

	for path, want := range map[string]string{"1/certificate": "collects no signatures", "0/certificate": "want a height", "1/certificate?raw=1": "raw"} {
		status, body := w.get("/v1/blocks/" + path)
		w.want(path, status, body, http.StatusBadRequest, want)
	}
}
