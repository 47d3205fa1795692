package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"grapevine/api/apipb"
	"grapevine/genesis"
	"grapevine/internal/app/statesync"
)

// snapshotStatus returns the API's status of a keeper, which may be nil.
func snapshotStatus(keeper *statesync.Keeper) *apipb.AppSnapshots {
	if keeper == nil {
		return &apipb.AppSnapshots{}
	}

	s := keeper.Status()
	status := &apipb.AppSnapshots{
		Interval: int64(s.Interval), Height: s.Height, Bytes: s.Bytes,
		CandidateHeight: s.CandidateHeight, Uncertified: uint32(s.Uncertified),
	}
	if s.Height > 0 {
		status.Manifest = s.Manifest.String()
	}
	if s.CandidateHeight > 0 {
		status.Candidate = s.Candidate.String()
	}
	for _, m := range s.Missing {
		status.Missing = append(status.Missing, &apipb.MissingSigner{PeerId: genesis.PeerID(m.Orderer), Reason: m.Reason})
	}
	if s.Problem != nil {
		status.Problem = s.Problem.Error()
	}
	return status
}

// snapshotMetrics returns the metrics of a node with an application.
func snapshotMetrics(n *Node) []prometheus.Collector {
	status := func() *apipb.AppSnapshots { return snapshotStatus(n.snapshots) }
	return []prometheus.Collector{
		gauge("grapevine_app_snapshot_bytes", "Size of the newest certified snapshot on this peer's disk.",
			func() float64 { return float64(status().Bytes) }),
		gauge("grapevine_app_snapshot_height", "Height of the newest certified snapshot on this peer's disk; 0 if there is none.",
			func() uint64 { return status().Height }),
		gauge("grapevine_app_snapshot_missing_orderers", "Orderers that have not signed the newest snapshot, while it lacks a certificate.",
			func() int { return len(status().Missing) }),
		gauge("grapevine_app_snapshot_uncertified_periods", "Periods whose snapshots were due since the last certified one.",
			func() int { return int(status().Uncertified) }),
	}
}
