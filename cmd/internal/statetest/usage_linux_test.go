package statetest

import (
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"grapevine/internal/test/testkit"
	"grapevine/testnet/local"
)

// maxGrowth bounds a resource's mean in the last third of a run, divided by that in the middle third. Linear growth from zero gives 1.67.
const maxGrowth = 1.15

var resources = [...]string{"MiB resident", "MiB heap goal", "goroutines", "descriptors", "MiB on disk"}

// usage has a peer's use of each of the resources.
type usage [len(resources)]float64

func (u usage) String() string {
	var parts []string
	for i, name := range resources {
		parts = append(parts, fmt.Sprintf("%.0f %s", u[i], name))
	}
	return strings.Join(parts, ", ")
}

func measureUsage(t *testing.T, p local.Peer) usage {
	response, err := http.Get("http://" + p.API + "/metrics")
	must(t, err)
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	must(t, err)

	metric := func(name string) float64 {
		match := regexp.MustCompile(`(?m)^` + name + ` (.*)$`).FindSubmatch(metrics)
		if match == nil {
			t.Fatalf("%s has no metric %s", p.Name(), name)
		}
		return testkit.Must(strconv.ParseFloat(string(match[1]), 64))
	}
	const mebibyte = 1 << 20
	return usage{
		metric("process_resident_memory_bytes") / mebibyte,
		metric("go_memstats_next_gc_bytes") / mebibyte, // follows the live heap, whenever the last collection was
		metric("go_goroutines"),
		metric("process_open_fds"),
		float64(allocatedBytes(p)) / mebibyte,
	}
}

// allocatedBytes returns the disk space of a peer's home, without the log that the testnet puts there.
func allocatedBytes(p local.Peer) int64 {
	total := int64(0)
	filepath.WalkDir(p.Home, func(path string, _ fs.DirEntry, _ error) error {
		var info syscall.Stat_t
		stillExists := syscall.Lstat(path, &info) == nil
		if stillExists && path != p.Log() {
			total += info.Blocks * 512
		}
		return nil
	})
	return total
}

func meanUsage(samples []usage) usage {
	var mean usage
	for _, sample := range samples {
		for i, value := range sample {
			mean[i] += value / float64(len(samples))
		}
	}
	return mean
}

// wantLevel checks that no resource keeps growing. In the first third of the samples, the caches and the ledger fill up.
func wantLevel(t *testing.T, peer string, samples []usage) {
	third := len(samples) / 3
	middle, last := meanUsage(samples[third:2*third]), meanUsage(samples[2*third:])
	t.Logf("%s in the middle third: %v", peer, middle)
	t.Logf("%s in the last third:   %v", peer, last)

	for i, name := range resources {
		if last[i] > maxGrowth*middle[i] {
			t.Errorf("%s has grown from %.0f to %.0f %s", peer, middle[i], last[i], name)
		}
	}
}
