package latency

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"grapevine/internal/client/apicall"
	"grapevine/testnet/local"
)

const etcdName = "etcd"

// etcd is a cluster of etcd with the default settings. It is called by gRPC, like etcd's own clients, since the JSON gateway is slower.
type etcd struct {
	members   []*exec.Cmd
	transport *http.Transport
	puts      []*connect.Client[emptypb.Empty, emptypb.Empty]
	keys      int // number of keys that were written
}

func startEtcd(ctx context.Context, cfg Config, dir string) (network, error) {
	ports, err := local.FreePorts(2 * nodes)
	if err != nil {
		return nil, err
	}
	url := func(port int) string { return fmt.Sprintf("http://127.0.0.1:%d", ports[port]) }
	var cluster []string
	for i := range nodes {
		cluster = append(cluster, fmt.Sprintf("member-%d=%s", i, url(nodes+i)))
	}
	e := &etcd{transport: &http.Transport{Protocols: new(http.Protocols)}}
	e.transport.Protocols.SetUnencryptedHTTP2(true)
	for i := range nodes {
		name := fmt.Sprintf("member-%d", i)
		err := e.startMember(cfg.Etcd, filepath.Join(dir, name+".log"),
			"--name", name, "--data-dir", filepath.Join(dir, name), "--initial-cluster", strings.Join(cluster, ","),
			"--listen-client-urls", url(i), "--advertise-client-urls", url(i),
			"--listen-peer-urls", url(nodes+i), "--initial-advertise-peer-urls", url(nodes+i))
		if err != nil {
			return nil, errors.Join(err, e.stop())
		}
		e.puts = append(e.puts, connect.NewClient[emptypb.Empty, emptypb.Empty](&http.Client{Transport: e.transport}, url(i)+"/etcdserverpb.KV/Put", connect.WithGRPC()))
	}
	if err := e.awaitReady(ctx, cfg.Patience); err != nil {
		return nil, errors.Join(err, e.stop())
	}
	return e, nil
}

func (e *etcd) startMember(program, logPath string, args ...string) error {
	log, err := os.Create(logPath)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = log, log
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "ETCD_") }) // they would change its settings
	if err := cmd.Start(); err != nil {
		return err
	}
	e.members = append(e.members, cmd)
	return nil
}

// awaitReady waits until each member has accepted a write.
func (e *etcd) awaitReady(ctx context.Context, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for member := 0; member < nodes; {
		err := e.prepare(member, nil)(ctx)
		if err == nil {
			member++
			continue
		}
		if apicall.Sleep(ctx, 100*time.Millisecond) != nil {
			return fmt.Errorf("member %d is not ready: %w", member, err)
		}
	}
	return nil
}

// prepare encodes etcdserverpb.PutRequest as the unknown fields of an empty message, so that the program need not link etcd's packages.
func (e *etcd) prepare(node int, payload []byte) func(context.Context) error {
	const keyField, valueField = 1, 2
	e.keys++
	fields := protowire.AppendString(protowire.AppendTag(nil, keyField, protowire.BytesType), fmt.Sprint("key-", e.keys))
	fields = protowire.AppendBytes(protowire.AppendTag(fields, valueField, protowire.BytesType), payload)
	put := &emptypb.Empty{}
	put.ProtoReflect().SetUnknown(fields)
	return func(ctx context.Context) error {
		_, err := e.puts[node].CallUnary(ctx, connect.NewRequest(put))
		return err
	}
}

// stop kills the members. Their data is not needed, and an orderly stop of the last ones waits for an election.
func (e *etcd) stop() error {
	e.transport.CloseIdleConnections()
	var errs []error
	for _, m := range e.members {
		errs = append(errs, m.Process.Kill())
		m.Wait() // its error is the signal
	}
	return errors.Join(errs...)
}
