package memory

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
)

// smallMachine is the most memory with which a machine counts as a limit. One that is sold with 1 GiB reports up to a fifth less,
// since its firmware and kernel keep a part.
const smallMachine = Ample * 3 / 4

// Own returns the limit of this process: the least of memory.max and memory.high of its cgroup and that group's ancestors, and of the
// memory of a small machine. With an error, the limit is the least of those that could be read. Only Linux has limits.
func Own() (Limit, error) {
	if runtime.GOOS != "linux" {
		return 0, nil
	}
	return view{root: "/", proc: "/proc/self"}.limit("/proc/self/cgroup")
}

// OfProcess is Own for another process. It also finds a limit that this process sees, and that a container hides from the other one.
func OfProcess(id int) (Limit, error) {
	proc := filepath.Join("/proc", strconv.Itoa(id))
	membership := filepath.Join(proc, "cgroup")

	inside, err := view{root: filepath.Join(proc, "root"), proc: proc}.limit(membership)
	outside, _ := view{root: "/", proc: "/proc/self"}.limit(membership) // this process may be in another container
	return inside.Lower(outside), err
}

// view is the file system as one process sees it.
type view struct {
	root string // its root directory
	proc string // its directory in /proc
}

// limit returns the limit of the process whose cgroups a file lists.
func (v view) limit(membership string) (Limit, error) {
	ofGroup, groupErr := v.groupLimit(membership)
	ofMachine, machineErr := v.machineLimit()
	return ofGroup.Lower(ofMachine), errors.Join(groupErr, machineErr)
}

// machineLimit returns the machine's memory if the machine is small, and otherwise zero.
func (v view) machineLimit() (Limit, error) {
	kibibytes, err := readNumber(filepath.Join(v.root, "proc/meminfo"), "MemTotal:")
	if total := kibibytes << 10; total <= smallMachine {
		return total, err
	}
	return 0, err
}

// groupLimit returns the least limit of a process's cgroup in all mounts that show it.
func (v view) groupLimit(membership string) (limit Limit, err error) {
	g, err := readGroup(membership)
	if err != nil || g.path == "" {
		return 0, err
	}
	mounts, err := os.ReadFile(filepath.Join(v.proc, "mountinfo"))
	if err != nil {
		return 0, err
	}

	isMounted := false
	for line := range strings.Lines(string(mounts)) {
		mountPoint, below, shows := g.placeIn(line)
		if !shows {
			continue
		}
		top := filepath.Join(v.root, mountPoint)
		if _, err := os.Stat(filepath.Join(top, below)); err != nil { // a later mount hides this one
			continue
		}

		found, readErr := g.limitIn(top, below)
		limit, err, isMounted = limit.Lower(found), errors.Join(err, readErr), true
	}
	if !isMounted {
		return 0, fmt.Errorf("the cgroup %s is not mounted", g.path)
	}
	return limit, err
}

// group is the cgroup that controls a process's memory.
type group struct {
	path       string // "": there is none
	isVersion1 bool
}

// readGroup reads a file such as /proc/self/cgroup. On a system with both versions of cgroups, a controller belongs to version 1 if it is listed there.
func readGroup(membership string) (g group, err error) {
	text, err := os.ReadFile(membership)
	for line := range strings.SplitSeq(string(text), "\n") {
		hierarchy, rest, _ := strings.Cut(line, ":")
		controllers, path, _ := strings.Cut(rest, ":")
		if namesMemory(controllers) {
			return group{path: path, isVersion1: true}, nil
		}
		if hierarchy == "0" {
			g = group{path: path}
		}
	}
	return g, err
}

func namesMemory(list string) bool { return slices.Contains(strings.Split(list, ","), "memory") }

// mountEscapes decodes the paths in mountinfo.
var mountEscapes = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// placeIn returns the mount point in a line of mountinfo, and the group's directory below it, if that mount shows the group.
// The format is that of proc_pid_mountinfo(5).
func (g group) placeIn(line string) (mountPoint, below string, shows bool) {
	before, after, _ := strings.Cut(line, " - ")
	mount, fileSystem := strings.Fields(before), strings.Fields(after)
	if len(mount) < 5 || len(fileSystem) < 2 {
		return "", "", false
	}
	root, mountPoint := mountEscapes.Replace(mount[3]), mountEscapes.Replace(mount[4])
	kind, options := fileSystem[0], fileSystem[len(fileSystem)-1]

	hasController := kind == "cgroup2"
	if g.isVersion1 {
		hasController = kind == "cgroup" && namesMemory(options)
	}

	below, isBelow := strings.CutPrefix(g.path, strings.TrimSuffix(root, "/")+"/")
	if g.path == root {
		below, isBelow = ".", true
	}
	return mountPoint, filepath.Clean(below), hasController && isBelow && filepath.IsLocal(below)
}

// limitIn returns the least limit of the group and its ancestors, from the group's directory below the top of a mount.
func (g group) limitIn(top, below string) (limit Limit, err error) {
	add := func(dir, file, key string) {
		found, readErr := readNumber(filepath.Join(top, dir, file), key)
		limit, err = limit.Lower(found), errors.Join(err, readErr)
	}

	if g.isVersion1 {
		add(below, "memory.limit_in_bytes", "")
		add(below, "memory.stat", "hierarchical_memory_limit ")
		return limit, err
	}
	for dir := below; ; dir = filepath.Dir(dir) {
		add(dir, "memory.max", "")
		add(dir, "memory.high", "")
		if dir == "." {
			return limit, err
		}
	}
}

// readNumber returns the number after a key at the start of a line. It returns zero if the file or the key is missing, or there is no limit.
func readNumber(path, key string) (Limit, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}

	_, rest, _ := strings.Cut("\n"+string(text), "\n"+key)
	words := strings.Fields(rest)
	if err != nil || len(words) == 0 || words[0] == "max" {
		return 0, err
	}
	number, err := strconv.ParseUint(words[0], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s: %w", path, err)
	}

	// In place of "max", version 1 has the largest number of pages that the kernel can count, with 64 bits or with 32.
	isUnlimited := number > math.MaxInt64/2 || number == math.MaxInt32*uint64(os.Getpagesize())
	if isUnlimited {
		return 0, nil
	}
	return Limit(number), nil
}
