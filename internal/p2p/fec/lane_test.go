package fec

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"grapevine/p2p/wire"
)

var lossy = Conditions{Loss: 0.01, Path: wire.Path{Delay: 50 * time.Millisecond, CongestionWindow: 32 << 10}}

func TestOnlySmallUrgentMessagesOfLossyConnectionsGetParity(t *testing.T) {
	with := func(change func(*Conditions)) Conditions { c := lossy; change(&c); return c }
	for name, c := range map[string]struct {
		size     int
		isUrgent bool
		on       Conditions
		want     Shape
	}{
		"a vote":            {200, true, lossy, Shape{200, 1, 1}},
		"a batch":           {2500, true, lossy, Shape{2500, 5, 1}},
		"more loss":         {2500, true, with(func(c *Conditions) { c.Loss = 0.05 }), Shape{2500, 5, 2}},
		"all is lost":       {MaxMessage, true, with(func(c *Conditions) { c.Loss = 1 }), Shape{MaxMessage, 9, maxParity}},
		"not urgent":        {200, false, lossy, Shape{}},
		"large":             {MaxMessage + 1, true, lossy, Shape{}},
		"hardly any loss":   {200, true, with(func(c *Conditions) { c.Loss = 0.001 }), Shape{}},
		"a local link":      {200, true, with(func(c *Conditions) { c.Delay = time.Millisecond }), Shape{}},
		"a queue":           {200, true, with(func(c *Conditions) { c.QueueDelay = 30 * time.Millisecond }), Shape{}},
		"queues elsewhere":  {200, true, with(func(c *Conditions) { c.Queueing = 60 * time.Millisecond }), Shape{}},
		"beyond the window": {4000, true, with(func(c *Conditions) { c.CongestionWindow = 3000 }), Shape{}},
	} {
		var s Sender[int]
		if got := s.Send(start, 0, c.size, c.isUrgent, c.on); len(got) != 1 || got[0].Shape != c.want {
			t.Errorf("%s: sent %+v, want the shape %+v", name, got, c.want)
		}
	}
}

func TestMessagesBetweenUrgentOnesStayOffTheStream(t *testing.T) {
	var s Sender[int]
	s.Send(start, 0, 100, true, lossy)
	if got := s.Send(start.Add(urgentFor/2), 1, 100, false, lossy); len(got) != 1 || got[0].Shape.Data == 0 {
		t.Errorf("soon after an urgent message: sent %+v, want pieces", got)
	}
	s.Acked(2)
	if got, want := s.Send(start.Add(urgentFor), 2, 100, false, lossy), (Out[int]{Msg: 2, Number: 2, Skip: 2}); len(got) != 1 || got[0] != want {
		t.Errorf("later: sent %+v, want %+v", got, want)
	}
}

func TestNeighbourThatFeignsLossGetsLittleMore(t *testing.T) {
	const size, seconds = 2000, 10
	var s Sender[int]
	extra, feigned := 0, Conditions{Loss: 0.9, Path: lossy.Path}
	count := func(list []Out[int]) {
		for _, x := range list {
			if extra += x.Shape.Pieces() * PieceSize(x.Number, Shape{Size: size, Data: max(x.Shape.Data, 1)}); x.Shape.Data == 0 {
				extra += size
			}
		}
	}
	for now := start; now.Sub(start) < seconds*time.Second; now = now.Add(time.Millisecond) {
		count(s.Tick(now))
		count(s.Send(now, 0, size, true, feigned))
		extra -= size
	}
	if most := (seconds+1)*extraRate + window*size; extra <= 0 || extra > most {
		t.Errorf("sent %d bytes beyond the messages, want some, and at most %d", extra, most)
	}
}

// channel is a lane whose datagrams are lost and reordered, and whose stream is slow.
type channel struct {
	*testing.T
	rng       *rand.Rand
	loss      float64
	sender    Sender[[]byte]
	receiver  Receiver[[]byte]
	datagrams [][]byte
	stream    []Out[[]byte]
	delivered [][]byte
	asPieces  int
}

