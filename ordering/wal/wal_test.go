package wal

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/ordering/internal/logfile"
	"grapevine/ordering/raft"
)

var network = block.ID{7}

var key = sig.NewKey([32]byte{1})

// blockAt makes a block with a transaction of a given size.
func blockAt(height uint64, payload int) *block.Block {
	l := block.Limits{HeaderVersion: block.HeaderVersion3}
	txs := []*block.Tx{key.SignTx(network, block.TxFields{Nonce: height, Expiry: 1000, Payload: make([]byte, payload)})}
	return block.New(key.SignHeader(block.Draft(network, l, block.Tip{Height: height - 1, ID: block.ID{byte(height)}}, 1, key.Public(), txs)), txs)
}

// persist returns the change that appends a block's entry to the log of a Raft group.
func persist(b *block.Block) raft.Persist {
	return raft.Persist{Last: b.Height, Update: raft.State{
		Life: 3, Group: block.ID{4}, Term: 5, Vote: 6, Commit: b.Height - 1, Lock: raft.Lock{Height: b.Height - 1, ID: block.ID{8}},
		Entries: []raft.Entry{{Index: b.Height, Term: 5, Header: &b.SignedHeader}},
	}}
}

// lock returns the change after which an orderer signs a block.
func lock(s raft.State, height uint64) raft.Persist {
	p := raft.Persist{Update: s, Last: s.Base.Index + uint64(len(s.Entries))}
	p.Update.Entries, p.Update.Lock = nil, raft.Lock{Height: height, ID: block.ID{9}}
	return p
}

func save(t testing.TB, l *Log, sealed uint64, p raft.Persist, blocks ...*block.Block) {
	t.Helper()
	if err := l.Save(sealed, p, blocks); err != nil {
		t.Fatal(err)
	}
}

// content describes what a log has saved, with the blocks above a height.
func content(l *Log, sealed uint64) string {
	s := l.State()
	text := fmt.Sprintf("life %d %t, group %s, term %d, vote %d, commit %d, lock %v, base %v, entries", s.Life, s.Outside, s.Group, s.Term, s.Vote, s.Commit, s.Lock, s.Base)
	for _, e := range s.Entries {
		text += fmt.Sprintf(" %d %d", e.Index, e.Term)
		if e.Header != nil {
			text += " " + e.Header.ID().Short()
		}
	}
	for _, b := range l.Blocks(sealed) {
		text += fmt.Sprintf(", block %d %s", b.Height, b.ID().Short())
	}
	return text
}

// written returns a log file after some writes, with the file's size and the log's content after each of them.
func written(t *testing.T) (raw []byte, sizes []int, contents []string) {
	path := filepath.Join(t.TempDir(), "log")
	l, err := Create(path, network, raft.State{})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	note := func() { sizes, contents = append(sizes, int(l.file.Size())), append(contents, content(l, 1)) }
	note()
	save(t, l, 0, persist(blockAt(1, 10)), blockAt(1, 10))
	note()
	save(t, l, 0, lock(l.State(), 1))
	note()
	save(t, l, 1, persist(blockAt(2, 2000)), blockAt(2, 2000)) // the payload contains sectors of zeros
	note()
	raw, err = os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return raw, sizes, contents
}

// Every field of a Persist survives. If raft.State gets another field, the format needs it too.
func TestAllFieldsAreSaved(t *testing.T) {
	b := blockAt(12, 10)
	p := raft.Persist{Last: 11, Update: raft.State{
		Life: 1, Outside: true, Frozen: true, Group: block.ID{2}, Term: 3, Vote: 4, Commit: 5, Lock: raft.Lock{Height: 6, ID: block.ID{7}},
		Base:    raft.Base{Index: 9, Term: 2, Tip: block.Tip{Height: 8, ID: block.ID{9}, TimeNano: 10}},
		Entries: []raft.Entry{{Index: 10, Term: 3}, {Index: 11, Term: 3, Header: &b.SignedHeader}},
	}}
	if n := reflect.TypeFor[raft.State]().NumField(); n != 10 {
		t.Errorf("raft.State has %d fields, and this test knows 10", n)
	}
	v := reflect.ValueOf(p.Update)
	for i := range v.NumField() {
		if v.Field(i).IsZero() {
			t.Errorf("%s is zero", v.Type().Field(i).Name)
		}
	}
	path := filepath.Join(t.TempDir(), "log")
	l, err := Create(path, network, raft.State{})
	if err != nil {
		t.Fatal(err)
	}
	save(t, l, 0, p, b)
	l.Close()
	for range 2 { // as saved, and as Open has written it again
		l, err = Open(path, network)
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(l.State(), p.Update) {
			t.Errorf("saved %+v, got %+v", p.Update, l.State())
		}
		if blocks := l.Blocks(11); len(blocks) != 1 || blocks[0].ID() != b.ID() || !bytes.Equal(blocks[0].Bytes(), b.Bytes()) {
			t.Errorf("the block was not saved: %v", blocks)
		}
		if blocks := l.Blocks(12); len(blocks) != 0 {
			t.Errorf("%d blocks above the last one", len(blocks))
		}
		l.Close()
	}
}

