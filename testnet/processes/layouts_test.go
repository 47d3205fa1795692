package processes

import (
	"strings"
	"testing"

	"grapevine/testnet/scenario"
)

func TestSimulatedLayoutsAreRefusedByName(t *testing.T) {
	for says, change := range map[string]func(*scenario.Scenario){
		"accepting = 1":  func(s *scenario.Scenario) { s.Accepting = 1 },
		"leaders = [0]":  func(s *scenario.Scenario) { s.Leaders = []int{0} },
		"load.extra":     func(s *scenario.Scenario) { s.Load.Extra = []scenario.TxLoad{{Name: "x", TxRate: 1}} },
		"fault[0] (cut)": func(s *scenario.Scenario) { s.Faults = []scenario.Fault{{Kind: scenario.Cut, Between: []int{0, 1}}} },
	} {
		s := scenario.Defaults()
		s.Peers, s.Load.TxRate = 3, 1
		change(&s)
		p, err := s.Plan()
		if err != nil {
			t.Fatal(err)
		}
		if err := Check(p); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("error %v, want %q", err, says)
		}
	}
}
