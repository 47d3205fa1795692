package ledger

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/ledger/internal/badgerfiles"
)

// Report is the result of Verify.
type Report struct {
	Tip      block.Tip
	State    *chain.State // state of the chain at Tip; nil if the ledger cannot be opened
	Blocks   uint64       // number of blocks, without pruned ones
	Txs      uint64       // number of transactions
	Bytes    uint64       // total size of the blocks in canonical encoding
	Recovery Recovery     // state of the logs
}

// Fault is the first fault that Verify has found in a ledger.
type Fault struct {
	Height          uint64 // height of the block with the fault; 0: the fault concerns no particular block
	What            string // the part of the ledger that is wrong
	Expected, Found string
}

func (f *Fault) Error() string {
	where := "ledger"
	if f.Height > 0 {
		where = fmt.Sprintf("height %d", f.Height)
	}
	return fmt.Sprintf("%s: %s: expected %s, found %s", where, f.What, f.Expected, f.Found)
}

// Unwrap returns ErrCorrupt.
func (f *Fault) Unwrap() error { return ErrCorrupt }

// Verify checks a whole ledger. No process may have it open. Verify checks:
//
//   - the checksums of Badger's tables;
//   - the position in the chain, the producer and the signature of each header;
//   - that each body matches its header, and that all signatures of transactions are valid;
//   - that the indexes have the correct place of each block and each transaction;
//   - that there are no other keys in the database.
//
// If the ledger was pruned or has joined at a chain summary, Verify begins at Base, with a summary that it verifies from the genesis. Of the
// blocks below, it checks the headers that are still there.
//
// If progress is not nil, Verify calls it after each block.
//
// If there is a fault in the chain, the error wraps a *Fault for the first one, and also names all
// value log files with wrong checksums. If the ledger cannot be opened, the error matches ErrHeld,
// ErrWrongNetwork or ErrCorrupt.
//
// Verify locks the directory, and changes nothing in it. After a crash it recovers the ledger in the
// same way as Open, but from copies of the logs in a temporary directory. These take up the space of
// at most one value log file (64 MiB and a block) and two memtables. The report contains what Open
// will truncate.
func Verify(dir string, g *genesis.Genesis, progress func(height, tip uint64)) (Report, error) {
	return VerifyFrom(Config{Dir: dir, Genesis: g}, progress)
}

// VerifyFrom is like Verify. It is for a ledger that was opened with more fields of Config than Dir and Genesis, such as Start.
func VerifyFrom(cfg Config, progress func(height, tip uint64)) (Report, error) {
	dir := cfg.Dir
	if _, err := os.Stat(filepath.Join(dir, badger.ManifestFilename)); err != nil {
		if lostManifest := errors.Join(badgerfiles.CheckNoFiles(dir), checkNoSpans(dir)); lostManifest != nil {
			return Report{}, corruptError(dir, lostManifest)
		}
		return Report{}, fmt.Errorf("there is no ledger in %s: %w", dir, err)
	}
	l, err := open(cfg, openDirectoryReadOnly)
	if err != nil {
		return Report{}, err
	}
	v := verifier{ledger: l, progress: progress}
	if err = l.db.checkPrevious(); err == nil {
		err = l.db.view(v.run)
	}
	if fault := (*Fault)(nil); errors.As(err, &fault) {
		err = corruptError(dir, errors.Join(err, damagedValueLogs(dir)))
	}
	v.report.Recovery = l.db.spans.recovery()
	return v.report, errors.Join(err, l.Close())
}

// Hold locks a ledger until release is called. Meanwhile only Verify can open it. The error matches
// ErrHeld if a process has the ledger open.
func Hold(dir string) (release func() error, err error) {
	return lockLedger(dir, true, slog.New(slog.DiscardHandler))
}

// damagedValueLogs returns an error that names all value log files with a damaged entry. It returns nil
// if there is no such file. After a damaged entry, bytes that are not zero follow the last valid entry.
func damagedValueLogs(dir string) error {
	files, err := badgerfiles.NonEmpty(dir, "*.vlog")
	if err != nil {
		return err
	}
	var errs []error
	for _, path := range files {
		s, err := badgerfiles.ScanLog(path)
		if err != nil {
			return err
		}
		if s.TailSize > 0 {
			errs = append(errs, fmt.Errorf("value log %s: the entry at byte %d%s does not match its checksum", filepath.Base(path), s.ValidEnd, describeBodyKey(s.Bad.Key)))
		}
	}
	return errors.Join(errs...)
}

// verifier is the state of Verify. It checks all blocks from the first one to the tip, and then all keys.
type verifier struct {
	ledger   *Ledger
	progress func(height, tip uint64)
	report   Report
	read     reader

	closing map[uint64]block.ID // the verified closing blocks, by height
}

