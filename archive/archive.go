package archive

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
)

// magic is "GVA" and the version of the format.
const magic = "GVA\x01"

const (
	headerSize = len(magic) + 32 + 8
	// endSize is the size of everything after the last block.
	endSize = 4 + 8 + 32 + sha256.Size + len(magic)
)

// Errors that callers distinguish.
var (
	// ErrNotArchive is matched if a file does not begin like an archive.
	ErrNotArchive = errors.New("not an archive of blocks")
	// ErrDamaged is matched if the bytes of an archive are not those that were written.
	ErrDamaged = errors.New("damaged archive")
)

// Header is the beginning of an archive.
type Header struct {
	Network block.ID // the ID of the genesis
	First   uint64   // the height of the first block
	// Before has the state before the first block. Nil means that this is the state at the genesis.
	Before *chain.Snapshot
}

// Writer writes an archive.
type Writer struct {
	to     io.Writer // writes to the file and to the hash
	hash   hash.Hash
	height uint64   // of the next block
	last   block.ID // ID of the last block
}

// NewWriter writes the header of an archive.
func NewWriter(w io.Writer, h Header) (*Writer, error) {
	sum := sha256.New()
	out := &Writer{to: io.MultiWriter(w, sum), hash: sum, height: h.First, last: h.Network}
	var snapshot []byte
	if h.Before != nil {
		snapshot, out.last = h.Before.Encode(), h.Before.Last.Header.ID()
	}
	b := append([]byte(magic), h.Network[:]...)
	b = binary.BigEndian.AppendUint64(b, h.First)
	b = binary.BigEndian.AppendUint32(b, uint32(len(snapshot)))
	_, err := out.to.Write(append(b, snapshot...))
	return out, err
}

// Add writes the next block with its seal, which may be nil.
func (w *Writer) Add(s chain.Sealed) error {
	if s.Height != w.height || s.Parent != w.last {
		return fmt.Errorf("block %s at height %d does not follow block %s at height %d", s.ID().Short(), s.Height, w.last.Short(), w.height-1)
	}
	w.height, w.last = s.Height+1, s.ID()
	raw := block.AppendSeal(s.Bytes(), s.Seal)
	if _, err := w.to.Write(binary.BigEndian.AppendUint32(nil, uint32(len(raw)))); err != nil {
		return err
	}
	_, err := w.to.Write(raw)
	return err
}

// Close writes the end of the archive. It does not close the file.
func (w *Writer) Close() error {
	b := binary.BigEndian.AppendUint64(make([]byte, 4, endSize), w.height-1)
	if _, err := w.to.Write(append(b, w.last[:]...)); err != nil {
		return err
	}
	_, err := w.to.Write(append(w.hash.Sum(nil), magic...))
	return err
}

// ReadEnd returns the last block of an archive, without its time. It reads only the end of the file.
func ReadEnd(r io.ReaderAt, size int64) (block.Tip, error) {
	b := make([]byte, endSize)
	if size < int64(headerSize+endSize) {
		return block.Tip{}, fmt.Errorf("%w: it has only %d bytes", ErrDamaged, size)
	}
	if _, err := r.ReadAt(b, size-int64(endSize)); err != nil {
		return block.Tip{}, err
	}
	if isEnd := string(b[endSize-len(magic):]) == magic; !isEnd {
		return block.Tip{}, fmt.Errorf("%w: its last bytes are missing", ErrDamaged)
	}
	return block.Tip{Height: binary.BigEndian.Uint64(b[4:]), ID: block.ID(b[12:44])}, nil
}

// Reader reads an archive. It checks the encoding and the hash. Whether the blocks are valid says chain.State.
type Reader struct {
	Header
	from io.Reader // reads from the file, and writes to the hash
	file *bufio.Reader
	hash hash.Hash
	last block.Tip // the last block, without its time
}

