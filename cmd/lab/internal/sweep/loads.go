package sweep

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"grapevine/internal/text/amount"
	"grapevine/testnet/scenario"
)

// DefaultLoads are close together where GossipSub saturates, and go beyond what any protocol can carry.
const DefaultLoads = "2%,5%,10%,15%,20%,30%,40%,50%,60%,70%,80%,90%,100%,120%"

// maxPercent bounds a load, as a share of the link. Ten times the link is overload enough.
const maxPercent = 1000

// ParseLoads reads a list of rates and of percentages of a link's rate. It returns distinct rates, ascending.
// Without a list it reads the defaults, which are separated by commas.
func ParseLoads(list []string, defaults string, link scenario.Rate) ([]scenario.Rate, error) {
	if len(list) == 0 {
		list = strings.Split(defaults, ",")
	}

	var loads []scenario.Rate
	for _, text := range list {
		load, ok := parseLoad(text, link)
		if !ok || load <= 0 {
			return nil, fmt.Errorf("%q: want a share of the link such as 25%%, up to %d%%, or a rate such as 10mbit", text, maxPercent)
		}
		loads = append(loads, load)
	}
	slices.Sort(loads)
	return slices.Compact(loads), nil
}

func parseLoad(text string, link scenario.Rate) (load scenario.Rate, ok bool) {
	if !strings.HasSuffix(text, "%") {
		err := load.Set(text)
		return load, err == nil
	}
	share, err := amount.ParseShareUpTo(text, maxPercent/100)
	return scenario.Rate(math.Round(float64(link) * share)), err == nil
}

// UseTransactions makes a scenario one of users' transactions, and removes its bounds, which hold for one load only.
func UseTransactions(s *scenario.Scenario) {
	s.Checks = scenario.Checks{Reach: s.Checks.Reach}
	s.Load.TxRate = 1 // until Plan sets it

	// Only planned blocks have these.
	s.Load.Warm = nil
	s.Load.Young = 0
	for i := range s.Classes {
		s.Classes[i].Warm = nil
	}
}

// ForProtocol returns the scenario as a protocol can run it. The baselines carry transactions only in the packet world,
// and have one orderer.
func ForProtocol(s scenario.Scenario, protocol string) scenario.Scenario {
	if protocol != scenario.Grapevine {
		s.World = scenario.Packets
		s.Membership = scenario.Auto
		s.Orderers = 1
		s.Leaders = nil
	}
	return s
}

// Plan returns the plan of a scenario with another rate of its main load.
func Plan(s scenario.Scenario, load scenario.Rate) (*scenario.Plan, error) {
	s.Load.TxRate = float64(load) / float64(8*s.Load.TxSize)
	if s.TxLoads()[0].Count() == 0 {
		return nil, errors.New("it has no transaction: want a higher load, or a longer one")
	}
	return s.Plan()
}
