package appgenesis

import (
	"encoding/json"

	"grapevine/genesis"
)

// sdkState has the parts of a Cosmos SDK chain's app_state from which a network's rules follow.
type sdkState struct {
	Auth, Bank *struct{}
	FeeMarket  struct {
		Params struct {
			MaxGas Int `json:"max_block_utilization"`
		}
	}
}

// sdkState returns nil unless the file is of a Cosmos SDK chain.
func (f *File) sdkState() *sdkState {
	var s sdkState
	_ = json.Unmarshal(f.State, &s) // other applications may have any state, and modules any parameters
	if s.Auth == nil || s.Bank == nil {
		return nil
	}
	return &s
}

// maxGas returns the gas above which the chain fails the rest of a block, or 0. A fee market, as in Gaia, has a limit of
// its own.
func (s *sdkState) maxGas(p Params) uint64 {
	var least Int
	for _, limit := range []Int{p.Block.MaxGas, s.FeeMarket.Params.MaxGas} {
		if limit > 0 && (least == 0 || limit < least) {
			least = limit
		}
	}
	return uint64(least)
}

// defineSDK gives a new network the rules that a Cosmos SDK chain needs, if the file is of one.
func (f *File) defineSDK(g *genesis.Genesis) {
	s := f.sdkState()
	if s == nil {
		return
	}

	g.MaxBlockGas = s.maxGas(f.Params)
}
