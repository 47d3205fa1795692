package snapshots

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"

	"grapevine/block"
	"grapevine/durable"
	"grapevine/internal/app/certificate"
)

const (
	signaturesFile    = "signatures"
	signaturesVersion = 1
	signaturesHead    = 1 + 8
)

// Signed has the signatures of a stored snapshot: a certificate, or until there is one, the signature of the peer that has made it.
type Signed struct {
	// At is a height whose orderers have signed the certificate. It is 0 without one.
	At         uint64
	Signatures certificate.Signatures
}

func writeSigned(dir string, signed Signed) error {
	raw := binary.BigEndian.AppendUint64([]byte{signaturesVersion}, signed.At)
	raw = append(raw, signed.Signatures.Bytes()...)
	return durable.Replace(filepath.Join(dir, signaturesFile), raw, 0o644)
}

func readSigned(dir string) (Signed, error) {
	raw, err := os.ReadFile(filepath.Join(dir, signaturesFile))
	if err != nil {
		return Signed{}, err
	}
	if len(raw) < signaturesHead || raw[0] != signaturesVersion {
		return Signed{}, fmt.Errorf("%w signatures: want version %d and a height", block.ErrMalformed, signaturesVersion)
	}

	signatures, err := certificate.DecodeSignatures(raw[signaturesHead:])
	return Signed{binary.BigEndian.Uint64(raw[1:]), signatures}, err
}
