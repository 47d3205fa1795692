package traffic

import (
	"cmp"
	"context"
	"math/rand/v2"
	"runtime"
	"sync"

	"grapevine/block"
	"grapevine/block/sig"
)

// groupSize is the number of transactions that are signed at once and have the same expiry height.
const groupSize = 100

// signedLoad has the transactions of a load, which are signed ahead of their due times. A transaction that waits takes only the 64
// bytes of its signature: the random streams make its payload and nonce again when it is due.
type signedLoad struct {
	load   Load
	total  int
	keys   []sig.Key
	groups chan signedGroup
	ready  chan struct{} // closed when groups is full, or when all transactions are signed

	// Owned by the caller of next.
	stream *rand.Rand
	group  signedGroup // the group of the next transaction
	done   int         // number of transactions that next has returned
}

type signedGroup struct {
	expiry     uint64
	signatures []block.Signature
}

// newSignedLoad returns the transactions of a load. The method sign must run at the same time as next.
func newSignedLoad(l Load, total int) *signedLoad {
	keys := l.Keys
	if len(keys) == 0 {
		keys = make([]sig.Key, min(total, max(1, cmp.Or(l.Senders, defaultSenders))))
		for i := range keys {
			var seed [32]byte
			fillRandom(seed[:], l.Random("sender", uint64(i)))
			keys[i] = sig.NewKey(seed)
		}
	}
	ahead := min(total, maxSigned, max(1, int(l.Rate*cmp.Or(l.SignAhead, defaultSignAhead).Seconds())))
	return &signedLoad{
		load: l, total: total, keys: keys,
		groups: make(chan signedGroup, (ahead+groupSize-1)/groupSize), ready: make(chan struct{}),
		stream: l.Random("payload", 0),
	}
}

// fields returns the transaction with the given index, without its expiry height. Stream must have been used for all transactions
// before it.
func (s *signedLoad) fields(i int, stream *rand.Rand) block.TxFields {
	f := randomFields(s.load.Size, stream)
	if s.load.Shape != nil {
		f.Payload = s.load.Shape(f.Payload)
	}
	f.Sender = s.keys[i%len(s.keys)].Public()
	return f
}

// sign signs all transactions, until ctx ends. While enough transactions are signed, it waits.
func (s *signedLoad) sign(ctx context.Context) {
	defer close(s.groups)
	isReady := sync.OnceFunc(func() { close(s.ready) })
	defer isReady()
	stream := s.load.Random("payload", 0)
	for first := 0; first < s.total; first += groupSize {
		g := signedGroup{s.load.Expiry(), make([]block.Signature, min(groupSize, s.total-first))}
		txs := make([]block.TxFields, len(g.signatures))
		for i := range txs {
			txs[i] = s.fields(first+i, stream)
			txs[i].Expiry = g.expiry
		}
		var workers sync.WaitGroup
		for w := range runtime.GOMAXPROCS(0) {
			workers.Go(func() {
				for i := w; i < len(txs); i += runtime.GOMAXPROCS(0) {
					key := s.keys[(first+i)%len(s.keys)]
					g.signatures[i] = key.Sign(block.DomainTx, s.load.Genesis, txs[i].UnsignedBytes())
				}
			})
		}
		workers.Wait()
		if len(s.groups) == cap(s.groups) {
			isReady()
		}
		select {
		case s.groups <- g:
		case <-ctx.Done():
			return
		}
		if s.load.Signed != nil {
			s.load.Signed(min(first+groupSize, s.total), s.total)
		}
	}
}

// next returns the next transaction, or nil if there is none, or if the context of sign has ended.
func (s *signedLoad) next() *block.Tx {
	if len(s.group.signatures) == 0 {
		g, ok := <-s.groups
		if !ok {
			return nil
		}
		s.group = g
	}
	f := s.fields(s.done, s.stream)
	f.Expiry = s.group.expiry
	t := f.WithSignature(s.group.signatures[0])
	s.group.signatures = s.group.signatures[1:]
	s.done++
	return t
}
