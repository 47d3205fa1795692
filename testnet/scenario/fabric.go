package scenario

import (
	"cmp"

	"grapevine/dissemination/fresh"
	"grapevine/testnet/baseline/fabric"
)

// FabricSettings are the settings of the protocol fabric. Fabric-enhanced keeps those of its paper.
type FabricSettings struct {
	Mode   string `toml:"mode,omitempty"`  // push-pull, push or pull; "" means push-pull. State transfer runs in every mode.
	Fanout int    `toml:"fanout,omitzero"` // Fabric's propagatePeerNum; 0 means its default, 3
}

// Protocol returns the configuration of the peers' cores.
func (s FabricSettings) Protocol() fabric.Config {
	cfg := fabric.Fabric()
	cfg.Fanout = cmp.Or(s.Fanout, cfg.Fanout)
	switch s.Mode {
	case "push":
		cfg.PullEvery = 0
	case "pull":
		cfg.Fanout = 0
	}
	cfg.ProducerFanout = cfg.Fanout
	return cfg
}

func (s FabricSettings) validate(v *validation) {
	if s.Mode != "" {
		v.oneOf(s.Mode, "fabric.mode", modes)
	}
	v.require(s.Fanout >= 0 && s.Fanout <= fresh.MaxFanout, "fabric.fanout %d: want 0 to %d", s.Fanout, fresh.MaxFanout)
}
