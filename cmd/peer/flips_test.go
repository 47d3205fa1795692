package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
	"grapevine/internal/admin/newhome"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/node"
	"grapevine/ordering"
)

// memo is the data that an orderer's home must still have after a byte was damaged, unless an error reports the
// damage.
type memo struct {
	peer    string
	blocks  []*block.Block
	pending []*block.Tx
	lock    block.ID
}

// flipState is a copy of a home's files, with the data that the home must have.
type flipState struct {
	name  string
	files images
	memo
}

// flipHomes makes the home of a single orderer, and returns its files after the process was killed, and after it
// was stopped cleanly.
func flipHomes(t *testing.T) []flipState {
	t.Helper()
	home := filepath.Join(t.TempDir(), "alice")
	key, sender := sig.NewKey([32]byte{1}), sig.NewKey([32]byte{2})
	g, err := genesis.New(genesis.Genesis{
		ChainID: "flips", Ordering: genesis.Ordering{Type: "solo", Orderer: genesis.PeerID(key.Public())},
		Admission: genesis.Admission{Type: "open"}, Limits: genesis.Limits{MaxTxBytes: 4 << 10, MaxBodyBytes: 64 << 10, MaxBlockTxs: 20},
	})
	if err != nil {
		t.Fatal(err)
	}
	s := defaultSettings()
	s.API, s.Alone, s.Listen = noAPI, true, []string{"/ip4/127.0.0.1/udp/0/quic-v1"}
	var given []setting
	for _, row := range s.table() {
		if row.key == "api" || row.key == "alone" || row.key == "listen" {
			given = append(given, row)
		}
	}
	if err := (newhome.Dir{Path: home}).Create(key, g, writeConfig(defaultSettings().table(), given)); err != nil {
		t.Fatal(err)
	}
	var m memo
	m.peer = genesis.PeerID(key.Public())
	live := func(blocks, pending int) images {
		const each = 4
		durable := make(chan *block.Block, blocks)
		cfg, err := openHome(home, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		cfg.Cutter = ordering.CutterConfig{MaxTxs: each, Timeout: time.Hour, Settle: -1}
		cfg.OnBlockFrom = uint64(len(m.blocks) + 1)
		cfg.OnBlock = func(_ context.Context, b *block.Block) error { durable <- b; return nil }
		n, err := newNode(cfg)
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		ended := make(chan error, 1)
		go func() { ended <- n.Run(ctx) }()
		for i := range blocks*each + pending {
			tx := sender.SignTx(g.ID(), block.TxFields{Nonce: uint64(len(m.blocks)*1000 + i), Expiry: 1000, Payload: bytes.Repeat([]byte{byte(i + 1)}, 150)})
			verdicts, err := n.Submit(ctx, []*block.Tx{tx})
			if err != nil || verdicts[0].Status != mempool.Accepted {
				t.Fatal(err, verdicts)
			}
			if i >= blocks*each {
				m.pending = append(m.pending, tx)
			} else if i%each == each-1 {
				select {
				case b := <-durable:
					m.blocks = append(m.blocks, b)
				case err := <-ended:
					t.Fatal(err)
				}
			}
		}
		killed, err := imagesOf(home)
		if err != nil {
			t.Fatal(err)
		}
		stop()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		return killed
	}
	live(2, 0)
	killed := live(3, 3)
	stopped, err := imagesOf(home)
	if err != nil {
		t.Fatal(err)
	}
	m.lock = m.blocks[len(m.blocks)-1].ID()
	return []flipState{{"killed", killed, m}, {"stopped", stopped, m}}
}

// openHome reads a home as peer start does.
func openHome(home string, logger *slog.Logger) (node.Config, error) {
	cfg, err := defaultSettings().loadHome(home, new(pflag.FlagSet))
	if err == nil {
		err = checkSettings(home, cfg)
	}
	cfg.Logger = logger
	return cfg, err
}

// remedy matches errors that say what to do.
var remedy = regexp.MustCompile(`(?i)\b(put|move|give|remove|rename|run|make|start|want|take|did you mean|see|restore|save|listen on)\b`)

// flip changes one byte of a file, opens the home, and returns what is wrong with the result.
func (s *flipState) flip(dir, name string, at int64) (outcome string, err error) {
	defer os.RemoveAll(dir)
	files := images{}
	for n, i := range s.files {
		files[n] = i
	}
	files[name] = files[name].flipped(at)
	if err := files.write(dir); err != nil {
		return "", err
	}
	_, verr := verifyHome(dir, func(_, _ uint64) {})
	after, err := imagesOf(dir)
	if err != nil {
		return "", err
	}
	if changed := files.differs(after); changed != "" {
		return "", fmt.Errorf("verify changed %s (and said %v)", changed, verr)
	}
	if verr != nil && !refuses(verr, dir, name) {
		return "", fmt.Errorf("verify refuses without file and remedy: %w", verr)
	}
	var log bytes.Buffer
	oerr := s.open(dir, slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})))
	var lost lostError
	switch {
	case oerr == nil && verr == nil:
		return "same", nil
	case oerr == nil:
		return "same, verify refuses", nil
	case errors.As(oerr, &lost):
		if lost.bad || !strings.Contains(log.String(), filepath.Base(name)) {
			return "", fmt.Errorf("%w; log: %s; verify: %v", oerr, log.String(), verr)
		}
		return "last write lost, with a word", nil
	case !refuses(oerr, dir, name):
		return "", fmt.Errorf("start refuses without file and remedy: %w", oerr)
	case verr == nil && name != configFile:
		return "", fmt.Errorf("verify says nothing where start refuses: %w", oerr)
	}
	return "refused", nil
}

