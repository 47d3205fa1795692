package certificate

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
)

var (
	someState    = State{Height: 7, Block: block.ID{1}, Hash: []byte("hash")}
	someOutcome  = Outcome{State: someState, Results: block.ID{2}}
	someManifest = &Manifest{State: someState, Descriptor: []byte("descriptor"), Chunks: []Chunk{ChunkOf([]byte("abc")), {Size: MaxChunk}}}
	network      = block.ID{3}
)

func keyOf(n byte) sig.Key { return sig.NewKey([32]byte{n}) }

func signedBy(s Statement, network block.ID, signers ...byte) Signatures {
	signatures := Signatures{}
	for _, n := range signers {
		signatures[keyOf(n).Public()] = s.Sign(keyOf(n), network)
	}
	return signatures
}

type encodable interface{ Bytes() []byte }

// checkDecoder checks that a value survives, and that its truncations and the other inputs are refused.
func checkDecoder[T encodable](t *testing.T, decode func([]byte) (T, error), value T, malformed ...[]byte) {
	t.Helper()
	raw := value.Bytes()
	if got, err := decode(raw); err != nil || !reflect.DeepEqual(got, value) {
		t.Errorf("decoded %v, %v, want %v", got, err, value)
	}

	malformed = append(malformed, append(value.Bytes(), 0))
	for size := 1; size < len(raw); size++ {
		malformed = append(malformed, raw[:size])
	}
	for i, input := range malformed {
		if _, err := decode(input); !errors.Is(err, block.ErrMalformed) {
			t.Errorf("input %d, of %d bytes: %v", i, len(input), err)
		}
	}
}

func TestOutcomeHasOneEncoding(t *testing.T) {
	checkDecoder(t, DecodeOutcome, someOutcome, nil,
		Outcome{}.Bytes(),
		Outcome{State: State{Height: block.MaxHeight + 1}}.Bytes(),
		Outcome{State: State{Height: 1, Hash: make([]byte, MaxHash+1)}}.Bytes())
	checkDecoder(t, DecodeOutcome, Outcome{State: State{Height: block.MaxHeight}})
}

func TestManifestHasOneEncoding(t *testing.T) {
	empty := (&Manifest{State: someState}).Bytes()
	checkDecoder(t, DecodeManifest, someManifest, nil,
		append(empty[:len(empty)-4], 0xff, 0xff, 0xff, 0xff), // announces more chunks than it has
		(&Manifest{State: someState, Chunks: []Chunk{{Size: MaxChunk + 1}}}).Bytes(),
		(&Manifest{State: someState, Descriptor: make([]byte, MaxManifest)}).Bytes())

	if _, err := DecodeManifest([]byte{manifestVersion + 1}); !errors.Is(err, block.ErrUnsupported) {
		t.Errorf("a later version: %v", err)
	}
	if size := someManifest.Size(); size != MaxChunk+3 {
		t.Errorf("the size is %d", size)
	}
}

func TestSignatureListHasOneEncoding(t *testing.T) {
	one := Signatures{{1}: {}}
	tooMany := Signatures{}
	for i := range block.MaxSigners + 1 {
		tooMany[block.PublicKey{1, byte(i)}] = block.Signature{}
	}
	checkDecoder(t, DecodeSignatures, one, tooMany.Bytes(),
		slices.Concat(one.Bytes(), one.Bytes()),
		slices.Concat(Signatures{{2}: {}}.Bytes(), one.Bytes()))
}

func TestOnlyAQuorumOfOrderersCertifies(t *testing.T) {
	rules := &chain.Rules{Network: network, Threshold: 2, Orderers: []block.PublicKey{keyOf(1).Public(), keyOf(2).Public(), keyOf(3).Public()}}
	slices.SortFunc(rules.Orderers, compareKeys)
	s := OfOutcome(someOutcome)

	if !s.IsCertified(rules, signedBy(s, network, 1, 3, 9)) {
		t.Error("a stranger's signature spoils a quorum")
	}
	for name, signatures := range map[string]Signatures{
		"an orderer and a stranger": signedBy(s, network, 1, 9),
		"another network":           signedBy(s, block.ID{4}, 1, 2),
		"another outcome":           signedBy(OfOutcome(Outcome{State: someState}), network, 1, 2),
		"another domain":            signedBy(Statement{domainSnapshot, s.content}, network, 1, 2),
	} {
		if s.IsCertified(rules, signatures) {
			t.Errorf("%s: it is certified", name)
		}
	}
}

func fuzzDecoder[T encodable](f *testing.F, decode func([]byte) (T, error), seed T) {
	f.Add(seed.Bytes())
	f.Fuzz(func(t *testing.T, raw []byte) {
		if value, err := decode(raw); err == nil && !bytes.Equal(value.Bytes(), raw) {
			t.Errorf("%x is encoded as %x", raw, value.Bytes())
		}
	})
}

func FuzzDecodeOutcome(f *testing.F)  { fuzzDecoder(f, DecodeOutcome, someOutcome) }
func FuzzDecodeManifest(f *testing.F) { fuzzDecoder(f, DecodeManifest, someManifest) }
func FuzzDecodeSignatures(f *testing.F) {
	fuzzDecoder(f, DecodeSignatures, signedBy(OfOutcome(someOutcome), network, 1, 2))
}
