package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"

	"github.com/spf13/cobra"

	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
)

// liar is a node that serves the blocks of the test, valid or not.
type liar struct {
	apipbconnect.UnimplementedNodeHandler
	genesis *genesis.Genesis
	raw     [][]byte
	names   []string // the IDs that the node claims for its blocks; nil: the correct ones
	lost    bool     // the node finds no block by its ID

	lookups *sync.WaitGroup // if not nil, a lookup by ID is answered only when this many have come

	// proxy gets the lookups by ID, if it is not nil, and may pass them on.
	proxy func(w http.ResponseWriter, r *http.Request, node http.Handler)
}

func (l *liar) GetStatus(context.Context, *connect.Request[apipb.GetStatusRequest]) (*connect.Response[apipb.GetStatusResponse], error) {
	limits := l.genesis.BlockLimits()
	return connect.NewResponse(&apipb.GetStatusResponse{
		GenesisId: l.genesis.ID().String(), Orderer: l.genesis.Ordering.Orderer, Height: uint64(len(l.raw)),
		Limits: &apipb.Limits{MaxTxBytes: uint64(limits.MaxTxBytes), MaxBodyBytes: uint64(limits.MaxBodyBytes),
			MaxBlockTxs: uint64(limits.MaxBlockTxs), MaxLifetime: limits.MaxLifetime},
	}), nil
}

func (l *liar) header(i int) *apipb.Header {
	h := &apipb.Header{Height: uint64(i + 1)}
	if b, err := block.Decode(l.raw[i]); err == nil {
		h.Id = b.ID().String()
	}
	if l.names != nil {
		h.Id = l.names[i]
	}
	return h
}

func (l *liar) WatchBlocks(_ context.Context, _ *connect.Request[apipb.WatchBlocksRequest], s *connect.ServerStream[apipb.WatchBlocksResponse]) error {
	for i, raw := range l.raw {
		if err := s.Send(&apipb.WatchBlocksResponse{Block: &apipb.Block{Header: l.header(i), Body: &apipb.Body{Raw: raw}}}); err != nil {
			return err
		}
	}
	return nil
}

func (l *liar) GetBlock(_ context.Context, r *connect.Request[apipb.GetBlockRequest]) (*connect.Response[apipb.GetBlockResponse], error) {
	if l.lookups != nil {
		l.lookups.Done()
		l.lookups.Wait()
	}
	for i := range l.raw {
		if h := l.header(i); h.Id == r.Msg.Id && !l.lost {
			return connect.NewResponse(&apipb.GetBlockResponse{Block: &apipb.Block{Header: h}}), nil
		}
	}
	return nil, connect.NewError(connect.CodeNotFound, nil)
}

// serve returns the liar's address.
func (l *liar) serve(t *testing.T) string {
	t.Helper()
	mux := http.NewServeMux()
	path, node := apipbconnect.NewNodeHandler(l)
	mux.Handle(path, node)
	if l.proxy != nil {
		mux.HandleFunc(apipbconnect.NodeGetBlockProcedure, func(w http.ResponseWriter, r *http.Request) { l.proxy(w, r, node) })
	}

	s := httptest.NewUnstartedServer(mux)
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(s.Close)
	return strings.TrimPrefix(s.URL, "http://")
}

