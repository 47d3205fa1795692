package exchange

import (
	"errors"
	"fmt"
	"io"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/exchange/exchangepb"
	"grapevine/p2p/wire"
)

// Kind says what a request asks for.
type Kind uint32

// The kinds. Their numbers are part of the protocol.
const (
	KindOutcome  Kind = 1
	KindOffers   Kind = 2
	KindManifest Kind = 3
	KindChunk    Kind = 4
)

// The limits of the messages and of their fields, in bytes.
const (
	maxRequest    = 64
	maxAnswer     = 256
	maxOffer      = 64 + certificate.MaxSignaturesSize
	hashSize      = 32
	signatureSize = 64
	maxOutcome    = 8 + hashSize + 1 + certificate.MaxHash + hashSize
)

var (
	requestRules = []wire.FieldRule{
		{Number: 1, Type: protowire.VarintType, Max: uint64(KindChunk)},
		{Number: 2, Type: protowire.VarintType, Max: math.MaxUint64},
		{Number: 3, Type: protowire.BytesType, Max: hashSize},
		{Number: 4, Type: protowire.VarintType, Max: math.MaxInt32},
	}
	answerRules = []wire.FieldRule{
		{Number: 1, Type: protowire.VarintType, Max: math.MaxUint32},
		{Number: 2, Type: protowire.BytesType, Max: maxOutcome},
		{Number: 3, Type: protowire.BytesType, Max: signatureSize},
		{Number: 4, Type: protowire.VarintType, Max: MaxOffers},
		{Number: 5, Type: protowire.VarintType, Max: max(certificate.MaxChunk, certificate.MaxManifest)},
	}
	offerRules = []wire.FieldRule{
		{Number: 1, Type: protowire.VarintType, Max: block.MaxHeight},
		{Number: 2, Type: protowire.BytesType, Max: hashSize},
		{Number: 3, Type: protowire.BytesType, Max: uint64(certificate.MaxSignaturesSize)},
	}
)

// Request is a request. The fields that its kind does not use are ignored.
type Request struct {
	Kind     Kind
	Height   uint64
	Manifest block.ID
	Index    int
}

// isBulk reports whether the request asks for a part of a snapshot.
func (r Request) isBulk() bool { return r.Kind == KindManifest || r.Kind == KindChunk }

// Write writes the request.
func (r Request) Write(w io.Writer) error {
	m := &exchangepb.StateRequest{Kind: uint32(r.Kind), Height: r.Height, Index: uint32(r.Index)}
	if r.isBulk() {
		m.Manifest = r.Manifest[:]
	}
	return writeMessage(w, m)
}

// ReadRequest reads a request and the end of its stream, so that no bytes stay in the transport's buffers while the request waits.
func ReadRequest(from io.Reader) (Request, error) {
	var m exchangepb.StateRequest
	if err := readMessage(from, maxRequest, requestRules, &m); err != nil {
		return Request{}, err
	}

	r := Request{Kind: Kind(m.Kind), Height: m.Height, Index: int(m.Index)}
	if r.Kind == 0 || r.isBulk() && len(m.Manifest) != hashSize {
		return Request{}, fmt.Errorf("%w: a request lacks its kind or its manifest", wire.ErrMalformed)
	}
	if r.isBulk() {
		r.Manifest = block.ID(m.Manifest)
	}
	return r, readEnd(from)
}

// Answer is an answer, without the bytes of a manifest or a chunk.
type Answer struct {
	Refusal   Refusal // 0: none
	Outcome   *certificate.Outcome
	Signature block.Signature
	Offers    []Offer
	Size      int // of the manifest or chunk that follows
}

// Write writes the answer.
func (a Answer) Write(w io.Writer) error {
	head := &exchangepb.StateAnswer{Refusal: new(uint32(a.Refusal)), Offers: uint32(len(a.Offers)), Size: uint32(a.Size)}
	if a.Outcome != nil {
		head.Outcome = a.Outcome.Bytes()
		head.Signature = a.Signature[:]
	}
	if err := writeMessage(w, head); err != nil {
		return err
	}

	for _, offer := range a.Offers {
		m := &exchangepb.StateOffer{Height: offer.Height, Manifest: offer.Manifest[:], Signatures: offer.Signatures.Bytes()}
		if err := writeMessage(w, m); err != nil {
			return err
		}
	}
	return nil
}

// ReadAnswer reads an answer, and nothing beyond it. It verifies no signature.
func ReadAnswer(from io.Reader) (Answer, error) {
	var head exchangepb.StateAnswer
	if err := readMessage(from, maxAnswer, answerRules, &head); err != nil {
		return Answer{}, err
	}
	a := Answer{Refusal: Refusal(head.GetRefusal()), Size: int(head.Size)}

	if len(head.Outcome) > 0 {
		outcome, err := certificate.DecodeOutcome(head.Outcome)
		if err != nil || len(head.Signature) != signatureSize {
			return Answer{}, fmt.Errorf("%w: an outcome cannot be decoded, or lacks its signature", wire.ErrMalformed)
		}
		a.Outcome = &outcome
		a.Signature = block.Signature(head.Signature)
	}

	for range head.Offers {
		offer, err := readOffer(from)
		if err != nil {
			return Answer{}, err
		}
		a.Offers = append(a.Offers, offer)
	}
	return a, nil
}

func readOffer(from io.Reader) (Offer, error) {
	var m exchangepb.StateOffer
	if err := readMessage(from, maxOffer, offerRules, &m); err != nil {
		return Offer{}, err
	}
	if m.Height == 0 || len(m.Manifest) != hashSize {
		return Offer{}, fmt.Errorf("%w: an offer lacks its height or its manifest", wire.ErrMalformed)
	}

	signatures, err := certificate.DecodeSignatures(m.Signatures)
	if err != nil {
		return Offer{}, fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	return Offer{m.Height, block.ID(m.Manifest), signatures}, nil
}

func writeMessage(w io.Writer, m proto.Message) error {
	raw, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	return wire.NewWriter(w).Write(raw)
}

func readMessage(from io.Reader, limit int, rules []wire.FieldRule, m proto.Message) error {
	raw, err := wire.NewReader(from, limit).Next()
	if err != nil {
		return err
	}
	if err := wire.Scan(raw, rules); err != nil {
		return err
	}
	if err := proto.Unmarshal(raw, m); err != nil {
		return fmt.Errorf("%w: %w", wire.ErrMalformed, err)
	}
	return nil
}

func readEnd(from io.Reader) error {
	n, err := io.ReadFull(from, make([]byte, 1))
	if n > 0 {
		return fmt.Errorf("%w: bytes follow a request", wire.ErrMalformed)
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

func isMalformed(err error) bool {
	return errors.Is(err, wire.ErrMalformed) || errors.Is(err, wire.ErrOversize)
}
