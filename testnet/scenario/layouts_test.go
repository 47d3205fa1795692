package scenario

import (
	"strings"
	"testing"
)

func TestImpossibleLayoutsAreRefusedByName(t *testing.T) {
	const (
		cut   = "[[fault]]\nkind = 'cut'\n"
		extra = "[load]\ntx_rate = 1\n[[load.extra]]\n"
		named = extra + "name = 'x'\ntx_rate = 1\n"
	)
	for text, says := range map[string]string{
		"orderers = 4\naccepting = 3":                 "accepting 3: want 4",
		"accepting = 51":                              "accepting 51",
		"accepting = 3\nmembership = 'static'":        "want membership auto or live",
		"leaders = [1]":                               "leaders: 1: want an orderer",
		"leaders = [0, 0]":                            "listed twice",
		"orderers = 3\nleaders = [1]":                 "Raft elects",
		cut + "between = [1]":                         "want two peers",
		cut + "between = [1, 1]":                      "listed twice",
		cut + "between = [1, 50]":                     "between: 50",
		cut + "between = [1, 2]\nshare = 0.5":         "selects a link",
		"[[fault]]\nkind = 'crash'\nbetween = [1, 2]": "between: want it only",
		"[[load.extra]]":                              "load.extra without load.tx_rate",
		extra + "name = 'main'":                       "another load has this name",
		extra + "name = 'x'":                          "load.extra[0].tx_rate 0",
		named + "tx_size = '1B'":                      "load.extra[0].tx_size",
		named + "tx_peers = [50]":                     "load.extra[0].tx_peers",
		named + "at = '1h'":                           "load.extra[0].at",
		named + "for = '1h'":                          "load.extra[0].for",
		named + "for = '1ms'":                         "gives no transaction",

		"region = [{name = 'a', peers = [1]}, {name = 'b', peers = [1]}]": `is in region "a" too`,
	} {
		if _, err := Parse("test", []byte(text)); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%q: error %v, want %q", text, err, says)
		}
	}
}

func TestRegionKeepsItsListedPeers(t *testing.T) {
	s := Defaults()
	s.Orderers = 4
	s.Regions = []Region{{Name: "far", Peers: []int{2}}, {Name: "near", Weight: 1, Orderer: true}}
	p, err := s.Plan()
	if err != nil {
		t.Fatal(err)
	}
	for i, peer := range p.PeerPlans {
		if isFar := peer.Region == 0; isFar != (i == 2) {
			t.Errorf("peer %d is in region %d", i, peer.Region)
		}
	}
}
