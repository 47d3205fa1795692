package outcome

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"grapevine/testnet/scenario"
)

// rejoinedLag is the greatest lag of a peer that keeps up.
const rejoinedLag = 2 * time.Second

// Rejoin says how a peer fared that returned while the load went on. If a fault's end brings several peers back, it is the slowest.
//
// A peer's lag is for how long another ledger has had the first block that its own lacks. The peer has rejoined once its lag stays
// at most 2 s, until the load ends or the peer leaves again. All times are in milliseconds.
type Rejoin struct {
	Peer     int    `json:"peer"`
	Fault    string `json:"fault"`       // crash, cut or join
	At       Figure `json:"at_ms"`       // when the peer returned
	Observed Figure `json:"observed_ms"` // from then until the load ended, or the peer left again
	Rejoined bool   `json:"rejoined"`
	Took     Figure `json:"took_ms"` // from the return until it had rejoined; unknown if it has not
	Lag      Figure `json:"lag_ms"`  // at the end of the observed time
}

// String describes the result in a sentence.
func (r Rejoin) String() string {
	seconds := func(f Figure) string { return f.Show("%.1f s", 1e-3) }
	how := map[string]string{scenario.Crash: "restarted", scenario.Cut: "reconnected", scenario.Join: "new"}[r.Fault]
	who := fmt.Sprintf("peer %d, %s at %s,", r.Peer, how, seconds(r.At))
	if !r.Rejoined {
		return fmt.Sprintf("%s did not rejoin: %s behind after %s of load", who, seconds(r.Lag), seconds(r.Observed))
	}
	return fmt.Sprintf("%s rejoined after %s, and kept up for %s", who, seconds(r.Took), seconds(r.Observed-r.Took))
}

// stay is the time under load between a peer's return and its next absence.
type stay struct {
	Span
	peer int
	kind string // of the fault that has ended
}

// rejoins computes Row.Rejoins.
func (o *Outcome) rejoins() (list []Rejoin) {
	if len(o.Events) == 0 || len(o.Loads) == 0 || o.NoChain {
		return nil
	}
	first := o.firstDurable()

	for _, stays := range o.stays() {
		var peers []Rejoin
		for _, s := range stays {
			if s.From < s.To && !o.Peers[s.peer].Hostile {
				peers = append(peers, o.rejoin(s, first))
			}
		}
		if len(peers) > 0 {
			list = append(list, slices.MaxFunc(peers, bySlowness))
		}
	}
	return list
}

func bySlowness(a, b Rejoin) int {
	if a.Rejoined && b.Rejoined {
		return cmp.Compare(a.Took, b.Took)
	}
	return cmp.Compare(a.Lag, b.Lag)
}

// stays returns the stays that each of the plan's events begins. A peer that is both down and cut off returns when both have ended.
func (o *Outcome) stays() [][]*stay {
	loadEnd := min((o.Loads[0].At + o.Loads[0].For).D(), o.End)
	byEvent := make([][]*stay, len(o.Events))
	latest := map[int]*stay{} // by peer
	isDown, isCut := map[int]bool{}, map[int]bool{}

	for i, e := range o.Events {
		if leader, ok := o.Leaders[e.Fault]; ok {
			e.Peers = []int{leader}
		}
		for _, peer := range e.Peers {
			kind := scenario.Cut
			switch e.Kind {
			case scenario.Partition, scenario.Heal:
				isCut[peer] = e.Kind == scenario.Partition
			case scenario.Kill, scenario.Start:
				kind = scenario.Join
				if isDown[peer] {
					kind = scenario.Crash
				}
				isDown[peer] = e.Kind == scenario.Kill
			default:
				continue
			}

			if s := latest[peer]; s != nil {
				s.To = min(s.To, e.At)
			}
			if !isDown[peer] && !isCut[peer] {
				latest[peer] = &stay{Span{e.At, loadEnd}, peer, kind}
				byEvent[i] = append(byEvent[i], latest[peer])
			}
		}
	}
	return byEvent
}

// firstDurable returns when each block became durable at the first peer, by height from 1.
func (o *Outcome) firstDurable() (first []time.Duration) {
	for _, p := range o.Peers {
		for i, at := range p.Durable {
			if i == len(first) {
				first = append(first, at)
			}
			first[i] = min(first[i], at)
		}
	}
	return first
}

// rejoin measures one stay. First is the result of firstDurable.
func (o *Outcome) rejoin(s *stay, first []time.Duration) Rejoin {
	own := o.Peers[s.peer].Durable
	var took, lag time.Duration
	for i, elsewhere := range first {
		isMissing := i >= len(own) || own[i] > s.To
		if isMissing {
			lag = max(s.To-elsewhere, 0)
			break
		}
		if own[i]-elsewhere > rejoinedLag {
			took = max(own[i]-s.From, 0)
		}
	}

	ms := func(d time.Duration) Figure { return Figure(d.Milliseconds()) }
	r := Rejoin{Peer: s.peer, Fault: s.kind, At: ms(s.From), Observed: ms(s.To - s.From), Took: ms(took), Lag: ms(lag)}
	r.Rejoined = lag <= rejoinedLag
	if !r.Rejoined {
		r.Took = Figure(math.NaN())
	}
	return r
}

// writeRejoins writes a line for each Rejoin. The lines name no protocol, since only Grapevine's rows have rejoins.
func writeRejoins(b *strings.Builder, rows []Row) {
	for _, row := range rows {
		for _, r := range row.Rejoins {
			fmt.Fprintln(b, r)
		}
	}
}

// rejoinBound checks that all returning peers have rejoined in time.
func (j *judge) rejoinBound(rejoins []Rejoin) {
	bound := j.plan.Checks.Rejoin
	if bound == 0 {
		return
	}
	if len(rejoins) == 0 {
		j.breach("checks.rejoin %s: no peer returned under load: want a crash, cut or join that ends before the load", bound)
	}
	for _, r := range rejoins {
		if !r.Rejoined || r.Took > millis(bound) {
			j.breach("%v: want it to rejoin within %s", r, bound)
		}
	}
}
