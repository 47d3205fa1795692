package main

import (
	"strings"
	"time"

	"grapevine/api/apipb"
	"grapevine/internal/ordering/cutting"
	"grapevine/testnet/report"
)

// throughputRows returns the rows of peer status about what limits the throughput. Older nodes report none of it.
func throughputRows(s *apipb.GetStatusResponse) (rows [][2]string) {
	if s.Bottleneck != "" {
		rows = append(rows, [2]string{"bottleneck", strings.ReplaceAll(s.Bottleneck, "_", " ")})
	}
	if s.Bottleneck == cutting.PacketLoss {
		rows = append(rows, [2]string{"remedy", `unless the link is full, use TCP: keep only the /tcp/ addresses in every peer's setting "listen"`})
	}
	if s.BlockLimitBytes > 0 {
		rows = append(rows, [2]string{"next block", "at most " + report.Size(int(s.BlockLimitBytes))})
	}
	if timeout := time.Duration(s.Bft.GetRoundTimeout()); timeout > 0 {
		rows = append(rows, [2]string{"time-out", timeout.String() + " for a round"})
	}
	return rows
}
