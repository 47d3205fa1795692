package chain

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
)

// Change is a change of a network's rules. It names the rules that it changes by their number, and so is valid until another
// change has been committed.
type Change struct {
	Rules uint32
	Steps []Step
}

// isRenewal reports whether the change gives an orderer a new life.
func (c *Change) isRenewal() bool { return len(c.Steps) == 1 && c.Steps[0].Action == RenewOrderer }

// Step is a part of a change. The zero value of Key or Value belongs to actions without it.
type Step struct {
	Action Action
	Key    block.PublicKey
	Value  uint64
}

// Action is what a Step does.
type Action uint8

// The actions with a key.
const (
	AddMember           Action = 1 // to the list of admitted peers
	RemoveMember        Action = 2
	Exclude             Action = 3 // refuse the key even if every other peer may connect
	Readmit             Action = 4 // undo Exclude
	AddOrderer          Action = 5
	RemoveOrderer       Action = 6
	AddAdministrator    Action = 7
	RemoveAdministrator Action = 8
	AddWriter           Action = 9 // to Rules.Writers
	RemoveWriter        Action = 10
)

// The actions with a value.
const (
	SetAdmission              Action = 0x41 // AdmitAll or AdmitMembers
	SetOrdererThreshold       Action = 0x42 // see Rules.Threshold
	SetAdministratorThreshold Action = 0x43 // see Rules.AdministratorThreshold
	SetMaxTxBytes             Action = 0x44
	SetMaxBodyBytes           Action = 0x45
	SetMaxBlockTxs            Action = 0x46
	SetMaxLifetime            Action = 0x47
	SetHeaderVersion          Action = 0x48 // from version 1 or 2 to block.HeaderVersion3
	SetOrdering               Action = 0x49 // OrderByBFT: see Rules.BFT
	SetWriteAccess            Action = 0x4a // WriteAll or WriteListed: see Rules.WritersOnly
	SetIdleInterval           Action = 0x4b // in milliseconds: see Rules.IdleInterval
	SetSkipping               Action = 0x4c // SkipByPrefix or SkipNothing
	SetMaxBlockGas            Action = 0x4d // see Rules.MaxBlockGas
	SetMinBlockInterval       Action = 0x4e // in milliseconds: see Rules.MinBlockInterval
)

// The values of SetSkipping.
const (
	SkipByPrefix = 1 // see Rules.SkipByPrefix
	SkipNothing  = 2 // see Rules.SkipNothing
)

// OrderByBFT is the only value of SetOrdering: a network does not return to Raft.
const OrderByBFT = 1

// RenewOrderer has a key and a value: an orderer that has lost its state, and does not know what it has signed, begins a new life.
// The value is the time in nanoseconds at which it has begun. The orderer itself signs this change, which has no other steps.
// The administrators' changes of the same rules remain valid.
const RenewOrderer Action = 0x81

// The values of SetAdmission.
const (
	AdmitAll     = 0
	AdmitMembers = 1
)

// The values of SetWriteAccess.
const (
	WriteAll    = 0
	WriteListed = 1
)

const changeVersion = 1

func (a Action) hasKey() bool { return (a >= AddMember && a <= RemoveWriter) || a == RenewOrderer }
func (a Action) hasValue() bool {
	return (a >= SetAdmission && a <= SetMinBlockInterval) || a == RenewOrderer
}

// maxValue returns the greatest value that a step with the action may have.
func (a Action) maxValue() uint64 {
	if a == SetMaxBlockGas {
		return math.MaxInt64 // as CometBFT's max_gas
	}
	return 1 << 31
}

// operandSize returns the size of the operands of an action in bytes, or 0 if the action is unknown.
func (a Action) operandSize() (size int) {
	if a.hasKey() {
		size += len(block.PublicKey{})
	}
	if a.hasValue() {
		size += 8
	}
	return size
}

func (s *Step) appendTo(b []byte) []byte {
	b = append(b, byte(s.Action))
	if s.Action.hasKey() {
		b = append(b, s.Key[:]...)
	}
	if s.Action.hasValue() {
		b = binary.BigEndian.AppendUint64(b, s.Value)
	}
	return b
}

// compareSteps orders steps as their encodings.
func compareSteps(a, b Step) int {
	return cmp.Or(cmp.Compare(a.Action, b.Action), compareKeys(a.Key, b.Key), cmp.Compare(a.Value, b.Value))
}

