package abci

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"grapevine/durable"
	"grapevine/internal/files/diskwatch"
)

// notes is the path of a file with a memo.
type notes string

// memo is what the client has to know about its application after a restart of the peer. The file has its fields in this order,
// big-endian. Those that the file lacks are zero.
type memo struct {
	Uncommitted uint64 // Begun, until its Commit has succeeded; 0: none
	Retained    uint64 // retain_height of the last Commit
	Begun       uint64 // the last block that was sent to the application's process; 0: none
	Reported    uint64 // the height in the last answer to Info
	Failed      uint64 // the block whose Commit has failed in that process; 0: none
	Listener    listenerID
	HasGenesis  bool // InitChain was sent to that process
}

// shortNotes is the size of the notes of release 0.4.0, in bytes.
const shortNotes = 16

// ofNewProcess returns what remains true when the application's process has ended.
func (m memo) ofNewProcess() memo { return memo{Retained: m.Retained} }

// write replaces the memo with one write within a sector, which a crash does not tear.
func (n notes) write(m memo) error {
	f, err := diskwatch.OpenFile(string(n), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(binary.Write(f, binary.BigEndian, m), f.Close())
}

// sync makes the notes durable.
func (n notes) sync() error {
	defer diskwatch.Begin(string(n))()
	f, err := diskwatch.OpenFile(string(n), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), durable.SyncDir(filepath.Dir(string(n))))
}

func (n notes) read() (m memo, _ error) {
	raw, err := os.ReadFile(string(n))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return m, err
	}
	_, err = binary.Decode(append(raw, make([]byte, binary.Size(m))...), binary.BigEndian, &m)
	if len(raw) <= shortNotes {
		m.Begun = m.Uncommitted
	}
	return m, err
}
