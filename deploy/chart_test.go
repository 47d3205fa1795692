//go:build linux

package deploy

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/internal/files/dirglob"
)

const chart = "helm/grapevine"

// required sets the values without a default.
var required = []string{"--set", "image.repository=grapevine,network.existingSecret=mynet"}

// render returns the chart's objects with some flags of Helm.
func render(flags ...string) (string, error) {
	return try(exec.Command("helm", slices.Concat([]string{"template", "grapevine", chart, "--kube-version", "1.35.0"}, required, flags)...))
}

// The objects are valid by the schemas that test.sh has taken from releases of Kubernetes and of the Prometheus Operator.
func TestChartIsValid(t *testing.T) {
	releases, err := dirglob.Match(prepared(t), "kubernetes-*.json")
	if err != nil || len(releases) == 0 {
		t.Fatalf("the schemas are %q, %v", releases, err)
	}
	for _, flags := range [][]string{nil, {"--values", "testdata/everything.yaml"}} {
		run(t, "helm", slices.Concat([]string{"lint", "--strict", chart}, required, flags)...)
		objects, err := render(flags...)
		must(t, err)
		for _, release := range releases {
			schemas := writeSchemas(t, release)
			validate := func(objects string) (string, error) {
				cmd := exec.Command("kubeconform", "-strict", "-summary", "-schema-location", schemas+"/{{.ResourceKind}}{{.KindSuffix}}.json")
				cmd.Stdin = strings.NewReader(objects)
				return try(cmd)
			}
			summary, err := validate(objects)
			t.Logf("%s %q: %s", filepath.Base(release), flags, strings.TrimSpace(summary))
			must(t, err)
			if _, err := validate(strings.Replace(objects, "serviceName:", "serviceNamed:", 1)); err == nil {
				t.Error("an unknown field is valid")
			}
		}
	}
}

// writeSchemas writes a JSON schema for each kind of the chart's objects, as kubeconform names them, and returns their directory.
func writeSchemas(t *testing.T, openAPI string) string {
	t.Helper()
	dir := t.TempDir()
	write := func(name string, schema any) {
		closeObjects(schema)
		text, err := json.Marshal(schema)
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, name+".json"), text, 0o644))
	}
	definitions := decode[struct{ Definitions map[string]any }](t, read(t, openAPI)).Definitions
	for _, name := range []string{"util.intstr.IntOrString", "api.resource.Quantity"} { // OpenAPI 2 cannot say this
		definitions["io.k8s.apimachinery.pkg."+name] = map[string]any{"type": []string{"string", "number"}}
	}
	for file, name := range map[string]string{
		"statefulset-apps-v1": "apps.v1.StatefulSet", "service-v1": "core.v1.Service", "configmap-v1": "core.v1.ConfigMap",
		"poddisruptionbudget-policy-v1": "policy.v1.PodDisruptionBudget", "networkpolicy-networking-v1": "networking.v1.NetworkPolicy",
	} {
		write(file, map[string]any{"$ref": "#/definitions/io.k8s.api." + name, "definitions": definitions})
	}
	type crd struct {
		Spec struct {
			Versions []struct {
				Schema struct{ OpenAPIV3Schema any }
			}
		}
	}
	for _, kind := range []string{"servicemonitor", "prometheusrule"} {
		write(kind+"-monitoring-v1", decode[crd](t, read(t, filepath.Join(prepared(t), kind+"s-crd.json"))).Spec.Versions[0].Schema.OpenAPIV3Schema)
	}
	return dir
}

// closeObjects makes a schema refuse fields that it does not name, as an API server does.
func closeObjects(schema any) {
	object, _ := schema.(map[string]any)
	if object["type"] == "object" && object["properties"] != nil {
		object["additionalProperties"] = false
	}
	for _, part := range object {
		closeObjects(part)
	}
}

func TestChartRefusesWhatWouldNotRun(t *testing.T) {
	prepared(t)
	for values, want := range map[string]string{
		"replicas=3":                                     "pod 3 is in network.orderers",
		"network.existingSecret=":                        "peer provision network",
		"network.ordererThreshold=5":                     "at most that many",
		"settings.kep=1GiB":                              "kep",
		"image.tag=1234567":                              "tag",
		"persistence.size=20GiB":                         "size",
		"settings.keep=100GiB":                           "the volume would fill up",
		"settings.keep=20Gi":                             "the volume would fill up",
		"settings.pool_max_bytes=1Gb":                    "pool_max_bytes",
		"network.chain=old":                              "chain",
		"api.clientCASecret=ca":                          "needs api.tlsSecret",
		"api.tokensSecret=t,serviceMonitor.enabled=true": "serviceMonitor.tokenSecret",
		"settings.api=off":                               "api",
	} {
		if _, err := render("--set", values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %s: %v, want an error with %q", values, err, want)
		}
	}
}

