//go:build linux

package deploy

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

// service is a service as docker compose config prints it.
type service struct {
	Command     []string
	Environment map[string]string
	ReadOnly    bool                `json:"read_only"`
	NetworkMode string              `json:"network_mode"`
	DependsOn   map[string]struct{} `json:"depends_on"`
	Healthcheck struct{ Test []string }
	Volumes     []struct {
		Source, Target string
		ReadOnly       bool `json:"read_only"`
	}
}

// project plays Docker for the services of the compose file.
type project struct {
	image    image
	lan      *lan
	services map[string]service
	volumes  map[string]string
	hosts    map[string]*host
}

// container returns the container of a service.
func (p *project) container(t *testing.T, name string) container {
	t.Helper()
	s, c := p.services[name], container{image: p.image}
	if !s.ReadOnly {
		t.Errorf("the root of %s can be written", name)
	}
	if s.NetworkMode != "none" && p.hosts[name] == nil {
		p.hosts[name] = p.lan.add(t, name)
	}
	c.host = p.hosts[name]
	for key, value := range s.Environment {
		c.env = append(c.env, key+"="+value)
	}
	for _, v := range s.Volumes {
		if p.volumes[v.Source] == "" {
			p.volumes[v.Source] = p.image.newVolume(t)
		}
		c.mounts = append(c.mounts, p.volumes[v.Source]+":"+v.Target+map[bool]string{true: ":ro"}[v.ReadOnly])
	}
	return c
}

// prepare runs the services that a service depends on, to their end.
func (p *project) prepare(t *testing.T, name string) {
	t.Helper()
	for first := range p.services[name].DependsOn {
		p.prepare(t, first)
		p.container(t, first).run(t, p.services[first].Command...)
	}
}

// up starts the peers, and waits until they are healthy.
func (p *project) up(t *testing.T) (peers []*process, addrs []string) {
	t.Helper()
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(p.services)), func(name string) bool { return !strings.HasPrefix(name, "peer-") })
	for _, name := range names {
		p.prepare(t, name)
		peers, addrs = append(peers, p.container(t, name).start(t, p.services[name].Command...)), append(addrs, p.hosts[name].api())
	}
	for _, name := range names {
		testkit.WaitNoError(t, name+" is healthy", func() error {
			_, err := try(p.container(t, name).command(p.services[name].Healthcheck.Test[1:]...))
			return err
		})
	}
	return peers, addrs
}

// The four peers do the main job, Prometheus sees it, and after a stop the chain goes on.
func TestCompose(t *testing.T) {
	p := &project{image: loadImage(t), lan: newLAN(t), volumes: map[string]string{}, hosts: map[string]*host{}}
	p.services = decode[struct{ Services map[string]service }](t, run(t, "docker-compose", "--file", "compose/compose.yaml", "config", "--format", "json")).Services
	peers, addrs := p.up(t)
	load := startLoad(t, func() []string { return addrs })
	checkMonitoring(t, p.startPrometheus(t))
	for _, peer := range peers { // under load, so that the last ones stop with transactions that no block takes
		checkConfined(t, peer)
		checkStopsSoon(t, peer)
	}
	p.up(t)
	p.container(t, "peer-1").run(t, "tx", "submit", "hello, world", "--wait")
	load.check(t, addrs)
}

// startPrometheus starts this machine's Prometheus with the files of the service, and returns its URL.
func (p *project) startPrometheus(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	for _, v := range p.services["prometheus"].Volumes {
		if filepath.IsAbs(v.Source) {
			run(t, "cp", v.Source, filepath.Join(dir, filepath.Base(v.Target)))
		}
	}
	config := filepath.Join(dir, "prometheus.yml")
	run(t, "promtool", "check", "config", config)
	program, err := exec.LookPath("prometheus")
	must(t, err)
	serve(t, "unshare", "--mount", "sh", "-euc", `mount --bind "$0" /etc/hosts && exec "$@"`, p.lan.hostsFile,
		program, "--config.file="+config, "--storage.tsdb.path="+dir+"/data", "--web.listen-address=127.0.0.1:9090")
	return "http://127.0.0.1:9090"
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

// checkMonitoring checks that each query of the board has data, and that the alerts are evaluated and silent.
func checkMonitoring(t *testing.T, prometheus string) {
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
