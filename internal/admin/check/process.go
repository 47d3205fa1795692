package check

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"

	"grapevine/internal/files/homefile"
	"grapevine/internal/machine/memory"
	"grapevine/mempool"
)

// The limits below which a process gets a warning. They are guesses at what a small network needs.
const (
	minDescriptors = 1024
	minCores       = 0.25
	minFileSize    = 4 << 30
	// nearlyAll is the share of a limit from which on it counts as reached.
	nearlyAll = 0.9
)

// process is what Linux knows about the running peer. Limits that are not set are very large.
type process struct {
	id          int
	isSuspended bool

	descriptors, maxDescriptors float64
	memory, maxMemory           float64 // in bytes
	maxFileSize                 float64
	maxCores                    float64

	poolTxs, poolBytes int // its settings
}

// checkProcess examines the process that runs a home's peer.
func checkProcess(peer Peer, s state) (lines Lines) {
	if s.isStopped {
		return nil
	}
	p, err := findProcess(peer.Dir)
	if err != nil {
		lines.add(Skip, "process", "its state and limits", err.Error(), "")
		return lines
	}

	p.poolTxs, p.poolBytes = peer.PoolMaxTxs, peer.PoolMaxBytes
	if known := s.status.GetMemoryLimitBytes(); known > 0 { // it may be that of a parent group
		p.maxMemory = min(p.maxMemory, float64(known))
	}
	return p.judge()
}

// findProcess returns the process that has a home's journal open. The ledger would not do, since somebody may have
// deleted it, and other commands open it too.
func findProcess(dir string) (process, error) {
	journal, err := filepath.Abs(filepath.Join(dir, homefile.Journal))
	if err == nil {
		journal, err = filepath.EvalSymlinks(journal)
	}
	if err != nil {
		return process{}, err
	}

	isInJournal := func(file string) bool { return filepath.Dir(file) == journal }
	all, _ := procfs.AllProcs() // only Linux has them
	for _, p := range all {
		if files, _ := p.FileDescriptorTargets(); slices.ContainsFunc(files, isInJournal) {
			return readProcess(p, len(files))
		}
	}
	return process{}, fmt.Errorf("this user sees no process that has %s open", journal)
}

func readProcess(p procfs.Proc, descriptors int) (process, error) {
	stat, err := p.Stat()
	if err != nil {
		return process{}, err
	}
	limits, err := p.Limits()
	if err != nil {
		return process{}, err
	}

	found := process{
		id:             p.PID,
		isSuspended:    strings.EqualFold(stat.State, "T"),
		descriptors:    float64(descriptors),
		maxDescriptors: float64(limits.OpenFiles),
		memory:         float64(stat.ResidentMemory()),
		maxMemory:      math.Inf(1),
		maxFileSize:    float64(limits.FileSize),
		maxCores:       math.Inf(1),
	}
	if status, err := p.NewStatus(); err == nil { // without the ledger's mapped files, which the system can evict
		found.memory = float64(status.RssAnon)
	}
	groups, _ := p.Cgroups() // a system may have none
	for _, g := range groups {
		found.applyControlGroup(filepath.Join("/sys/fs/cgroup", strings.Join(g.Controllers, ","), g.Path))
	}
	return found, nil
}

// applyControlGroup adds the limits that systemd or a container's runtime has set, in either version of cgroups.
func (p *process) applyControlGroup(dir string) {
	read := func(name string) string {
		text, _ := os.ReadFile(filepath.Join(dir, name)) // each group has only some of the files
		return strings.TrimSpace(string(text))
	}

	for _, name := range []string{"memory.max", "memory.high", "memory.limit_in_bytes"} {
		if bytes, err := strconv.ParseFloat(read(name), 64); err == nil {
			p.maxMemory = min(p.maxMemory, bytes)
		}
	}
	for _, text := range []string{read("cpu.max"), read("cpu.cfs_quota_us") + " " + read("cpu.cfs_period_us")} {
		var quota, period float64
		if _, err := fmt.Sscan(text, &quota, &period); err == nil && quota > 0 {
			p.maxCores = min(p.maxCores, quota/period)
		}
	}
	if read("cgroup.freeze") == "1" || read("freezer.state") == "FROZEN" {
		p.isSuspended = true
	}
}

func (p process) judge() (lines Lines) {
	const topic, mebibyte = "process", 1 << 20
	tried := fmt.Sprintf("the state and limits of process %d", p.id)
	descriptors := fmt.Sprintf("%.0f of %.0f file descriptors", p.descriptors, p.maxDescriptors)

	if p.isSuspended {
		lines.add(Fail, topic, tried, "it is suspended", fmt.Sprintf("run kill -CONT %d, or unpause its container", p.id))
	}

	const raiseDescriptors = "raise LimitNOFILE in its unit, or ulimit -n"
	switch {
	case p.descriptors >= nearlyAll*p.maxDescriptors:
		lines.add(Fail, topic, tried, "it has used up "+descriptors, raiseDescriptors+"; ss -tnp shows who has its connections")
	case p.maxDescriptors < minDescriptors:
		lines.add(Warn, topic, tried, "its limit is low: "+descriptors, raiseDescriptors)
	}

	used := fmt.Sprintf("%.0f MiB", p.memory/mebibyte)
	if limit := p.memoryLimit(); limit > 0 {
		used = fmt.Sprintf("%.0f of %v", p.memory/mebibyte, limit)
	}
	if p.memory >= nearlyAll*p.maxMemory {
		lines.add(Warn, topic, tried, "it is short of memory: "+used, "raise MemoryMax in its unit, or its container's limit")
	}
	set := memory.Pool{Txs: p.poolTxs, Bytes: p.poolBytes}
	for _, d := range p.memoryLimit().Doubts(set, memory.Pool{Txs: mempool.DefaultMaxTxs, Bytes: mempool.DefaultMaxBytes}) {
		lines.add(Warn, topic, tried, d.Why, d.Remedy)
	}

	if p.maxCores < minCores {
		lines.add(Warn, topic, tried, fmt.Sprintf("it may use only %.0f %% of a processor", 100*p.maxCores),
			"raise CPUQuota in its unit, or its container's limit")
	}
	if p.maxFileSize < minFileSize {
		lines.add(Warn, topic, tried, fmt.Sprintf("its files may have only %.0f MiB", p.maxFileSize/mebibyte),
			"remove LimitFSIZE from its unit, or ulimit -f")
	}

	if len(lines) == 0 {
		lines.pass(topic, tried, used+" of memory, "+descriptors)
	}
	return lines
}

// memoryLimit returns zero if there is no limit, for which version 1 of cgroups has a number near the largest.
func (p process) memoryLimit() memory.Limit {
	if p.maxMemory > math.MaxInt64/2 {
		return 0
	}
	return memory.Limit(p.maxMemory)
}
