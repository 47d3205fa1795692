package appgenesis

import (
	"testing"
	"time"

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
