package recovery

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/durable"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/textfile"
)

// State is the state of a recovery, which is stored in a file. So several administrators can sign it one after another, and an
// interrupted command can be repeated. The administrators first sign the change and the request that the remaining orderers stop. When
// these have stopped, the file gets the blocks, which the administrators seal.
type State struct {
	Change    change.File
	freeze    chain.FreezeRequest
	Destroyed []block.PublicKey // orderers that can never return
	removed   []block.PublicKey // see Options.Removed
	blocks    []recoveredBlock  // the last one has the change, unless it is an orderer's closing block; empty: the orderers have not stopped yet
}

// recoveredBlock is a block with the signatures of administrators for its seal.
type recoveredBlock struct {
	*block.Block
	signatures map[block.PublicKey]block.Signature
}

// recoveryJSON is the format of the file. Bytes are in base64.
type recoveryJSON struct {
	Version   int                 `json:"version"`
	Network   block.ID            `json:"genesis_id"`
	Change    []byte              `json:"change"`            // canonical bytes of chain.SignedChange
	Freeze    []byte              `json:"freeze"`            // canonical bytes of chain.FreezeRequest
	Destroyed []string            `json:"destroyed"`         // peer IDs
	Removed   []string            `json:"removed,omitempty"` // likewise
	Blocks    []recoveryBlockJSON `json:"blocks"`
}

type recoveryBlockJSON struct {
	Block      []byte            `json:"block"`
	Signatures map[string][]byte `json:"signatures"` // by the administrator's ID
}

const recoveryVersion = 1

func (r *State) encode() ([]byte, error) {
	out := recoveryJSON{Version: recoveryVersion, Network: r.Change.Network, Change: r.Change.Bytes(), Freeze: r.freeze.Bytes(), Destroyed: change.IDs(r.Destroyed), Removed: change.IDs(r.removed)}
	for _, b := range r.blocks {
		signatures := map[string][]byte{}
		for key, s := range b.signatures {
			signatures[genesis.PeerID(key)] = s[:]
		}
		out.Blocks = append(out.Blocks, recoveryBlockJSON{b.Bytes(), signatures})
	}
	text, err := json.MarshalIndent(out, "", "  ")
	return append(text, '\n'), err
}

// decodeState decodes a file, also as editors and e-mail programs leave it: with text around it, quoted, or with wrapped lines. No value
// in it has white space.
func decodeState(file []byte) (*State, error) {
	text, err := textfile.Decode(file)
	if err != nil {
		return nil, err
	}
	text = bytes.Join(bytes.Fields(textfile.Unquote(text)), nil)
	text = text[max(0, bytes.Index(text, []byte(`{"`))):]
	if err := errkind.CheckJSONVersion(text, recoveryVersion); err != nil {
		return nil, err
	}

	var in recoveryJSON
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(&in); err != nil {
		return nil, fmt.Errorf("it is damaged, or no file of peer chain recover: get the file again (%w)", err)
	}
	if in.Version != recoveryVersion {
		return nil, fmt.Errorf("it has version %d, and this software reads version %d", in.Version, recoveryVersion)
	}
	signed, err := chain.DecodeSignedChange(in.Change)
	if err != nil {
		return nil, err
	}
	request, err := chain.DecodeFreezeRequest(in.Freeze)
	if err != nil {
		return nil, err
	}
	r := &State{Change: change.File{Network: in.Network, SignedChange: *signed}, freeze: *request}
	if r.Destroyed, err = change.ParseIDs("destroyed", in.Destroyed); err == nil {
		r.removed, err = change.ParseIDs("remove-orderer", in.Removed)
	}
	if err != nil {
		return nil, err
	}
	for _, b := range in.Blocks {
		decoded, err := b.decode()
		if err != nil {
			return nil, err
		}
		r.blocks = append(r.blocks, decoded)
	}
	return r, nil
}

func (b *recoveryBlockJSON) decode() (recoveredBlock, error) {
	decoded, err := block.Decode(b.Block)
	out := recoveredBlock{decoded, map[block.PublicKey]block.Signature{}}
	for id, s := range b.Signatures {
		key, keyErr := genesis.ParsePeerID(id)
		if keyErr != nil || len(s) != len(block.Signature{}) {
			return out, errors.Join(keyErr, fmt.Errorf("the signature of %s has %d bytes", id, len(s)))
		}
		out.signatures[key] = block.Signature(s)
	}
	return out, err
}

