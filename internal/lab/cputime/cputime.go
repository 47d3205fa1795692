// Package cputime measures the processor time of a benchmark's nodes, and of other programs.
//
// This package is for contributors.
package cputime

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
	"time"
)

// Usage is the processor time that was used until a moment, or between two moments. All times are 0 on systems without /proc.
type Usage struct {
	At    time.Duration // the moment, or the time between the moments
	Nodes time.Duration // by the network's nodes
	Self  time.Duration // by this process, which makes the load
	all   time.Duration // by all processes
}

// start is the moment from which Usage.At counts.
var start = time.Now()

// Now returns the processor time used until now. The nodes have the given process IDs.
func Now(pids []int) Usage {
	u := Usage{At: time.Since(start), Nodes: processorTime(pids), Self: processorTime([]int{os.Getpid()})}
	if stat, err := os.ReadFile("/proc/stat"); err == nil {
		u.all = allFromStat(string(stat))
	}
	return u
}

// Since returns the time used after an earlier moment.
func (u Usage) Since(before Usage) Usage {
	return Usage{u.At - before.At, u.Nodes - before.Nodes, u.Self - before.Self, u.all - before.all}
}

// Others returns the share of the processors that other programs used.
func (u Usage) Others() float64 {
	return max(0, float64(u.all-u.Nodes-u.Self)/float64(u.At)/float64(runtime.NumCPU()))
}

// hundredths returns the sum of times that Linux gives in hundredths of a second.
func hundredths(fields ...string) time.Duration {
	total := 0
	for _, f := range fields {
		n, _ := strconv.Atoi(f) // always a number
		total += n
	}
	return time.Duration(total) * 10 * time.Millisecond
}

// allFromStat returns the processor time of all processes from Linux's /proc/stat. Its first line has the word "cpu", and the times in
// user mode, in user mode with low priority, in the kernel, idle, waiting for disks, in interrupts, in soft interrupts, and
// taken by other virtual machines.
func allFromStat(stat string) time.Duration {
	line, _, _ := strings.Cut(stat, "\n")
	f := strings.Fields(line)
	if len(f) < 9 {
		return 0
	}
	return hundredths(f[1], f[2], f[3], f[6], f[7], f[8])
}

// processorTime returns the processor time that processes have used, or 0 on systems without /proc.
func processorTime(pids []int) time.Duration {
	var total time.Duration
	for _, pid := range pids {
		if stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)); err == nil {
			total += fromStat(string(stat))
		}
	}
	return total
}

// fromStat returns the processor time in Linux's /proc/PID/stat. The time in user mode and in the kernel are the 14th and the 15th
// field, in hundredths of a second. The second field is the name in parentheses, which may have any characters.
func fromStat(stat string) time.Duration {
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:]) // from the third field on
	if len(fields) < 13 {
		return 0
	}
	return hundredths(fields[11], fields[12])
}
