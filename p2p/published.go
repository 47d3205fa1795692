package p2p

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"grapevine/internal/p2p/address"
)

// rankEvery is how long an order of the same addresses is kept. Routes rarely change, and there may be thousands.
const rankEvery = time.Minute

// thisMachine reads the interfaces and routes. Tests replace it.
var thisMachine = address.ThisMachine

// publication is the last choice of the addresses in the host's member record.
type publication struct {
	mu         sync.Mutex // guards all fields
	at         time.Time
	candidates []string
	published  []string
	omitted    []string
}

// machine describes the host's machine. A simulated host has none.
func (c *Config) machine() address.Machine {
	if c.ListenPacket != nil {
		return nil
	}
	return thisMachine(c.Bootstrap)
}

// published returns the addresses for the host's member record, best first. It logs those that do not fit.
func (h *Host) published() []string {
	candidates := addrTexts(h.addrs.advertise) // in the operator's order, whereas libp2p sorts by value
	isConfigured := len(candidates) > 0
	if !isConfigured {
		candidates = addrTexts(h.libp2p.Addrs())
	}

	p := &h.publication
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.Equal(candidates, p.candidates) && time.Since(p.at) < rankEvery {
		return slices.Clone(p.published)
	}

	var machine address.Machine
	if !isConfigured {
		machine = h.cfg.machine()
	}
	published, omitted := address.Fit(machine.Rank(candidates))
	switch {
	case len(omitted) == 0 || slices.Equal(omitted, p.omitted):
	case machine.AreBridges(omitted):
		h.log.Info("some addresses of container bridges are not published", "omitted", omitted)
	default:
		remedy := fmt.Sprintf("set advertise to at most %d addresses of up to %d bytes", address.MaxPublished, address.MaxLength)
		h.log.Warn("some addresses are not published", "omitted", omitted, "published", published, "remedy", remedy)
	}

	p.at, p.candidates = time.Now(), candidates
	p.published, p.omitted = published, omitted
	return slices.Clone(published)
}

// warnOfConflicts logs the settings about addresses that cannot work.
func (c *Config) warnOfConflicts() {
	settings := address.Settings{
		Listen: c.Listen, Advertise: c.Advertise, Bootstrap: c.Bootstrap,
		IsOrderer: c.Network.rules().IsOrderer(c.Key.Public()),
	}
	for _, conflict := range settings.Conflicts(c.machine()) {
		c.Logger.Warn("an address in the settings cannot work", "problem", conflict.Problem, "remedy", conflict.Remedy)
	}
}
