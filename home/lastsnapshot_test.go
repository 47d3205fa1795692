package home

import (
	"os"
	"path/filepath"
	"testing"

	"grapevine/internal/app/snapshots"
	"grapevine/internal/test/testkit"
)

func TestBackupKeepsItsSnapshotWhenADamagedOneIsDeletedAsAdvised(t *testing.T) {
	p := newSnapshotPeer(t)
	dir := p.take(10)
	testkit.Must(p.backUp())

	flipLastByte(t, filepath.Join(dir, "manifest"))
	_, err := p.backUp()
	wantError(t, err, ErrInvalid, "delete that snapshot's directory")
	must(t, os.RemoveAll(dir))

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
