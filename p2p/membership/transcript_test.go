package membership

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/internal/test/transcript"
)

// Transcripts show what one core does. See package transcript.
func TestTranscripts(t *testing.T) {
	transcript.Test(t, func(t *testing.T) func([]string) string { return (&session{t: t, now: start}).do })
}

// session is one core and its clock. Its peers are called p00 to p99.
type session struct {
	t    *testing.T
	now  time.Time
	core *Core
}

func keyNamed(s string) block.PublicKey {
	n, _ := strconv.Atoi(strings.TrimPrefix(s, "p"))
	return block.PublicKey{byte(n), 1}
}

func nameOf(k block.PublicKey) string { return fmt.Sprintf("p%02d", k[0]) }

// args separates key=value words from the others.
func args(words []string) (map[string]string, []string) {
	kv, rest := make(map[string]string), []string(nil)
	for _, w := range words {
		if k, v, ok := strings.Cut(w, "="); ok {
			kv[k] = v
		} else {
			rest = append(rest, w)
		}
	}
	return kv, rest
}

func number(s string, def uint64) uint64 {
	if n, err := strconv.ParseUint(s, 10, 64); err == nil {
		return n
	}
	return def
}

func (s *session) do(words []string) string {
	kv, rest := args(words[1:])
	from := keyNamed(kv["from"])
	switch words[0] {
	case "new": // new self=p00 [boot=p01] [full=n] [active=n]
		s.create(kv)
	case "up":
		s.core.PeerUp(s.now, keyNamed(rest[0]), addrOf(0))
	case "down":
		s.core.PeerDown(s.now, keyNamed(rest[0]))
	case "fail": // a dial
		s.core.DialFailed(s.now, keyNamed(rest[0]))
	case "leave":
		s.core.Leave(s.now)
	case "height":
		s.core.Update(s.now, Info{Addrs: []string{"/ip4/10.0.0.1/tcp/1"}, Height: number(rest[0], 0)})
	case "record": // record from=p01 owner=p02 [inc=1] [ver=1] [addr=…] [left]
		s.core.Receive(s.now, from, &Delta{Records: []*Record{recordOf(kv, rest)}})
	case "check": // check from=p01 [same]
		m := &Check{Count: 1}
		if len(rest) > 0 {
			m.Sum, m.Count = s.core.view.sum, s.core.view.gossiped
		}
		s.core.Receive(s.now, from, m)
	case "digest": // digest from=p01 [p02:1:1 …]
		s.core.Receive(s.now, from, s.digestOf(rest))
	case "want": // want from=p01 p02 …
		m := &Delta{}
		for _, w := range rest {
			m.Want = append(m.Want, m.Salt.name(block.ID(keyNamed(w))))
		}
		slices.Sort(m.Want)
		s.core.Receive(s.now, from, m)
	case "probe": // probe from=p01 [suspect] p02 …
		m := &Liveness{Suspect: rest[0] == "suspect"}
		for _, w := range rest {
			if o := s.core.view.get(keyNamed(w)); o != nil && w != "suspect" {
				m.Silent = append(m.Silent, o.mark())
			}
		}
		s.core.Receive(s.now, from, m)
	case "wait": // wait 5s [p01 …]: these peers send heartbeats, which the first one forwards
		d, err := time.ParseDuration(rest[0])
		if err != nil {
			s.t.Fatal(err)
		}
		return s.wait(d, rest[1:])
	case "members":
		return s.members()
	default:
		s.t.Fatalf("no command %q", words[0])
	}
	if choice := s.core.selection.due; choice.Sub(s.now) <= settleTime { // run the selection of neighbours that the command has scheduled
		s.now = choice
		s.core.Tick(s.now)
	}
	return s.effects("")
}

func (s *session) create(kv map[string]string) {
	cfg := Config{
		Self: keyNamed(kv["self"]), Sign: noSign, Incarnation: 1, Info: Info{Addrs: []string{"/ip4/10.0.0.1/tcp/1"}},
		FullMeshMax: int(number(kv["full"], 0)), Active: int(number(kv["active"], 0)),
	}
	if b := kv["boot"]; b != "" {
		cfg.Bootstrap = []Contact{{keyNamed(b), []string{"/dns4/boot/tcp/1"}}}
	}
	s.core = New(s.now, cfg, [32]byte{1})
}

func recordOf(kv map[string]string, flags []string) *Record {
	r := &Record{Owner: keyNamed(kv["owner"]), Incarnation: number(kv["inc"], 1), Version: number(kv["ver"], 1)}
	r.Left = len(flags) > 0
	r.Anchor, _ = chainOf(r)
	r.Addrs = []string{fmt.Sprintf("/ip4/10.%d.0.1/tcp/1", r.Owner[0])}
	if a, ok := kv["addr"]; ok {
		r.Addrs = strings.Fields(a)
	}
	return r
}

// chainOf returns the heartbeats of an owner's incarnation.
func chainOf(r *Record) (anchor, []chainLink) {
	return newChain([32]byte{r.Owner[0], byte(r.Incarnation)})
}

