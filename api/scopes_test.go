package api

import (
	"slices"
	"testing"
)

func TestEveryRouteHasAScope(t *testing.T) {
	served := slices.Concat(newWorld(t, nil).server.mux.patterns, []string{"GET /{$}", webFiles, gatewayJSON, gatewayURI, gatewayForm})
	for _, pattern := range served {
		if _, ok := scopes[pattern]; !ok {
			t.Errorf("%s has no scope: add it to the table in api/scopes.go", pattern)
		}
	}
	for pattern := range scopes {
		if !slices.Contains(served, pattern) {
			t.Errorf("api/scopes.go has %s, which the API does not serve", pattern)
		}
	}
}
