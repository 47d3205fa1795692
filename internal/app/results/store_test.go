package results

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"unicode/utf8"

	"grapevine/app"
	"grapevine/block"
)

var network = block.ID{7}

// blockOf returns a block with transactions of the given kinds.
func blockOf(height uint64, kinds ...block.Kind) *block.Block {
	txs := make([]*block.Tx, len(kinds))
	for i, k := range kinds {
		txs[i] = &block.Tx{TxFields: block.TxFields{Kind: k}}
	}
	return block.New(block.SignedHeader{Header: block.Header{Version: 1, Height: height}}, txs)
}

func recordOf(height uint64, text string) *Record {
	return NewRecord(blockOf(height, block.KindPayload), app.Outcome{Hash: []byte(text), Results: []app.Result{{Log: text}}})
}

// openSmall opens a store whose segments have three records.
func openSmall(t *testing.T, dir string) *Store {
	t.Helper()
	s, err := Open(dir, network)
	if err != nil {
		t.Fatal(err)
	}
	s.maxSize = 200
	t.Cleanup(func() { s.Close() })
	return s
}

func put(t *testing.T, s *Store, r *Record) {
	t.Helper()
	if err := s.Put(r); err != nil {
		t.Fatal(err)
	}
}

func TestRecordFormat(t *testing.T) {
	b := blockOf(2, block.KindMarker, block.KindPayload, block.KindPayload)
	r := NewRecord(b, app.Outcome{Hash: []byte{0xab}, Results: []app.Result{{}, {Code: 300, Log: "no", Data: []byte{1}}}})
	if got, want := fmt.Sprintf("%x", r.raw[frameSize:]), "0000000000000002"+b.ID().String()+"00"+"01ab"+"02"+"ac02"+"00"+"026e6f"+"0101"; got != want {
		t.Errorf("the record is %s, want %s", got, want)
	}
	decoded := decodeRecord(frame(r.raw, 5), 5)
	for index, want := range []app.Result{{}, {}, {Code: 300, Log: "no", Data: []byte{1}}} {
		if got := decoded.Result(index); !reflect.DeepEqual(got, Result{Result: want}) {
			t.Errorf("result %d is %+v, want %+v", index, got, want)
		}
	}
}

func detailedRecordOf(height uint64, text string) *Record {
	return NewRecord(blockOf(height, block.KindPayload), app.Outcome{Hash: []byte(text), Details: []byte{7}, Results: []app.Result{{Log: text, Details: []byte{8, 9}}}})
}

func TestDetailsFormat(t *testing.T) {
	r := detailedRecordOf(2, "a")
	if got, want := fmt.Sprintf("%x", r.raw[frameSize:]), "0000000000000002"+r.Block.String()+"02"+"0161"+"0107"+"00"+"00"+"02"+"0161"+"00"+"020809"; got != want {
		t.Errorf("the record is %s, want %s", got, want)
	}
	if r.Digest() != recordOf(2, "a").Digest() {
		t.Error("a replay with details contradicts a record of version 1")
	}
	plain := func(r app.Result) *Record {
		return NewRecord(blockOf(1, block.KindPayload), app.Outcome{Results: []app.Result{r}})
	}
	if empty := plain(app.Result{}); empty.Digest() != plain(app.Result{Details: []byte{1}}).Digest() || empty.Digest() == plain(app.Result{Code: 1}).Digest() {
		t.Error("an omitted result differs from one with details alone, or equals a failure")
	}
	if r := plain(app.Result{Code: 3, Details: make([]byte, MaxBlockDetails+1)}); r.Result(0).Code != 3 || r.Size() > 100 {
		t.Errorf("too many details give code %d in %d bytes", r.Result(0).Code, r.Size())
	}
}

