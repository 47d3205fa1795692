package main

import (
	"archive/zip"
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

// Packages depend on the commit only. Their version is that of the last tag, or the commit's time. Debian's tools sort later
// ones after earlier ones.
func TestPackagesAreOfACommit(t *testing.T) {
	testkit.Slow(t)
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs Git")
	}
	dir := t.TempDir()
	for _, name := range []string{"scripts/package.sh", "cmd/internal/cli/version.go"} {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(clitest.Read(t, "..", "..", name)), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	run := func(name string, args ...string) clitest.Result {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_COMMITTER_DATE=2026-01-02T03:04:05Z")
		return clitest.Run(t, cmd)
	}
	git := func(args ...string) {
		t.Helper()
		run("git", append([]string{"-c", "user.name=x", "-c", "user.email=x@localhost"}, args...)...).Want(t, cli.ExitOK)
	}
	var versions []string
	version := func(want string) {
		t.Helper()
		got := strings.TrimSpace(run("scripts/package.sh", "--version").Want(t, cli.ExitOK).Out)
		if !regexp.MustCompile("^" + want + "$").MatchString(got) {
			t.Errorf("the version is %s, want %s", got, want)
		}
		versions = append(versions, got)
	}
	git("init", "-q")
	git("add", ".")
	run("scripts/package.sh", "linux-amd64").Want(t, cli.ExitFailed, "has changes", "git stash")
	git("commit", "-qm", "first")
	version(regexp.QuoteMeta(cli.Version) + `~20260102\.030405\.[0-9a-f]{9}`)
	git("tag", "v"+cli.Version+"-rc1")
	version(regexp.QuoteMeta(cli.Version) + "~rc1")
	git("tag", "-d", "v"+cli.Version+"-rc1")
	git("tag", "v"+cli.Version)
	version(regexp.QuoteMeta(cli.Version))
	git("commit", "-qm", "second", "--allow-empty")
	version(regexp.QuoteMeta(cli.Version) + `\+1\.[0-9a-f]{9}`)
	git("tag", "v99.0.0")
	run("scripts/package.sh", "--version").Want(t, cli.ExitFailed, "the tag is v99.0.0", "program says "+cli.Version)
	git("commit", "-qm", "third", "--allow-empty")
	version(regexp.QuoteMeta(cli.Version) + `~2026.*`)
	versions = versions[:len(versions)-1] // a tag 0.1 after 99 is a lower version
	if _, err := exec.LookPath("dpkg"); err != nil {
		return
	}
	for i, later := range versions[1:] {
		if err := exec.Command("dpkg", "--compare-versions", versions[i], "lt", later).Run(); err != nil {
			t.Errorf("%s is no upgrade of %s: %v", later, versions[i], err)
		}
	}
}

// A module of the tool's name and version stands in for it.
func TestCachedToolForBillsOfMaterialsRunsOffline(t *testing.T) {
	testkit.Slow(t)
	const script, module = "../../packaging/bom.sh", "github.com/CycloneDX/cyclonedx-gomod"
	version := regexp.MustCompile(`@(v[0-9.]+)`).FindStringSubmatch(clitest.Read(t, script))[1]

	var zipped bytes.Buffer
	archive := zip.NewWriter(&zipped)
	source := testkit.Must(archive.Create(module + "@" + version + "/cmd/cyclonedx-gomod/main.go"))
	io.WriteString(source, `package main; func main() { println("a bill") }`)
	testkit.NoError(t, archive.Close())

	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		content, exists := map[string]string{
			"list":            version,
			version + ".info": `{"Version": "` + version + `"}`,
			version + ".mod":  "module " + module,
			version + ".zip":  zipped.String(),
		}[strings.TrimPrefix(r.URL.Path, "/github.com/!cyclone!d!x/cyclonedx-gomod/@v/")]
		if !exists {
			w.WriteHeader(http.StatusNotFound)
		}
		io.WriteString(w, content)
	}))
	defer proxy.Close()

	cache := t.TempDir()
	run := func(proxy string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), script)
		cmd.Env = append(os.Environ(), "GOMODCACHE="+cache, "GOPROXY="+proxy, "GOSUMDB=off", "GOFLAGS=-modcacherw")
		clitest.Run(t, cmd).Want(t, cli.ExitOK, "a bill")
	}
	run(proxy.URL)
	run("off")

	proxy.Close()
	run(proxy.URL)
}
