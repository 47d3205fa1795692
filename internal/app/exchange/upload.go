package exchange

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/internal/app/snapshots"
	"grapevine/internal/p2p/request"
)

// answerBulk sends a manifest or a chunk. The rest afterwards leaves the uplink to blocks and votes.
func (s *server) answerBulk(ctx context.Context, stream request.Stream, r Request, watch *progressWatch) (rest time.Duration, err error) {
	var answer Answer
	var body io.ReadCloser
	if err := s.reading.do(ctx, func() { answer, body = s.open(r) }); err != nil {
		return 0, err
	}
	if body == nil {
		return 0, answer.Write(stream)
	}
	defer body.Close()

	if err := answer.Write(stream); err != nil {
		return 0, err
	}
	began := time.Now()
	_, err = io.CopyN(io.MultiWriter(stream, watch), body, int64(answer.Size))
	return min(time.Since(began), maxRest), err
}

// open returns the answer to a bulk request, and unless that is a refusal, the verified bytes that follow it.
func (s *server) open(r Request) (Answer, io.ReadCloser) {
	if s.Holder == nil {
		return Answer{Refusal: NoApplication}, nil
	}
	snapshot := s.Holder.Find(r.Manifest)
	if snapshot == nil {
		return Answer{Refusal: NotHeld}, nil
	}
	if r.Kind == KindManifest {
		raw := s.encodeManifest(snapshot)
		return Answer{Size: len(raw)}, io.NopCloser(bytes.NewReader(raw))
	}

	file, err := snapshot.OpenChunk(r.Index)
	if err != nil {
		if !errors.Is(err, snapshots.ErrNoChunk) {
			s.log.Warn("a chunk of a snapshot cannot be served", "height", snapshot.Height(), "err", err)
		}
		return Answer{Refusal: NotHeld}, nil
	}
	return Answer{Size: int(snapshot.Manifest.Chunks[r.Index].Size)}, file
}

type encodedManifest struct {
	hash block.ID
	raw  []byte
}

// encodeManifest returns bytes that all requesters share.
func (s *server) encodeManifest(snapshot *snapshots.Snapshot) []byte {
	for _, m := range s.manifests {
		if m.hash == snapshot.Hash {
			return m.raw
		}
	}

	if len(s.manifests) == MaxOffers {
		s.manifests = slices.Delete(s.manifests, 0, 1)
	}
	raw := snapshot.Manifest.Bytes()
	s.manifests = append(s.manifests, encodedManifest{snapshot.Hash, raw})
	return raw
}
