package chain

import (
	"encoding/binary"
	"errors"
	"fmt"

	"grapevine/block"
)

// Snapshot is what a peer needs to continue a chain without the blocks below a height. All of it follows from the genesis: see
// State.Join.
type Snapshot struct {
	// Closing are all closing blocks up to the last block, in ascending order.
	Closing []Sealed
	// Roots are the roots of the history below the last block, as History.Roots returns them. Headers of versions 1 and 2 have none.
	Roots []block.ID
	// Last is the header of the last block that the peer does not need. Its seal is nil if the producer's signature suffices.
	Last SealedHeader
}

const snapshotVersion = 1

// Encode returns the canonical bytes.
func (s *Snapshot) Encode() []byte {
	b := binary.BigEndian.AppendUint32([]byte{snapshotVersion}, uint32(len(s.Closing)))
	for _, c := range s.Closing {
		raw := block.AppendSeal(c.Bytes(), c.Seal)
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(raw))), raw...)
	}
	b = append(b, byte(len(s.Roots)))
	for _, id := range s.Roots {
		b = append(b, id[:]...)
	}
	return block.AppendSeal(append(b, s.Last.SignedHeader.Bytes()...), s.Last.Seal)
}

// DecodeSnapshot decodes all of raw. The result refers to raw, which must not change afterwards. It is not verified.
func DecodeSnapshot(raw []byte) (*Snapshot, error) {
	if len(raw) == 0 || raw[0] != snapshotVersion {
		return nil, fmt.Errorf("%w chain summary: this software reads version %d", block.ErrUnsupported, snapshotVersion)
	}
	rest := raw[1:]
	take := func(n int) []byte {
		if n > len(rest) {
			rest = nil
			return nil
		}
		taken := rest[:n:n]
		rest = rest[n:]
		return taken
	}
	number := func() int {
		if b := take(4); b != nil {
			return int(binary.BigEndian.Uint32(b))
		}
		return 0
	}
	s := &Snapshot{}
	for range number() {
		b, seal, err := block.DecodeSealed(take(number()))
		if err != nil {
			return nil, fmt.Errorf("snapshot: closing block: %w", err)
		}
		s.Closing = append(s.Closing, Sealed{b, seal})
	}
	if n := take(1); n != nil {
		for range n[0] {
			id := take(len(block.ID{}))
			if id == nil {
				break
			}
			s.Roots = append(s.Roots, block.ID(id))
		}
	}
	h, rest, err := block.DecodeSignedHeaderPrefix(rest)
	if err == nil && len(rest) > 0 {
		s.Last.Seal, err = block.DecodeSeal(rest)
	}
	if err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	s.Last.SignedHeader = h
	return s, nil
}

// Snapshot returns the chain summary with which a peer can begin after a block of this chain, given the header of the block, and all closing
// blocks up to it. Node returns the hash of a node that HistoryNodes has returned before.
func (s *State) Snapshot(last SealedHeader, closing []Sealed, node func(level uint8, index uint64) (block.ID, error)) (*Snapshot, error) {
	history, err := block.RestoreHistory(s.historySizeAt(last.Height-1), node)
	return &Snapshot{Closing: closing, Roots: history.Roots(), Last: last}, err
}

// Join verifies a chain summary, and returns the state after its last block. The receiver is the state at the genesis. What the summary proves
// is that the orderers of each set have signed who comes after them, and that the last orderers have signed the last block. It does not
// prove that the summary has all renewals, since headers do not count them: compare the summaries of several peers.
func (s *State) Join(from *Snapshot) (*State, error) {
	next := s
	for _, c := range from.Closing {
		var err error
		if next, err = next.Skip(c); err != nil {
			return nil, fmt.Errorf("snapshot: %w", err)
		}
	}
	next, err := next.begin(from)
	if err != nil {
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	return next, nil
}

// Skip verifies the next closing block, though blocks between the tip and that block are missing, and returns a state with the rules after
// it. This state has no history: only Join uses it, and whoever checks closing blocks one by one as they arrive.
func (s *State) Skip(c Sealed) (*State, error) {
	if !c.Closing || c.Height <= s.Tip.Height {
		return nil, refusal(c.Block, ErrInvalid, "it is no closing block above height %d", s.Tip.Height)
	}
	checked, err := s.Rules().CheckSealed(c.Block, c.Seal, Verified{})
	if err == nil {
		err = s.CheckFinal(checked)
	}
	if err != nil {
		return nil, fmt.Errorf("closing block at height %d: %w", c.Height, err)
	}
	next := &State{Tip: c.Tip(), sets: s.sets}
	if err := next.amend(c.Block); err != nil {
		return nil, refusal(c.Block, ErrInvalid, "%w", err)
	}
	return next, nil
}

// begin returns the state after a chain summary's last block, given the state with the rules after its last closing block.
func (s *State) begin(from *Snapshot) (*State, error) {
	h := from.Last
	id := h.Header.ID()
	if id != s.Tip.ID { // otherwise it is the last closing block
		if err := s.checkAboveClosing(&h); err != nil {
			return nil, err
		}
	}
	if err := s.sets.at(h.Height).checkSealedHeader(&h); err != nil { // an ID covers neither the signature nor the seal
		return nil, err
	}
	next := &State{Tip: h.Header.Tip(), sets: s.sets}
	if !h.HasHistory() {
		if len(from.Roots) > 0 {
			return nil, errors.New("it has a history, and the headers of this network have none")
		}
		return next, nil
	}
	history, err := block.NewHistory(next.historySizeAt(h.Height-1), from.Roots)
	if err != nil {
		return nil, err
	}
	if root := history.Root(); root != h.History {
		return nil, fmt.Errorf("its history has the root %s, and that of the header at height %d is %s", root.Short(), h.Height, h.History.Short())
	}
	next.history, next.nodes = history.Append(id)
	return next, nil
}

// checkAboveClosing returns an error unless a header can belong to an ordinary block above the last closing block.
func (s *State) checkAboveClosing(h *SealedHeader) error {
	switch {
	case h.Height <= s.Tip.Height:
		return fmt.Errorf("its last block has height %d, and a closing block %d", h.Height, s.Tip.Height)
	case h.Closing:
		return fmt.Errorf("the closing block at height %d is missing", h.Height)
	case h.TimeNano <= s.Tip.TimeNano:
		return fmt.Errorf("the block at height %d is older than the closing block below it", h.Height)
	}
	return nil
}

// checkSealedHeader verifies a header's signature, and its seal if it has or needs one.
func (r *Rules) checkSealedHeader(h *SealedHeader) error {
	if err := r.checkHeader(&h.SignedHeader, h.Seal, false); err != nil {
		return err
	}
	if h.Seal == nil && !r.NeedsSealFor(&h.Header) {
		return nil
	}
	if h.Seal == nil {
		return fmt.Errorf("the header at height %d has no seal, and %d orderers must sign it", h.Height, r.Threshold)
	}
	return r.VerifySeal(h.Header.ID(), h.Seal)
}
