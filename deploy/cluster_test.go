//go:build linux

package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// cluster is a control plane without nodes: etcd, the API server, and the controllers of StatefulSets and disruption budgets.
type cluster struct{ client *http.Client }

const (
	apiServer    = "https://127.0.0.1:6443"
	clusterToken = "only-in-this-namespace"
)

// startCluster starts a control plane, and makes it that of kubectl and Helm.
func startCluster(t *testing.T) *cluster {
	t.Helper()
	dir := t.TempDir()
	key, certificate, tokens, config := dir+"/key", dir+"/certificate", dir+"/tokens", dir+"/config"
	run(t, "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", certificate, "-subj", "/CN=test", "-addext", "subjectAltName=IP:127.0.0.1")
	must(t, os.WriteFile(tokens, []byte(clusterToken+",admin,1,system:masters\n"), 0o600))
	must(t, os.WriteFile(config, fmt.Appendf(nil, `{"apiVersion": "v1", "kind": "Config", "current-context": "test",
		"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}], "users": [{"name": "test", "user": {"token": %q}}],
		"clusters": [{"name": "test", "cluster": {"server": %q, "certificate-authority": %q}}]}`, clusterToken, apiServer, certificate), 0o600))
	t.Setenv("KUBECONFIG", config)
	t.Setenv("KUBECACHEDIR", dir+"/cache")
	serve(t, "etcd", "--data-dir", dir+"/etcd", "--listen-client-urls", "http://127.0.0.1:2379", "--advertise-client-urls", "http://127.0.0.1:2379")
	serve(t, "kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address=127.0.0.1", "--advertise-address=10.97.0.1",
		"--tls-cert-file="+certificate, "--tls-private-key-file="+key, "--token-auth-file="+tokens, "--service-cluster-ip-range=10.98.0.0/24",
		"--service-account-issuer=test", "--service-account-key-file="+key, "--service-account-signing-key-file="+key)
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM([]byte(read(t, certificate)))
	c := &cluster{client: &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: trusted}}}}
	until(t, "the API server is ready", func() error {
		_, err := c.try("GET", "/readyz", "")
		return err
	})
	serve(t, "kube-controller-manager", "--kubeconfig="+config, "--controllers=statefulset,disruption,serviceaccount", "--leader-elect=false", "--secure-port=0")
	run(t, "kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
	t.Logf("the API server is %s", decode[struct{ GitVersion string }](t, c.call(t, "GET", "/version", "")).GitVersion)
	return c
}

