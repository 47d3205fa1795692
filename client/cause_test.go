package client_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"grapevine/block/sig"
	"grapevine/client"
	"grapevine/internal/test/testkit"
)

// Package clientsuite has the case in which the cause is the outcome of another transaction.
func TestErrorMatchesTheCauseOfCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t, "test", "a")
		ctx, cancel := context.WithCancelCause(t.Context())
		cause := errors.New("shutting down")
		dial := n.proxy(func(res *http.Response) error {
			if strings.HasSuffix(res.Request.URL.Path, "/SubmitTxs") {
				cancel(cause)
				<-res.Request.Context().Done()
			}
			return nil
		})
		c := testkit.Must(client.New(client.Config{Peers: []string{"a.localhost"}, Key: sig.NewKey([32]byte{2}), Dial: dial}))
		defer c.Close()
		if _, err := c.Submit(ctx, []byte("pay")); !errors.Is(err, client.ErrUnknown) || !errors.Is(err, cause) {
			t.Errorf("got %v, want an unknown outcome with the cause", err)
		}
	})
}
