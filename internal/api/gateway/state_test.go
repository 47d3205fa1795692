package gateway_test

import (
	"context"
	"testing"

	"grapevine/app"
)

// oversized answers a query with more than the API has memory to encode.
type oversized struct{ *bank }

func (oversized) Query(context.Context, app.Query) (app.Result, error) {
	return app.Result{Data: make([]byte, 8*app.MaxAnswer)}, nil
}

func TestOversizedAnswerGetsTheErrorOfTheLimit(t *testing.T) {
	p := startOrderer(t, onDisk(t))
	p.Close()
	p.cfg.App = oversized{p.app}
	p.start()
	p.wantError("abci_query", object{"path": "/all"}, "exceeds the limit")
}
