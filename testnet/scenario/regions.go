package scenario

import (
	"fmt"
	"maps"
	"slices"

	"grapevine/internal/text/suggest"
)

func (s Scenario) validateRegions(v *validation) {
	v.require(len(s.Regions) <= maxItems, "%d regions: want %d at most", len(s.Regions), maxItems)
	orderer, sum := "", 0.0
	regionOf := map[int]string{} // by peer, for regions that list their peers
	for i, r := range s.Regions {
		what := fmt.Sprintf("region[%d]", i)
		v.require(oneLine(r.Name), "%s.name %q: want a name, on one line", what, r.Name)
		v.require(s.region(r.Name) == i, "%s.name %q: another region has this name: want a unique one", what, r.Name)
		v.require(r.Weight >= 0 && r.Weight <= 1e12, "%s.weight %v: want 0 to 1e12", what, r.Weight)
		v.require(r.Weight > 0 || r.Orderer || r.Peers != nil, "%s (%s).weight 0: the region would have no peers: want a weight, or leave the region out", what, r.Name)
		v.require(!r.Orderer || orderer == "", "%s (%s).orderer: the orderer is in %q already: want one region", what, r.Name, orderer)
		if r.Orderer {
			orderer = r.Name
		}
		s.validatePeers(v, what+".peers", r.Peers)
		for _, p := range r.Peers {
			v.require(regionOf[p] == "", "%s.peers: peer %d is in region %q too: want one region per peer", what, p, regionOf[p])
			regionOf[p] = r.Name
		}
		sum += r.Weight
		s.validateLatencies(v, what, r)
	}
	v.require(len(s.Regions) == 0 || sum > 0, "all regions have weight 0: want one for the peers other than the orderer")
}

// validateLatencies checks that a region's latencies are to existing regions, and equal in both directions.
func (s Scenario) validateLatencies(v *validation, what string, r Region) {
	for _, to := range slices.Sorted(maps.Keys(r.Latency)) {
		latency := r.Latency[to]
		index := s.region(to)
		v.require(index >= 0, "%s.latency: there is no region %q: %s", what, to, suggest.DidYouMean(to, s.regionNames()))
		v.duration(latency, fmt.Sprintf("%s.latency to %q", what, to), maxDelay)
		if index >= 0 {
			back, ok := s.Regions[index].Latency[r.Name]
			v.require(!ok || back == latency, "region %q: latency %s to %q, but %s back: want the same, or leave one out", r.Name, latency, to, back)
		}
	}
}

// region returns the index of a region by name, or -1.
func (s Scenario) region(name string) int {
	return slices.IndexFunc(s.Regions, func(r Region) bool { return r.Name == name })
}