// try sends a request to the API server. A path without a first slash is below the namespace default.
func (c *cluster) try(method, path, body string) (string, error) {
	if !strings.HasPrefix(path, "/") {
		path = "/api/v1/namespaces/default/" + path
	}
	req, err := http.NewRequest(method, apiServer+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	req.Header.Set("Authorization", "Bearer "+clusterToken)
	req.Header.Set("Content-Type", map[bool]string{true: "application/merge-patch+json", false: "application/json"}[method == "PATCH"])
	res, err := c.client.Do(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	answer, err := io.ReadAll(res.Body)
	if err == nil && res.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s: %s", method, path, res.Status, answer)
	}
	return string(answer), err
}

func (c *cluster) call(t *testing.T, method, path, body string) string {
	t.Helper()
	answer, err := c.try(method, path, body)
	must(t, err)
	return answer
}

func (c *cluster) evict(pod string) error {
	_, err := c.try("POST", "pods/"+pod+"/eviction", fmt.Sprintf(`{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": %q}}`, pod))
	return err
}

// maxBetweenBlocks is the longest time between two blocks at which the chain has not stopped. It is less than a pod takes to be
// replaced, and allows for an election.
const maxBetweenBlocks = 3 * time.Second

// The steps of the chart's README, under load, with Kubernetes's own controllers.
func TestChartInACluster(t *testing.T) {
	i, lan := loadImage(t), newLAN(t)
	k := &kubelet{cluster: startCluster(t), image: i, lan: lan, claims: map[string]string{}, pods: map[string]*runningPod{}}
	peer, network := filepath.Join(i.root, "usr/bin/peer"), filepath.Join(t.TempDir(), "mynet")
	provision := func(flags ...string) (ids []string) {
		out := run(t, peer, append([]string{"provision", "network", network, "--output", "json"}, flags...)...)
		run(t, "sh", "-euc", `kubectl create secret generic mynet --from-file="$0" --dry-run=client -o yaml | kubectl apply --server-side -f -`, network)
		return decode[struct {
			IDs []string `json:"peer_ids"`
		}](t, out).IDs
	}
	upgrade := func(values string) { run(t, "helm", "upgrade", "grapevine", chart, "--reuse-values", "--set", values) }
	provision("--permissioned")
	run(t, "helm", append([]string{"install", "grapevine", chart, "--set", "networkPolicy.enabled=true,grafanaDashboard.enabled=true"}, required...)...)
	k.settle(t, 4)
	load := startLoad(t, k.serving)
	load.await(t, 300)

	t.Log("scaling up")
	newcomers := strings.Join(provision("--peers", "6")[4:], ",")
	run(t, peer, "chain", "propose", "--admit", newcomers, "--key", network+"-administrator.key", "--submit", "--api", k.serving()[0])
	upgrade("replicas=6")
	if stopped := k.settle(t, 6); len(stopped) > 0 {
		t.Errorf("scaling up has stopped %q", stopped)
	}

	t.Log("a rolling update")
	upgrade("settings.keep=1000000")
	if stopped := k.settle(t, 6); len(stopped) != 6 {
		t.Errorf("the update has stopped %q, want each pod once", stopped)
	}
	if status := run(t, peer, "status", "--api", k.serving()[0]); !strings.Contains(status, "1000000") {
		t.Errorf("the setting has not arrived:\n%s", status)
	}

	t.Log("evictions, and an orderer that loses its volume")
	until(t, "an orderer may be evicted", func() error { return k.cluster.evict("grapevine-1") })
	delete(k.claims, "home-grapevine-1")
	if err := k.cluster.evict("grapevine-2"); err == nil || !strings.Contains(err.Error(), "disruption budget") {
		t.Errorf("the eviction of a second orderer: %v", err)
	}
	must(t, k.cluster.evict("grapevine-5"))
	k.settle(t, 6)
	until(t, "the next orderer may be evicted", func() error { return k.cluster.evict("grapevine-2") })
	k.settle(t, 6)

	t.Log("scaling down")
	upgrade("replicas=4")
	if stopped := k.settle(t, 4); !slices.Equal(slices.Sorted(slices.Values(stopped)), []string{"grapevine-4", "grapevine-5"}) {
		t.Errorf("scaling down has stopped %q", stopped)
	}
	until(t, "the two peers have left", func() error {
		if members := run(t, peer, "members", "--api", k.serving()[0], "--output", "json"); strings.Count(members, `"left"`) != 2 {
			return fmt.Errorf("the members are %s", members)
		}
		return nil
	})
	if longest := load.check(t, k.serving()); longest > maxBetweenBlocks {
		t.Errorf("the chain has stopped for %v", longest)
	}

	t.Log("all volumes are lost, and the chain is restored from its export")
	archive := filepath.Join(t.TempDir(), "archive")
	run(t, peer, "ledger", "export", archive, "--api", k.serving()[0])
	run(t, "chmod", "-R", "a+rX", archive)
	upgrade("replicas=0")
	k.settle(t, 0)
	run(t, "helm", "uninstall", "grapevine")
	k.claims = map[string]string{"archive": archive}
	run(t, "helm", append([]string{"install", "grapevine", chart, "--set", "importVolume.persistentVolumeClaim.claimName=archive,extraArgs={--reset-lock}"}, required...)...)
	k.settle(t, 4)
	run(t, "helm", append([]string{"upgrade", "grapevine", chart}, required...)...)
	k.settle(t, 4)
	run(t, peer, "tx", "submit", "restored", "--wait", "--key", network+"-client.key", "--api", k.serving()[0])
	load.check(t, k.serving())
}
