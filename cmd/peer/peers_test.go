package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
	"grapevine/block"
	"grapevine/cmd/internal/cli"
)

func TestSplitAddrs(t *testing.T) {
	for text, want := range map[string][]string{
		"a:1": {"a:1"}, "a:1, https://b/x,": {"a:1", "https://b/x"}, "bob:pass,word@a:1": {"bob:pass,word@a:1"}, "": {""},
		// No password goes to the host of another address.
		"https://al:one@a,https://bob:two@b": {"https://al:one@a", "https://bob:two@b"},
		"al:one@a:1, bob:t,w@o@b:2,c:3":      {"al:one@a:1", "bob:t,w@o@b:2", "c:3"},
	} {
		if got := splitAddrs(text); !slices.Equal(got, want) {
			t.Errorf("%q is %q, want %q", text, got, want)
		}
	}
}

func TestCommandForOneNodeSendsNoPasswordToAnotherAddress(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		t.Errorf("the second address has got the password %q", password)
	}))
	defer server.Close()
	host := server.Listener.Addr().String()
	r := peer(t, "query", "--api", "http://al:secret@"+host+",http://bob:two@"+host).Want(t, cli.ExitUsage, "2 addresses")
	if strings.Contains(r.Err, "secret") {
		t.Errorf("it printed %s", r.Err)
	}
}

func TestAmbiguousAddressesAreRefused(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		t.Errorf("the last address has got the password %q", password)
	}))
	defer server.Close()
	list := "al:secret@localhost,bob:two@" + server.Listener.Addr().String()
	t.Setenv("GRAPEVINE_API", list)
	for _, args := range [][]string{{"block", "watch", "--api", list}, {"status", "--api", list}, {"block", "watch"}, {"status"}} {
		if r := peer(t, args...).Want(t, cli.ExitUsage, "%2C"); strings.Contains(r.Err, "secret") {
			t.Errorf("%s printed %s", args, r.Err)
		}
	}
}

// Scripts override an --api by appending another one.
func TestLastAPIFlagWins(t *testing.T) {
	cmd := &cobra.Command{}
	l := peerListFlags(cmd)
	if err := cmd.ParseFlags([]string{"--api", "a:1", "--api", "b:2,c:3"}); err != nil || !slices.Equal(l.addrs, []string{"b:2", "c:3"}) {
		t.Errorf("got %q, %v", l.addrs, err)
	}
}

// diesOnSubmit has the status of another node, and closes the connection after it has read a submission.
type diesOnSubmit struct {
	failingNode
	status *apipb.GetStatusResponse
}

func (n diesOnSubmit) GetStatus(context.Context, *connect.Request[apipb.GetStatusRequest]) (*connect.Response[apipb.GetStatusResponse], error) {
	return connect.NewResponse(n.status), nil
}

func TestCommandsFailOver(t *testing.T) {
	d := newDesk(t)
	client := api.Dial(d.addr)
	defer client.Close()
	status, err := client.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	dying := diesOnSubmit{failingNode{taken: make(chan block.ID, 2)}, status}
	_, handler := apipbconnect.NewNodeHandler(dying)
	server := httptest.NewServer(handler)
	defer server.Close()
	addrs, dir := server.URL+","+d.addr, t.TempDir()
	submit := []string{"tx", "submit", "--key", filepath.Join(dir, "key"), "--api", addrs}

	r := peer(t, append(submit, "k/1", "--wait")...).Want(t, cli.ExitOK)
	id := (<-dying.taken).String()
	if !strings.Contains(r.Out, id+"  block 1") || len(d.taken()) != 1 {
		t.Errorf("the first node has got %s, the second %q, and it printed %s", id, d.taken(), r.Out)
	}
	// The first node may have accepted what the second refuses.
	peer(t, append(submit, "odd")...).Want(t, cli.ExitRefused, "may still commit")

	d.submit(t, "k/2\nother\nk/3\n", "-")
	d.submit(t, "", "other")
	t.Setenv("GRAPEVINE_API", addrs)
	peer(t, "tx", "prove", id, "--file", filepath.Join(dir, "proof.pem")).Want(t, cli.ExitOK)
	if r := peer(t, "block", "watch", "--from", "2", "--count", "1").Want(t, cli.ExitOK); !strings.Contains(r.Out, "block 2") {
		t.Errorf("peer block watch printed %s", r.Out)
	}
	var got []string
	for cursor := "1"; len(got) < 3; {
		var line watchedTx
		r := peer(t, "tx", "watch", "--from", cursor, "--prefix", "k/", "--count", "1", "-o", "json").Want(t, cli.ExitOK)
		if err := json.Unmarshal([]byte(r.Out), &line); err != nil {
			t.Fatalf("peer tx watch printed %s: %v", r.Out, err)
		}
		got, cursor = append(got, fmt.Sprintf("%s %s", line.Payload, line.Next)), line.Next
	}
	if want := []string{"k/1 1.1", "k/2 2.1", "k/3 2.3"}; !slices.Equal(got, want) {
		t.Errorf("peer tx watch has shown %q, want %q", got, want)
	}
	peer(t, "tx", "watch", "--from", "1.x").Want(t, cli.ExitUsage, "12.3")

	other, _ := serveNode(t, droppingNode{}, "")
	peer(t, "block", "watch", "--api", d.addr+","+other).Want(t, cli.ExitUsage, "peers of one network")
}
