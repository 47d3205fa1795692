//go:build linux

// Package deploy tests the deployments. Most of its tests need root and other programs, and run only under test.sh, which gives them
// namespaces of their own.
package deploy

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

// hang is how long tests wait for what must happen.
const hang = testkit.LongDeadline

// prepared returns the directory in which test.sh has put what the tests need. Without test.sh it skips the test.
func prepared(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("DEPLOY_TEST_DIR")
	if dir == "" {
		t.Skip("scripts/soak.sh --deploy runs this test")
	}
	return dir
}

var must = testkit.NoError

// try runs a command, and returns its standard output. An error has its standard error.
func try(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return string(out), commandError{cmd, err, stderr.String()}
	}
	return string(out), nil
}

type commandError struct {
	cmd    *exec.Cmd
	err    error
	stderr string
}

func (e commandError) Error() string {
	return strings.Join(e.cmd.Args, " ") + ": " + e.err.Error() + "\n" + e.stderr
}

// run runs a command that must succeed, and returns its standard output.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := try(exec.Command(name, args...))
	if err != nil {
		t.Fatalf("%v%s", err, out)
	}
	return out
}

func decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%v in %.500s", err, text)
	}
	return v
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func get(address string) (string, error) {
	res, err := http.Get(address)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", res.Status, body)
	}
	return string(body), err
}

// awaitAnswer waits until a GET of the address succeeds.
func awaitAnswer(t *testing.T, address string) {
	t.Helper()
	testkit.WaitNoError(t, address+" answers", func() error {
		_, err := get(address)
		return err
	})
}

func wantTexts(t *testing.T, got string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(got, text) {
			t.Errorf("there is no %q in\n%s", text, got)
		}
	}
}

// serve runs a server until the test ends. If the test has failed, it logs the end of the server's output.
func serve(t *testing.T, name string, args ...string) {
	t.Helper()
	var out bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	must(t, cmd.Start())
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		if t.Failed() {
			t.Logf("%s:\n%s", name, lastLines(out.String(), 10))
		}
	})
}

func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.Join(lines[max(len(lines)-n, 0):], "\n")
}