// aliases match errors that describe a file's content without its name. A program that embeds a node may not have the
// file.
var aliases = map[string]*regexp.Regexp{
	genesisFile: regexp.MustCompile(`genesis file`),
	keyFile:     regexp.MustCompile(`the key is that of`),
	configFile:  regexp.MustCompile(`api address|listening on`),
}

// refuses says whether an error names a file and a remedy.
func refuses(err error, dir, name string) bool {
	text := strings.ReplaceAll(err.Error(), dir, "")
	alias := aliases[name]
	return remedy.MatchString(text) && (strings.Contains(text, filepath.Base(name)) || alias != nil && alias.MatchString(text))
}

// lostError says that a node opens although its home has lost data.
type lostError struct {
	what string
	bad  bool // the loss is more than the last write
}

func (e lostError) Error() string { return e.what }

// open opens a home as peer start does, and compares its data with the memo. It returns a lostError if data is
// missing, and another error if the home does not open.
func (s *flipState) open(home string, logger *slog.Logger) error {
	cfg, err := openHome(home, logger)
	if err != nil {
		return err
	}
	n, err := newNode(cfg)
	if err != nil {
		return err
	}
	defer n.Close()
	if id := string(n.ID()); id != s.peer {
		return lostError{fmt.Sprintf("the peer is %s, not %s", id, s.peer), true}
	}
	tip := n.Tip().Height
	for i, want := range s.blocks {
		if uint64(i) >= tip {
			break
		}
		if got, err := n.Block(want.Height); err != nil {
			if !errors.Is(err, ledger.ErrCorrupt) || !remedy.MatchString(err.Error()) { // verify names the file
				return lostError{fmt.Sprintf("height %d: %v", want.Height, err), true}
			}
		} else if !bytes.Equal(got.Bytes(), want.Bytes()) {
			return lostError{fmt.Sprintf("height %d is another block", want.Height), true}
		}
	}
	lock, err := ordering.OpenLock(filepath.Join(home, lockFile))
	if err != nil || lock.ID() != s.lock {
		return lostError{fmt.Sprintf("the lock is another one (%v)", err), true}
	}
	missing := s.missing(home)
	if behind := uint64(len(s.blocks)) - tip; behind > 0 || missing > 0 {
		return lostError{fmt.Sprintf("%d blocks and %d transactions are lost", behind, missing), behind+uint64(missing) > 1}
	}
	return nil
}

// missing returns how many acknowledged transactions the opened journal does not have.
func (s *flipState) missing(home string) (count int) {
	var all []byte
	filepath.WalkDir(filepath.Join(home, "journal"), func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			raw, _ := os.ReadFile(path)
			all = append(all, raw...)
		}
		return err
	})
	for _, tx := range s.pending {
		if !bytes.Contains(all, tx.Bytes()) {
			count++
		}
	}
	return count
}

