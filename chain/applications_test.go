package chain

import (
	"testing"
	"time"

	"grapevine/block"
)

func TestMarkersOfOneOrdererNeedIdleBlocks(t *testing.T) {
	orderer := block.PublicKey{1}
	marker := func(sender block.PublicKey) *block.Tx {
		return block.TxFields{Kind: block.KindMarker, Sender: sender}.WithSignature(block.Signature{})
	}
	for _, r := range []Rules{{}, {IdleInterval: time.Second}, {HasAppGenesis: true}, {SkipByPrefix: true}} {
		r.Orderers = []block.PublicKey{orderer}
		want := r.IdleInterval > 0 || r.HasAppGenesis
		if err := r.CheckSender(marker(orderer)); (err == nil) != want || r.CheckSender(marker(block.PublicKey{2})) == nil {
			t.Errorf("%+v: the orderer's marker gives %v, or a stranger's is valid", r, err)
		}
	}
}

func TestValuesOfTheRulesForApplications(t *testing.T) {
	for step, valid := range map[Step]bool{
		{Action: SetIdleInterval}: true, {Action: SetIdleInterval, Value: 99}: false, {Action: SetIdleInterval, Value: 100}: true,
		{Action: SetIdleInterval, Value: 86_400_000}: true, {Action: SetIdleInterval, Value: 86_400_001}: false,
		{Action: SetSkipping}: false, {Action: SetSkipping, Value: SkipByPrefix}: true, {Action: SetSkipping, Value: 3}: false,
		{Action: SetSkipping, Value: SkipNothing}: true, {Action: SetMinBlockInterval}: true,
		{Action: SetMinBlockInterval, Value: 10_000}: true, {Action: SetMinBlockInterval, Value: 10_001}: false,
		{Action: SetMaxBlockGas}: true, {Action: SetMaxBlockGas, Value: 1<<63 - 1}: true, {Action: SetMaxBlockGas, Value: 1 << 63}: false,
	} {
		c, err := DecodeChange((&Change{Steps: []Step{step}}).Bytes())
		if err == nil {
			err = new(Rules).apply(&c.Steps[0])
		}
		if (err == nil) != valid {
			t.Errorf("%v: %v", step, err)
		}
	}
}