// A write may end after any byte.
func TestCutWrites(t *testing.T) {
	raw, sizes, contents := written(t)
	for end := range len(raw) + 1 {
		l, err := parse(raw[:end])
		complete := slices.IndexFunc(append(sizes, len(raw)+1), func(size int) bool { return size > end }) // number of complete writes
		if complete == 0 {                                                                                 // not a write that was interrupted: the file has its name only after a sync
			if err == nil {
				t.Fatalf("a file of %d bytes is not refused", end)
			}
			continue
		}
		if err != nil {
			t.Fatalf("cut after %d bytes: %v", end, err)
		}
		if got, want := content(l, 1), contents[complete-1]; got != want {
			t.Fatalf("cut after %d bytes: got %s, want %s", end, got, want)
		}
		if want := end - sizes[complete-1]; l.Torn() != want {
			t.Fatalf("cut after %d bytes: %d are torn, want %d", end, l.Torn(), want)
		}
	}
}

// A power failure may leave any sectors of the last write unwritten.
func TestUnwrittenSectors(t *testing.T) {
	raw, sizes, contents := written(t)
	last := sizes[len(sizes)-2]
	n := (len(raw) - last) / sector
	for missing := 1; missing < 1<<n; missing++ {
		torn, changed := slices.Clone(raw), false
		for i := range n {
			if s := torn[last+i*sector:][:sector]; missing>>i&1 == 1 {
				changed = changed || !bytes.Equal(s, make([]byte, sector))
				clear(s)
			}
		}
		want := contents[len(contents)-2]
		if !changed { // the sectors contain zeros anyway
			want = contents[len(contents)-1]
		}
		if l, err := parse(torn); err != nil {
			t.Fatalf("without the sectors %b: %v", missing, err)
		} else if got := content(l, 1); got != want {
			t.Fatalf("without the sectors %b: got %s, want %s", missing, got, want)
		}
	}
}

// A wrong bit is refused, wherever it is, and in the last record too.
func TestDamage(t *testing.T) {
	raw, sizes, _ := written(t)
	for i := range raw {
		damaged := slices.Clone(raw)
		damaged[i] ^= 1 << (i % 8)
		if _, err := parse(damaged); !errors.Is(err, logfile.ErrDamaged) {
			t.Fatalf("a wrong bit in byte %d: %v", i, err)
		}
	}
	clear(raw[sizes[0]:][:sector]) // as if it had never been written, but later records have
	if _, err := parse(raw); !errors.Is(err, logfile.ErrDamaged) {
		t.Errorf("a missing record: %v", err)
	}
}

func TestOtherNetwork(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	if _, err := Open(path, network); !errors.Is(err, ErrNone) {
		t.Errorf("without a file: %v", err)
	}
	l, err := Create(path, network, raft.State{})
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	if _, err := Verify(path, block.ID{8}); err == nil || !strings.Contains(err.Error(), "belongs to network") {
		t.Errorf("another network's log: %v", err)
	}
}

// When the file has grown enough, a small one replaces it.
func TestFileStaysSmall(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	l, err := Create(path, network, raft.State{})
	if err != nil {
		t.Fatal(err)
	}
	l.file.Growth = 20_000
	for h := uint64(1); h <= 100; h++ {
		b := blockAt(h, 2000)
		p := persist(b)
		p.Update.Base = raft.Base{Index: h - min(h, 3), Tip: block.Tip{Height: h - min(h, 3)}}
		save(t, l, h-1, p, b)
		if info, err := os.Stat(path); err != nil || info.Size() > 30_000 {
			t.Fatalf("after %d blocks the file has %d bytes: %v", h, info.Size(), err)
		}
	}
	want := content(l, 99)
	l.Close()
	if l, err = Open(path, network); err != nil || content(l, 99) != want {
		t.Errorf("got %s, want %s: %v", content(l, 99), want, err)
	}
	l.Close()
}

// A faulty leader can append the same block in any number of terms. The log keeps its body once.
func TestRepeatedBlockIsKeptOnce(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	l, err := Create(path, network, raft.State{})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	b := blockAt(1, 10_000)
	l.file.Growth = 1 // every write begins a new file
	for range 10 {
		save(t, l, 0, persist(b), b)
	}
	if n := len(l.Blocks(0)); n != 1 || l.file.Size() > 3*10_000 {
		t.Errorf("the log has %d blocks in %d bytes", n, l.file.Size())
	}
}

// sector is the unit in which a disk writes.
const sector = 512

// parse reads the content of a log file.
func parse(raw []byte) (l *Log, err error) {
	l = &Log{}
	l.file, err = logfile.Parse(raw, magic, l.replay)
	return l, err
}