func (c *channel) carry(list []Out[[]byte]) {
	for _, x := range list {
		if x.Shape.Data == 0 {
			c.stream = append(c.stream, x)
		} else {
			c.datagrams = append(c.datagrams, EncodePieces(wire.Txs, x)...)
		}
	}
}

// step lets some of what is on its way arrive.
func (c *channel) step() {
	for len(c.datagrams) > 0 && c.rng.IntN(20) > 0 {
		i := c.rng.IntN(len(c.datagrams))
		d, err := Decode(c.datagrams[i])
		c.datagrams = slices.Delete(c.datagrams, i, i+1)
		switch {
		case err != nil || c.rng.Float64() < c.loss:
		case d.IsAck:
			c.sender.Acked(d.Number)
		default:
			err = c.receiver.Add(d.Piece)
		}
		if err != nil {
			c.Fatal(err)
		}
	}
	if len(c.stream) > 0 && c.rng.IntN(2) == 0 {
		isNew, err := c.receiver.Streamed(c.stream[0].Skip)
		if err != nil {
			c.Fatal(err)
		} else if isNew {
			c.delivered = append(c.delivered, c.stream[0].Msg)
		}
		c.stream = c.stream[1:]
	}
	for c.receiver.Ready() {
		c.delivered, c.asPieces = append(c.delivered, Join(c.receiver.Take())), c.asPieces+1
		c.datagrams = append(c.datagrams, EncodeAck(wire.Txs, c.receiver.Count()))
	}
}

func TestEachMessageArrivesOnceAndInOrder(t *testing.T) {
	for seed, loss := range []float64{0, 0.05, 0.3, 1} {
		c := &channel{T: t, rng: rand.New(rand.NewPCG(uint64(seed), 0)), loss: loss}
		var sent [][]byte
		content := rand.NewChaCha8([32]byte{})
		for now := start; len(sent) < 500 || len(c.stream) > 0 || !c.sender.Deadline().IsZero(); now = now.Add(20 * time.Millisecond) {
			if len(sent) < 500 && c.rng.IntN(4) == 0 {
				msg := make([]byte, 1+c.rng.IntN(1+c.rng.IntN(2*MaxMessage)))
				content.Read(msg)
				sent = append(sent, msg)
				c.carry(c.sender.Send(now, msg, len(msg), c.rng.IntN(3) == 0, lossy))
			}
			c.carry(c.sender.Tick(now))
			c.step()
		}
		if !slices.EqualFunc(c.delivered, sent, bytes.Equal) || (c.asPieces > 0) != (loss < 1) {
			t.Errorf("loss %v: %d messages were delivered, %d of them as pieces: want the %d that were sent", loss, len(c.delivered), c.asPieces, len(sent))
		}
	}
}

func TestReceiverHoldsOnlyItsWindow(t *testing.T) {
	var r Receiver[int]
	for number := range uint64(1000) {
		if err := r.Add(Piece[int]{Number: number, Size: 100, Data: 2}); err != nil {
			t.Fatal(err)
		}
	}
	if len(r.pieces) != window {
		t.Errorf("holds pieces of %d messages, want %d", len(r.pieces), window)
	}
}

func TestReceiverRefusesContradictions(t *testing.T) {
	var r Receiver[int]
	if err := r.Add(Piece[int]{Size: 100, Data: 2}); err != nil {
		t.Fatal(err)
	}
	if err := r.Add(Piece[int]{Size: 100, Data: 2}); err != nil || r.Ready() {
		t.Errorf("a repeated piece: got %v, and ready is %v: want it ignored", err, r.Ready())
	}
	for _, p := range []Piece[int]{{Size: 98, Data: 2, Index: 1}, {Size: 100, Data: 4, Index: 1}} {
		if err := r.Add(p); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%+v: got %v, want it malformed", p, err)
		}
	}
	if _, err := r.Streamed(1); !errors.Is(err, wire.ErrMalformed) {
		t.Errorf("the stream leaves out a message that has not arrived: got %v, want it malformed", err)
	}
}
