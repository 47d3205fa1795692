package message

import (
	"encoding/binary"

	"google.golang.org/protobuf/proto"

	"grapevine/block"
	pb "grapevine/dissemination/message/messagepb"
	"grapevine/p2p/wire"
)

// Routes advertises the orderers to which the sender can forward transactions, and replaces its last Routes. It was added in protocol
// version 16.
type Routes struct{ List []Route }

// Route is the distance to an orderer.
type Route struct {
	Orderer uint64 // its ShortPeerID
	Hops    int    // from 1 to MaxRouteHops
}

const (
	// MaxRoutes is the maximum length of Routes.List and of Txs.Orderers.
	MaxRoutes = block.MaxSigners
	// MaxRouteHops is the greatest distance of a route. A network of 10,000 peers that choose three neighbours needs about seven.
	MaxRouteHops = 12

	routeSize = 8 + 1
)

// Lane implements Message.
func (*Routes) Lane() wire.Lane { return wire.Txs }

// Kind implements Message.
func (*Routes) Kind() string { return "routes" }

func (m *Routes) size() int { return sizeOfBytes(routeSize * len(m.List)) }

func (m *Routes) envelope() proto.Message {
	list := make([]byte, 0, routeSize*len(m.List))
	for _, r := range m.List {
		list = append(binary.LittleEndian.AppendUint64(list, r.Orderer), byte(r.Hops))
	}
	return &pb.Pool{Message: &pb.Pool_Routes{Routes: &pb.Routes{List: list}}}
}

func decodeRoutes(m *pb.Routes, _ block.Limits) (Message, error) {
	if len(m.List)%routeSize != 0 {
		return nil, malformed("%d bytes of routes", len(m.List))
	}
	out := &Routes{}
	for b := m.List; len(b) > 0; b = b[routeSize:] {
		r := Route{Orderer: binary.LittleEndian.Uint64(b), Hops: int(b[routeSize-1])}
		if r.Hops < 1 || r.Hops > MaxRouteHops {
			return nil, malformed("a route of %d hops, want 1 to %d", r.Hops, MaxRouteHops)
		}
		out.List = append(out.List, r)
	}
	return out, nil
}
