//go:build linux

package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

// release is an installation of the chart in a cluster, with what its operator has.
type release struct {
	*kubelet
	network string // directory of peer provision network
}

// install installs the chart for a new permissioned network, waits for its four pods, and returns their peer IDs.
func install(t *testing.T, values string) (*release, []string) {
	t.Helper()
	r := &release{kubelet: newKubelet(t), network: filepath.Join(t.TempDir(), "mynet")}
	ids := r.provision(t, "--permissioned")
	r.upgrade(t, values)
	r.settle(t, 4)
	return r, ids
}

// provision makes the keys and the Secret, and returns the peer IDs.
func (r *release) provision(t *testing.T, flags ...string) []string {
	t.Helper()
	out := run(t, "peer", append([]string{"provision", "network", r.network, "--output", "json"}, flags...)...)
	run(t, "sh", "-euc", `kubectl create secret generic mynet --from-file="$0" --dry-run=client -o yaml | kubectl apply --server-side -f -`, r.network)
	return decode[struct {
		IDs []string `json:"peer_ids"`
	}](t, out).IDs
}

// upgrade installs or upgrades the release with the required values and some others.
func (r *release) upgrade(t *testing.T, values string) {
	t.Helper()
	run(t, "helm", append([]string{"upgrade", "--install", "grapevine", chart, "--set", "image.tag=latest", "--set", values}, required...)...)
}

// ask runs a command of the peer program at pod 0.
func (r *release) ask(t *testing.T, args ...string) string {
	t.Helper()
	return run(t, "peer", append(args, "--api", r.pods["grapevine-0"].api)...)
}

func (r *release) propose(t *testing.T, flags ...string) {
	t.Helper()
	r.ask(t, append([]string{"chain", "propose", "--key", r.network + "-administrator.key", "--submit"}, flags...)...)
}

// restart deletes a pod, and runs the pods until its successor has started.
func (r *release) restart(t *testing.T, name string) {
	t.Helper()
	old := r.pods[name]
	r.cluster.call(t, "DELETE", "pods/"+name, "")
	testkit.WaitNoError(t, name+" is replaced", func() error {
		if r.sync(t); r.pods[name] == nil || r.pods[name] == old {
			return fmt.Errorf("the pod is %+v", r.pods[name])
		}
		return nil
	})
}

// maxBetweenBlocks is the longest time between two blocks at which the chain has not stopped. It is less than a pod takes to be
// replaced, and allows for an election.
const maxBetweenBlocks = 3 * time.Second

// The usual steps of the chart's README, under load, with Kubernetes's own controllers.
func TestClusterScalesAndUpdates(t *testing.T) {
	r, _ := install(t, "networkPolicy.enabled=true,grafanaDashboard.enabled=true")
	load := startLoad(t, r.serving)
	load.await(t, 300)

	t.Log("scaling up")
	r.propose(t, "--admit", strings.Join(r.provision(t, "--peers", "6")[4:], ","))
	r.upgrade(t, "replicas=6")
	if stopped := r.settle(t, 6); len(stopped) > 0 {
		t.Errorf("scaling up has stopped %q", stopped)
	}

	t.Log("a rolling update")
	r.upgrade(t, "replicas=6,settings.keep=1000000")
	if stopped := r.settle(t, 6); len(stopped) != 6 {
		t.Errorf("the update has stopped %q, want each pod once", stopped)
	}
	if status := r.ask(t, "status"); !strings.Contains(status, "1000000") {
		t.Errorf("the setting has not arrived:\n%s", status)
	}

	t.Log("evictions, and an orderer that loses its volume")
	testkit.WaitNoError(t, "an orderer may be evicted", func() error { return r.cluster.evict("grapevine-1") })
	delete(r.claims, "home-grapevine-1")
	if err := r.cluster.evict("grapevine-2"); err == nil || !strings.Contains(err.Error(), "disruption budget") {
		t.Errorf("the eviction of a second orderer: %v", err)
	}
	must(t, r.cluster.evict("grapevine-5"))
	r.settle(t, 6)
	testkit.WaitNoError(t, "the next orderer may be evicted", func() error { return r.cluster.evict("grapevine-2") })
	r.settle(t, 6)

	t.Log("scaling down")
	r.upgrade(t, "replicas=4,settings.keep=1000000")
	if stopped := r.settle(t, 4); !slices.Equal(slices.Sorted(slices.Values(stopped)), []string{"grapevine-4", "grapevine-5"}) {
		t.Errorf("scaling down has stopped %q", stopped)
	}
	testkit.WaitNoError(t, "the two peers have left", func() error {
		if members := r.ask(t, "members", "--output", "json"); strings.Count(members, `"left"`) != 2 {
			return fmt.Errorf("the members are %s", members)
		}
		return nil
	})
	if longest := load.check(t, r.serving()); longest > maxBetweenBlocks {
		t.Errorf("the chain has stopped for %v", longest)
	}
}

