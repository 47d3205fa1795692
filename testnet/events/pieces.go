package events

import (
	"grapevine/internal/dissemination/urgency"
	"grapevine/internal/p2p/fec"
	"grapevine/p2p/wire"
)

// flowPieces is a flow's state of package fec. It exists once the sender has had an urgent message for any neighbour.
type flowPieces struct {
	history   fec.History
	lanes     [fec.Lanes]*lanePieces // nil: the lane has had no urgent message
	datagrams segmentList            // that wait for the congestion window; their messages have no lane
}

// lanePieces drives both ends of a lane whose messages may travel as pieces.
type lanePieces struct {
	flow      *flow
	number    wire.Lane
	sender    fec.Sender[sizedPayload]
	receiver  fec.Receiver[payload]
	skips     []int // fec.Out.Skip of each message on the stream
	isWaiting bool  // the sender's timer runs
}

// frameHeader is the part of a small message's size that only the stream needs.
var frameHeader = wire.FramedSize(1) - 1

// sizedPayload is a message that the sender may have to repeat.
type sizedPayload struct {
	payload
	size int64
}

func (f *flow) withPieces() *flowPieces {
	if f.pieces == nil {
		f.pieces = &flowPieces{}
	}
	return f.pieces
}

// piecesOf returns the state of a lane; nil: all its messages have taken the stream so far.
func (f *flow) piecesOf(l wire.Lane) *lanePieces {
	if f.pieces == nil || !fec.Covers(l) {
		return nil
	}
	return f.pieces.lanes[l]
}

// route sends a message in the way that package fec chooses.
func (f *flow) route(w *world, l wire.Lane, size int64, what payload) {
	m, isProtocol := what.(protocolMessage)
	isUrgent, p := isProtocol && fec.Covers(l) && urgency.IsUrgent(m.Message), f.piecesOf(l)
	if p == nil && !isUrgent {
		f.stream(w, l, size, what)
		return
	}
	if p == nil {
		p = f.beginPieces(w, l)
	}
	var c fec.Conditions
	if p.sender.Watches(w.time(), int(size)-frameHeader, isUrgent) {
		c = f.conditions(w)
	}
	p.carryOut(w, p.sender.Send(w.time(), sizedPayload{what, size}, int(size)-frameHeader, isUrgent, c))
}

// beginPieces numbers the messages of a lane, from the oldest one that has not arrived.
func (f *flow) beginPieces(w *world, l wire.Lane) *lanePieces {
	p := &lanePieces{flow: f, number: l}
	if q := f.lane(l); q != nil {
		for m := q.first; m != nil; m = m.next {
			p.sender.Send(w.time(), sizedPayload{}, int(m.size), false, fec.Conditions{})
			p.skips = append(p.skips, 0)
		}
	}
	f.withPieces().lanes[l] = p
	return p
}

// conditions measures the flow.
func (f *flow) conditions(w *world) fec.Conditions {
	measure := func(f *flow) wire.Path {
		f.takeAcks(w)
		path := f.path()
		path.BytesLost -= int(f.bytesStuck) // QUIC counts a loss only when a later packet is acknowledged
		return path
	}
	c := f.from.meter.Measure(w.time(), &f.pieces.history, func(yield func(*fec.History, wire.Path) bool) {
		for _, other := range f.from.flows {
			if !yield(&other.withPieces().history, measure(other)) {
				return
			}
		}
	})
	c.Path = measure(f)
	return c
}

func (p *lanePieces) carryOut(w *world, list []fec.Out[sizedPayload]) {
	for _, x := range list {
		if x.Shape.Data == 0 {
			p.skips = append(p.skips, x.Skip)
			p.flow.stream(w, p.number, x.Msg.size, x.Msg.payload)
			continue
		}
		for i := range x.Shape.Pieces() {
			p.flow.sendDatagram(w, fec.PieceSize(x.Number, x.Shape), piece{p, fec.Piece[payload]{Number: x.Number, Size: x.Shape.Size, Data: x.Shape.Data, Index: i, Content: x.Msg.payload}})
		}
	}
	if at := p.sender.Deadline(); !at.IsZero() && !p.isWaiting {
		p.isWaiting = true
		w.schedule(p.flow.from, max(at.UnixNano()-w.start, w.now), p)
	}
}

// handle implements handler: an acknowledgement is due.
func (p *lanePieces) handle(w *world) {
	if p.isWaiting = false; !p.flow.dead {
		p.carryOut(w, p.sender.Tick(w.time()))
	}
}

// sendDatagram sends a packet that is not retransmitted.
func (f *flow) sendDatagram(w *world, size int, what payload) {
	p := w.memory.segments.get()
	p.msg, p.bytes, p.isDatagram = w.memory.msgs.get(), int64(size), true
	p.msg.what, p.msg.size = what, p.bytes
	f.withPieces().datagrams.push(p)
	f.pump(w)
}

// piece is the datagram with a piece of a message.
type piece struct {
	lane *lanePieces
	fec.Piece[payload]
}

func (d piece) deliver(w *world, _, _ *peer) {
	if err := d.lane.receiver.Add(d.Piece); err != nil {
		panic("events: " + err.Error())
	}
	d.lane.deliverComplete(w)
}

// deliverStreamed delivers the stream's next message, unless its pieces have come first.
func (p *lanePieces) deliverStreamed(w *world, what payload) {
	isNew, err := p.receiver.Streamed(p.skips[0])
	if err != nil {
		panic("events: " + err.Error())
	}
	if p.skips = p.skips[1:]; isNew {
		p.flow.handOver(w, what)
		p.deliverComplete(w)
	}
}

// deliverComplete acknowledges and delivers the next messages, while their pieces suffice.
func (p *lanePieces) deliverComplete(w *world) {
	for f := p.flow; p.receiver.Ready() && !f.dead; {
		what := p.receiver.Take()[0].Content
		if back := f.to.flow(f.from.number); back != nil {
			back.sendDatagram(w, fec.AckSize(p.receiver.Count()), piecesAck{p, p.receiver.Count()})
		}
		f.handOver(w, what)
	}
}

// piecesAck is the datagram that acknowledges messages.
type piecesAck struct {
	lane  *lanePieces
	count uint64
}

func (a piecesAck) deliver(*world, *peer, *peer) { a.lane.sender.Acked(a.count) }
