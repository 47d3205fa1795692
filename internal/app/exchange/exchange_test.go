package exchange

import (
	"errors"
	"io"
	"reflect"
	"sync"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/app/certificate"
	"grapevine/internal/test/testkit"
)

var _ Peers = (*Exchange)(nil)

func TestHonestAnswersArrive(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		source, asker := w.addSource(2, 10), w.add().exchange
		if got, err := asker.Offers(t.Context(), source.id()); err != nil || !reflect.DeepEqual(got, testkit.Must(source.Offers())) {
			t.Errorf("the offers are %v, %v", got, err)
		}
		if got, err := asker.Manifest(t.Context(), source.id(), source.snapshot().Hash); err != nil || len(got.Chunks) != 2 {
			t.Errorf("the manifest is %v, %v", got, err)
		}

		var asking sync.WaitGroup
		for range 10 * maxStreams { // the asker keeps within the source's limit by itself
			asking.Go(func() {
				if got, _, err := asker.Outcome(t.Context(), source.id(), 5); err != nil || got.State.Height != 5 {
					t.Errorf("the outcome is %v, %v", got, err)
				}
			})
		}
		asking.Wait()
	})
}

func TestRefusalsAreNoOffence(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		source, bare, asker := w.addSource(2, 10), w.add(), w.add()
		bare.exchange.Signer, bare.exchange.Holder = nil, nil
		go bare.exchange.Run(t.Context())

		for _, c := range []struct {
			to      *peer
			request Request
			want    Refusal
		}{
			{source, Request{Kind: KindOutcome, Height: 10}, NotYet},
			{source, Request{Kind: KindManifest, Manifest: block.ID{1}}, NotHeld},
			{source, Request{Kind: KindChunk, Manifest: source.snapshot().Hash, Index: 2}, NotHeld},
			{bare, Request{Kind: KindOutcome, Height: 1}, NoApplication},
			{bare, Request{Kind: KindOffers}, NoApplication},
			{bare, Request{Kind: KindChunk}, NoApplication},
		} {
			err := asker.exchange.ask(t.Context(), c.to.id(), c.request, nil)
			if !errors.Is(err, c.want) || c.to.penalties.Load()+asker.penalties.Load() > 0 {
				t.Errorf("%+v: %v, want %v and no penalty", c.request, err, c.want)
			}
		}
	})
}

func TestFalseOutcomesArePenalized(t *testing.T) {
	for name, falsify := range map[string]func(*peer, *Answer){
		"none":           func(_ *peer, a *Answer) { a.Outcome = nil },
		"altered":        func(_ *peer, a *Answer) { a.Outcome.Results[0]++ },
		"another height": func(p *peer, a *Answer) { *a.Outcome, a.Signature, _ = p.SignOutcome(4) },
	} {
		inWorld(t, func(t *testing.T, w *world) {
			var liar *peer
			liar = w.addFaulty(func(r Request, to io.Writer) {
				outcome, signature, _ := liar.SignOutcome(r.Height)
				a := Answer{Outcome: &outcome, Signature: signature}
				falsify(liar, &a)
				a.Write(to)
			})
			if _, _, err := w.add().exchange.Outcome(t.Context(), liar.id(), 5); err == nil || liar.penalties.Load() != 1 {
				t.Errorf("%s: %v, and %d penalties", name, err, liar.penalties.Load())
			}
		})
	}
}

func TestFaultyManifestsEndInTime(t *testing.T) {
	for name, c := range faultySources(certificate.MaxManifest) {
		inWorld(t, func(t *testing.T, w *world) {
			faulty, began := w.addFaulty(c.answer), time.Now()
			_, err := w.add().exchange.Manifest(t.Context(), faulty.id(), block.ID{1})
			if err == nil || time.Since(began) > manifestTimeout || faulty.penalties.Load() != c.penalties {
				t.Errorf("%s: %v after %v, and %d penalties", name, err, time.Since(began), faulty.penalties.Load())
			}
		})
	}
}

func TestSmallRequestsTimeOut(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		silent, began := w.addFaulty(faultySources(1)["silent"].answer), time.Now()
		if _, err := w.add().exchange.Offers(t.Context(), silent.id()); err == nil || time.Since(began) != smallTimeout {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestMalformedRequestIsPenalized(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		asker := w.add()
		_, err := ReadAnswer(testkit.Must(asker.send(w.addSource(1, 1), Request{Kind: KindChunk + 1})))
		if !errors.Is(err, errReset) || asker.penalties.Load() != 1 {
			t.Errorf("%v, and %d penalties", err, asker.penalties.Load())
		}
	})
}

func TestRequestersThatDoNotReadDelayNobody(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		source := w.addSource(2, 1<<20)
		var last io.Reader
		for range 20 {
			deaf := w.add()
			last = testkit.Must(deaf.send(source, Request{Kind: KindChunk, Manifest: source.snapshot().Hash}))
			testkit.Must(ReadAnswer(last))
			if _, err := deaf.exchange.Offers(t.Context(), source.id()); err != nil {
				t.Errorf("a small request waits for a chunk: %v", err)
			}

			time.Sleep(restPerAnswer * 2)
			for open := 1; open <= maxStreams; open++ {
				_, err := deaf.send(source, Request{Kind: KindOutcome, Height: 1})
				if (err != nil) != (open == maxStreams) {
					t.Fatalf("with %d open requests, another one gives %v", open, err)
				}
			}
		}

		honest, began := w.add(), time.Now()
		_, _, err := honest.exchange.Outcome(t.Context(), source.id(), 1)
		if err := errors.Join(err, honest.download(source, source)); err != nil || time.Since(began) > time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		time.Sleep(stallTimeout + time.Second)
		if _, err := io.ReadAll(last); !errors.Is(err, errReset) {
			t.Errorf("an unread answer ends with %v", err)
		}
	})
}

func TestNeighboursTakeTurnsAtSigning(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		const flooders = 3
		source := w.addSource(1, 1)
		source.signTime = 10 * time.Millisecond
		turn := 2 * source.signTime
		for range flooders {
			flooder := w.add()
			for range maxStreams {
				go io.Copy(io.Discard, testkit.Must(flooder.send(source, Request{Kind: KindOutcome, Height: 1})))
			}
		}
		time.Sleep(time.Millisecond)

		began := time.Now()
		_, _, err := w.add().exchange.Outcome(t.Context(), source.id(), 1)
		if took := time.Since(began); err != nil || took < flooders*turn || took > (flooders+1)*turn {
			t.Errorf("%v after %v, want one turn of %v for each neighbour", err, took, turn)
		}
	})
}