// Sizes may be spelt as the values around them are, and other values reach the peer unchanged.
func TestChartPassesValuesOn(t *testing.T) {
	prepared(t)
	for values, want := range map[string]string{
		"settings.keep=16Gi":                     `"16GiB"`,
		"settings.keep=1Ti,persistence.size=2Ti": `"1099511627776B"`,
		"settings.keep=30d":                      `"30d"`,
		"settings.keep=50000000000":              `"50000000000"`,
		"settings.pool_max_bytes=256Mi":          `"256MiB"`,
		"network.chain=existing":                 "- --chain=existing",
	} {
		if objects, err := render("--set", values); err != nil || !strings.Contains(objects, want) {
			t.Errorf("with %s there is no %s: %v", values, want, err)
		}
	}
}

func TestChartLeavesKeepToTheFileUnlessItIsSet(t *testing.T) {
	prepared(t)
	for values, isSet := range map[string]bool{"replicas=4": false, "settings.keep=all": true} {
		if objects, err := render("--set", values); err != nil || strings.Contains(objects, "GRAPEVINE_KEEP") != isSet {
			t.Errorf("with %s, want the variable: %v; %v", values, isSet, err)
		}
	}
}

// Each of the API's Secrets is mounted where its setting points, and only if it is named.
func TestChartMountsTheAPISecrets(t *testing.T) {
	prepared(t)
	plain, err := render("--set", "serviceMonitor.enabled=true")
	must(t, err)
	secured, err := render("--values", "testdata/everything.yaml")
	must(t, err)
	for _, want := range []string{
		`"/api/tls/tls.crt"`, `"/api/tls/tls.key"`, "mountPath: /api/tls,", `secretName: "tls"`,
		`"/api/tokens/api.tokens"`, "mountPath: /api/tokens,", `secretName: "tokens"`,
		`"/api/clients/ca.crt"`, "mountPath: /api/clients,", `secretName: "clients"`,
		"scheme: https", "serverName: grapevine.default.svc", `credentials: {name: "prometheus", key: token}`,
	} {
		if !strings.Contains(secured, want) || strings.Contains(plain, want) {
			t.Errorf("want %s with the Secrets, and not without them", want)
		}
	}
}

// kubectl drain refuses pods with an emptyDir. Pruning a full volume needs one if /dev/shm is too small.
func TestChartHasLocalStorageOnlyOnRequest(t *testing.T) {
	prepared(t)
	plain, err := render()
	must(t, err)
	pruning, err := render("--set", "settings.keep=1Gi,persistence.tmp=true")
	must(t, err)

	for _, text := range []string{"name: tmp", "emptyDir", "mountPath: /tmp"} {
		if !strings.Contains(pruning, text) || strings.Contains(plain, text) {
			t.Errorf("want %s with persistence.tmp, and not without it", text)
		}
	}
}

func TestChartGivesThePeerAWritableTemporaryDirectory(t *testing.T) {
	prepared(t)
	for values, wantsSharedMemory := range map[string]bool{
		"settings.keep=1Gi":                               true,
		"extraEnv[0].name=GOGC,extraEnv[0].value=off":     true,
		"extraEnv[0].name=TMPDIR,extraEnv[0].value=/home": false,
		"persistence.tmp=true":                            false,
		"securityContext.readOnlyRootFilesystem=false":    false,
	} {
		rendered, err := render("--set", values)
		must(t, err)
		if got := strings.Contains(rendered, "{name: TMPDIR, value: /dev/shm}"); got != wantsSharedMemory {
			t.Errorf("%s: TMPDIR is /dev/shm: %t, want %t", values, got, wantsSharedMemory)
		}
	}
}

func TestChartKeepsAsManyOrderersAsMustSign(t *testing.T) {
	prepared(t)
	var orderers []string
	for n := 1; n <= 9; n++ {
		orderers = append(orderers, strconv.Itoa(n-1))
		for ordering, threshold := range map[string]int{"": block.Quorum(n), "network.ordering=raft,": block.DefaultThreshold(n)} {
			objects, err := render("--set", ordering+"replicas=9,network.orderers={"+strings.Join(orderers, ",")+"}")
			must(t, err)
			if want := fmt.Sprintf("minAvailable: %d\n", threshold); !strings.Contains(objects, want) {
				t.Errorf("with %s%d orderers there is no %q", ordering, n, want)
			}
		}
	}
}