// readState reads a file. The error is fs.ErrNotExist if there is none.
func readState(path string) (*State, error) {
	text, err := textfile.ReadBulk(path, func(head []byte) error {
		if _, err := decodeState(head); err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return errkind.Usagef("%s: %w", path, err)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	r, err := decodeState(text)
	if err != nil {
		return nil, errkind.Usagef("%s: %w", path, err)
	}
	return r, nil
}

func (r *State) save(path string) error {
	text, err := r.encode()
	if err != nil {
		return err
	}
	return durable.Replace(path, text, 0o644)
}

// lost returns the orderers that do not take part in the recovery, though some may answer.
func (r *State) lost() []block.PublicKey { return slices.Concat(r.Destroyed, r.removed) }

// isClosing reports whether a block has the change of this recovery.
func (r *State) isClosing(b *block.Block) bool {
	if !b.Closing || len(b.Txs) != 1 {
		return false
	}
	c, err := chain.DecodeSignedChange(b.Txs[0].Payload)
	return err == nil && bytes.Equal(c.Change.Bytes(), r.Change.Change.Bytes())
}

// HasBlocks reports whether the orderers are frozen, and the blocks are made.
func (r *State) HasBlocks() bool { return len(r.blocks) > 0 }

// follows reports whether one of the blocks has the given parent.
func (r *State) follows(parent block.ID) bool {
	return slices.ContainsFunc(r.blocks, func(b recoveredBlock) bool { return b.Parent == parent })
}

// check returns an error if an administrator should not sign a state, which comes from another one.
func (r *State) check(rules *chain.Rules) error {
	if _, err := rules.Preview(&r.Change.Change); err != nil {
		return errkind.Refusedf("%w", err)
	}
	for i, b := range r.blocks {
		isRecovery := r.isClosing(b.Block)
		if i > 0 && b.CheckParent(r.blocks[i-1].Tip()) != nil || isRecovery && i < len(r.blocks)-1 {
			return errkind.Refusedf("the file is damaged: its blocks do not follow each other")
		}
		if isRecovery {
			continue
		}
		if _, err := rules.Check(b.Block, chain.Verified{}); err != nil {
			return errkind.Refusedf("the file has a block that is neither by an orderer nor has the file's change: %w", err)
		}
	}
	return nil
}

// last returns the last block.
func (r *State) last() *block.Block { return r.blocks[len(r.blocks)-1].Block }

// seal adds an administrator's signature to all seals. An administrator must not seal two recoveries of one set, which would fork the
// chain. So a file beside the key has the ID of the last block that the key has sealed. The file is the same for both files of an
// OpenSSH key.
func (r *State) seal(key change.Key) error {
	path, id := fmt.Sprintf("%s.sealed-%s", strings.TrimSuffix(key.Path, ".pub"), r.freeze.Set.Short()), r.last().ID()
	err := durable.Create(path, []byte(id.String()+"\n"), 0o600)
	if errors.Is(err, fs.ErrExist) {
		var known []byte
		if known, err = os.ReadFile(path); err == nil && string(bytes.TrimSpace(known)) != id.String() {
			err = errkind.Refusedf("this key has sealed another recovery of the same orderers, which ends with block %.8s: continue with the file of that recovery. Two of them would split the network. Only if nobody has the seal of the other one, delete %s", known, path)
		}
	}
	if err != nil {
		return err
	}
	for _, b := range r.blocks {
		id := b.ID()
		if err := key.AddSignature(&b.signatures, block.DomainAdministratorSeal, r.Change.Network, id[:]); err != nil {
			return err
		}
	}
	return nil
}

// isSealed reports whether enough administrators have signed the seals of the blocks.
func (r *State) isSealed(rules *chain.Rules) bool {
	signed, _ := r.Signers(rules)
	return r.HasBlocks() && len(signed) >= rules.AdministratorThreshold
}

// sealed returns the encoded blocks with their seals. It returns an error if a signature is wrong or missing.
func (r *State) sealed(rules *chain.Rules) (raw [][]byte, err error) {
	for _, b := range r.blocks {
		s := &block.Seal{Kind: block.SealByAdministrators}
		for i, key := range rules.Administrators {
			if signature, signed := b.signatures[key]; signed {
				s.Signers |= 1 << i
				s.Signatures = append(s.Signatures, signature)
			}
		}
		if err := rules.VerifySeal(b.ID(), s); err != nil {
			return nil, errkind.Refusedf("%w", err)
		}
		raw = append(raw, block.AppendSeal(b.Bytes(), s))
	}
	return raw, nil
}

// Signers returns the administrators that have signed the current step of the recovery.
func (r *State) Signers(rules *chain.Rules) (signed, open []block.PublicKey) {
	for _, key := range rules.Administrators {
		_, hasSigned := r.freeze.Signatures[key]
		if len(r.blocks) > 0 {
			_, hasSigned = r.blocks[0].signatures[key]
		}
		if hasSigned {
			signed = append(signed, key)
		} else {
			open = append(open, key)
		}
	}
	return signed, open
}