func (v *verifier) run(r reader) error {
	v.read, v.closing = r, map[uint64]block.ID{}
	if err := v.checkMetadata(); err != nil {
		return err
	}
	target, err := v.readTip()
	if err != nil {
		return err
	}
	v.report.State = v.ledger.start
	if v.ledger.Base() > v.ledger.start.Tip.Height+1 {
		if err := v.join(target); err != nil {
			return err
		}
	}
	v.report.Tip = v.report.State.Tip
	for v.report.Tip.Height < target.Height {
		b, next, err := v.checkBlock(v.report.State)
		if err != nil {
			return err
		}
		v.add(b, next, target)
	}
	if tip := v.report.Tip; tip.ID != target.ID {
		return &Fault{tip.Height, "the tip record's block", tip.ID.String(), target.ID.String()}
	}
	return v.checkExtraKeys()
}

// add adds a verified block to the report. The argument next is the state after the block.
func (v *verifier) add(b *block.Block, next *chain.State, target block.Tip) {
	v.report.Tip, v.report.State = next.Tip, next
	v.report.Blocks++
	v.report.Txs += uint64(len(b.Txs))
	v.report.Bytes += uint64(b.SignedHeader.Size()) + uint64(b.BodySize)
	if b.Closing {
		v.closing[b.Height] = b.ID()
	}
	if v.progress != nil {
		v.progress(next.Tip.Height, target.Height)
	}
}

// join verifies the ledger's first block with a chain summary, since the blocks below it are missing.
func (v *verifier) join(target block.Tip) error {
	l := v.ledger
	first := min(l.Base(), target.Height) // if there are no blocks yet, the tip is the block before the first one
	fault := func(err error) error {
		return &Fault{first, "the chain up to this block", "a valid chain summary", err.Error()}
	}
	l.db.state.Store(l.start.WithTip(target)) // allows to read all blocks
	state, err := l.stateAt(target)
	if err != nil {
		return fault(err)
	}
	l.db.state.Store(state)
	s, err := l.Snapshot(first)
	if err != nil {
		return fault(err)
	}
	joined, err := l.start.Join(s)
	if err != nil {
		return fault(err)
	}
	for _, c := range s.Closing {
		v.closing[c.Height] = c.ID()
	}
	v.report.State = joined
	if first < l.Base() {
		return nil
	}
	b, err := v.readBlock(first)
	if err != nil {
		return err
	}
	rules, _ := joined.RulesAt(first)
	if _, err := rules.CheckSealed(b, s.Last.Seal, chain.Verified{}); err != nil {
		return &Fault{first, "block", "a valid one", err.Error()}
	}
	if err := errors.Join(v.checkHistory(b, joined), v.checkIndexes(b)); err != nil {
		return err
	}
	v.add(b, joined, target)
	return nil
}

// value reads the value of a key that must exist.
func (v *verifier) value(height uint64, what string, key []byte) ([]byte, error) {
	var out []byte
	err := v.read(key, func(value []byte) error {
		out = append(out, value...)
		return nil
	})
	if errors.Is(err, errNoKey) {
		return nil, &Fault{height, what, "a value", "none"}
	}
	if err != nil {
		return nil, &Fault{height, what, "a readable value", err.Error()}
	}
	return out, nil
}

// readSeal returns the seal of the next block after a state, or nil if the block needs none.
func (v *verifier) readSeal(state *chain.State, b *block.Block) (*block.Seal, error) {
	if !state.Rules().NeedsSealFor(&b.Header) {
		return nil, nil
	}
	raw, err := v.value(b.Height, "seal", sealKey(b.Height))
	if err != nil {
		return nil, err
	}
	return block.DecodeSeal(raw)
}

func (v *verifier) checkMetadata() error {
	meta, err := v.value(0, "metadata", []byte(keyMeta))
	if err != nil {
		return err
	}
	return v.ledger.checkMeta(meta)
}

// readTip returns the tip record. If there is none, it returns the tip before the first block.
func (v *verifier) readTip() (block.Tip, error) {
	err := v.read([]byte(keyTip), func([]byte) error { return nil })
	if errors.Is(err, errNoKey) {
		return v.ledger.start.Tip, nil
	}
	raw, err := v.value(0, "tip record", []byte(keyTip))
	if err != nil {
		return block.Tip{}, err
	}
	height, id, err := decodeTip(raw)
	if err != nil {
		return block.Tip{}, &Fault{0, "tip record", "height and block ID", err.Error()}
	}
	return block.Tip{Height: height, ID: id}, nil
}

