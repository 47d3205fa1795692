package home

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/app/snapshots"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
)

func TestBackupKeepsItsSnapshotWhenADamagedOneIsSetAsideAsAdvised(t *testing.T) {
	p := newSnapshotPeer(t)
	dir := p.take(10)
	testkit.Must(p.backUp())

	flipLastByte(t, filepath.Join(dir, "manifest"))
	_, err := p.backUp()
	wantError(t, err, ErrInvalid, "peer reset snapshots/NAME")
	must(t, os.Rename(dir, homefile.AsidePath(filepath.Split(dir))))

	if _, err := p.backUp(); len(snapshotNames(p.backup)) == 0 {
		t.Fatalf("the backup has deleted the only intact snapshot: %v", err)
	}
}

func TestBackupKeepsALostSnapshotUntilTheNextIsCertified(t *testing.T) {
	p := newSnapshotPeer(t)
	dir := filepath.Dir(p.take(10))
	testkit.Must(p.backUp())
	must(t, os.RemoveAll(dir))

	candidate := testkit.Must(testkit.Must(openSnapshots(p.cfg.Dir)).NewDraft(p.stateAt(20), nil))
	must(t, candidate.Append([]byte("state")))
	testkit.Must(candidate.Commit(snapshots.Signed{}))

	if _, err := p.backUp(); len(snapshotNames(p.backup)) == 0 {
		t.Fatalf("the backup has deleted the only certified snapshot: %v", err)
	}
}

func TestBackupTakesNoUntriedSnapshotAfterAFailedRestore(t *testing.T) {
	p := newSnapshotPeer(t)
	dir, name := filepath.Split(p.take(10))
	_, readable, _ := strings.Cut(name, "-")
	p.take(20)

	// The first backup takes the snapshot that has worked. The second keeps it, although none is known to work.
	for _, record := range []string{`{"height":20,"readable":"` + readable + `"}`, `{"height":20}`} {
		must(t, os.WriteFile(filepath.Join(dir, homefile.Unreadable), []byte(record), 0o644))
		warnings := strings.Join(testkit.Must(p.backUp()).Warnings, "; ")
		saved := strings.Join(snapshotNames(p.backup), " ")
		if saved != name || !strings.Contains(warnings, "a restore has failed") {
			t.Errorf("after %s, the backup has %q, and warns %q", record, saved, warnings)
		}
	}
}