// actionNames has the texts of Action.String.
var actionNames = map[Action]string{
	AddMember: "add member", RemoveMember: "remove member", Exclude: "exclude", Readmit: "readmit",
	AddOrderer: "add orderer", RemoveOrderer: "remove orderer",
	AddAdministrator: "add administrator", RemoveAdministrator: "remove administrator",
	AddWriter: "add writer", RemoveWriter: "remove writer", SetWriteAccess: "set write_access",
	SetAdmission: "set admission", SetOrdererThreshold: "set orderer_threshold", SetAdministratorThreshold: "set administrator_threshold",
	SetMaxTxBytes: "set max_tx_bytes", SetMaxBodyBytes: "set max_body_bytes", SetMaxBlockTxs: "set max_block_txs", SetMaxLifetime: "set max_lifetime",
	SetHeaderVersion: "set header_version", SetOrdering: "set ordering", RenewOrderer: "renew orderer",
	SetIdleInterval: "set idle_interval", SetSkipping: "set skipping",
	SetMaxBlockGas: "set max_block_gas", SetMinBlockInterval: "set min_block_interval",
}

// String returns the name of the action, as in "add member".
func (a Action) String() string { return actionNames[a] }

// Operand returns the key or the value of a step as text: a peer ID, "open", "list", "bft", "prefix", "none", "halves", a time or a number.
func (s Step) Operand() string {
	switch {
	case s.Action.hasKey():
		return genesis.PeerID(s.Key)
	case s.Action == SetAdmission && s.Value == AdmitAll, s.Action == SetWriteAccess && s.Value == WriteAll:
		return "open"
	case s.Action == SetAdmission && s.Value == AdmitMembers, s.Action == SetWriteAccess && s.Value == WriteListed:
		return "list"
	case s.Action == SetOrdering && s.Value == OrderByBFT:
		return "bft"
	case s.Action == SetSkipping && s.Value == SkipByPrefix:
		return genesis.SkipByPrefix
	case s.Action == SetSkipping && s.Value == SkipNothing:
		return genesis.SkipNothing
	case s.Action == SetSkipping && s.Value == 0:
		return "halves"
	case s.Action == SetIdleInterval && genesis.CheckIdleInterval(s.Value) == nil,
		s.Action == SetMinBlockInterval && genesis.CheckMinBlockInterval(s.Value) == nil:
		return (time.Duration(s.Value) * time.Millisecond).String()
	}
	return strconv.FormatUint(s.Value, 10)
}

// String describes a step, as in "add member 12D3KooW…" or "set max_tx_bytes 1000".
func (s Step) String() string { return s.Action.String() + " " + s.Operand() }

// Bytes returns the canonical encoding. It does not depend on the order of the steps.
func (c *Change) Bytes() []byte {
	steps := make([][]byte, len(c.Steps))
	for i := range c.Steps {
		steps[i] = c.Steps[i].appendTo(nil)
	}
	slices.SortFunc(steps, bytes.Compare)
	b := binary.BigEndian.AppendUint32([]byte{changeVersion}, c.Rules)
	return append(b, bytes.Join(steps, nil)...)
}

// DecodeChange decodes a change from all of raw.
func DecodeChange(raw []byte) (*Change, error) {
	if len(raw) < 5 {
		return nil, fmt.Errorf("%w change: %d bytes, want at least 5", block.ErrMalformed, len(raw))
	}
	if raw[0] != changeVersion {
		return nil, fmt.Errorf("%w change version %d: this software reads version %d", block.ErrUnsupported, raw[0], changeVersion)
	}
	c := &Change{Rules: binary.BigEndian.Uint32(raw[1:])}
	var last []byte
	for rest := raw[5:]; len(rest) > 0; {
		s, size, err := decodeStep(rest)
		if err != nil {
			return nil, err
		}
		if bytes.Compare(last, rest[:size]) >= 0 {
			return nil, fmt.Errorf("%w change: its steps are not in ascending order", block.ErrMalformed)
		}
		c.Steps = append(c.Steps, s)
		last, rest = rest[:size], rest[size:]
	}
	return c, nil
}

