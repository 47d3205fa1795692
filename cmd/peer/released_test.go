package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/files/dirglob"
	"grapevine/internal/test/testkit"
)

// unpack writes an archive's files below a directory.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, filepath.Clean("/"+h.Name))
		if h.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o755)
		} else {
			err = writeSparse(path, r, h)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// writeSparse writes a file of an archive, with holes for runs of zeros.
func writeSparse(path string, r io.Reader, h *tar.Header) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, os.FileMode(h.Mode))
	if err != nil {
		return err
	}
	const size = 64 << 10
	buf, zeros := make([]byte, size), make([]byte, size)
	for at := int64(0); at < h.Size && err == nil; at += size {
		part := buf[:min(size, h.Size-at)]
		if _, err = io.ReadFull(r, part); err == nil && !bytes.Equal(part, zeros[:len(part)]) {
			_, err = f.WriteAt(part, at)
		}
	}
	return errors.Join(err, f.Truncate(h.Size), f.Close())
}

// released returns the paths of a file in all releases that have it, from the oldest release to the latest.
func released(t *testing.T, name string) []string {
	t.Helper()
	paths, err := dirglob.Match(clitest.Releases, "*/"+name)
	if err != nil || len(paths) < 2 {
		t.Fatalf("of %s there are %q, %v: want one of each release", name, paths, err)
	}
	slices.SortStableFunc(paths, func(a, b string) int { return len(a) - len(b) }) // the tenth comes after the ninth
	return paths
}

func TestReleasedCommands(t *testing.T) { clitest.CheckReleasedCommands(t, newRoot()) }

// A config.toml with all keys of a release, and values that were valid then, is accepted, though some have no effect any more.
func TestReleasedSettings(t *testing.T) {
	for _, path := range released(t, "config.toml") {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := loaded(t, string(text)); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
}

// A home of each release opens, passes verification and continues in its format. That of the first release has no coding and
// headers of version 1. Each has three blocks, with 1, 30 and 1 transactions, and one transaction in its pool.
func TestReleasedHomes(t *testing.T) {
	testkit.Slow(t)
	headers := []int{1, 2, 3, 3, 3, 3, 3, 3, 3}
	for i, archive := range released(t, "home.tar.gz") {
		home := t.TempDir()
		unpack(t, archive, home)
		var v verifyResult
		r := peer(t, "ledger", "verify", "--home", home, "-o", "json").Want(t, cli.ExitOK)
		if err := json.Unmarshal([]byte(r.Out), &v); err != nil || !v.OK || v.Height != 3 || v.Txs != 32 {
			t.Fatalf("%s: verifying printed %s, %v: want 32 transactions in 3 blocks, all well", archive, r.Out, err)
		}
		api, settings := loopback(t)
		n := &runningNode{home: home, api: api}
		n.start(t, append(settings, "--alone")...)
		peer(t, "tx", "submit", "goes on", "--wait", "--api", n.api, "--key", filepath.Join(home, "client.key")).Want(t, cli.ExitOK)
		var last struct{ Header struct{ Version, Height int } }
		r = peer(t, "block", "get", "tip", "--api", n.api, "-o", "json").Want(t, cli.ExitOK)
		if err := json.Unmarshal([]byte(r.Out), &last); err != nil || last.Header.Version != headers[i] {
			t.Errorf("%s: the last block is %s, %v: want a header of version %d", archive, r.Out, err, headers[i])
		}
		if i == len(headers)-1 {
			n.answers(t, strconv.Itoa(last.Header.Height))
		}
		if code := n.stop(t); code != cli.ExitOK {
			t.Errorf("SIGTERM ended the node with %d:\n%s", code, n.log)
		}
		r = peer(t, "ledger", "verify", "--home", home, "-o", "json").Want(t, cli.ExitOK)
		if err := json.Unmarshal([]byte(r.Out), &v); err != nil || !v.OK || v.Height < 4 || v.Txs < 34 {
			t.Errorf("%s: verifying printed %s, %v: want 34 transactions or more, all well", archive, r.Out, err)
		}
		clitest.CheckReleasedJSON(t, "peer ledger verify --home", r.Out)
	}
}

// answers checks that the node's pages, commands and metrics still have all fields and names of each release. It requests a
// block that the node accepted since its start.
func (n *runningNode) answers(t *testing.T, height string) {
	t.Helper()
	ask := func(method, path, body string) string {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.api+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Content-Type", "application/json")
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		text, err := io.ReadAll(res.Body)
		if err != nil || res.StatusCode != http.StatusOK {
			t.Fatalf("%s %s: %s, %v\n%s", method, path, res.Status, err, text)
		}
		return string(text)
	}
	for _, path := range []string{"/v1/status", "/v1/members", "/v1/network", "/v1/blocks/tip", "/v1/blocks/HEIGHT", "/v1/blocks/HEIGHT?txs=ids", "/v1/blocks/HEIGHT?txs=full"} {
		clitest.CheckReleasedJSON(t, "GET "+path, ask(http.MethodGet, strings.Replace(path, "HEIGHT", height, 1), ""))
	}
	key := filepath.Join(n.home, "client.key")
	r := peer(t, "tx", "submit", "asked for", "--wait", "--api", n.api, "--key", key, "-o", "json").Want(t, cli.ExitOK)
	clitest.CheckReleasedJSON(t, "peer tx submit --wait", r.Out)
	var sent struct{ Txs []struct{ ID string } }
	if err := json.Unmarshal([]byte(r.Out), &sent); err != nil || len(sent.Txs) != 1 {
		t.Fatalf("submitting printed %s, %v", r.Out, err)
	}
	clitest.CheckReleasedJSON(t, "GET /v1/txs/ID", ask(http.MethodGet, "/v1/txs/"+sent.Txs[0].ID, ""))
	clitest.CheckReleasedJSON(t, "POST /v1/txs", ask(http.MethodPost, "/v1/txs", `{"txs":["AA=="]}`))
	for _, name := range []string{
		"status", "members", "network", "tx get ID", "block get HEIGHT", "block get HEIGHT --txs full", "block watch --from HEIGHT --count 1", "ledger verify --api",
	} {
		args := strings.Fields(strings.NewReplacer("ID", sent.Txs[0].ID, "HEIGHT", height, " --api", "").Replace(name))
		clitest.CheckReleasedJSON(t, "peer "+name, peer(t, append(args, "--api", n.api, "-o", "json")...).Want(t, cli.ExitOK).Out)
	}
	var metrics []string
	for line := range strings.Lines(ask(http.MethodGet, "/metrics", "")) {
		if name, is := strings.CutPrefix(line, "# TYPE grapevine_"); is {
			metrics = append(metrics, "grapevine_"+strings.TrimSpace(name))
		}
	}
	clitest.CheckReleased(t, "metrics", "peer", metrics)
}
