//go:build linux

package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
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
	testkit.WaitNoError(t, "the API server is ready", func() error {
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