// Earlier software would take a record with details for a torn write, so such a record begins a segment of version 2.
func TestDetailsBeginASegmentOfVersion2(t *testing.T) {
	for _, lastIsEmpty := range []bool{false, true} {
		dir := t.TempDir()
		s := openSmall(t, dir)
		put(t, s, recordOf(0, "a"))
		if lastIsEmpty {
			if err := s.beginSegment(1, 1); err != nil {
				t.Fatal(err)
			}
		}
		put(t, openSmall(t, dir), detailedRecordOf(1, "b"))
		put(t, openSmall(t, dir), recordOf(2, "c"))
		s = openSmall(t, dir)
		for first, want := range []string{"GVX\x01", "GVX\x02"} {
			if raw, err := os.ReadFile(s.dir.file(uint64(first), segmentSuffix)); !bytes.HasPrefix(raw, []byte(want)) {
				t.Errorf("segment %d is %q, want %q first: %v", first, raw, want, err)
			}
		}
		for height, want := range []*Record{recordOf(0, "a"), detailedRecordOf(1, "b"), recordOf(2, "c")} {
			if got, err := s.Get(uint64(height)); err != nil || !bytes.Equal(got.Details, want.Details) || !reflect.DeepEqual(got.Result(0), want.Result(0)) {
				t.Errorf("height %d has %+v, want %+v: %v", height, got, want, err)
			}
		}
		if err := Verify(dir, network, func(*Record) {}); err != nil || len(s.firsts) != 2 {
			t.Errorf("the segments begin at %v: %v", s.firsts, err)
		}
	}
}

func TestResultsAreBounded(t *testing.T) {
	const count = app.MaxBlockResults/app.MaxData + 10
	list, data := make([]app.Result, count), make([]byte, app.MaxData+1)
	for i := range list {
		list[i] = app.Result{Code: 1, Data: data[1:]}
	}
	list[0], list[1] = app.Result{Code: 2, Data: data}, app.Result{Log: "\xff" + strings.Repeat("é", app.MaxLog)}
	r := NewRecord(blockOf(1, make([]block.Kind, count)...), app.Outcome{Results: list})
	if got := r.Result(0); got.Code != 2 || got.Data != nil || !got.Truncated {
		t.Errorf("too much data gives code %d and %d bytes", got.Code, len(got.Data))
	}
	if got := r.Result(1); len(got.Log) != app.MaxLog-1 || !utf8.ValidString(got.Log) || !got.Truncated {
		t.Errorf("a long log gives %q", got.Log)
	}
	if first, last := r.Result(2), r.Result(count-1); first.Truncated || !last.Truncated || last.Code != 1 || r.Size() > app.MaxBlockResults+10*count {
		t.Errorf("the record has %d bytes; truncated: %v and %v", r.Size(), first.Truncated, last.Truncated)
	}
}

// Random appends, gaps, replacements, deletions and restarts give what a map gives.
func TestStoreAgreesWithAMap(t *testing.T) {
	for _, dir := range []string{"", t.TempDir()} {
		rng, s := rand.New(rand.NewPCG(1, 2)), openSmall(t, dir)
		model, next, base := map[uint64]*Record{}, uint64(0), uint64(0)
		for step := range 60 {
			height := next
			switch rng.IntN(12) {
			case 0:
				height += 3
			case 1:
				height = max(base, next-min(next, rng.Uint64N(8)))
			case 2:
				base = max(base, next-min(next, 10))
				if err := s.Prune(base); err != nil {
					t.Fatal(err)
				}
			case 3:
				if dir != "" {
					s = openSmall(t, dir)
				}
			}
			for h := height; h < next; h++ {
				delete(model, h)
			}
			model[height], next = recordOf(height, fmt.Sprint("step ", step)), height+1
			put(t, s, model[height])
			s.cache = nil
			for h := base; h < next+2; h++ {
				if got, err := s.Get(h); err != nil || (got == nil) != (model[h] == nil) || got != nil && !bytes.Equal(got.raw, model[h].raw) {
					t.Fatalf("in %q after step %d, height %d has %+v, want %+v: %v", dir, step, h, got, model[h], err)
				}
			}
		}
		if got, err := s.Get(1); got != nil || err != nil {
			t.Errorf("a pruned record is %+v, %v", got, err)
		}
		if err := Verify(dir, network, func(*Record) {}); dir != "" && err != nil {
			t.Error(err)
		}
	}
}

