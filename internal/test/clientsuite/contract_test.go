package clientsuite

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/api"
	"grapevine/internal/test/testkit"
)

func TestMain(m *testing.M) {
	// Go reads HTTPS_PROXY only once, so no fixture may read it before TestLargeContract has set it.
	http.DefaultTransport.(*http.Transport).Proxy = nil
	os.Exit(testkit.Run(m))
}

// hang ends a step that would never end. No case needs as much on a busy machine.
var hang = testkit.Deadline()

func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	t.Cleanup(cancel)
	return ctx
}

// testCase is a client's life.
type testCase struct {
	Name string
	Only []string // the languages; none: all
	// When is "throughout" for a case that waits long in its last step, and "last" for one whose load would disturb the others.
	When string
	// Peers are the client's links, as KIND or KIND:FAULT. The kinds lead to a peer without TLS (plain), to the same through a gateway,
	// to one with TLS and a token (tls), to the same through the proxy of HTTPS_PROXY (tunnel) or at a host in NO_PROXY (exempt), and to
	// a peer that the case may stop: own has no TLS, and own-NAME has the certificate NAME.crt.
	Peers  []string
	Scheme string // before each address
	// Options are the client's. $0 stands for the first address, $token0 for its token, $network for the network's ID, and $dir/ for the
	// directory with the keys and certificates of newWorld.
	Options map[string]any
	Steps   []step
}

// step is an event, or a call with what the program must see.
type step struct {
	At    int    // the index of the link for Fault, Peer, Await and Connections
	Fault string // the name of a fault that begins, or "none"
	Peer  string // stop: cleanly; revoke: its token; renew: it starts again with other.crt
	Write string // somebody else commits this value, for the client's stream
	Await int    // the fault has applied to so many requests of each client

	// Call is new, a method, next, cancel, or burst: so many submissions at once. Without a step new the case begins with one.
	// Cancel ends the running and all later calls, with the error Expired of another transaction as the reason.
	// A commit sends the transaction of the last sign or Unknown, or with Stale one that is past its expiry height.
	// A stream begins after the first value of Write, or with Whole at the first block.
	Call    string
	Options map[string]any // of new, in addition to those of the case
	Prefix  string         // of txs, in another type than bytes: null, or buffer for one that can be changed
	Times   int
	Stale   bool
	Whole   bool
	Timeout float64
	Path    string
	Value   string // to submit, or to be seen by query or next
	Size    int    // of a value or of a query's data; -1: the payload is empty
	// Meanwhile are steps during a call. A call of height at their beginning lets a stream begin to wait.
	Meanwhile []step

	Want        string  // the outcome; "": ok
	Code        string  // of a refusal
	Has         string  // a pattern for the error
	Lasts       float64 // so many seconds at least
	Requests    int     // the gateways' faults have applied to so many at most
	Connections int     // there were so many at a time at most
}

// TestLargeContract runs the cases side by side, since most of their time passes in time-outs.
func TestLargeContract(t *testing.T) {
	var file struct {
		Faults map[string]fault
		Cases  []testCase
	}
	decoder := json.NewDecoder(bytes.NewReader(testkit.Must(os.ReadFile("testdata/cases.json"))))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&file); err != nil {
		t.Fatal(err)
	}
	tunnel := startTunnel(t)
	exempt := "other.invalid, " + exemptHost
	for name, value := range map[string]string{"HTTPS_PROXY": tunnel, "https_proxy": tunnel, "NO_PROXY": exempt, "no_proxy": exempt, "NODE_USE_ENV_PROXY": ""} {
		t.Setenv(name, value)
	}
	w, drivers := newWorld(t), startDrivers(t)
	// start plays the cases of a kind, so many at a time. Begun is done when all have reached their last steps.
	start := func(when string, atOnce int) (begun, ended *sync.WaitGroup) {
		begun, ended = new(sync.WaitGroup), new(sync.WaitGroup)
		places := make(chan struct{}, atOnce)
		for _, c := range file.Cases {
			if c.When != when {
				continue
			}
			begun.Add(1)
			ended.Go(func() {
				places <- struct{}{}
				atLastStep := sync.OnceFunc(begun.Done)
				defer func() { atLastStep(); <-places }()
				t.Run(c.Name, func(t *testing.T) { newRun(t, w, file.Faults, c, drivers).play(atLastStep) })
			})
		}
		return begun, ended
	}
	for _, c := range file.Cases {
		if !slices.Contains([]string{"", "throughout", "last"}, c.When) {
			t.Fatalf("%s: when is %q: want throughout or last, or leave it out", c.Name, c.When)
		}
	}
	waiting, long := start("throughout", len(file.Cases))
	waiting.Wait()            // the load of the others would delay the beginning of their time-outs
	_, short := start("", 16) // if all cases began at once, a client could take a working peer for a silent one
	short.Wait()
	_, last := start("last", len(file.Cases))
	last.Wait()
	long.Wait()
}

