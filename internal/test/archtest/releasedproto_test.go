package archtest

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/reflect/protoreflect"

	"grapevine/internal/files/dirglob"
)

// Peers and clients of each release are understood, and understand: a field of a message keeps its number and its type,
// and a method of the service what it takes and returns. Both are only added to.
func TestReleasedMessages(t *testing.T) {
	now := messages(t)
	if *record != "" {
		path := filepath.Join("testdata", "released", *record, "messages.txt")
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(strings.Join(now, "\n")+"\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	releases, err := dirglob.Match("testdata/released", "*/messages.txt") // before the second one, peers of two releases did not work together
	if err != nil || len(releases) < 2 {
		t.Fatalf("releases are %q, %v: want two or more", releases, err)
	}
	for _, path := range releases {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			if line = strings.TrimSpace(line); !slices.Contains(now, line) && !slices.Contains(now, currentName(line)) {
				t.Errorf("%s had this, and it is gone or another:\n\t%s", path, line)
			}
		}
	}
}

// renamed has messages, and fields of messages, that had another name in the second release. Peers see numbers alone; a client
// of the API may use its names, in JSON, so that those stay.
var renamed = map[string]string{
	"grapevine.message.v1.Announce.coming":     "grapevine.message.v1.Announce.planned_shards",
	"grapevine.message.v1.Announce.crown":      "grapevine.message.v1.Announce.merkle_cap",
	"grapevine.message.v1.Announce.list":       "grapevine.message.v1.Announce.id_list",
	"grapevine.message.v1.Announce.prefill_at": "grapevine.message.v1.Announce.prefill_indexes",
	"grapevine.message.v1.Ask":                 "grapevine.message.v1.GetShards",
	"grapevine.message.v1.Bodies.ask":          "grapevine.message.v1.Bodies.request_shards",
	"grapevine.message.v1.Bodies.enough":       "grapevine.message.v1.Bodies.block_complete",
	"grapevine.message.v1.Bodies.got":          "grapevine.message.v1.Bodies.shards_ack",
	"grapevine.message.v1.Bodies.have":         "grapevine.message.v1.Bodies.available_shards",
	"grapevine.message.v1.Bodies.need":         "grapevine.message.v1.Bodies.missing_shards",
	"grapevine.message.v1.Bodies.part":         "grapevine.message.v1.Bodies.fetch_reply",
	"grapevine.message.v1.Chunk.number":        "grapevine.message.v1.Chunk.request_id",
	"grapevine.message.v1.Enough":              "grapevine.message.v1.BlockComplete",
	"grapevine.message.v1.Enough.absent":       "grapevine.message.v1.BlockComplete.outstanding",
	"grapevine.message.v1.Enough.lacked":       "grapevine.message.v1.BlockComplete.pool_misses",
	"grapevine.message.v1.Fetch.at":            "grapevine.message.v1.Fetch.indexes",
	"grapevine.message.v1.Fetch.number":        "grapevine.message.v1.Fetch.request_id",
	"grapevine.message.v1.GetRange.number":     "grapevine.message.v1.GetRange.request_id",
	"grapevine.message.v1.Got":                 "grapevine.message.v1.ShardsAck",
	"grapevine.message.v1.Have":                "grapevine.message.v1.AvailableShards",
	"grapevine.message.v1.Need":                "grapevine.message.v1.MissingShards",
	"grapevine.message.v1.Observe.over":        "grapevine.message.v1.Observe.end",
	"grapevine.message.v1.Part":                "grapevine.message.v1.FetchReply",
	"grapevine.message.v1.Part.at":             "grapevine.message.v1.FetchReply.indexes",
	"grapevine.message.v1.Part.number":         "grapevine.message.v1.FetchReply.request_id",
	"grapevine.message.v1.Pull.have":           "grapevine.message.v1.Pull.known",
	"grapevine.message.v1.Shards.along":        "grapevine.message.v1.Shards.via_stripe",
	"grapevine.message.v1.Shards.pass":         "grapevine.message.v1.Shards.relay",
	"grapevine.message.v1.Stripes.ages":        "grapevine.message.v1.Stripes.latencies",
	"grapevine.message.v1.Stripes.load":        "grapevine.message.v1.Stripes.children",
	"grapevine.message.v1.Txs.fresh":           "grapevine.message.v1.Txs.pushed",
	"grapevine.membership.v1.Digest.known":     "grapevine.membership.v1.Digest.entries",
	"grapevine.membership.v1.Flow.began":       "grapevine.membership.v1.Flow.own_label",
	"grapevine.membership.v1.Flow.given":       "grapevine.membership.v1.Flow.sums",
	"grapevine.membership.v1.Flow.most":        "grapevine.membership.v1.Flow.max_lag",
	"grapevine.membership.v1.Message.pulse":    "grapevine.membership.v1.Message.liveness",
	"grapevine.membership.v1.Message.ranges":   "grapevine.membership.v1.Message.range_sums",
	"grapevine.membership.v1.Pulse":            "grapevine.membership.v1.Liveness",
	"grapevine.membership.v1.Pulse.words":      "grapevine.membership.v1.Liveness.beats",
	"grapevine.membership.v1.Ranges":           "grapevine.membership.v1.RangeSums",
	"grapevine.wire.v1.Alive":                  "grapevine.wire.v1.ProbeReply",
	"grapevine.wire.v1.Beat":                   "grapevine.wire.v1.Keepalive",
	"grapevine.wire.v1.Beat.clock":             "grapevine.wire.v1.Keepalive.sender_clock",
	"grapevine.wire.v1.Beat.yours":             "grapevine.wire.v1.Keepalive.receiver_clock",
	"grapevine.wire.v1.Control.alive":          "grapevine.wire.v1.Control.probe_reply",
	"grapevine.wire.v1.Control.beat":           "grapevine.wire.v1.Control.keepalive",
}

// currentName returns a released line of messages with the names that are used now.
func currentName(line string) string {
	words := strings.Fields(line)
	field := words[0]
	if dot := strings.LastIndex(field, "."); renamed[field[:dot]] != "" {
		words[0] = renamed[field[:dot]] + field[dot:]
	}
	words[0] = cmp.Or(renamed[field], words[0])
	of := len(words) - 1 // the field's type
	words[of] = cmp.Or(renamed[words[of]], words[of])
	return strings.Join(words, " ")
}

// The API's names are part of what clients see.
func TestAPIKeepsItsNames(t *testing.T) {
	for old := range renamed {
		if strings.HasPrefix(old, "grapevine.v1.") {
			t.Errorf("%s has another name now, which clients that use JSON do not know", old)
		}
	}
}

// messages returns a line for each field and method in the .proto files, sorted.
func messages(t *testing.T) []string {
	t.Helper()
	var files []string
	err := filepath.WalkDir(".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && path != "." && strings.HasPrefix(d.Name(), ".") {
			return fs.SkipDir
		}
		if strings.HasSuffix(path, ".proto") {
			files = append(files, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(&protocompile.SourceResolver{})}
	compiled, err := compiler.Compile(t.Context(), files...)
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	var add func(protoreflect.MessageDescriptors)
	add = func(ms protoreflect.MessageDescriptors) {
		for i := range ms.Len() {
			m := ms.Get(i)
			for j := range m.Fields().Len() {
				f := m.Fields().Get(j)
				of := f.Kind().String()
				if f.Message() != nil {
					of = string(f.Message().FullName())
				}
				lines = append(lines, fmt.Sprintf("%s = %d %s %s", f.FullName(), f.Number(), f.Cardinality(), of))
			}
			add(m.Messages())
		}
	}
	for _, f := range compiled {
		add(f.Messages())
		for i := range f.Services().Len() {
			s := f.Services().Get(i)
			for j := range s.Methods().Len() {
				m := s.Methods().Get(j)
				lines = append(lines, fmt.Sprintf("%s takes %s, returns %s, streams %v", m.FullName(), m.Input().FullName(), m.Output().FullName(), m.IsStreamingServer()))
			}
		}
	}
	slices.Sort(lines)
	return lines
}
