package exchange

import (
	"bytes"
	"io"
	"math"
	"reflect"
	"testing"

	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/test/testkit"
)

type message interface{ Write(io.Writer) error }

// fuzzMessages checks that the samples, and all that can be read, are the same after writing and reading.
func fuzzMessages[M message](f *testing.F, read func(io.Reader) (M, error), samples ...M) {
	roundTrip := func(t testing.TB, m M) []byte {
		var raw bytes.Buffer
		testkit.NoError(t, m.Write(&raw))
		if again, err := read(bytes.NewReader(raw.Bytes())); err != nil || !reflect.DeepEqual(again, m) {
			t.Fatalf("%+v is read as %+v, %v", m, again, err)
		}
		return raw.Bytes()
	}
	for _, sample := range samples {
		f.Add(roundTrip(f, sample))
	}

	f.Fuzz(func(t *testing.T, raw []byte) {
		if m, err := read(bytes.NewReader(raw)); err == nil {
			roundTrip(t, m)
		}
	})
}

func FuzzRequest(f *testing.F) {
	fuzzMessages(f, ReadRequest, Request{Kind: KindOffers}, Request{KindChunk, math.MaxUint64, block.ID{1}, math.MaxInt32})
}

func FuzzAnswer(f *testing.F) {
	largest := Offer{Height: block.MaxHeight, Signatures: certificate.Signatures{}}
	for i := range block.MaxSigners {
		largest.Signatures[block.PublicKey{1, byte(i)}] = block.Signature{2}
	}
	outcome := &certificate.Outcome{State: certificate.State{Height: 1, Hash: make([]byte, certificate.MaxHash)}}

	fuzzMessages(f, ReadAnswer,
		Answer{},
		Answer{Offers: []Offer{{Height: 1, Signatures: certificate.Signatures{}}}},
		Answer{math.MaxUint32, outcome, block.Signature{3}, []Offer{largest, largest, largest}, certificate.MaxChunk},
	)
}