func TestVerifyServedNamesTheFirstThingWrong(t *testing.T) {
	key, other := sig.NewKey([32]byte{1}), sig.NewKey([32]byte{2})
	g, err := (&networkDefinition{chainID: "served"}).genesis(t.Output(), key)
	if err != nil {
		t.Fatal(err)
	}
	tx := func(nonce uint64) *block.Tx {
		return other.SignTx(g.ID(), block.TxFields{Nonce: nonce, Expiry: 100, Payload: []byte("payload")})
	}
	make2 := func(signer sig.Key, parent block.Tip, txs ...*block.Tx) *block.Block {
		h := block.Draft(g.ID(), block.Limits{}, parent, 1, signer.Public(), txs)
		return block.New(signer.SignHeader(h), txs)
	}
	first := make2(key, block.Tip{ID: g.ID()}, tx(1), tx(2))
	second := make2(key, first.Tip(), tx(3))
	flipped := func(b *block.Block, at int) []byte {
		raw := b.Bytes()
		if at < 0 {
			at += len(raw)
		}
		raw[at] ^= 1
		return raw
	}
	forged := tx(4).TxFields
	forged.Nonce++
	var twoLookups sync.WaitGroup
	twoLookups.Add(2)
	for name, c := range map[string]struct {
		liar liar
		says string // part of the expected error; "": the chain is valid
	}{
		"a good chain":                 {liar{raw: [][]byte{first.Bytes(), second.Bytes()}}, ""},
		"no round trip for each block": {liar{raw: [][]byte{first.Bytes(), second.Bytes()}, lookups: &twoLookups}, ""},
		"two faults":                   {liar{raw: [][]byte{first.Bytes(), second.Bytes()[:100]}, lost: true}, "height 1: looking the block up"},
		"an empty chain":               {liar{}, ""},
		"cut off":                      {liar{raw: [][]byte{first.Bytes(), second.Bytes()[:100]}}, "height 2: block: malformed signed header"},
		"other payload":                {liar{raw: [][]byte{flipped(first, block.SignedHeaderSize+54), second.Bytes()}}, "height 1: block"},
		"other signature":              {liar{raw: [][]byte{flipped(first, block.HeaderSize)}}, "height 1: header at height 1: wrong signature"},
		"other parent":                 {liar{raw: [][]byte{first.Bytes(), make2(key, block.Tip{Height: 1, ID: block.ID{7}}, tx(3)).Bytes()}}, "fork: its parent is 07000000"},
		"other producer":               {liar{raw: [][]byte{make2(other, block.Tip{ID: g.ID()}, tx(1)).Bytes()}}, "not by the orderer " + g.Ordering.Orderer},
		"forged tx":                    {liar{raw: [][]byte{make2(key, block.Tip{ID: g.ID()}, forged.WithSignature(tx(4).Signature)).Bytes()}}, "wrong signature for sender"},
		"another name":                 {liar{raw: [][]byte{first.Bytes()}, names: []string{strings.Repeat("ab", 32)}}, "the node reports the ID abab"},
		"lost in an index":             {liar{raw: [][]byte{first.Bytes()}, lost: true}, "looking the block up by its ID"},
	} {
		c.liar.genesis = g
		res, err := verifyServed(t.Context(), credentialFlags(new(cobra.Command)), c.liar.serve(t), func(uint64, uint64) {})
		switch {
		case c.says == "" && (err != nil || !res.OK || res.Height != uint64(len(c.liar.raw))):
			t.Errorf("%s: got %+v, %v: want all well", name, res, err)
		case c.says != "" && (err == nil || res.OK || !strings.Contains(res.Fault, c.says) || cli.ExitCode(err) != cli.ExitCheckFailed):
			t.Errorf("%s: got %+v, %v: want a fault that says %q", name, res, err, c.says)
		}
	}
}

// honestLiar returns a node with a valid chain.
func honestLiar(t *testing.T, blocks uint64) *liar {
	key := sig.NewKey([32]byte{1})
	g := testkit.Must((&networkDefinition{chainID: "served"}).genesis(t.Output(), key))
	l, tip := &liar{genesis: g}, block.Tip{ID: g.ID()}
	for nonce := range blocks {
		txs := []*block.Tx{key.SignTx(g.ID(), block.TxFields{Nonce: nonce, Expiry: 100})}
		b := block.New(key.SignHeader(block.Draft(g.ID(), block.Limits{}, tip, 1, key.Public(), txs)), txs)
		l.raw, tip = append(l.raw, b.Bytes()), b.Tip()
	}
	return l
}

func (l *liar) verify(t *testing.T) (verifyResult, error) {
	return verifyServed(t.Context(), credentialFlags(new(cobra.Command)), l.serve(t), func(uint64, uint64) {})
}

// The proxy holds the first lookup until it has refused another one, and refuses all that overlap.
func TestVerifyServedPassesAProxyThatLimitsConnections(t *testing.T) {
	for _, isLost := range []bool{false, true} {
		var connection sync.Mutex
		refused := make(chan struct{})
		noteRefusal := sync.OnceFunc(func() { close(refused) })

		l := honestLiar(t, 80)
		l.lost = isLost
		l.proxy = func(w http.ResponseWriter, r *http.Request, node http.Handler) {
			if !connection.TryLock() {
				noteRefusal()
				w.WriteHeader(http.StatusServiceUnavailable)
				return
			}
			<-refused
			connection.Unlock()
			node.ServeHTTP(w, r)
		}

		res, err := l.verify(t)
		if isDamaged := cli.ExitCode(err) == cli.ExitCheckFailed; isDamaged != isLost || res.OK == isLost {
			t.Errorf("lost %v: got %+v, %v", isLost, res, err)
		}
	}
}

func TestVerifyServedCallsNoFailedLookupDamage(t *testing.T) {
	testkit.Slow(t)
	for name, c := range map[string]struct {
		status, refusals int64
		want             int
	}{
		"a limit on the rate": {http.StatusTooManyRequests, 2, cli.ExitOK},
		"no peer":             {http.StatusServiceUnavailable, 100, cli.ExitUnreachable},
		"no credentials":      {http.StatusUnauthorized, 100, cli.ExitRefused},
		"no such route":       {http.StatusNotFound, 100, cli.ExitFailed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var requests atomic.Int64
			l := honestLiar(t, 1)
			l.proxy = func(w http.ResponseWriter, r *http.Request, node http.Handler) {
				if requests.Add(1) <= c.refusals {
					w.WriteHeader(int(c.status))
					return
				}
				node.ServeHTTP(w, r)
			}

			if res, err := l.verify(t); cli.ExitCode(err) != c.want || res.Fault != "" {
				t.Errorf("got %+v, %v and the exit code %d, want %d", res, err, cli.ExitCode(err), c.want)
			}
		})
	}
}
