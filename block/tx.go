package block

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
)

// TxOverhead is the size of a transaction with an empty payload.
const TxOverhead = txHead + 64

const (
	txVersion = 1
	txHead    = 54 // number of bytes before the payload
)

// Kind is the type of a transaction.
type Kind uint8

// The kinds of transactions. A configuration transaction changes the network's rules. A marker has no payload, and means nothing to
// applications: an orderer of BFT that has lost its state votes again above the block that includes its marker, and an idle network
// makes a block for one.
const (
	KindPayload Kind = 0
	KindConfig  Kind = 1
	KindMarker  Kind = 2
)

// MaxConfigTxBytes is the maximum size of a configuration transaction. It does not depend on the network's limits, so that
// no limit can prevent its own change.
const MaxConfigTxBytes = 1 << 20

// ConfigExpiry is the value of TxFields.Expiry in configuration transactions, which do not expire.
const ConfigExpiry = MaxHeight

// isConfig reports whether txs are the transactions of a closing block.
func isConfig(txs []*Tx) bool { return len(txs) > 0 && txs[0].Kind == KindConfig }

// TxFields has the signed fields of a transaction.
type TxFields struct {
	Kind   Kind
	Sender PublicKey
	// Nonce makes transactions with equal payloads differ: the chain commits the same bytes only once. Choose it at random.
	Nonce uint64
	// Expiry is the last height at which a block may include the transaction.
	Expiry  uint64
	Payload []byte
}

// Tx is a decoded transaction. It is immutable: its payload must not be modified.
type Tx struct {
	TxFields
	Signature Signature
	raw       []byte
	id        ID

	predecessor ID // see Predecessor
}

// UnsignedBytes returns the content that the sender signs: all bytes before the signature.
func (f TxFields) UnsignedBytes() []byte {
	b := make([]byte, 0, TxOverhead+len(f.Payload))
	b = append(b, txVersion, byte(f.Kind))
	b = append(b, f.Sender[:]...)
	b = binary.BigEndian.AppendUint64(b, f.Nonce)
	b = binary.BigEndian.AppendUint64(b, f.Expiry)
	b = binary.BigEndian.AppendUint32(b, uint32(len(f.Payload)))
	return append(b, f.Payload...)
}

// WithSignature returns the transaction with a signature, which it does not verify.
func (f TxFields) WithSignature(s Signature) *Tx {
	raw := append(f.UnsignedBytes(), s[:]...)
	f.Payload = raw[txHead : len(raw)-len(s) : len(raw)-len(s)]
	return &Tx{TxFields: f, Signature: s, raw: raw, id: sha256.Sum256(raw)}
}

// ID returns the SHA-256 of the canonical encoding.
func (t *Tx) ID() ID { return t.id }

// Predecessor returns the pending transaction of the same sender that has to be committed before this one, or zero.
// Peers name it when they pass a transaction on. It is neither signed nor part of the encoding or of a block.
func (t *Tx) Predecessor() ID { return t.predecessor }

// WithPredecessor returns the transaction with another Predecessor. The result shares its bytes with t.
func (t *Tx) WithPredecessor(id ID) *Tx {
	if t.predecessor == id {
		return t
	}
	c := *t
	c.predecessor = id
	return &c
}

// Bytes returns the canonical encoding, which must not be modified.
func (t *Tx) Bytes() []byte { return t.raw }

// Size returns the size of the canonical encoding.
func (t *Tx) Size() int { return len(t.raw) }

// UnsignedBytes returns the bytes before the signature, which must not be modified.
func (t *Tx) UnsignedBytes() []byte { return t.raw[:len(t.raw)-len(t.Signature)] }

// Errors that are matched by errors about invalid transactions, headers and blocks.
var (
	ErrMalformed   = errors.New("malformed")
	ErrTooLarge    = errors.New("too large")
	ErrUnsupported = errors.New("unsupported")
)

// ErrNotWriter is matched if a network's rules have a list of writers, and the sender of a transaction is not in it.
var ErrNotWriter = errors.New("the sender is not a writer")

