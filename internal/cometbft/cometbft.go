// Package cometbft builds CometBFT's programs for benchmarks and soak tests. This module does not depend on CometBFT.
//
// This package is for contributors.
package cometbft

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"time"
)

// Version is the release that Grapevine is compared with.
const Version = "v0.38.17"

// The packages of its programs.
const (
	Node    = "cmd/cometbft"
	ABCICLI = "abci/cmd/abci-cli"
	E2E     = "test/e2e/node"
)

// patience is how long fetching and building a program may take.
const patience = 10 * time.Minute

// Build fetches and builds a program in a new Go module below dir, and returns its path.
func Build(ctx context.Context, dir, pkg, version string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	module, err := os.MkdirTemp(dir, "cometbft-")
	if err != nil {
		return "", err
	}
	program, source := filepath.Join(module, path.Base(pkg)), "github.com/cometbft/cometbft/"+pkg
	for _, args := range [][]string{{"mod", "init", "cometbft.local"}, {"get", source + "@" + version}, {"build", "-o", program, source}} {
		cmd := exec.CommandContext(ctx, "go", args...)
		cmd.Dir = module
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("go %s: %w\n%s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
		}
	}
	return program, nil
}

// Environ returns this process's environment without CometBFT's variables, which override its flags and config.toml.
func Environ() (env []string) {
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "CMT") && !strings.HasPrefix(v, "TMHOME=") && !strings.HasPrefix(v, "TM_") {
			env = append(env, v)
		}
	}
	return env
}
