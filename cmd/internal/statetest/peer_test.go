package statetest

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

// process is a program that can run several times. Its log has the output of all runs.
type process struct {
	cmd *exec.Cmd
	log testkit.Buffer
}

func (p *process) start(program string, args ...string) error {
	p.cmd = exec.Command(program, args...)
	p.cmd.Stdout, p.cmd.Stderr = &p.log, &p.log
	return p.cmd.Start()
}

func (p *process) end(signal os.Signal) {
	if p.cmd != nil && p.cmd.Process != nil {
		p.cmd.Process.Signal(signal)
		p.cmd.Wait()
	}
}

// peer is a peer with its application.
type peer struct {
	*network
	name, id     string
	home, appDir string
	socket       string
	port         int
	program      string
	client       *api.Client
	node, app    process
}

func (p *peer) address() string { return fmt.Sprintf("/ip4/127.0.0.1/udp/%d/quic-v1", p.port) }

// run runs a command of the peer's program.
func (p *peer) run(args ...string) clitest.Result {
	p.t.Helper()
	cmd := exec.Command(p.program, args...)
	cmd.Dir = p.dir
	return clitest.Run(p.t, cmd)
}

// do runs a command that must succeed, and returns its output.
func (p *peer) do(args ...string) string {
	p.t.Helper()
	return p.run(args...).Want(p.t, cli.ExitOK).Out
}

func (p *peer) start(flags ...string) {
	flags = append(flags, fmt.Sprint("--alone=", len(p.peers) == 1))
	for _, other := range p.peers {
		if other != p {
			flags = append(flags, "--bootstrap", other.address()+"/p2p/"+other.id)
		}
	}
	must(p.t, p.node.start(p.program, append([]string{"start", "--home", p.home}, flags...)...))
}

func (p *peer) stop() { p.node.end(syscall.SIGTERM) }

func (p *peer) startApp() {
	if p.inMemory {
		must(p.t, p.app.start(kvstore.Path(p.t), p.socket))
		return
	}
	must(p.t, os.MkdirAll(p.appDir, 0o755))
	must(p.t, p.app.start(testkit.Must(os.Executable()), "diskstore", p.socket, p.appDir, fmt.Sprint(p.ballast)))
}

// resetApp restarts the application without its state.
func (p *peer) resetApp() {
	p.app.end(os.Kill)
	must(p.t, os.RemoveAll(p.appDir))
	p.startApp()
}

type status = apipb.GetStatusResponse

// await waits until the peer's status meets a condition, and returns it.
func (p *peer) await(what string, holds func(*status) bool) *status {
	p.t.Helper()
	for begun := time.Now(); ; {
		s, err := p.client.Status(p.ctx)
		if err == nil && holds(s) {
			return s
		}
		if time.Since(begun) > p.patience || p.ctx.Err() != nil {
			p.t.Fatalf("%s: waited in vain until %s: %v, %v", p.name, what, s, err)
		}
		time.Sleep(pollInterval + time.Since(begun)/200) // a long wait must not keep the peer busy
	}
}

func (p *peer) awaitReady() *status {
	p.t.Helper()
	return p.await("it is ready", func(s *status) bool { return s.Ready && s.App.Height == s.Height })
}

// wantValue waits until the peer answers a query. Its first answer must be the right one.
func (p *peer) wantValue(key, want string) {
	p.t.Helper()
	p.await("it answers a query", func(s *status) bool {
		answer, err := p.client.Query(p.ctx, &apipb.QueryRequest{Data: []byte(key), MinHeight: p.height})
		if err == nil && string(answer.Data) != want {
			p.t.Fatalf("%s has %s = %q: want %q\n%s", p.name, key, answer.Data, want, &p.node.log)
		}
		return err == nil && s.Ready
	})
}

func newTx(s *status, payload string) *block.Tx {
	fields := block.TxFields{Expiry: s.Height + lifetime, Payload: []byte(payload)}
	return sig.Generate().SignTx(testkit.Must(block.ParseID(s.GenesisId)), fields)
}

// commit submits a payload, and waits until the peer has executed it.
func (p *peer) commit(payload string) block.ID {
	p.t.Helper()
	tx := newTx(p.awaitReady(), payload)
	p.await("the transaction is committed", func(*status) bool {
		verdicts, err := p.client.WithWait(time.Second).Submit(p.ctx, tx)
		if err != nil || verdicts[0].Status != "committed" {
			return false
		}
		p.height = verdicts[0].Height
		return true
	})
	p.await("it is executed", func(s *status) bool { return s.App.Height >= p.height })
	return tx.ID()
}

// wantText checks that some output has all of these parts.
func (n *network) wantText(output string, parts ...string) {
	n.t.Helper()
	for _, part := range parts {
		if !strings.Contains(output, part) {
			n.t.Errorf("no %q in:\n%s", part, output)
		}
	}
}
