//go:build linux

package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The module is renamed in a clone, and installed from a bare repository, which stands in for a host.
func TestRenamedModuleIsInstalled(t *testing.T) {
	prepared(t)
	const module = "git.grapevine.test/team/chain.git" // with .git, Go does not ask the host for the kind of the repository
	dir := t.TempDir()
	clone, bare, config := dir+"/clone", dir+"/bare", dir+"/gitconfig"
	must(t, os.WriteFile(config, []byte("[user]\nname = test\nemail = test@localhost\n[url \"file://"+bare+"\"]\ninsteadOf = https://"+strings.TrimSuffix(module, ".git")+"\n"), 0o644))
	t.Setenv("GIT_CONFIG_GLOBAL", config)
	run(t, "git", "clone", "--quiet", "..", clone)
	run(t, "git", "-C", clone, "checkout", "--quiet", "-B", "hosted")
	t.Chdir(clone)
	t.Log(run(t, "scripts/rename.sh", module), run(t, "git", "show", "--shortstat", "--format=%s"))
	revision := run(t, "git", "rev-parse", "HEAD")[:12]
	run(t, "git", "clone", "--quiet", "--bare", clone, bare)
	run(t, "scripts/test.sh", "format", "generated")
	run(t, "go", "test", "-trimpath", ".")

	t.Chdir(t.TempDir())
	t.Setenv("GOPRIVATE", "git.grapevine.test")
	t.Setenv("GOBIN", dir)
	run(t, "go", "install", "-trimpath", module+"/cmd/peer@"+revision)
	peer := filepath.Join(dir, "peer")
	version := run(t, peer, "version")
	if t.Log(version); !strings.Contains(version, revision) {
		t.Errorf("the version lacks the revision %s", revision)
	}
	run(t, peer, "testnet", "up", "-n", "4")
	defer run(t, peer, "testnet", "down")
	run(t, peer, "testnet", "submit", clone+"/go.sum")
	t.Log(run(t, peer, "testnet", "check", clone+"/go.sum"))
}
