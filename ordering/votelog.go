package ordering

import (
	"errors"

	"grapevine/block"
	"grapevine/internal/ordering/bft"
	"grapevine/ordering/internal/logfile"
)

// voteMagic begins the log of an orderer of BFT.
const voteMagic = "GVB\x01"

// voteLog stores a bft.State and its block. Each record has the whole state, followed by the block unless an earlier record has it.
type voteLog struct {
	file *logfile.File
	voteRecord
}

type voteRecord struct {
	state bft.State
	body  *block.Block // nil: none
}

// Size implements logfile.Content.
func (r voteRecord) Size() int {
	size := len(r.state.AppendTo(nil))
	if r.body != nil {
		size += r.body.Size() + int(r.body.BodySize)
	}
	return size
}

// AppendTo implements logfile.Content.
func (r voteRecord) AppendTo(b []byte) []byte {
	if b = r.state.AppendTo(b); r.body != nil {
		b = append(b, r.body.Bytes()...)
	}
	return b
}

// newVoteLog returns a log whose first write replaces the file at a path. If the path is empty, the log is only in memory.
func newVoteLog(path string, network block.ID) *voteLog {
	return &voteLog{file: logfile.New(path, voteMagic, network)}
}

// openVoteLog opens an existing log.
func openVoteLog(path string, network block.ID) (*voteLog, error) {
	l, err := readVoteLog(path, network)
	if err != nil {
		return nil, err
	}
	return l, l.file.Rewrite(l.voteRecord)
}

// readVoteLog reads a log without changing it.
func readVoteLog(path string, network block.ID) (l *voteLog, err error) {
	l = &voteLog{}
	var body []byte // only the last one is decoded
	l.file, err = logfile.Read(path, voteMagic, network, func(content []byte) error {
		state, rest, err := bft.DecodeStatePrefix(content)
		if l.state = state; len(rest) > 0 {
			body = rest
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if id := l.state.Body(); !id.IsZero() {
		if l.body, err = block.Decode(body); err != nil || l.body.ID() != id {
			return nil, errors.New("orderer's log " + path + " lacks the block of its state: move the file away with peer restore --in-place; the orderer then rejoins automatically")
		}
	}
	return l, nil
}

// voteReserve is the logfile.File.Reserve of a log: it suffices for some fifty small blocks.
const voteReserve = 128 << 10

// save stores a state and its block, which may be nil. When it returns nil, both are synced.
func (l *voteLog) save(state bft.State, body *block.Block) error {
	change := voteRecord{state, body}
	if state.Body() == l.state.Body() {
		change.body = nil
	}
	l.voteRecord = voteRecord{state, body}
	l.file.Reserve = voteReserve
	return l.file.Save(change, l.voteRecord)
}
