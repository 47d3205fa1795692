package spectest

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The verifier was written from the specification alone. If it fails on new
// vectors, correct the text first, and then the verifier by the text.
func TestSecondImplementationVerifiesTheVectors(t *testing.T) {
	if testing.Short() {
		t.Skip("-short: the verifier needs Python")
	}
	const probe = "import sys, cryptography; sys.exit(sys.version_info < (3, 10))"
	for _, python := range []string{"python3", "/usr/bin/python3"} {
		if exec.CommandContext(t.Context(), python, "-c", probe).Run() != nil {
			continue
		}
		verifier := filepath.Join("..", "..", "..", "docs", "spec", "verifier")
		out, err := exec.CommandContext(t.Context(), python, "-B", verifier).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "exchange: rebuilt") {
			t.Fatalf("%s %s: %v\n%s", python, verifier, err, out)
		}
		return
	}
	t.Skip("the verifier needs Python 3.10 or later with the package cryptography")
}