// checkBlock checks the next block after a state, and the entries of the block in the indexes. It returns the block and the
// state after it.
func (v *verifier) checkBlock(state *chain.State) (*block.Block, *chain.State, error) {
	b, err := v.readBlock(state.Tip.Height + 1)
	if err != nil {
		return nil, nil, err
	}
	next, err := v.checkNext(state, b)
	if err != nil {
		return nil, nil, &Fault{b.Height, "block", "a valid one", err.Error()}
	}
	if err := v.checkHistory(b, next); err != nil {
		return nil, nil, err
	}
	return b, next, v.checkIndexes(b)
}

// readBlock reads the block at a height, and checks that the body matches the header.
func (v *verifier) readBlock(height uint64) (*block.Block, error) {
	h, err := v.readHeader(height)
	if err != nil {
		return nil, err
	}
	body := make([]byte, 0, h.BodySize)
	for part := range partCount(int(h.BodySize)) {
		what := fmt.Sprintf("part %d of the body", part)
		raw, err := v.value(height, what, bodyKey(height, part))
		if err != nil {
			return nil, err
		}
		if want := min(partSize, int(h.BodySize)-part*partSize); len(raw) != want {
			return nil, &Fault{height, what, fmt.Sprintf("%d bytes", want), fmt.Sprintf("%d bytes", len(raw))}
		}
		body = append(body, raw...)
	}
	txs, err := block.DecodeBody(&h.Header, body)
	if err != nil {
		return nil, &Fault{height, "body", fmt.Sprintf("%d transactions", h.TxCount), err.Error()}
	}
	return block.New(*h, txs), nil
}

// checkHistory checks the nodes of the history that a block has completed, and the entry of a closing block. Next is the state
// after the block.
func (v *verifier) checkHistory(b *block.Block, next *chain.State) error {
	for _, n := range next.HistoryNodes() {
		key := nodeKey(n.Level, n.Index)
		raw, err := v.value(b.Height, describeKey(key), key)
		if err != nil {
			return err
		}
		if !bytes.Equal(raw, n.Hash[:]) {
			return &Fault{b.Height, describeKey(key), n.Hash.String(), fmt.Sprintf("%x", raw)}
		}
	}
	if !b.Closing {
		return nil
	}
	_, err := v.value(b.Height, "index entry of the closing block", closingKey(b.Height))
	return err
}

// checkNext checks a block against the state before it, and returns the state after it.
func (v *verifier) checkNext(state *chain.State, b *block.Block) (*chain.State, error) {
	seal, err := v.readSeal(state, b)
	if err != nil {
		return nil, err
	}
	c, err := state.Rules().CheckSealed(b, seal, chain.Verified{}) // CheckFinal would find nothing else
	if err != nil {
		return nil, err
	}
	return state.Apply(c, func(id block.ID) (uint64, error) {
		var entry txEntry
		err := v.read(idKey(prefixTx, id), func(value []byte) (err error) {
			entry, err = decodeEntry(value)
			return err
		})
		if err != nil || entry.Height >= b.Height { // not an entry of an earlier block: checkIndexes checks it
			return 0, nil
		}
		return entry.Height, nil
	})
}

func (v *verifier) readHeader(height uint64) (*block.SignedHeader, error) {
	raw, err := v.value(height, "header", headerKey(height))
	if err != nil {
		return nil, err
	}
	h, err := block.DecodeSignedHeader(raw)
	if err != nil {
		return nil, &Fault{height, "header", "a signed header", err.Error()}
	}
	if h.Height != height {
		return nil, &Fault{height, "header's height", fmt.Sprint(height), fmt.Sprint(h.Height)}
	}
	return &h, nil
}

// checkIndexes checks the entries of a block and of its transactions in the indexes. It also detects
// duplicate transactions: two of them share one entry, which is wrong for one of the two places.
func (v *verifier) checkIndexes(b *block.Block) error {
	raw, err := v.value(b.Height, "index entry of block "+b.ID().String(), idKey(prefixBlockID, b.ID()))
	if err != nil {
		return err
	}
	if height, err := decodeHeight(raw); err != nil || height != b.Height {
		return &Fault{b.Height, "index entry of block " + b.ID().String(), fmt.Sprintf("height %d", b.Height), orError(err, "height %d", height)}
	}
	want := txEntry{Place: Place{Height: b.Height}}
	for i, t := range b.Txs {
		what := "index entry of transaction " + t.ID().String()
		raw, err := v.value(b.Height, what, idKey(prefixTx, t.ID()))
		if err != nil {
			return err
		}
		want.Index, want.size = i, t.Size()
		if got, err := decodeEntry(raw); err != nil || got != want {
			return &Fault{b.Height, what, want.String(), orError(err, "%v", got)}
		}
		want.offset += want.size
	}
	return nil
}

// orError returns the text of err, or the formatted text if err is nil.
func orError(err error, format string, args ...any) string {
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf(format, args...)
}