// A torn last record is dropped. Damage before it is refused by name.
func TestTornAndDamagedRecords(t *testing.T) {
	dir := t.TempDir()
	s := openSmall(t, dir)
	for height := range uint64(6) {
		put(t, s, recordOf(height, "abc"))
	}
	size, last := recordOf(0, "abc").Size(), s.dir.file(3, segmentSuffix)
	whole, err := os.ReadFile(last)
	if err != nil {
		t.Fatal(err)
	}
	write := func(path string, content []byte) {
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	start := len(whole) - size
	for _, torn := range [][]byte{whole[:start+1], whole[:len(whole)-1], append(whole[:start:start], make([]byte, size)...)} {
		write(last, torn)
		s = openSmall(t, dir)
		if s.Next() != 5 {
			t.Fatalf("after a torn write the next height is %d, want 5", s.Next())
		}
		put(t, s, recordOf(5, "abc"))
		if got, _ := os.ReadFile(last); !bytes.Equal(got, whole) {
			t.Fatalf("the repeated write gives %x, want %x", got, whole)
		}
	}
	for _, path := range []string{last, s.dir.file(0, segmentSuffix), s.dir.file(0, indexSuffix)} {
		content, _ := os.ReadFile(path)
		for i := range content {
			if path == last && i >= start {
				break
			}
			content[i] ^= 0x10
			write(path, content)
			if err := Verify(dir, network, func(*Record) {}); err == nil || !strings.Contains(err.Error(), strings.TrimSuffix(path, filepath.Ext(path))) {
				t.Fatalf("with byte %d of %s changed, Verify returns %v", i, path, err)
			}
			content[i] ^= 0x10
		}
		write(path, content)
	}
	if _, err := Open(dir, block.ID{8}); err == nil || !strings.Contains(err.Error(), "belongs to the network") {
		t.Errorf("another network opens the store: %v", err)
	}
}

func TestPutSucceedsAfterAFailure(t *testing.T) {
	dir := t.TempDir()
	s := openSmall(t, dir)
	for height := range uint64(5) {
		if s.file != nil && height != 3 {
			s.file.Close()
			if s.Put(recordOf(height, "lost")) == nil {
				t.Fatal("a write to a closed file succeeds")
			}
		}
		put(t, s, recordOf(height, "abc"))
	}
	count := 0
	if err := Verify(dir, network, func(*Record) { count++ }); err != nil || count != 5 {
		t.Errorf("the store has %d records, want 5: %v", count, err)
	}
}

func FuzzRecord(f *testing.F) {
	f.Add(recordOf(1, "abc").raw[frameSize:])
	f.Add(detailedRecordOf(1, "abc").raw[frameSize:])
	f.Fuzz(func(t *testing.T, body []byte) {
		r := decodeRecord(frame(append(make([]byte, frameSize), body...), 5), 5)
		if r == nil {
			return
		}
		raw := appendHead(r.Height, r.Block, r.Adopted, r.Hash, r.Details)
		for _, e := range r.entries {
			raw = appendEntry(raw, int(e.index), r.Result(int(e.index)))
		}
		if !bytes.Equal(raw[frameSize:], body) {
			t.Errorf("%x is decoded as %x", body, raw[frameSize:])
		}
	})
}

func TestOnlyLargeRecordsOnDiskWaitForAnotherRead(t *testing.T) {
	dir := t.TempDir()
	s := openSmall(t, dir)
	large := NewRecord(blockOf(1, block.KindPayload), app.Outcome{Details: make([]byte, smallRecord)})
	put(t, s, large)
	put(t, s, recordOf(2, "small"))
	s = openSmall(t, dir)
	s.reading.Lock()
	read := make(chan *Record, 1)
	go func() {
		r, _ := s.Get(1)
		read <- r
	}()
	size, _ := s.Size(1)
	if small, err := s.Get(2); small == nil || size != large.Size() || len(read) > 0 {
		t.Errorf("during another read, the small record is %v, the large one has %d bytes, and was read %d times: %v", small, size, len(read), err)
	}
	s.reading.Unlock()
	first := <-read
	s.reading.Lock()
	defer s.reading.Unlock()
	if again, err := s.Get(1); first == nil || again != first {
		t.Errorf("the large record is not shared: %v", err)
	}
}