// run is a case that is being played.
type run struct {
	testCase
	t        *testing.T
	world    *world
	faults   map[string]fault
	peers    []*peer // by link
	programs []*program
	prefix   string // of the payloads of Write; it needs escapes in a URL
	written  int
	from     cursor // after the first Write
}

// link is a client's way to a peer.
type link struct {
	addr    string
	relay   *relay
	gateway *gateway // behind the relay; nil: none
}

func newRun(t *testing.T, w *world, faults map[string]fault, c testCase, drivers map[string]driver) *run {
	r := &run{testCase: c, t: t, world: w, faults: faults, prefix: c.Name + " +&é/"}
	for _, language := range slices.Sorted(maps.Keys(drivers)) {
		if c.Only == nil || slices.Contains(c.Only, language) {
			r.programs = append(r.programs, &program{run: r, name: language + ": " + c.Name, driver: drivers[language]})
		}
	}
	for i, text := range c.Peers {
		kind, faultName, _ := strings.Cut(text, ":")
		target := map[string]*peer{"plain": w.plain, "gateway": w.plain, "tls": w.secured, "tunnel": w.secured, "exempt": w.secured}[kind]
		if certificate, isOwn := strings.CutPrefix(kind, "own"); isOwn {
			target = w.startPeer(t, strings.TrimPrefix(certificate, "-"))
		}
		r.peers = append(r.peers, target)
		for _, p := range r.programs {
			p.links = append(p.links, newLink(t, kind, target.APIAddr()))
		}
		r.setFault(i, cmp.Or(faultName, "none"))
	}
	return r
}

func newLink(t *testing.T, kind, target string) (l link) {
	if kind == "gateway" {
		l.gateway = newGateway(t, target)
		target = l.gateway.addr
	}
	l.relay = newRelay(t, target)
	host := cmp.Or(map[string]string{"tunnel": tunnelledHost, "exempt": exemptHost}[kind], "127.0.0.1")
	l.addr = strings.Replace(l.relay.addr, "127.0.0.1", host, 1)
	return l
}

func (r *run) setFault(at int, name string) {
	f, ok := r.faults[name]
	if !ok {
		r.t.Fatalf("there is no fault %q", name)
	}
	target := r.peers[at].APIAddr()
	if f.Foreign {
		target = r.world.foreign.APIAddr()
	}
	for _, p := range r.programs {
		if l := p.links[at]; l.gateway != nil {
			l.gateway.set(f, target)
			l.relay.set(f.Relay, "")
		} else {
			l.relay.set(f.Relay, target)
		}
	}
}

func (r *run) play(atLastStep func()) {
	if r.Steps[0].Call != "new" {
		r.Steps = slices.Insert(r.Steps, 0, step{Call: "new"})
	}
	last := len(r.Steps) - 1
	r.playSteps(0, r.Steps[:last])
	atLastStep()
	r.playSteps(last, append(r.Steps[last:], step{Call: "close"}))
}

