package home

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/app"
	"grapevine/internal/app/results"
	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
)

// resultsPeer has 20 blocks, and the results of blocks 1, 2, 5 and 6. The gap between them ends a segment.
type resultsPeer struct {
	*snapshotPeer
	dir   string
	store *results.Store
}

func newResultsPeer(t *testing.T) *resultsPeer {
	p := &resultsPeer{snapshotPeer: newSnapshotPeer(t)}
	p.chain.base = 1
	p.dir = filepath.Join(p.cfg.Dir, homefile.Results)
	p.store = testkit.Must(results.Open(p.dir, p.cfg.Genesis.ID()))
	t.Cleanup(func() { p.store.Close() })
	p.execute("a", 1, 2, 5, 6)
	return p
}

func (p *resultsPeer) execute(hash string, heights ...uint64) {
	for _, height := range heights {
		b := testkit.Must(p.ledger.Block(height))
		must(p.t, p.store.Put(results.NewRecord(b, app.Outcome{Hash: []byte(hash)})))
	}
}

// update updates the backup, and checks its warning, or that there is none.
func (p *resultsPeer) update(warning string) {
	p.t.Helper()
	info, err := p.backUp()
	got := strings.Join(info.Warnings, "; ")
	if err != nil || !strings.Contains(got, warning) || warning == "" && got != "" {
		p.t.Fatalf("the backup warns %q, %v: want %q", got, err, warning)
	}
}

// wantRestored restores the backup, and checks the heights and hashes of its records, followed by its verdicts.
func (p *resultsPeer) wantRestored(want string) (home string) {
	t := p.t
	t.Helper()
	home = t.TempDir()
	testkit.Must(Restore(t.Context(), p.backup, home, RestoreOptions{}))

	var got []string
	dir := filepath.Join(home, homefile.Results)
	must(t, results.Verify(dir, p.cfg.Genesis.ID(), func(r *results.Record) { got = append(got, fmt.Sprintf("%d%s", r.Height, r.Hash)) }))
	for _, name := range names(t, dir) {
		if filepath.Ext(name) == "" {
			got = append(got, name)
		}
	}
	if strings.Join(got, " ") != want {
		t.Fatalf("the restored results are %v, want %s", got, want)
	}
	return home
}

func TestBackupHasTheResultsOfItsBlocks(t *testing.T) {
	p := newResultsPeer(t)
	testkit.Must(Backup(t.Context(), p.cfg, p.backup, BackupOptions{Chain: limitedChain{p.chain, 5}}))
	p.wantRestored("1a 2a 5a")

	must(t, p.store.Prune(5))
	p.update("")
	p.execute("a", 9)
	must(t, p.store.Prune(9))
	p.update("")
	saved := filepath.Join(p.backup, homefile.Results)
	before := tree(t, saved)

	must(t, os.Remove(filepath.Join(p.backup, homefile.BackupTar)))
	p.update("home.tar is written again")
	p.wantRestored("1a 2a 5a 6a 9a")
	if after := tree(t, saved); after != before || len(names(t, saved)) != 3 {
		t.Errorf("the backup had\n%sand has\n%swant the same three segments", before, after)
	}
}

func TestWrongResultsAreRestoredOnlyWithTheirVerdicts(t *testing.T) {
	p := newResultsPeer(t)
	for _, name := range homefile.Verdicts {
		must(t, os.WriteFile(filepath.Join(p.dir, name), []byte("2\n"), 0o644))
	}
	p.update("")
	p.wantRestored("1a 2a 5a 6a contradicted disputed diverged refused")

	p.execute("b", 2, 5, 6)
	must(t, p.store.Prune(5))
	for _, name := range homefile.Verdicts {
		must(t, os.Remove(filepath.Join(p.dir, name)))
	}
	p.update("has begun anew")
	p.update("")
	p.wantRestored("5b 6b")

	var kept string
	must(t, results.Verify(filepath.Join(p.backup, "results.old-1"), p.cfg.Genesis.ID(), func(r *results.Record) { kept += string(r.Hash) }))
	if kept != "aaaa" {
		t.Errorf("the results that are set aside have the hashes %q", kept)
	}
}

func TestDamagedResultsNeverReplaceGoodOnes(t *testing.T) {
	p := newResultsPeer(t)
	p.update("")

	saved := filepath.Join(p.backup, homefile.Results, resultsNames(p.backup)[0])
	shorten := func(path string) error { return os.Truncate(path, 60) }
	for _, damage := range []func(string) error{shorten, os.Remove} {
		must(t, damage(saved))
		_, _, err := VerifyBackup(t.Context(), p.backup, nil, nil)
		wantError(t, err, ErrInvalid, saved)
		_, err = Restore(t.Context(), p.backup, t.TempDir(), RestoreOptions{})
		wantError(t, err, ErrInvalid, saved)
		p.update("written again")
	}

	own := filepath.Join(p.dir, "00000000000000000001.results")
	must(t, shorten(own))
	_, err := p.backUp()
	wantError(t, err, ErrInvalid, own, "All else is saved")
	must(t, os.RemoveAll(p.dir))
	p.update("keeps its last results")
	p.wantRestored("1a 2a 5a 6a")
}

func TestRestoreContinuesOnlyOverItsOwnResults(t *testing.T) {
	p := newResultsPeer(t)
	p.update("")
	home := p.wantRestored("1a 2a 5a 6a")
	repeat := func() error {
		must(t, os.Remove(filepath.Join(home, homefile.Key)))
		_, err := Restore(t.Context(), p.backup, home, RestoreOptions{})
		return err
	}
	must(t, repeat())

	p.execute("b", 6)
	p.update("")
	wantError(t, repeat(), ErrRefused, "5.results is not from this backup")
}
