package main

import (
	"fmt"
	"time"

	"grapevine/api/apipb"
	"grapevine/cmd/internal/cli"
	"grapevine/testnet/report"
)

// snapshotRows returns the rows of peer status for the application's snapshots, if the node reports on them.
func snapshotRows(s *apipb.AppSnapshots) [][2]string {
	if s == nil {
		return nil
	}

	summary := "off"
	if s.Interval > 0 {
		summary = "every " + cli.FormatDuration(time.Duration(s.Interval))
		if s.Height == 0 {
			summary += ", none certified yet"
		}
	}
	if s.Uncertified > 1 {
		summary += fmt.Sprintf("; the last %d periods have no certificate", s.Uncertified)
	}
	if s.Problem != "" {
		summary += "; " + s.Problem
	}
	rows := [][2]string{{"snapshots", shortLines(summary)}}

	if s.Height > 0 {
		text := fmt.Sprintf("height %d, %s\n\tmanifest %s", s.Height, report.Size(int(s.Bytes)), s.Manifest)
		rows = append(rows, [2]string{"  certified", text})
	}
	if s.CandidateHeight > 0 {
		rows = append(rows, [2]string{"  candidate", fmt.Sprintf("height %d\n\tmanifest %s", s.CandidateHeight, s.Candidate)})
	}
	for _, m := range s.Missing {
		rows = append(rows, [2]string{"  missing", shortLines(m.PeerId + ": " + m.Reason)})
	}
	return rows
}
