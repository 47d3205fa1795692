package gateway_test

import (
	"context"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"grapevine/api"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// Two tokens call from one address. The queries of the first fill its share of the application, and return only after the other's answer.
func TestCallersOfTheGatewayHaveTheirOwnQueues(t *testing.T) {
	t.Parallel()
	const share = 8
	file, tokens := filepath.Join(t.TempDir(), "tokens"), map[string]string{}
	for _, name := range []string{"greedy", "other"} {
		var err error
		if tokens[name], err = api.CreateToken(file, name, "read"); err != nil {
			t.Fatal(err)
		}
	}
	p := startOrderer(t, func(_ *genesis.Genesis, c *node.Config) { c.APIAccess.TokenFile = file })
	ask := func(name string) string {
		client := *p
		client.edit = func(r *http.Request) { r.SetBasicAuth("token", tokens[name]) }
		_, text := client.send("/abci_query", "")
		return string(text)
	}
	running, answered := make(chan struct{}, 100), make(chan struct{})
	p.app.SetHook(func(_ context.Context, point string, _ uint64) error {
		if point == "Query" {
			running <- struct{}{}
			<-answered
		}
		return nil
	})
	var greedy sync.WaitGroup
	for range cap(running) {
		greedy.Go(func() { ask("greedy") })
	}
	testkit.Wait(p.t, "the queries run", func() bool { return len(running) >= share })
	p.app.SetHook(nil)
	if text := ask("other"); !strings.Contains(text, `"response"`) {
		t.Errorf("the other client gets %s", text)
	}
	close(answered)
	greedy.Wait()
}
