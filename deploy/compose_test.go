//go:build linux

package deploy

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

// The addresses that the page names.
const prometheus = "http://127.0.0.1:9090"

var publishedAPIs = []string{"127.0.0.1:9700", "127.0.0.1:9710", "127.0.0.1:9720", "127.0.0.1:9730"}

func composeDir(t *testing.T) string {
	t.Helper()
	return filepath.Join(checkout(t), "deploy/compose")
}

func compose(t *testing.T, args string) string {
	t.Helper()
	return shell(t, composeDir(t), "docker compose "+args)
}

// composePeer returns the container of the peer with an index.
func composePeer(i int) container { return container(fmt.Sprintf("grapevine-peer-%d-1", i)) }

// After the page's commands the chain goes on in new containers. Prometheus sees it, and no kill or stop loses a transaction.
func TestComposeRunsFourPeersAsThePageSays(t *testing.T) {
	useDocker(t)
	wantTexts(t, shell(t, checkout(t), commands(t, composeBlock)), "block 1")

	compose(t, "up --detach --wait")
	if statusOf(t, publishedAPIs[1]).Height == 0 {
		t.Error("the chain has ended with its containers")
	}
	load := startLoad(t, func() []string { return publishedAPIs })
	checkMonitoring(t)

	compose(t, "kill peer-0")
	compose(t, "exec peer-1 peer tx submit 'three continue' --wait")
	compose(t, "up --detach --wait")

	for i := range publishedAPIs { // under load, so that the last ones stop with transactions that no block takes
		composePeer(i).checkConfined(t, noNewPrivileges)
		composePeer(i).checkStopsSoon(t)
	}
	compose(t, "up --detach --wait")
	compose(t, "exec peer-1 peer tx submit 'all are back' --wait")
	load.check(t, publishedAPIs)

	for _, name := range strings.Fields(docker(t, "ps", "--all", "--filter", "ancestor=grapevine", "--format", "{{.Names}}")) {
		if container(name).inspect(t, "{{.HostConfig.ReadonlyRootfs}}") != "true" {
			t.Errorf("the root of %s can be written", name)
		}
	}
}

func TestComposeRequiresTLSAndTokensAsThePageSays(t *testing.T) {
	useDocker(t)
	dir := composeDir(t)
	t.Cleanup(func() { must(t, os.RemoveAll(dir+"/secrets")) })
	shell(t, dir, commands(t, secureBlock))
	wantTexts(t, shell(t, dir, commands(t, clientBlock)), "block 1")

	testkit.WaitNoError(t, "Prometheus scrapes all peers", func() error {
		answer, err := get(prometheus + "/api/v1/targets")
		if err == nil && strings.Count(answer, `"health":"up"`) != len(publishedAPIs) {
			err = errors.New(answer)
		}
		return err
	})

	ask := func(api string, flags ...string) error {
		_, err := try(exec.Command("peer", append([]string{"status", "--api", "https://" + api, "--tls-ca", dir + "/secrets/api/api.crt"}, flags...)...))
		return err
	}
	token := "--token-file=" + dir + "/secrets/alice.token"
	for _, api := range publishedAPIs {
		must(t, ask(api, token))
		wantTexts(t, fmt.Sprint(ask(api)), "token")
		if _, err := get("http://" + api + "/v1/status"); err == nil {
			t.Errorf("%s answers without TLS", api)
		}
	}

	shell(t, dir, "peer token revoke --file secrets/api/api.tokens alice")
	for _, api := range publishedAPIs {
		wantTexts(t, fmt.Sprint(ask(api, token)), "token")
		must(t, ask(api, "--token-file="+dir+"/secrets/prometheus.token"))
	}
}

// checkMonitoring checks that each query of the board has data, and that the alerts are evaluated and silent.
func checkMonitoring(t *testing.T) {
	t.Helper()
	variables := strings.NewReplacer("$job", "grapevine", "$instance", ".*", "$__rate_interval", "20s")
	type board struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	for _, panel := range decode[board](t, read(t, chart+"/monitoring/dashboard.json")).Panels {
		for _, target := range panel.Targets {
			testkit.WaitNoError(t, "the panel "+panel.Title+" has data", func() error {
				answer, err := get(prometheus + "/api/v1/query?query=" + url.QueryEscape(variables.Replace(target.Expr)))
				if err == nil && (strings.Contains(answer, `"result":[]`) || strings.Contains(answer, "NaN")) {
					err = errors.New(answer)
				}
				return err
			})
		}
	}
	testkit.WaitNoError(t, "all alerts are evaluated and silent", func() error {
		answer, err := get(prometheus + "/api/v1/rules")
		rules := strings.Count(answer, `"type":"alerting"`)
		if err == nil && (rules == 0 || strings.Count(answer, `"health":"ok"`) != rules || strings.Contains(answer, `"state":"firing"`)) {
			err = errors.New(answer)
		}
		return err
	})
}
