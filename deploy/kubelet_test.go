//go:build linux

package deploy

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

// pod has the fields of a pod that kubelet uses.
type pod struct {
	Metadata struct {
		Name, UID, DeletionTimestamp string
		Labels                       map[string]string
	}
	Spec struct {
		Hostname, Subdomain        string
		InitContainers, Containers []podContainer
		Volumes                    []podVolume
		SecurityContext            struct{ RunAsUser, RunAsGroup, FSGroup int }
	}
}

type podContainer struct {
	Image string
	Args  []string
	Env   []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
	SecurityContext struct {
		ReadOnlyRootFilesystem, AllowPrivilegeEscalation bool
		Capabilities                                     struct{ Drop []string }
	}
	ReadinessProbe struct{ HTTPGet struct{ Path string } }
	Lifecycle      struct {
		PreStop struct{ Sleep struct{ Seconds int } }
	}
}

type podVolume struct {
	Name                  string
	PersistentVolumeClaim struct{ ClaimName string }
	EmptyDir              *struct{}
	Secret                struct {
		SecretName  string
		DefaultMode os.FileMode
	}
}

// runningPod is a pod that the fake kubelet has started.
type runningPod struct {
	pod
	container container
	proc      string // of its process
	api       string
	ready     bool
	stopAt    time.Time // when preStop ends; zero: the pod is not being deleted
}

// kubelet is a fake scheduler and kubelet for a real API server: it runs the pods that controllers create, as Docker's containers.
type kubelet struct {
	cluster *cluster
	started int                    // number of pods so far
	claims  map[string]string      // directories, by the names of the claims
	pods    map[string]*runningPod // by name
	stopped []string               // names of the pods that have stopped, in order

	mu    sync.Mutex
	addrs []string // guarded by mu; the APIs of the pods that have been ready and still run
}

// newKubelet creates the pods' network, and starts a control plane at its gateway.
func newKubelet(t *testing.T) *kubelet {
	t.Helper()
	useDocker(t)
	docker(t, "network", "create", "--subnet", "10.97.0.0/24", "pods")
	return &kubelet{cluster: startCluster(t), claims: map[string]string{}, pods: map[string]*runningPod{}}
}

// serving returns the addresses at which clients may submit. Clients keep their connections to a pod that has left the Service.
func (k *kubelet) serving() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Clone(k.addrs)
}

// sync starts, probes and stops the pods once.
func (k *kubelet) sync(t *testing.T) {
	t.Helper()
	for _, p := range decode[struct{ Items []pod }](t, k.cluster.call(t, "GET", "pods", "")).Items {
		switch running := k.pods[p.Metadata.Name]; {
		case running == nil:
			k.start(t, p)
		case p.Metadata.DeletionTimestamp == "":
			k.probe(t, running)
		case running.stopAt.IsZero():
			running.stopAt = time.Now().Add(time.Duration(p.Spec.Containers[0].Lifecycle.PreStop.Sleep.Seconds) * time.Second)
		case time.Now().After(running.stopAt):
			k.stop(t, running)
		}
	}
}

// start runs a pod's init containers, and starts its container. The pod gets a new address.
func (k *kubelet) start(t *testing.T, p pod) {
	t.Helper()
	name := p.Metadata.Name
	k.cluster.call(t, "POST", "pods/"+name+"/binding", fmt.Sprintf(`{"metadata": {"name": %q}, "target": {"name": "node"}}`, name))
	for _, spec := range p.Spec.InitContainers {
		docker(t, append([]string{"run", "--rm", "--network=none"}, k.runArgs(t, p, spec)...)...)
	}

	k.started++
	ip := fmt.Sprintf("10.97.0.%d", k.started+1)
	dnsName := p.Spec.Hostname + "." + p.Spec.Subdomain + ".default.svc.cluster.local"
	detached := []string{"run", "--detach", "--no-healthcheck", "--name", name, "--network=pods", "--ip", ip, "--network-alias", dnsName}
	docker(t, append(detached, k.runArgs(t, p, p.Spec.Containers[0])...)...)

	c := container(name)
	c.checkConfined(t, noNewPrivileges)
	k.pods[name] = &runningPod{pod: p, container: c, proc: c.proc(t), api: ip + ":9700"}
}

// runArgs returns the arguments of docker run for a container of a pod.
func (k *kubelet) runArgs(t *testing.T, p pod, spec podContainer) []string {
	t.Helper()
	args := []string{
		fmt.Sprintf("--user=%d:%d", p.Spec.SecurityContext.RunAsUser, p.Spec.SecurityContext.RunAsGroup),
		fmt.Sprintf("--read-only=%t", spec.SecurityContext.ReadOnlyRootFilesystem),
		fmt.Sprintf("--security-opt=no-new-privileges=%t", !spec.SecurityContext.AllowPrivilegeEscalation),
	}
	for _, capability := range spec.SecurityContext.Capabilities.Drop {
		args = append(args, "--cap-drop="+capability)
	}
	for _, m := range spec.VolumeMounts {
		volume := p.Spec.Volumes[slices.IndexFunc(p.Spec.Volumes, func(v podVolume) bool { return v.Name == m.Name })]
		source := k.volume(t, volume, p.Spec.SecurityContext.FSGroup)
		args = append(args, fmt.Sprintf("--mount=type=bind,source=%s,target=%s,readonly=%t", source, m.MountPath, m.ReadOnly))
	}

	fields := map[string]string{"metadata.name": p.Metadata.Name}
	for key, value := range p.Metadata.Labels {
		fields["metadata.labels['"+key+"']"] = value
	}
	var variables []string // pairs of a reference and its value
	for _, v := range spec.Env {
		value := strings.NewReplacer(variables...).Replace(v.Value) + fields[v.ValueFrom.FieldRef.FieldPath]
		args = append(args, "--env="+v.Name+"="+value)
		variables = append(variables, "$("+v.Name+")", value)
	}

	args = append(args, spec.Image)
	for _, arg := range spec.Args {
		args = append(args, strings.NewReplacer(variables...).Replace(arg))
	}
	return args
}

