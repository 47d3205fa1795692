package malicious

import (
	"bytes"
	"context"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/app/exchange"
	streams "grapevine/internal/p2p/request"
)

// reply is an honest answer of state/1, which a fault alters.
type reply struct {
	exchange.Answer
	body []byte

	liar *liar
	rng  *rand.Rand

	isSilent  bool
	isGarbled bool
	prompt    int // with a rate: the bytes that are sent at once
	rate      int // of the rest, in bytes a second; 0: unlimited
}

// stateFault alters the answers to a kind of request.
type stateFault struct {
	name  string
	kind  exchange.Kind
	alter func(*reply)
}

var stateFaults = []stateFault{
	{"false chunks", exchange.KindChunk, (*reply).falsify},
	{"oversized chunks", exchange.KindChunk, (*reply).oversize},
	{"trickled chunks", exchange.KindChunk, (*reply).trickle},
	{"withdrawn chunks", exchange.KindChunk, (*reply).withdraw},
	{"truncated chunks", exchange.KindChunk, (*reply).truncate},
	{"withheld chunks", exchange.KindChunk, (*reply).silence},

	{"false manifests", exchange.KindManifest, (*reply).falsify},
	{"oversized manifests", exchange.KindManifest, (*reply).oversize},
	{"trickled manifests", exchange.KindManifest, func(r *reply) { r.oversize(); r.Size = certificate.MaxManifest; r.trickle() }},
	{"withdrawn manifests", exchange.KindManifest, (*reply).withdraw},

	{"offers with false heights", exchange.KindOffers, (*reply).shiftOffers},
	{"offers of a forged snapshot", exchange.KindOffers, (*reply).forgeOffers},
	{"replayed offers", exchange.KindOffers, func(r *reply) { r.Offers = r.liar.firstOffers }},
	{"withheld offers", exchange.KindOffers, (*reply).silence},
	{"garbled offers", exchange.KindOffers, (*reply).garble},

	{"a silent signer", exchange.KindOutcome, (*reply).silence},
	{"a refusing signer", exchange.KindOutcome, (*reply).withdraw},
	{"a lying signer", exchange.KindOutcome, func(r *reply) { r.signAnother(1) }},
	{"an equivocating signer", exchange.KindOutcome, func(r *reply) { r.signAnother(byte(r.rng.IntN(4))) }},
	{"an unsigned outcome", exchange.KindOutcome, func(r *reply) { r.Refusal = exchange.NotOrderer }},
	{"garbled outcomes", exchange.KindOutcome, (*reply).garble},
}

func (r *reply) silence()  { r.isSilent = true }
func (r *reply) garble()   { r.isGarbled = true }
func (r *reply) falsify()  { r.body[r.rng.IntN(len(r.body))]++ }
func (r *reply) truncate() { r.body = r.body[:r.rng.IntN(len(r.body))] }

func (r *reply) oversize() {
	r.Size = oneOf(r.rng, r.Size+1, certificate.MaxChunk, math.MaxInt32)
	r.body = append(r.body, make([]byte, 1<<20)...)
}

func (r *reply) trickle() {
	r.prompt = oneOf(r.rng, 0, len(r.body)/2)
	r.rate = oneOf(r.rng, 1, 2<<10, 8<<10)
}

func (r *reply) withdraw() {
	r.Answer = exchange.Answer{Refusal: oneOf(r.rng, exchange.NotHeld, exchange.NotYet, exchange.Diverged, math.MaxUint32)}
	r.body = nil
}

func (r *reply) shiftOffers() {
	for i, offer := range r.Offers {
		r.Offers[i].Height = oneOf(r.rng, offer.Height+1+r.rng.Uint64N(1000), offer.Height-1, block.MaxHeight)
	}
}

// forgeOffers offers a snapshot of a true state with other bytes. It has the member's signature, valid ones of keys that are no
// orderers, and those that the orderers gave to the true one.
func (r *reply) forgeOffers() {
	if len(r.Offers) == 0 {
		return
	}
	offer := &r.Offers[0]
	offer.Manifest = r.liar.forge(offer.Manifest)
	offer.Signatures = maps.Clone(offer.Signatures)
	for _, signer := range []int{0, 100, 101, 102} {
		key := keyOf(signer)
		offer.Signatures[key.Public()] = certificate.OfSnapshot(offer.Manifest).Sign(key, r.liar.w.genesis.ID())
	}
}

func (r *reply) signAnother(difference byte) {
	field := oneOf(r.rng, r.Outcome.State.Hash, r.Outcome.State.Block[:], r.Outcome.Results[:])
	field[0] += difference
	r.Signature = certificate.OfOutcome(*r.Outcome).Sign(keyOf(0), r.liar.w.genesis.ID())
}

func (r *reply) sendOn(ctx context.Context, stream streams.Stream) {
	defer stream.Close()
	if r.isSilent {
		sleep(ctx, time.Minute)
		return
	}

	var encoded bytes.Buffer
	r.liar.w.must(r.Write(&encoded))
	raw := append(encoded.Bytes(), r.body...)
	if r.isGarbled {
		raw[r.rng.IntN(len(raw))] ^= 1 << r.rng.IntN(8)
	}

	pieces := [][]byte{raw}
	if r.rate > 0 {
		const maxPieces = 3600
		slow := raw[r.prompt:min(len(raw), r.prompt+maxPieces*r.rate)]
		pieces = slices.AppendSeq([][]byte{raw[:r.prompt]}, slices.Chunk(slow, r.rate))
	}
	for _, piece := range pieces {
		if _, err := stream.Write(piece); err != nil || !sleep(ctx, time.Second) {
			return
		}
	}
}

// stateFlood is a way to send requests without a pause.
type stateFlood struct {
	name   string
	kinds  []exchange.Kind
	isOdd  bool // the fields have boundary values
	finish func(context.Context, streams.Stream)
}

var (
	smallKinds = []exchange.Kind{exchange.KindOutcome, exchange.KindOffers, exchange.KindManifest}
	chunkKind  = []exchange.Kind{exchange.KindChunk}

	stateFloods = []stateFlood{
		{"a flood of small requests", smallKinds, false, readAll},
		{"a flood of requests for chunks", chunkKind, false, readAll},
		{"a flood of unread requests", chunkKind, false, func(ctx context.Context, _ streams.Stream) { <-ctx.Done() }},
		{"a flood of abandoned requests", chunkKind, false, func(ctx context.Context, _ streams.Stream) { sleep(ctx, 50*time.Millisecond) }},
		{"a flood of odd requests", []exchange.Kind{0, 1, 2, 3, 4, 5}, true, readAll},
	}
)

func readAll(_ context.Context, s streams.Stream) { _, _ = io.Copy(io.Discard, s) }

func (f stateFlood) draw(rng *rand.Rand, offer exchange.Offer) exchange.Request {
	r := exchange.Request{Kind: oneOf(rng, f.kinds...), Height: 1 + rng.Uint64N(offer.Height), Manifest: offer.Manifest}
	if f.isOdd {
		r.Height = oneOf(rng, 0, offer.Height+1000, block.MaxHeight, math.MaxUint64)
		r.Index = oneOf(rng, 1000, math.MaxInt32, -1)
		r.Manifest = oneOf(rng, offer.Manifest, block.ID{})
	}
	return r
}
