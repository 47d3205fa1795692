package appgenesis

import (
	"encoding/json"
	"strings"
	"time"
)

// sdkState has the parts of a Cosmos SDK chain's app_state from which a network's rules follow.
type sdkState struct {
	Auth, Bank *struct{}
	Mint       struct {
		Params struct {
			BlocksPerYear Int    `json:"blocks_per_year"`
			MaxInflation  string `json:"inflation_max"`
		}
	}
	FeeMarket struct {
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

// mintInterval returns the interval of blocks at which the chain mints what it has planned, or 0 if it does not mint for
// each block.
func (s *sdkState) mintInterval() time.Duration {
	const year = 8766 * time.Hour // as the SDK counts it
	p := s.Mint.Params
	hasNoInflation := p.MaxInflation != "" && strings.Trim(p.MaxInflation, "0.") == ""
	if p.BlocksPerYear <= 0 || hasNoInflation {
		return 0
	}
	return (year / time.Duration(p.BlocksPerYear)).Round(time.Millisecond)
}
