package memory

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"
)

// files maps paths to contents.
type files map[string]string

func (f files) with(more files) files {
	all := maps.Clone(f)
	maps.Copy(all, more)
	return all
}

// limit writes the files below a new root directory, and reads the limit there.
func (f files) limit(t *testing.T) (Limit, error) {
	root := t.TempDir()
	for name, content := range f {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	proc := filepath.Join(root, "proc/self")
	return view{root: root, proc: proc}.limit(filepath.Join(proc, "cgroup"))
}

func mebibytes(n int64) string { return fmt.Sprint(n << 20) }

func machine(mebibytes int) files {
	return files{"proc/meminfo": fmt.Sprintf("MemTotal:  %d kB\nMemFree:  1000 kB", mebibytes<<10)}
}

var (
	version2 = machine(16384).with(files{
		"proc/self/cgroup":          "0::/slice/peer",
		"proc/self/mountinfo":       "22 1 8:1 / / rw - ext4 /dev/sda1 rw\n36 27 0:32 / /cg rw shared:9 - cgroup2 cgroup2 rw",
		"cg/slice/peer/memory.max":  "max",
		"cg/slice/peer/memory.high": "max",
	})
	// version1 is a container whose mount begins at its own group, on a system that has both versions.
	version1 = machine(16384).with(files{
		"proc/self/cgroup":         "5:cpu:/other\n4:memory:/docker/a b\n0::/",
		"proc/self/mountinfo":      `36 32 0:33 /docker/a\040b /cg ro - cgroup cgroup rw,memory` + "\n42 32 0:39 / /unified rw - cgroup2 cgroup2 rw",
		"cg/memory.limit_in_bytes": "9223372036854771712",
		"cg/memory.stat":           "cache 4096\nhierarchical_memory_limit 9223372036854771712",
	})
)

func TestLimitIsTheLeastOfGroupAndMachine(t *testing.T) {
	const hard, soft = "cg/slice/peer/memory.max", "cg/slice/peer/memory.high"
	for name, c := range map[string]struct {
		files files
		want  Limit // in MiB
	}{
		"no limit":                     {version2, 0},
		"no cgroup":                    {version2.with(files{"proc/self/cgroup": ""}), 0},
		"memory.max":                   {version2.with(files{hard: mebibytes(384), soft: mebibytes(512)}), 384},
		"memory.high":                  {version2.with(files{hard: mebibytes(512), soft: mebibytes(384)}), 384},
		"an ancestor":                  {version2.with(files{hard: mebibytes(512), "cg/slice/memory.high": mebibytes(300)}), 300},
		"a cgroup namespace":           {version2.with(files{"proc/self/cgroup": "0::/", "cg/memory.max": mebibytes(300)}), 300},
		"a small machine":              {version2.with(machine(470)).with(files{hard: mebibytes(512)}), 470},
		"a group on a small machine":   {version2.with(machine(470)).with(files{hard: mebibytes(256)}), 256},
		"a machine sold as 1 GiB":      {version2.with(machine(848)), 0},
		"a group above a large memory": {version2.with(machine(2048)).with(files{hard: mebibytes(4096)}), 4096},
		"version 1 without a limit":    {version1, 0},
		"version 1":                    {version1.with(files{"cg/memory.limit_in_bytes": mebibytes(384)}), 384},
		"an ancestor in version 1":     {version1.with(files{"cg/memory.stat": "cache 1\nhierarchical_memory_limit " + mebibytes(300)}), 300},
	} {
		if got, err := c.files.limit(t); got != c.want<<20 || err != nil {
			t.Errorf("%s: got %v and the error %v, want %d MiB", name, got, err, c.want)
		}
	}
}

func TestUnreadableLimitLeavesTheOthers(t *testing.T) {
	for name, fault := range map[string]files{
		"no number":                 {"cg/slice/peer/memory.max": "much"},
		"no mount":                  {"proc/self/mountinfo": ""},
		"a hidden mount":            {"proc/self/cgroup": "0::/absent"},
		"a mount of another group":  {"proc/self/mountinfo": "36 27 0:32 /sli /cg rw - cgroup2 cgroup2 rw"},
		"a group outside the mount": {"proc/self/cgroup": "0::/../cg"},
	} {
		if got, err := version2.with(machine(470)).with(fault).limit(t); got != 470<<20 || err == nil {
			t.Errorf("%s: got %v and the error %v, want 470 MiB and an error", name, got, err)
		}
	}
}
