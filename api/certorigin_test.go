package api

import (
	"net/http/httptest"
	"testing"
)

func TestCertificateCountsOnlyForThePageOnTheNodesPort(t *testing.T) {
	s := &Server{}
	s.hosts.Store(&[]string{"node.example"})
	for origin, want := range map[string]bool{
		"https://node.example:9700": true,
		"https://node.example":      false,
		"http://node.example:9700":  false,
	} {
		r := httptest.NewRequest("POST", "https://node.example:9700/v1/txs", nil)
		r.Header.Set("Origin", origin)
		if got := s.mayUseCertificate(r); got != want {
			t.Errorf("a page of %s may use the client's certificate: got %v, want %v", origin, got, want)
		}
	}
}
