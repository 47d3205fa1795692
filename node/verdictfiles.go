package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"grapevine/durable"
	"grapevine/internal/app/divergence"
	"grapevine/internal/files/diskwatch"
	"grapevine/internal/files/homefile"
)

// The results directory has findingFile while the application counts as diverged.
const (
	findingFile   = homefile.Diverged
	findingFormat = "%d %d %d\n"
)

// restoreVerdict applies the stored verdicts, so that a node that had diverged serves nothing after a restart: the others' hashes may never arrive.
func (c *stateComparison) restoreVerdict() error {
	if c.dir == "" {
		return nil
	}
	f, findingErr := readFinding(c.dir)
	objections, objectionsErr := readObjections(c.dir)
	c.applyVerdict(divergence.Verdict{Diverged: f.First > 0, First: f.First, Finding: f, Objections: objections})
	return errors.Join(findingErr, objectionsErr)
}

// readFinding returns the stored finding, or zero if there is none.
func readFinding(dir string) (f divergence.Finding, _ error) {
	path := filepath.Join(dir, findingFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	if err != nil {
		return f, err
	}
	if _, err := fmt.Sscanf(string(text), findingFormat, &f.First, &f.Differing, &f.Members); err != nil || f.First == 0 {
		return divergence.Finding{}, fmt.Errorf("%s is damaged: it records that the application has diverged: run peer reset verdict, and start the peer while the other members run, so that it compares the states again", path)
	}
	return f, nil
}

// writeFinding stores a finding, or removes the stored one if f is zero.
func writeFinding(dir string, f divergence.Finding) error {
	path := filepath.Join(dir, findingFile)
	if f != (divergence.Finding{}) {
		return durable.Replace(path, fmt.Appendf(nil, findingFormat, f.First, f.Differing, f.Members), 0o644)
	}
	return removeVerdictFile(path)
}

func removeVerdictFile(path string) error {
	if err := diskwatch.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.SyncDir(filepath.Dir(path))
}

// writeVerdict stores those parts of a verdict that differ from the stored one.
func writeVerdict(dir string, stored, v divergence.Verdict) error {
	if v.Finding != stored.Finding {
		if err := writeFinding(dir, v.Finding); err != nil {
			return err
		}
	}
	if maps.Equal(v.Objections, stored.Objections) {
		return nil
	}
	return writeObjections(dir, v.Objections)
}

// readObjections returns the stored objections, if there are any.
func readObjections(dir string) (o divergence.Objections, _ error) {
	path := filepath.Join(dir, homefile.Disputed)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	if json.Unmarshal(text, &o) != nil {
		return nil, fmt.Errorf("%s is damaged: it lists the members that have another state: "+
			"run peer reset verdict, and start the peer while they run", path)
	}
	return o, nil
}

// writeObjections stores objections, or removes the file if there are none.
func writeObjections(dir string, o divergence.Objections) error {
	path := filepath.Join(dir, homefile.Disputed)
	if len(o) == 0 {
		return removeVerdictFile(path)
	}
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return durable.Replace(path, text, 0o644)
}
