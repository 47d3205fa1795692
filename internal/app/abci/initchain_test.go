package abci

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/internal/home/appgenesis"
)

// initialize returns the request of InitChain that a client sends, and the error of its Info.
func initialize(t *testing.T, chain Chain, response message) (request message, err error) {
	serve := func(socket net.Conn) {
		for r, w := bufio.NewReader(socket), bufio.NewWriter(socket); ; {
			kind, m, err := readFrame(r)
			if err != nil {
				return
			}
			var answer message
			if kind == 5 {
				request, answer = m, response
			}
			if w.Write(appendFrame(nil, kind+1, answer)); kind == 2 {
				w.Flush()
			}
		}
	}
	c := &Client{Chain: chain, notes: notes(filepath.Join(t.TempDir(), "notes")), dial: func(context.Context) (net.Conn, error) {
		client, server := net.Pipe()
		go serve(server)
		return client, nil
	}}
	defer c.Close()
	_, err = c.Info(t.Context(), network)
	return request, err
}

func TestInitChainGetsTheApplicationsGenesis(t *testing.T) {
	request, err := initialize(t, Chain{Genesis: func() (*appgenesis.File, error) {
		return appgenesis.Parse([]byte(`{"genesis_time": "1970-01-01T00:01:40.5Z", "chain_id": "sim", "app_state": {"bank": {}}}`))
	}}, nil)
	number := func(path ...protowire.Number) int64 { return int64(nested(request, path...).number) }
	got := fmt.Sprintf("%d %d %s %s %d; %d %d; %d %d %d; %s; %d", number(1, 1), number(1, 2), nested(request, 2).bytes, nested(request, 5).bytes, number(6),
		number(3, 1, 1), number(3, 1, 2), number(3, 2, 1), number(3, 2, 2, 1), number(3, 2, 3), nested(request, 3, 3, 1).bytes, nested(request, 4).id)
	if want := `100 500000000 sim {"bank": {}} 1; 22020096 -1; 100000 172800 1048576; ed25519; 0`; got != want || err != nil {
		t.Errorf("got  %s, %v\nwant %s", got, err, want)
	}
}

// An application may have hashed the request of release 0.4.0 into its state.
func TestInitChainWithoutAGenesisNeverChanges(t *testing.T) {
	const unlimited = "ffffffffffffffffff01"
	want := "0a00" + "120474657374" + "1a29" + "0a1608" + unlimited + "10" + unlimited + "1200" + "1a090a0765643235353139" + "2200" + "2a00"
	for _, key := range network.Orderers {
		want += fmt.Sprintf("22510a220a20%[1]x10011a20%[1]x220765643235353139", key[:])
	}
	if request, err := initialize(t, Chain{}, nil); fmt.Sprintf("%x", []byte(request)) != want+"3001" || err != nil {
		t.Errorf("got  %x, %v\nwant %s3001", []byte(request), err, want)
	}
}

func TestVoteExtensionsAreRefusedInNewNetworks(t *testing.T) {
	for _, params := range []message{message{}.bytes(5, message{}.number(1, 3)), message{}.bytes(7, message{}.bytes(1, message{}.number(1, 3)))} {
		_, err := initialize(t, Chain{}, message{}.bytes(1, params))
		wantError(t, err, "vote_extensions_enable_height to 3")
		if _, err := initialize(t, Chain{SkipsByHalves: func(uint64) bool { return true }}, message{}.bytes(1, params)); err != nil {
			t.Errorf("in an old network: %v", err)
		}
	}
}