// playSteps plays steps, of which the first has a number.
func (r *run) playSteps(first int, steps []step) {
	for i, s := range steps {
		switch {
		case r.t.Failed():
			return
		case s.Fault != "":
			r.setFault(s.At, s.Fault)
		case s.Peer != "":
			r.operate(s.At, s.Peer)
		case s.Await > 0:
			for _, p := range r.programs {
				p.links[s.At].gateway.await(patient(r.t), s.Await)
			}
		case s.Write != "":
			place := r.world.plain.commit(r.t, r.world.key, r.prefix+s.Write)
			if r.written++; r.written == 1 {
				r.from = cursor{place.Height, place.Index + 1}
			}
		default:
			var calls sync.WaitGroup
			for _, p := range r.programs {
				calls.Go(func() {
					if err := p.take(s); err != nil {
						r.t.Errorf("%s: step %d, %s: %.1500v", p.name, first+i, s.Call, err)
					}
				})
			}
			r.playSteps(0, s.Meanwhile)
			calls.Wait()
		}
	}
}

func (r *run) operate(at int, action string) {
	switch p := r.peers[at]; action {
	case "stop":
		p.stop()
	case "revoke":
		testkit.Must(p, api.RevokeToken(p.cfg.APIAccess.TokenFile, "client"))
	case "renew":
		cfg := p.cfg
		cfg.APIAccess.CertFile, cfg.APIAccess.KeyFile = r.world.path("other.crt"), r.world.path("other.key")
		p.stop()
		r.peers[at] = start(r.t, cfg)
		r.setFault(at, "none")
	default:
		r.t.Fatalf("there is no action %q", action)
	}
}

// slack returns the time that a peer gets for each answer beyond the clients' time-outs. Unless the case needs these, a busy machine
// must not make a working peer look silent.
func (r *run) slack() time.Duration {
	for _, link := range r.Peers {
		if _, name, _ := strings.Cut(link, ":"); r.faults[name].needsTimeouts() {
			return 0
		}
	}
	if slices.ContainsFunc(r.Steps, func(s step) bool { return r.faults[s.Fault].needsTimeouts() }) {
		return 0
	}
	return hang
}

// options returns the options of a client with some addresses.
func (r *run) options(s step, addrs []string) json.RawMessage {
	options := map[string]any{"key": "$dir/client.key"}
	maps.Copy(options, r.Options)
	maps.Copy(options, s.Options)
	pairs := []string{"$dir", strings.Trim(string(testkit.Must(json.Marshal(r.world.dir))), `"`), "$network", r.world.plain.network().String()}
	for i, addr := range addrs {
		pairs = append(pairs, fmt.Sprint("$", i), addr, fmt.Sprint("$token", i), r.peers[i].token)
	}
	return []byte(strings.NewReplacer(pairs...).Replace(string(testkit.Must(json.Marshal(options)))))
}

// check compares a reply with a step's expectations.
func (s step) check(got reply, took time.Duration, links []link) error {
	want := cmp.Or(s.Want, "ok")
	if got.Outcome != want || got.Code != s.Code || !regexp.MustCompile("(?s)"+s.Has).MatchString(got.Error) {
		return fmt.Errorf("got %s %s: %s; want %s %s %s", got.Outcome, got.Code, got.Error, want, s.Code, s.Has)
	}
	if s.Code == "rejected" && got.Check != 7 {
		return fmt.Errorf("the refusal has the application's code %d, want 7", got.Check)
	}
	if took < seconds(s.Lasts) {
		return fmt.Errorf("it has ended after %v, want %v s at least", took, s.Lasts)
	}
	if most := links[s.At].relay.mostConnections(); s.Connections > 0 && most > s.Connections {
		return fmt.Errorf("there were %d connections at a time, want %d at most", most, s.Connections)
	}
	requests := 0
	for _, l := range links {
		if l.gateway != nil {
			count, _ := l.gateway.seen()
			requests += count
		}
	}
	if s.Requests > 0 && (requests == 0 || requests > s.Requests) {
		return fmt.Errorf("%d requests have met a fault, want 1 to %d", requests, s.Requests)
	}
	return nil
}
