package appgenesis

import (
	"testing"
	"time"

	"grapevine/chain"
	"grapevine/genesis"
)

const sdkModules = `"auth": {}, "bank": {}`

func fileWith(modules string, maxGas Int) *File {
	f := &File{State: []byte("{" + modules + "}")}
	f.Params.Block.MaxGas = maxGas
	return f
}

func defined(t *testing.T, f *File, g genesis.Genesis) genesis.Genesis {
	t.Helper()
	if err := f.Define(&g, time.Now()); err != nil {
		t.Fatal(err)
	}
	return g
}

func TestNewNetworkGetsTheLeastGasLimitOfAnSDKChain(t *testing.T) {
	const feeMarket = sdkModules + `, "feemarket": {"params": {"max_block_utilization": "30"}}`
	for _, c := range []struct {
		modules string
		maxGas  Int
		want    uint64
	}{
		{sdkModules, -1, 0}, {sdkModules, 50, 50},
		{feeMarket, -1, 30}, {feeMarket, 50, 30}, {feeMarket, 20, 20},
		{`"other": {}`, 50, 0},
	} {
		g := defined(t, fileWith(c.modules, c.maxGas), genesis.Genesis{})
		if g.MaxBlockGas != c.want {
			t.Errorf("%s with max_gas %d: max_block_gas is %d, want %d", c.modules, c.maxGas, g.MaxBlockGas, c.want)
		}
	}
}

func TestSDKChainHasRoomForContractsUnlessItsFounderChoosesOtherwise(t *testing.T) {
	for given, want := range map[genesis.Limits]int{{}: 1 << 20, {MaxTxBytes: 500}: 500, {MaxBodyBytes: 200_000}: 200_000} {
		g := defined(t, fileWith(sdkModules, -1), genesis.Genesis{Limits: given})
		if g.Limits.MaxTxBytes != want {
			t.Errorf("with %+v max_tx_bytes is %d, want %d", given, g.Limits.MaxTxBytes, want)
		}
	}
}

func TestUnmetNeedsAreNamed(t *testing.T) {
	minting := func(params string) *File { return fileWith(sdkModules+`, "mint": {"params": {`+params+`}}`, 70) }
	usual := minting(`"blocks_per_year": "6311520", "inflation_max": "0.200"`)
	withoutInterval := chain.Rules{SkipNothing: true, MaxBlockGas: 90}
	for i, c := range []struct {
		file  *File
		rules chain.Rules
		want  string
	}{
		{nil, chain.Rules{}, "skipping=prefix "},
		{nil, chain.Rules{SkipByPrefix: true}, ""},
		{nil, chain.Rules{SkipNothing: true}, ""},
		{usual, chain.Rules{SkipByPrefix: true}, "skipping=none max_block_gas=70 min_block_interval=5s "},
		{usual, chain.Rules{SkipNothing: true, MaxBlockGas: 90, MinBlockInterval: time.Second}, ""},
		{minting(`"blocks_per_year": "31557600"`), withoutInterval, "min_block_interval=1s "},
		{minting(`"blocks_per_year": "1"`), withoutInterval, "min_block_interval=5s "},
		{minting(`"blocks_per_year": "6311520", "inflation_max": "0.000"`), withoutInterval, ""},
		{minting(`"epoch_identifier": "day"`), withoutInterval, ""},
	} {
		got := ""
		for _, need := range c.file.Needs().Unmet(&c.rules) {
			got += need.Rule + "=" + need.Value + " "
		}
		if got != c.want {
			t.Errorf("case %d lacks %q, want %q", i, got, c.want)
		}
	}
}
