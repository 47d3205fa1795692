package processes

import (
	"testing"

	"grapevine/testnet/traffic"
)

func TestRefusalsEndOnlyARunWithoutLinks(t *testing.T) {
	plain, onLinks := &world{}, &world{links: &links{}}
	refused := traffic.Result{Offered: 2, Refused: 1, Reasons: []string{"busy"}}

	if err := onLinks.checkLoad(refused); err != nil {
		t.Errorf("a refusal ends a run on links: %v", err)
	}
	if plain.checkLoad(refused) == nil {
		t.Error("a refusal does not end a run without links")
	}
	if onLinks.checkLoad(traffic.Result{Offered: 2, Failed: 1}) == nil {
		t.Error("a request without an answer does not end a run on links")
	}
}
