package snapshots

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/internal/app/certificate"
	"grapevine/internal/test/testkit"
)

func emptyStore(t *testing.T) *Store {
	return testkit.Must(Open(filepath.Join(t.TempDir(), "snapshots"), nil))
}

func drafted(t *testing.T, store *Store, height uint64) *Draft {
	draft := testkit.Must(store.NewDraft(certificate.State{Height: height}, nil))
	testkit.NoError(t, errors.Join(draft.Append([]byte("one")), draft.Append([]byte("two"))))
	return draft
}

func committed(t *testing.T, store *Store, height uint64) *Snapshot {
	draft := drafted(t, store, height)
	defer draft.Discard()
	return testkit.Must(draft.Commit(Signed{}))
}

func reopened(s *Snapshot) *Snapshot { return testkit.Must(Open(s.store.dir, nil)).Find(s.Hash) }

func TestOnlyCommittedSnapshotsSurviveACrash(t *testing.T) {
	store := emptyStore(t)
	for _, height := range []uint64{9, 10, 9} {
		committed(t, store, height)
	}
	testkit.NoError(t, store.Remove(committed(t, store, 11)))
	drafted(t, store, 12)

	restarted := testkit.Must(Open(store.dir, nil))
	testkit.NoError(t, restarted.RemoveLeftovers())
	for _, all := range [][]*Snapshot{store.All(), restarted.All()} {
		if len(all) != 2 || all[0].Height() != 10 || all[1].Verify(t.Context()) != nil {
			t.Errorf("the store has %v: want the heights 10 and 9", all)
		}
	}
	if entries := testkit.Must(os.ReadDir(store.dir)); len(entries) != 2 {
		t.Errorf("the directory has %v", entries)
	}
}

func TestDownloadKeepsOnlyVerifiedChunks(t *testing.T) {
	s := testkit.Must(emptyStore(t).Add(committed(t, emptyStore(t), 5).Manifest, Signed{}))
	if err := s.PutChunk(0, []byte("two")); !errors.Is(err, ErrFalseChunk) {
		t.Errorf("a false chunk gives %v", err)
	}
	testkit.NoError(t, s.PutChunk(1, []byte("two")))

	s = reopened(s)
	if s.IsComplete() || !slices.Equal(s.Missing(), []int{0}) {
		t.Errorf("after a restart the chunks %v are missing", s.Missing())
	}
	testkit.NoError(t, errors.Join(s.PutChunk(0, []byte("one")), s.Verify(t.Context())))
}

func TestDamagedChunkCountsAsMissing(t *testing.T) {
	for _, content := range []string{"", "tw", "TWO"} {
		s := committed(t, emptyStore(t), 5)
		path := chunkPath(s.dir, 1)
		testkit.NoError(t, os.WriteFile(path, []byte(content), 0o644))

		data, err := s.ReadChunk(1, nil)
		if data != nil || !strings.Contains(fmt.Sprint(err), path) || !slices.Equal(s.Missing(), []int{1}) {
			t.Errorf("%q is read as %q, %v, and the chunks %v are missing", content, data, err, s.Missing())
		}
	}
}

func TestEveryAlteredByteOfAManifestIsNamed(t *testing.T) {
	store := emptyStore(t)
	committed(t, store, 4)
	s := committed(t, store, 5)
	for i := range s.Manifest.Bytes() {
		raw := s.Manifest.Bytes()
		raw[i] ^= 1
		testkit.NoError(t, os.WriteFile(filepath.Join(s.dir, manifestFile), raw, 0o644))

		damaged, err := Open(store.dir, nil)
		if len(damaged.All()) != 1 || !strings.Contains(fmt.Sprint(err), s.dir) {
			t.Fatalf("byte %d: the store has %d snapshots, and the error is %v", i, len(damaged.All()), err)
		}
	}
}

func TestFullDiskLeavesNothingOfADraft(t *testing.T) {
	full := errors.New("full")
	store := testkit.Must(Open(t.TempDir(), func(int64) error { return full }))
	draft := testkit.Must(store.NewDraft(certificate.State{Height: 2}, nil))
	err := draft.Append([]byte("one"))
	draft.Discard()

	if entries := testkit.Must(os.ReadDir(store.dir)); !errors.Is(err, full) || len(entries) > 0 {
		t.Errorf("the error is %v, and the directory has %v", err, entries)
	}
}

func TestStoredCertificateNeedsAQuorumFromItsHeightOn(t *testing.T) {
	orderer, stranger := sig.NewKey([32]byte{1}), sig.NewKey([32]byte{2})
	state := chain.New(&chain.Rules{Orderers: []block.PublicKey{orderer.Public()}, Threshold: 1})
	s := committed(t, emptyStore(t), 5)

	for i, c := range []struct {
		at       uint64
		signer   sig.Key
		manifest block.ID
		want     bool
	}{
		{5, orderer, s.Hash, true},
		{5, stranger, s.Hash, false},
		{5, orderer, block.ID{1}, false},
		{4, orderer, s.Hash, false},
		{9, orderer, s.Hash, true},
	} {
		signature := certificate.OfSnapshot(c.manifest).Sign(c.signer, state.Rules().Network)
		testkit.NoError(t, s.SetSigned(Signed{c.at, certificate.Signatures{c.signer.Public(): signature}}))
		if s.WasCertified(state) != c.want || reopened(s).WasCertified(state) != c.want {
			t.Errorf("case %d: want %t, also after a restart", i, c.want)
		}
	}
}