// TestLargeFlips damages one bit of a small home at a time, in each of its files. The home then opens with the same data,
// or is refused with the file's name and what to do. Acknowledged data is not lost silently. Verify finds
// every fault for which start refuses a home, and changes nothing. The test tries one byte in 150, but at most 50 bytes of a
// file, or one byte in as many as GRAPEVINE_FLIPS says: 1 means all.
func TestLargeFlips(t *testing.T) {
	every, most := 150, 50
	if text := os.Getenv("GRAPEVINE_FLIPS"); text != "" {
		most = math.MaxInt
		var err error
		if every, err = strconv.Atoi(text); err != nil || every < 1 {
			t.Fatalf("GRAPEVINE_FLIPS is %q: want one byte in how many, such as 1", text)
		}
	}
	dir := t.TempDir()
	if shm, err := os.MkdirTemp("/dev/shm", "flips-*"); err == nil { // where nothing is synced
		dir = shm
		t.Setenv("TMPDIR", shm)
		t.Cleanup(func() { os.RemoveAll(shm) })
	}
	for _, s := range flipHomes(t) {
		t.Run(s.name, func(t *testing.T) { s.flipAll(t, dir, every, most) })
	}
}

// Verify lists the parts that it has checked, each with its fault.
func TestVerifyLooksAtTheWholeHome(t *testing.T) {
	s := flipHomes(t)[1]
	dir := filepath.Join(t.TempDir(), "alice")
	if err := s.files.write(dir); err != nil {
		t.Fatal(err)
	}
	v, err := verifyHome(dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range v.Checked {
		if c.Fault != "" || c.Found == "" {
			t.Errorf("of a good home it says %+v", c)
		}
	}
	for what, file := range map[string]string{"identity": "peer-id", "ledger": "ledger/MANIFEST", "lock": lockFile, "journal": "journal/0000000000000002.journal", "incarnation": "incarnation", "neighbours": "neighbours"} {
		was, existed := s.files[file]
		if err := os.WriteFile(filepath.Join(dir, file), []byte("nonsense"), 0o600); err != nil {
			t.Fatal(err)
		}
		v, err := verifyHome(dir, nil)
		if v.OK || !strings.Contains(fmt.Sprint(err), filepath.Base(file)) || !strings.Contains(v.Fault, filepath.Base(file)) {
			t.Errorf("%s is nonsense: ok %v, %q, %v", file, v.OK, v.Fault, err)
		}
		for _, c := range v.Checked {
			if wrong := c.Fault != ""; wrong != (c.What == what) {
				t.Errorf("%s is nonsense: it says %+v", file, c)
			}
		}

		err = os.Remove(filepath.Join(dir, file))
		if err == nil && existed {
			err = was.write(filepath.Join(dir, file))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// flipAll flips one in every places of each file, but at most so many of a file, and checks each result.
func (s *flipState) flipAll(t *testing.T, dir string, every, most int) {
	type job struct {
		name string
		at   int64
	}
	jobs, outcomes := make(chan job), make([]map[string]int, runtime.GOMAXPROCS(0))
	var wait sync.WaitGroup
	var failed atomic.Int64
	for w := range outcomes {
		outcomes[w] = map[string]int{}
		wait.Go(func() {
			for j := range jobs {
				what, err := s.flip(filepath.Join(dir, fmt.Sprintf("%s-%d", s.name, w)), j.name, j.at)
				if err != nil {
					if what = "WRONG"; failed.Add(1) <= 200 {
						t.Errorf("%s, byte %d: %v", j.name, j.at, err)
					}
				}
				outcomes[w][fmt.Sprintf("%s: %s", j.name, what)]++
			}
		})
	}
	begun, count := time.Now(), 0
	for _, name := range s.files.names() {
		places := s.files[name].places()
		every := max(every, len(places)/most)
		offset := every / 2 // fixed, so that a failure is repeatable
		for k := range places {
			if (k+offset)%every == 0 || len(places) < every && k == offset%len(places) {
				jobs <- job{name, places[k]}
				count++
			}
		}
	}
	close(jobs)
	wait.Wait()
	sum := images{}
	total := map[string]int{}
	for _, o := range outcomes {
		for k, n := range o {
			total[k] += n
			sum[k] = image{}
		}
	}
	for _, k := range sum.names() {
		t.Logf("%5d  %s", total[k], k)
	}
	t.Logf("%d flips in %v, one byte in %d or fewer", count, time.Since(begun).Round(time.Second), every)
}
