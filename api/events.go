package api

import (
	"context"
	"errors"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
)

// eventLogSize is the maximum number of events by which a stream can be behind without missing any (a guess: the
// number that one member can send in half an hour).
const eventLogSize = 512

// ErrLater is matched by errors of Config.Tell that are temporary, so that a retry may succeed.
var ErrLater = errors.New("not now")

// Events is a log with the latest events of members. Each stream reads the log at its own speed.
type Events struct{ log *recentLog[*apipb.Event] }

// NewEvents returns an empty log.
func NewEvents() *Events { return &Events{newRecentLog[*apipb.Event](eventLogSize)} }

// Add adds an event. It never blocks.
func (e *Events) Add(x *apipb.Event) { e.log.add(x) }

// Next returns the number that the next event will have.
func (e *Events) Next() uint64 { return e.log.next() }

// Await waits until there is an event with the given number, and returns it. Numbers begin at 0. If the log no
// longer has the event, Await returns the oldest event in the log. The second result is the number of the returned
// event.
func (e *Events) Await(ctx context.Context, number uint64) (*apipb.Event, uint64, error) {
	list, first, err := e.log.await(ctx, number, 1)
	if err != nil {
		return nil, 0, err
	}
	return list[0], first, nil
}

// SendEvent implements apipbconnect.NodeHandler.
func (n *node) SendEvent(ctx context.Context, req *connect.Request[apipb.SendEventRequest]) (_ *connect.Response[apipb.SendEventResponse], err error) {
	defer n.accessLog.operation(ctx, &err, "name", clipped(req.Msg.Name), "bytes", len(req.Msg.Payload))
	err = n.cfg.Tell(req.Msg.Name, req.Msg.Payload)
	if errors.Is(err, ErrLater) {
		return nil, connect.NewError(connect.CodeUnavailable, err)
	}
	if err != nil {
		return nil, connect.NewError(connect.CodeInvalidArgument, err)
	}
	return connect.NewResponse(&apipb.SendEventResponse{}), nil
}

// WatchEvents implements apipbconnect.NodeHandler.
func (n *node) WatchEvents(ctx context.Context, req *connect.Request[apipb.WatchEventsRequest], stream *connect.ServerStream[apipb.Event]) error {
	start, beat := prepareStream(stream, req.Msg.Heartbeats)
	return n.watchEvents(ctx, start, beat, stream.Send)
}

// watchEvents is like watchBlocks, but sends events.
func (n *node) watchEvents(ctx context.Context, start, beat func() error, send func(*apipb.Event) error) error {
	ctx, done, err := n.startStream(ctx)
	if err != nil {
		return err
	}
	defer done()
	next := n.cfg.Events.Next()
	if err := start(); err != nil {
		return err
	}
	for {
		var e *apipb.Event
		var number uint64
		err := withHeartbeats(ctx, beat, func(ctx context.Context) (err error) {
			e, number, err = n.cfg.Events.Await(ctx, next)
			return err
		})
		if err := n.streamError(ctx, err); err != nil {
			return err
		}
		if number > next { // the stream has missed events; copy the event, since other streams share it
			e = &apipb.Event{PeerId: e.PeerId, Name: e.Name, Payload: e.Payload, Heard: e.Heard, Missed: number - next}
		}
		if err := send(e); err != nil {
			return err
		}
		next = number + 1
	}
}