// decodeStep decodes the step at the start of b, and returns its size.
func decodeStep(b []byte) (s Step, size int, err error) {
	s.Action = Action(b[0])
	size = 1 + s.Action.operandSize()
	switch {
	case size == 1:
		return Step{}, 0, fmt.Errorf("%w change: unknown action %d", block.ErrUnsupported, s.Action)
	case len(b) < size:
		return Step{}, 0, fmt.Errorf("%w change: it ends within a step", block.ErrMalformed)
	}
	operands := b[1:size]
	if s.Action.hasKey() {
		s.Key = block.PublicKey(operands[:len(s.Key)])
		operands = operands[len(s.Key):]
	}
	if s.Action.hasValue() {
		s.Value = binary.BigEndian.Uint64(operands)
	}
	return s, size, nil
}

// SignedChange is a change with signatures of administrators. It is the payload of a configuration transaction.
type SignedChange struct {
	Change     Change
	Signatures map[block.PublicKey]block.Signature
}

const changeSignatureSize = 32 + 64

// Sign adds an administrator's signature for a network.
func (c *SignedChange) Sign(key sig.Key, network block.ID) {
	if c.Signatures == nil {
		c.Signatures = map[block.PublicKey]block.Signature{}
	}
	c.Signatures[key.Public()] = key.Sign(block.DomainChange, network, c.Change.Bytes())
}

// Signers returns the keys that have signed, in ascending order.
func (c *SignedChange) Signers() []block.PublicKey { return sortedKeys(c.Signatures) }

func sortedKeys(signatures map[block.PublicKey]block.Signature) []block.PublicKey {
	keys := slices.AppendSeq(make([]block.PublicKey, 0, len(signatures)), maps.Keys(signatures))
	slices.SortFunc(keys, compareKeys)
	return keys
}

// appendSignatures appends keys with their signatures, in ascending order of the keys.
func appendSignatures(b []byte, signatures map[block.PublicKey]block.Signature) []byte {
	for _, key := range sortedKeys(signatures) {
		s := signatures[key]
		b = append(append(b, key[:]...), s[:]...)
	}
	return b
}

// decodeSignatures decodes what appendSignatures has appended, from all of raw.
func decodeSignatures(raw []byte) (map[block.PublicKey]block.Signature, error) {
	if count := len(raw) / changeSignatureSize; len(raw)%changeSignatureSize != 0 || count > block.MaxSigners {
		return nil, fmt.Errorf("%w: %d bytes of signatures, want %d for each of at most %d", block.ErrMalformed, len(raw), changeSignatureSize, block.MaxSigners)
	}
	signatures := map[block.PublicKey]block.Signature{}
	for last := (block.PublicKey{}); len(raw) > 0; raw = raw[changeSignatureSize:] {
		key := block.PublicKey(raw[:32])
		if compareKeys(last, key) >= 0 {
			return nil, fmt.Errorf("%w: its signatures are not in ascending order of the keys", block.ErrMalformed)
		}
		signatures[key], last = block.Signature(raw[32:changeSignatureSize]), key
	}
	return signatures, nil
}

// Bytes returns the canonical encoding.
func (c *SignedChange) Bytes() []byte {
	change := c.Change.Bytes()
	b := binary.BigEndian.AppendUint32(nil, uint32(len(change)))
	return appendSignatures(append(b, change...), c.Signatures)
}

// DecodeSignedChange decodes a signed change from all of raw. It does not verify the signatures.
func DecodeSignedChange(raw []byte) (*SignedChange, error) {
	if len(raw) < 4 || uint64(binary.BigEndian.Uint32(raw)) > uint64(len(raw)-4) {
		return nil, fmt.Errorf("%w change: %d bytes are less than it says", block.ErrMalformed, len(raw))
	}
	end := 4 + int(binary.BigEndian.Uint32(raw))
	change, err := DecodeChange(raw[4:end])
	if err != nil {
		return nil, err
	}
	signatures, err := decodeSignatures(raw[end:])
	if err != nil {
		return nil, fmt.Errorf("change: %w", err)
	}
	return &SignedChange{Change: *change, Signatures: signatures}, nil
}

// Tx returns the configuration transaction for a change. Any key can sign it, since the signatures of the administrators
// are in the payload.
func (c *SignedChange) Tx(key sig.Key, network block.ID) *block.Tx {
	return key.SignTx(network, block.TxFields{Kind: block.KindConfig, Expiry: block.ConfigExpiry, Payload: c.Bytes()})
}
