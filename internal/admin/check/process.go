package check

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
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
	memory                      float64 // in bytes
	maxFileSize                 float64
	maxCores                    float64

	limit     memory.Limit // what the system allows it now
	followed  memory.Limit // what it has read at its start
	knowsBoth bool         // neither limit is unknown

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
	p.followed = memory.Limit(s.status.GetMemoryLimitBytes())
	p.limit, err = memory.OfProcess(p.id)
	isLimitKnown := err == nil || p.limit > 0
	p.knowsBoth = isLimitKnown && s.status != nil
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

// applyControlGroup adds the processor's limit and the suspension that systemd or a container's runtime has set, in either version of cgroups.
func (p *process) applyControlGroup(dir string) {
	read := func(name string) string {
		text, _ := os.ReadFile(filepath.Join(dir, name)) // each group has only some of the files
		return strings.TrimSpace(string(text))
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
	limit := p.limit.Lower(p.followed)
	if limit > 0 {
		used = fmt.Sprintf("%.0f of %v", p.memory/mebibyte, limit)
	}
	if limit > 0 && p.memory >= nearlyAll*float64(limit) {
		lines.add(Warn, topic, tried, "it is short of memory: "+used, memory.Raise)
	}
	for _, d := range p.memoryDoubts() {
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

// memoryDoubts returns the reasons why the peer's buffers do not fit its memory limit.
func (p process) memoryDoubts() []memory.Doubt {
	lower := p.limit.Lower(p.followed)
	set := memory.Pool{Txs: p.poolTxs, Bytes: p.poolBytes}
	doubts := lower.Doubts(set, memory.Pool{Txs: mempool.DefaultMaxTxs, Bytes: mempool.DefaultMaxBytes})

	hasOtherBuffers := p.knowsBoth && p.limit != p.followed && lower.IsSmall()
	if !hasOtherBuffers {
		return doubts
	}

	why := fmt.Sprintf("it follows %s, but has %s", describeLimit(p.followed), describeLimit(p.limit))
	remedy := "restart it, since it reads the limit only at its start"
	if lower == p.limit {
		remedy = "restart it while its pool is nearly empty, or " + memory.Raise
	}
	return append(doubts, memory.Doubt{Why: why, Remedy: remedy})
}

func describeLimit(l memory.Limit) string {
	if l == 0 {
		return "no memory limit"
	}
	return "a memory limit of " + l.String()
}