// DecodeTx decodes a transaction from all of b, which must not be modified afterwards.
func DecodeTx(b []byte) (*Tx, error) {
	t, rest, err := DecodeTxPrefix(b)
	if err != nil {
		return nil, err
	}
	if len(rest) != 0 {
		return nil, fmt.Errorf("%w transaction: %d bytes follow its end", ErrMalformed, len(rest))
	}
	return t, nil
}

// DecodeTxPrefix decodes the transaction at the start of b, and returns the remaining bytes.
func DecodeTxPrefix(b []byte) (*Tx, []byte, error) {
	if len(b) < TxOverhead {
		return nil, nil, fmt.Errorf("%w transaction: %d bytes, want at least %d", ErrMalformed, len(b), TxOverhead)
	}
	if b[0] != txVersion {
		return nil, nil, fmt.Errorf("%w transaction version %d: this software reads version %d", ErrUnsupported, b[0], txVersion)
	}
	if Kind(b[1]) > KindMarker {
		return nil, nil, fmt.Errorf("%w transaction kind %d: want 0 to 2", ErrUnsupported, b[1])
	}
	n := uint64(binary.BigEndian.Uint32(b[50:]))
	if n > uint64(len(b)-TxOverhead) {
		return nil, nil, fmt.Errorf("%w transaction: payload of %d bytes in %d bytes", ErrMalformed, n, len(b))
	}
	end := TxOverhead + int(n)
	raw := b[:end:end]
	t := &Tx{
		TxFields: TxFields{
			Kind:    Kind(b[1]),
			Sender:  PublicKey(b[2:34]),
			Nonce:   binary.BigEndian.Uint64(b[34:]),
			Expiry:  binary.BigEndian.Uint64(b[42:]),
			Payload: raw[txHead : txHead+int(n) : txHead+int(n)],
		},
		Signature: Signature(raw[end-64:]),
		raw:       raw,
		id:        sha256.Sum256(raw),
	}
	return t, b[end:], nil
}

// Clone returns a copy that does not share memory with t. A decoded transaction refers to the buffer from which it was
// decoded, and so keeps the whole buffer in memory.
func (t *Tx) Clone() *Tx {
	c := *t
	c.setBytes(bytes.Clone(t.raw))
	return &c
}

// setBytes makes the transaction refer to another copy of its encoding.
func (t *Tx) setBytes(raw []byte) {
	t.raw = raw
	t.Payload = raw[txHead : len(raw)-len(t.Signature) : len(raw)-len(t.Signature)]
}

// Check does the stateless validation of a transaction, except for its signature. It returns an error if a block may not
// include the transaction at any height.
func (t *Tx) Check(l Limits) error {
	if t.Kind == KindConfig {
		return t.checkConfig()
	}
	if t.Size() > l.MaxTxBytes {
		return fmt.Errorf("transaction %s: %w: %d bytes, the network's limit is %d (max_tx_bytes)", t.id.Short(), ErrTooLarge, t.Size(), l.MaxTxBytes)
	}
	if t.Kind == KindMarker && len(t.Payload) > 0 {
		return fmt.Errorf("transaction %s: %w: a marker has no payload", t.id.Short(), ErrMalformed)
	}
	if t.Expiry == 0 {
		return fmt.Errorf("transaction %s: %w: expiry height is required", t.id.Short(), ErrMalformed)
	}
	return nil
}

// checkConfig is Check for configuration transactions. It does not check the payload, whose validity depends on the chain.
func (t *Tx) checkConfig() error {
	switch {
	case t.Size() > MaxConfigTxBytes:
		return fmt.Errorf("transaction %s: %w: %d bytes, a configuration transaction may have %d", t.id.Short(), ErrTooLarge, t.Size(), MaxConfigTxBytes)
	case t.Expiry != ConfigExpiry:
		return fmt.Errorf("transaction %s: %w: a configuration transaction has expiry height %d, want %d", t.id.Short(), ErrMalformed, t.Expiry, uint64(ConfigExpiry))
	}
	return nil
}
