package main

import (
	"grapevine/block"
	"grapevine/genesis"
)

// newGenesis defines an open network, exactly as the command "peer init" does.
func newGenesis(administrator block.PublicKey, orderers ...block.PublicKey) (*genesis.Genesis, error) {
	var ids []string
	for _, key := range orderers {
		ids = append(ids, genesis.PeerID(key))
	}
	ordering := genesis.Ordering{Type: "solo", Orderer: ids[0]}
	if len(ids) > 1 {
		ordering = genesis.Ordering{Type: "bft", Orderers: genesis.NewPeerList(ids...)}
	}

	return genesis.New(genesis.Genesis{
		ChainID:   "example",
		Ordering:  ordering,
		Admission: genesis.Admission{Type: "open"},

		// Without erasure coding, large blocks spread several times more slowly. It cannot be added later.
		Coding: genesis.ReedSolomon,
		// Without administrators, the rules are fixed, and there can be only one orderer.
		Administrators: genesis.Administrators{Keys: []string{genesis.PeerID(administrator)}, Threshold: 1},
		// The default lifetime limits a steady load to four blocks a second.
		Limits: genesis.Limits{MaxLifetime: genesis.NewMaxLifetime},
	})
}