// volume returns the directory of a volume. It belongs to root and to the pod's group.
func (k *kubelet) volume(t *testing.T, v podVolume, group int) string {
	t.Helper()
	claim := v.PersistentVolumeClaim.ClaimName
	if k.claims[claim] != "" {
		return k.claims[claim]
	}
	dir := t.TempDir()
	must(t, os.Chown(dir, 0, group))
	must(t, os.Chmod(dir, os.ModeSetgid|0o775))
	if claim != "" {
		k.claims[claim] = dir
		must(t, os.Mkdir(filepath.Join(dir, "lost+found"), 0o770))
		return dir
	}
	if v.EmptyDir != nil {
		return dir
	}
	must(t, os.Mkdir(filepath.Join(dir, "..data"), 0o755))
	for name, content := range decode[struct{ Data map[string][]byte }](t, k.cluster.call(t, "GET", "secrets/"+v.Secret.SecretName, "")).Data {
		must(t, os.WriteFile(filepath.Join(dir, "..data", name), content, v.Secret.DefaultMode))
		must(t, os.Symlink(filepath.Join("..data", name), filepath.Join(dir, name)))
	}
	return dir
}

// probe tells the API server when a pod's readiness changes.
func (k *kubelet) probe(t *testing.T, p *runningPod) {
	t.Helper()
	if hasEnded(p.proc) {
		t.Fatalf("%s has ended by itself, with the code %s", p.Metadata.Name, docker(t, "wait", p.Metadata.Name))
	}
	_, err := get("http://" + p.api + p.Spec.Containers[0].ReadinessProbe.HTTPGet.Path)
	if p.ready == (err == nil) {
		return
	}
	p.ready = err == nil
	condition, err := json.Marshal(map[string]any{"type": "Ready", "status": map[bool]string{true: "True", false: "False"}[p.ready], "lastTransitionTime": time.Now()})
	must(t, err)
	k.cluster.call(t, "PATCH", "pods/"+p.Metadata.Name+"/status", fmt.Sprintf(`{"status": {"phase": "Running", "conditions": [%s]}}`, condition))
	k.mu.Lock()
	defer k.mu.Unlock()
	if !slices.Contains(k.addrs, p.api) {
		k.addrs = append(k.addrs, p.api)
	}
}

// stop sends SIGTERM to a terminating pod, waits for its exit, and then removes the pod from the API server.
func (k *kubelet) stop(t *testing.T, p *runningPod) {
	t.Helper()
	name := p.Metadata.Name
	took := p.container.stop(t)
	t.Logf("%s has stopped at %s, after %v", name, time.Now().UTC().Format(time.StampMilli), took.Round(time.Millisecond))
	k.mu.Lock()
	k.addrs = slices.DeleteFunc(k.addrs, func(addr string) bool { return addr == p.api })
	k.mu.Unlock()
	docker(t, "rm", name)
	delete(k.pods, name)
	k.stopped = append(k.stopped, name)
	k.cluster.call(t, "DELETE", "pods/"+name+"?gracePeriodSeconds=0", "")
}

// settle runs the pods until the StatefulSet has rolled out, and returns the pods that have stopped meanwhile.
func (k *kubelet) settle(t *testing.T, replicas int) (stopped []string) {
	t.Helper()
	type statefulSet struct {
		Metadata struct{ Generation int }
		Status   struct{ ObservedGeneration, Replicas, UpdatedReplicas, AvailableReplicas int }
	}
	testkit.WaitNoError(t, "the StatefulSet has rolled out", func() error {
		k.sync(t)
		s := decode[statefulSet](t, k.cluster.call(t, "GET", "/apis/apps/v1/namespaces/default/statefulsets/grapevine", ""))
		counts := []int{s.Status.Replicas, s.Status.UpdatedReplicas, s.Status.AvailableReplicas, len(k.pods)}
		isChanging := slices.ContainsFunc(slices.Collect(maps.Values(k.pods)), func(p *runningPod) bool { return !p.ready || !p.stopAt.IsZero() })
		if s.Status.ObservedGeneration < s.Metadata.Generation || slices.Min(counts) != replicas || slices.Max(counts) != replicas || isChanging {
			return fmt.Errorf("it is %+v, with %d pods", s, len(k.pods))
		}
		return nil
	})
	stopped, k.stopped = k.stopped, nil
	return stopped
}