// digestOf returns the digest of a peer that has records such as p02:1:1. Its salt is 0.
func (s *session) digestOf(words []string) *Digest {
	d := &Digest{}
	for _, w := range words {
		part := strings.Split(w, ":")
		m := &member{}
		m.replace(recordOf(map[string]string{"owner": part[0], "inc": part[1], "ver": part[2]}, nil))
		if o := s.core.view.get(m.Owner); o != nil && o.Incarnation == m.Incarnation && o.Version == m.Version {
			m = o // the same record: an honest owner signs only one per version
		}
		d.Entries = append(d.Entries, d.Salt.entry(m))
	}
	slices.SortFunc(d.Entries, func(a, b DigestEntry) int { return cmp.Compare(a.Owner, b.Owner) })
	return d
}

// namesOf returns the peers that names with a salt stand for.
func namesOf(salt Salt, names []uint32) (out []string) {
	for n := range 100 {
		k := keyNamed(fmt.Sprint("p", n))
		if slices.Contains(names, salt.name(block.ID(k))) {
			out = append(out, nameOf(k))
		}
	}
	return out
}

// wait prints the effects of each Tick with the elapsed time, except for the many Checks.
func (s *session) wait(d time.Duration, beating []string) string {
	var out strings.Builder
	began, end, nextBeat := s.now, s.now.Add(d), s.now.Add(minBeat)
	for {
		next := s.core.Deadline()
		if len(beating) > 0 && !next.Before(nextBeat) && !nextBeat.After(end) {
			s.now, nextBeat = nextBeat, nextBeat.Add(minBeat)
			for _, w := range beating {
				m := s.core.view.get(keyNamed(w))
				_, chain := chainOf(m.Record)
				i := m.beat.index + 1
				s.core.Receive(s.now, keyNamed(beating[0]), &Check{Reply: true, Beats: beatOf(m.Record, i, chain[i])})
			}
			continue
		}
		if next.IsZero() || next.After(end) {
			s.now = end
			return out.String()
		}
		s.now = next
		s.core.Tick(s.now)
		for line := range strings.Lines(s.effects("")) {
			if !strings.Contains(line, "check") {
				fmt.Fprintf(&out, "%v: %s", s.now.Sub(began).Round(time.Second), line)
			}
		}
	}
}

func (s *session) effects(prefix string) string {
	var out strings.Builder
	for _, e := range s.core.Effects() {
		if send, ok := e.(Send); ok && isFlow(send.Message) {
			continue
		}
		out.WriteString(prefix)
		switch e := e.(type) {
		case Send:
			fmt.Fprintf(&out, "send %s %s\n", nameOf(e.To), messageText(e.Message))
		case Connect:
			fmt.Fprintf(&out, "connect %s %s\n", nameOf(e.Key), strings.Join(e.Addrs, " "))
		case Release:
			fmt.Fprintf(&out, "release %s\n", nameOf(e.Key))
		case Persist:
			fmt.Fprintf(&out, "persist incarnation %d\n", e.Incarnation)
		}
	}
	return out.String()
}

// isFlow reports whether a message is a Flow. Flows are sent all the time, and omitted from transcripts.
func isFlow(m Message) bool {
	_, is := m.(*Flow)
	return is
}

func messageText(m Message) string {
	switch m := m.(type) {
	case *Check:
		return strings.TrimSuffix(fmt.Sprintf("check of %d, reply %v", m.Count, m.Reply), ", reply false")
	case *Digest:
		var list []string
		for _, k := range m.Entries {
			list = append(list, fmt.Sprintf("%s:%d", strings.Join(namesOf(m.Salt, []uint32{k.Owner}), ""), k.Version))
		}
		slices.Sort(list)
		return "digest " + strings.Join(list, " ")
	case *Delta:
		var list []string
		for _, r := range m.Records {
			list = append(list, fmt.Sprintf("%s:%d:%d", nameOf(r.Owner), r.Incarnation, r.Version))
		}
		for _, w := range namesOf(m.Salt, m.Want) {
			list = append(list, w+"?")
		}
		return "delta " + strings.Join(list, " ")
	case *Liveness:
		var list []string
		for _, mark := range m.Silent {
			list = append(list, fmt.Sprintf("p%02d", mark.Owner>>56))
		}
		for _, w := range m.Beats {
			list = append(list, fmt.Sprintf("p%02d:%d", w.Owner>>56, w.Index))
		}
		what := "probe "
		if m.Suspect {
			what = "suspect "
		} else if len(m.Silent) == 0 {
			what = "heartbeats "
		}
		return what + strings.Join(list, " ")
	}
	return "?"
}

func (s *session) members() string {
	var out strings.Builder
	for _, m := range s.core.Members() {
		fmt.Fprintf(&out, "%s:%d:%d %s", nameOf(m.Owner), m.Incarnation, m.Version, m.State)
		if m.Linked {
			out.WriteString(" linked")
		}
		out.WriteString("\n")
	}
	return out.String()
}