// NewReader reads the header of an archive.
func NewReader(r io.Reader) (*Reader, error) {
	file, sum := bufio.NewReaderSize(r, 64<<10), sha256.New()
	a := &Reader{from: io.TeeReader(file, sum), file: file, hash: sum}
	b := make([]byte, headerSize)
	if _, err := io.ReadFull(a.from, b); err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, err
	}
	if prefix := magic[:len(magic)-1]; string(b[:len(prefix)]) != prefix {
		return nil, ErrNotArchive
	}
	if version := b[len(magic)-1]; version != magic[len(magic)-1] {
		return nil, fmt.Errorf("%w archive version %d: this software reads version %d: upgrade it, or get the file again", block.ErrUnsupported, version, magic[len(magic)-1])
	}
	a.Network, a.First = block.ID(b[4:36]), binary.BigEndian.Uint64(b[36:])
	a.last = block.Tip{Height: a.First - 1, ID: a.Network}
	raw, err := a.sized(maxSnapshotBytes)
	if err != nil {
		return nil, err
	}
	if isFirst := a.First == 1; isFirst != (len(raw) == 0) || a.First == 0 {
		return nil, fmt.Errorf("%w: it begins at height %d and has a chain summary of %d bytes", ErrDamaged, a.First, len(raw))
	}
	if len(raw) > 0 {
		if a.Before, err = chain.DecodeSnapshot(raw); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		a.last.ID = a.Before.Last.Header.ID()
	}
	return a, nil
}

const (
	// maxSnapshotBytes suffices for a million changes of usual size.
	maxSnapshotBytes = 1 << 30
	maxBlockOverhead = block.SignedHeaderSize + block.MaxSealSize
)

// sized reads a field after its size. If the size is zero, the result is nil.
func (a *Reader) sized(maxBytes int) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(a.from, size[:]); err != nil {
		return nil, a.readError(err)
	}
	n := binary.BigEndian.Uint32(size[:])
	if int64(n) > int64(maxBytes) {
		return nil, fmt.Errorf("%w: after height %d there is a field of %d bytes", ErrDamaged, a.last.Height, n)
	}
	var b bytes.Buffer // grows with what is read, since the size may be wrong
	if _, err := io.CopyN(&b, a.from, int64(n)); err != nil {
		return nil, a.readError(err)
	}
	return b.Bytes(), nil
}

// readError names the place if the file ends too early.
func (a *Reader) readError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it ends after height %d, without its last bytes", ErrDamaged, a.last.Height)
	}
	return err
}

// Begin returns the state of the chain before the first block, given the state at the genesis.
func (a *Reader) Begin(genesis *chain.State) (*chain.State, error) {
	if network := genesis.Rules().Network; a.Network != network {
		return nil, fmt.Errorf("it belongs to the network with genesis %s, not %s", a.Network, network)
	}
	if a.Before == nil {
		return genesis, nil
	}
	s, err := genesis.Join(a.Before)
	if err == nil && s.Tip.Height != a.First-1 {
		err = fmt.Errorf("%w: its chain summary ends at height %d, and its first block has height %d", ErrDamaged, s.Tip.Height, a.First)
	}
	return s, err
}

// Next returns the next block. After the last one, and if the hash of the archive is right, the error is io.EOF.
func (a *Reader) Next() (chain.Sealed, error) {
	raw, err := a.sized(genesis.MaxLimits().MaxBodyBytes + maxBlockOverhead)
	if err != nil {
		return chain.Sealed{}, err
	}
	if len(raw) == 0 {
		return chain.Sealed{}, a.readEnd()
	}
	b, seal, err := block.DecodeSealed(raw)
	if err != nil {
		return chain.Sealed{}, fmt.Errorf("%w: the block after height %d: %w", ErrDamaged, a.last.Height, err)
	}
	if b.Height != a.last.Height+1 || b.Parent != a.last.ID {
		return chain.Sealed{}, fmt.Errorf("%w: block %s at height %d does not follow block %s at height %d", ErrDamaged, b.ID().Short(), b.Height, a.last.ID.Short(), a.last.Height)
	}
	a.last = block.Tip{Height: b.Height, ID: b.ID()}
	return chain.Sealed{Block: b, Seal: seal}, nil
}

// readEnd returns io.EOF if the end of the archive is right.
func (a *Reader) readEnd() error {
	b := make([]byte, 8+32)
	if _, err := io.ReadFull(a.from, b); err != nil {
		return a.readError(err)
	}
	want, got := append(a.hash.Sum(nil), magic...), make([]byte, sha256.Size+len(magic))
	if _, err := io.ReadFull(a.file, got); err != nil {
		return a.readError(err)
	}
	if end := (block.Tip{Height: binary.BigEndian.Uint64(b), ID: block.ID(b[8:])}); end != a.last || !bytes.Equal(want, got) {
		return fmt.Errorf("%w: its bytes do not match the hash at its end", ErrDamaged)
	}
	if _, err := a.file.ReadByte(); err == nil {
		return fmt.Errorf("%w: something follows its end", ErrDamaged)
	} else if !errors.Is(err, io.EOF) {
		return err
	}
	return io.EOF
}
