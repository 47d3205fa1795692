package proof

import (
	"encoding/binary"
	"fmt"

	"grapevine/block"
	"grapevine/internal/app/certificate"
)

const resultVersion = 1

// Encode returns the canonical bytes.
func (p *Result) Encode() []byte {
	b := appendClosing([]byte{resultVersion}, p.Closing)
	b = appendSized(b, p.Header.Bytes())
	b = append(b, byte(len(p.StateHash)))
	b = append(b, p.StateHash...)
	b = append(b, p.ResultsRoot[:]...)
	b = appendSized(b, certificate.Signatures(p.Signatures).Bytes())
	if p.Tx == nil {
		return b
	}

	b = binary.BigEndian.AppendUint32(b, p.Index)
	b = appendPath(b, p.Path)
	b = binary.BigEndian.AppendUint32(b, p.Code)
	b = appendSized(b, p.Data)
	return append(b, p.Tx.Bytes()...)
}

// DecodeResult decodes a result proof from all of raw, which must not change afterwards. It verifies nothing.
func DecodeResult(raw []byte) (*Result, error) {
	if len(raw) > 0 && raw[0] != resultVersion {
		return nil, fmt.Errorf("%w result proof version %d: this software reads version %d", block.ErrUnsupported, raw[0], resultVersion)
	}
	d := &decoder{rest: raw}
	d.take(1)

	p := &Result{}
	err := p.decodeCertificate(d)
	if err == nil && len(d.rest) > 0 {
		err = p.decodeTx(d)
	}

	if d.failed {
		return nil, fmt.Errorf("%w result proof: it ends too early, after %d bytes", block.ErrMalformed, len(raw))
	}
	if err != nil {
		return nil, fmt.Errorf("result proof: %w", err)
	}
	return p, nil
}

func (p *Result) decodeCertificate(d *decoder) (err error) {
	if p.Closing, err = d.closing(); err != nil {
		return err
	}
	if p.Header, err = block.DecodeHeader(d.sized()); err != nil {
		return err
	}

	if size := d.take(1); size != nil {
		p.StateHash = d.take(uint64(size[0]))
	}
	copy(p.ResultsRoot[:], d.take(uint64(len(p.ResultsRoot))))
	if _, err := certificate.DecodeOutcome(p.outcome().Bytes()); err != nil { // checks the limits of the height and the hash
		return err
	}

	p.Signatures, err = certificate.DecodeSignatures(d.sized())
	return err
}

func (p *Result) decodeTx(d *decoder) (err error) {
	p.Index = d.number()
	p.Path = d.path()
	p.Code = d.number()
	p.Data = d.sized()
	p.Tx, err = block.DecodeTx(d.rest)
	return err
}
