package visit

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	msmux "github.com/multiformats/go-multistream"

	"grapevine/block"
	"grapevine/internal/p2p/reach"
	"grapevine/p2p/wire"
)

// InquiryTimeout bounds an inquiry: the visits of the peer that answers, and the way there and back.
const InquiryTimeout = Timeout + 2*time.Second

// The ends of protocol IDs.
const (
	controlSuffix = "/control/1"
	inquirySuffix = "/inquiry/1"
)

func protocolID(id block.ID, suffix string) string { return "/grapevine/" + id.String()[:16] + suffix }

// InquiryProtocol returns the protocol ID of a network's inquiries.
func InquiryProtocol(id block.ID) string { return protocolID(id, inquirySuffix) }

// Opener opens a stream on a connection, which may be that of a visit or of a neighbour.
type Opener func(context.Context) (network.MuxedStream, error)

// use calls a function with a new stream, which ends with the call or the context.
func (open Opener) use(ctx context.Context, talk func(network.MuxedStream) error) error {
	s, err := open(ctx)
	if err != nil {
		return err
	}
	defer s.Reset()
	stop := context.AfterFunc(ctx, func() { s.Reset() })
	defer stop()
	return talk(s)
}

// AskInFullPackets returns nil if full packets reach the peer. Three names fill two packets, which is the smallest
// congestion window.
func AskInFullPackets(ctx context.Context, open Opener) error { return propose(ctx, open, 3) }

// propose proposes protocols with names of 1 kB on a new stream, and waits until the peer has declined them. Every
// libp2p host does so, whatever its version and however slowly it reads its lanes.
func propose(ctx context.Context, open Opener, names int) error {
	name := "/" + strings.Repeat("-", 1000) // a name may have up to 1,023 bytes
	return open.use(ctx, func(s network.MuxedStream) error {
		if _, err := s.Write(negotiation(name, names)); err != nil {
			return err
		}
		_, err := io.CopyN(io.Discard, s, int64(len(negotiation("na", names))))
		return err
	})
}

// negotiation returns one side of a negotiation by multistream-select, which repeats a line.
func negotiation(repeated string, count int) (text []byte) {
	for _, line := range append([]string{msmux.ProtocolID}, slices.Repeat([]string{repeated}, count)...) {
		text = binary.AppendUvarint(text, uint64(len(line)+1))
		text = append(text, line+"\n"...)
	}
	return text
}

// Ask sends an inquiry over a connection. An incomplete or malformed answer counts as none.
func (v Visitor) Ask(ctx context.Context, open Opener, q reach.Inquiry) reach.Answer {
	ctx, cancel := context.WithTimeout(ctx, InquiryTimeout)
	defer cancel()

	var answer reach.Answer
	err := open.use(ctx, func(s network.MuxedStream) (err error) {
		if err := msmux.SelectProtoOrFail(InquiryProtocol(v.Network), s); err != nil {
			return err
		}
		if _, err := s.Write(q.Encode()); err != nil {
			return err
		}
		if err := s.CloseWrite(); err != nil {
			return err
		}
		answer.Findings, err = readFindings(s)
		return err
	})
	answer.IsOld = errors.Is(err, msmux.ErrNotSupported[string]{})
	return answer
}

func readFindings(s io.Reader) (all []reach.Finding, err error) {
	frames := wire.NewReader(s, reach.MaxMessage)
	for len(all) < reach.MaxFindings {
		raw, err := frames.Next()
		if err == io.EOF {
			break
		}
		if err != nil {
			return nil, err
		}
		f, err := reach.DecodeFinding(raw)
		if err != nil {
			return nil, err
		}
		all = append(all, f)
	}
	return all, nil
}

// AskAt is Ask during a visit to an IP address. It also returns what came of the visit.
func (v Visitor) AskAt(ctx context.Context, key block.PublicKey, addr string, q reach.Inquiry) (reach.Answer, reach.Outcome) {
	ctx, cancel := context.WithTimeout(ctx, InquiryTimeout)
	defer cancel()

	conn, attempt := v.enter(ctx, key, addr)
	if conn == nil {
		return reach.Answer{}, attempt.Outcome
	}
	defer conn.Close()
	return v.Ask(ctx, conn.OpenStream, q), attempt.Outcome
}