// The steps of the chart's README after losses.
func TestClusterRecovers(t *testing.T) {
	const quick = "preStopSeconds=0,minReadySeconds=0"
	r, ids := install(t, quick)
	load := startLoad(t, r.serving)
	load.await(t, 100)
	load.check(t, r.serving())
	commit := func() { r.ask(t, "tx", "submit", "x", "--wait", "--key", r.network+"-client.key") }

	t.Log("a key has leaked")
	r.propose(t, "--remove-orderer", ids[1], "--remove", ids[1])
	must(t, os.Remove(r.network+"/peer-1.key"))
	id := r.provision(t)[1]
	r.propose(t, "--admit", id)
	delete(r.claims, "home-grapevine-1")
	r.restart(t, "grapevine-1")
	r.settle(t, 4)
	testkit.WaitNoError(t, "the new member is alive", func() error {
		members := r.ask(t, "members")
		for line := range strings.Lines(members) {
			if strings.Contains(line, id[len(id)-8:]) && strings.Contains(line, "alive") {
				return nil
			}
		}
		return fmt.Errorf("the members are\n%s", members)
	})
	r.propose(t, "--add-orderer", id)
	commit()

	t.Log("two orderers lose their volumes")
	lost := []string{"grapevine-1", "grapevine-2"}
	for _, name := range lost {
		delete(r.claims, "home-"+name)
		r.cluster.call(t, "DELETE", "pods/"+name, "")
	}
	testkit.WaitNoError(t, "both have the chain again", func() error {
		r.sync(t)
		tip := decode[struct{ Height int }](t, r.ask(t, "status", "--output", "json")).Height
		for _, name := range lost {
			if r.claims["home-"+name] == "" || r.pods[name] == nil {
				return fmt.Errorf("%s has not started", name)
			}
			status, err := get("http://" + r.pods[name].api + "/v1/status")
			if err != nil || decode[struct{ Height int }](t, status).Height < tip {
				return fmt.Errorf("%s is below %d: %s, %v", name, tip, status, err)
			}
		}
		return nil
	})
	r.upgrade(t, quick+",updateStrategy.type=OnDelete,extraArgs={--reset-lock}")
	testkit.WaitNoError(t, "the controller knows the flag", func() error {
		if !strings.Contains(r.cluster.call(t, "GET", "/apis/apps/v1/namespaces/default/controllerrevisions", ""), "--reset-lock") {
			return os.ErrNotExist
		}
		return nil
	})
	r.restart(t, lost[0])
	commit()
	r.upgrade(t, quick)
	r.settle(t, 4)

	t.Log("all volumes are lost, and the chain is restored from its export")
	archive := filepath.Join(t.TempDir(), "archive")
	r.ask(t, "ledger", "export", archive)
	run(t, "chmod", "-R", "a+rX", archive)
	r.upgrade(t, quick+",replicas=0")
	r.settle(t, 0)
	run(t, "helm", "uninstall", "grapevine")
	r.claims = map[string]string{"archive": archive}
	r.upgrade(t, quick+",importVolume.persistentVolumeClaim.claimName=archive,extraArgs={--reset-lock}")
	r.settle(t, 4)
	r.upgrade(t, quick)
	r.settle(t, 4)
	commit()
	load.check(t, r.serving())
}
