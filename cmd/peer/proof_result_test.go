package main

import (
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/client"
	"grapevine/client/proofs"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
	"grapevine/internal/test/testkit"
)

// A node's proofs are verified with the genesis alone, by the command, the Go client and the specification's verifier.
func TestLargeProofOfAResult(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := started(t, "--app", "tcp://"+new(standIn).listen(t, "127.0.0.1:0").Addr().String())
	genesisPath := filepath.Join(n.home, genesisFile)
	g := testkit.Must(genesis.Load(genesisPath))

	var submitted submitResult
	r := peer(t, "tx", "submit", "a0", "--wait", "--key", filepath.Join(dir, "key"), "--api", n.api, "-o", "json").Want(t, cli.ExitOK)
	testkit.NoError(t, json.Unmarshal([]byte(r.Out), &submitted))
	id := submitted.Txs[0].ID
	hash := n.appHashAt(t, 1)
	peer(t, "chain", "propose", "--set", "max_block_txs=50", "--key", n.home+"-administrator.key", "--submit", "--api", n.api).Want(t, cli.ExitOK)
	n.appHashAt(t, 2)

	file := filepath.Join(dir, "result.pem")
	printed(t, peer(t, "tx", "prove", id[:8], "--result", "--file", file, "--api", n.api), id, "code")
	c := testkit.Must(client.New(client.Config{Peers: []string{n.api}}))
	defer c.Close()
	fetched := testkit.Must(proofs.FetchResult(t.Context(), c, g, testkit.Must(block.ParseID(id))))
	digest := testkit.Must(proofs.VerifyResult(g, fetched.Text())).Digest().String()

	answer, err := http.Get("http://" + n.api + "/v1/blocks/1/certificate")
	testkit.NoError(t, err)
	defer answer.Body.Close()
	certificate := string(testkit.Must(io.ReadAll(answer.Body)))
	if !strings.Contains(certificate, digest) || !strings.Contains(certificate, hash) {
		t.Errorf("the certificate lacks the digest %s or the hash %s: %s", digest, hash, certificate)
	}
	n.stop(t)

	verify := func(args ...string) clitest.Result {
		return peer(t, append([]string{"proof", "verify", "--genesis", genesisPath}, args...)...)
	}
	printed(t, verify(file, "--min-rules", "1"), id, hash, digest, "rules with number 1", "the proof is valid")
	verify(file, "--min-rules", "2").Want(t, cli.ExitCheckFailed, "--min-rules is 2")
	other := filepath.Join(dir, "other")
	clitest.Write(t, certificate, other)
	printed(t, verify(other), hash, digest)

	// This also fails if the API gains a field that nobody compares with the proof.
	var fields map[string]any
	testkit.NoError(t, json.Unmarshal([]byte(certificate), &fields))
	for name := range fields {
		altered := maps.Clone(fields)
		altered[name] = "00"
		text := testkit.Must(json.Marshal(altered))
		clitest.Write(t, string(text), other)
		verify(other).Want(t, cli.ExitCheckFailed)
		if _, err := proofs.VerifyResult(g, text); err == nil {
			t.Errorf("the Go client accepts another %s", name)
		}
	}

	fetched.Code++
	clitest.Write(t, string(fetched.Text()), other)
	verify(other).Want(t, cli.ExitCheckFailed, "does not match")
	if _, err := proofs.VerifyResult(g, fetched.Text()); err == nil {
		t.Error("the Go client accepts another code")
	}

	python := interpreter(t, "-c", "import cryptography", "python3", "/usr/bin/python3")
	for path, want := range map[string]string{file: digest, other: "wrong results root"} {
		out, err := exec.Command(python, "-B", "../../docs/spec/verifier", "--genesis", genesisPath, "--result-proof", path).CombinedOutput()
		if (err == nil) != (path == file) || !strings.Contains(string(out), want) {
			t.Errorf("the specification's verifier prints %s, %v, want %s", out, err, want)
		}
	}
}
