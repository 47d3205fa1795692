package check

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"time"

	"grapevine/api/apipb"
	"grapevine/internal/app/abci"
	"grapevine/internal/files/homefile"
	"grapevine/internal/home/appgenesis"
)

const (
	appTimeout = 10 * time.Second
	// maxLag is the number of blocks by which an application or an orderer may be behind: seconds at the highest rate.
	maxLag = 100
)

// checkApp examines the application. It connects only to that of a stopped peer, since some applications serve one
// client at a time.
func checkApp(ctx context.Context, p Peer, s state) (lines Lines) {
	const topic = "application"
	if _, err := appgenesis.Load(filepath.Join(p.Dir, homefile.AppGenesis), p.Genesis); err != nil {
		lines.add(Fail, topic, homefile.AppGenesis, err.Error(), "correct that before the next start")
	}
	if p.Gateway && (p.AppAddress == "" || p.API == "") {
		lines.add(Fail, topic, "the setting gateway", "it needs an application and the API", "set app and api, or unset it")
	}

	switch {
	case s.status.GetApp() != nil:
		lines.addAppStatus(p.AppAddress, s.status.App, s.height)
		lines.addSnapshots(s.status.App.Snapshots)
	case p.AppAddress == "" && homefile.Exists(p.Dir, homefile.ABCINotes):
		lines.add(Warn, topic, "the setting app", "it is empty, but this peer has had an application",
			"set app, unless the peer is to execute no more blocks")
	case p.AppAddress == "":
		lines.pass(topic, "the setting app", "none")
	case s.status != nil:
		lines.add(Warn, topic, p.AppAddress, "the peer runs without it", "restart the peer")
	case !s.isStopped:
		lines.add(Skip, topic, p.AppAddress, "the peer may be using it, and has given no status", "")
	default:
		lines.addAppInfo(ctx, p.AppAddress, s.height)
	}
	return lines
}

// addAppInfo asks an application for its state.
func (all *Lines) addAppInfo(ctx context.Context, addr string, height uint64) {
	ctx, cancel := context.WithTimeout(ctx, appTimeout)
	defer cancel()

	const topic = "application"
	tried := "ABCI Info at " + addr
	switch state, err := abci.Inspect(ctx, addr); {
	case err != nil:
		all.add(Fail, topic, tried, err.Error(), "start the application with ABCI's socket protocol, or correct the setting app")
	case state.Height > height:
		all.add(Warn, topic, tried, fmt.Sprintf("it is at height %d, and the ledger at %d", state.Height, height),
			"make sure that its state is of this chain, and that no other peer uses it")
	default:
		all.pass(topic, tried, fmt.Sprintf("height %d", state.Height))
	}
}

// addAppStatus passes on what a running peer knows about its application.
func (all *Lines) addAppStatus(addr string, app *apipb.AppStatus, height uint64) {
	const topic = "application"
	tried := "the peer's status of " + cmp.Or(addr, "it")
	const compare = "compare the version and the settings of the application with those at the other peers"
	switch {
	case app.DivergedAt > 0:
		all.add(Fail, topic, tried, fmt.Sprintf("its state differs from most peers' since height %d", app.DivergedAt), compare)
	case app.Problem != "":
		all.add(Fail, topic, tried, app.Problem, "see that the application runs at the address in the setting app, and read its log")
	case app.Uncertified != "":
		all.add(Warn, topic, tried, app.Uncertified, compare)
	case len(app.Differing) > 0:
		all.add(Warn, topic, tried, "these peers have another state or other results: "+join(app.Differing), compare)
	case app.Height+maxLag < height:
		all.add(Warn, topic, tried, fmt.Sprintf("it has executed %d of %d blocks", app.Height, height),
			"if the gap does not shrink, the application is too slow for the load")
	default:
		all.pass(topic, tried, fmt.Sprintf("height %d", app.Height))
	}
}

// addSnapshots reports whether a running peer's snapshots are certified. One period without a certificate is normal, while they are written.
func (all *Lines) addSnapshots(s *apipb.AppSnapshots) {
	const topic = "application"
	const tried = "its snapshots"
	switch {
	case s.GetUncertified() > 1:
		var missing []string
		for _, m := range s.Missing {
			missing = append(missing, m.PeerId+" ("+m.Reason+")")
		}
		cause := cmp.Or(s.Problem, join(missing), "the newest is not finished")
		all.add(Warn, topic, tried, fmt.Sprintf("the last %d periods have no certificate: %s", s.Uncertified, cause),
			fmt.Sprintf("correct that; the orderers need this release, the same application, and snapshot_interval = %q", time.Duration(s.Interval)))
	case s.GetHeight() > 0 && s.Problem != "":
		all.add(Warn, topic, tried, s.Problem, "correct that, or the ledger grows")
	case s.GetHeight() > 0:
		all.pass(topic, tried, fmt.Sprintf("height %d is certified", s.Height))
	}
}
