package archtest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

// layers lists the parts of the module from the top down. A part is a directory with all below it that is not listed itself. It imports
// its own packages and those of lower layers, so the parts of one layer are independent of each other.
var layers = []string{
	// Programs and the laboratory. Below cmd/peer is all that it can link.
	". cmd/lab deploy examples internal/test scripts web/browser",
	"testnet",
	"cmd/peer internal/lab",
	"cmd/internal",
	"testnet/ledgers testnet/local",
	"testnet/report testnet/traffic",

	// A whole peer.
	"home",
	"internal/admin",
	"node",

	// The parts of a peer, and its clients.
	"api dissemination",
	"app/appserver client internal/api internal/dissemination ordering p2p",
	"archive dissemination/message internal/app internal/client",
	"internal/hooks",
	"api/codec dissemination/arrival dissemination/txs ledger mempool",
	"api/apipb app dissemination/deadline internal/dissemination/txorder internal/home internal/ordering internal/p2p proof web",
	"internal/app/certificate p2p/wire",

	// Formats, validity and files.
	"chain",
	"genesis",
	"block/sig",
	"durable",
	"internal/files internal/machine internal/text",
	"block",
	"coding",
}

// fixtures are the packages that only tests import, from any layer.
const fixtures = "internal/test cmd/internal/cli/clitest"

// testsMayImport maps a directory to the packages of higher layers that its tests may import. The key "" applies to all tests.
var testsMayImport = map[string]string{
	"":                "block block/sig chain genesis internal/files",
	"client":          "api internal/api",
	"internal/api":    "api node",
	"internal/app":    "node ordering",
	"internal/client": "api",
	"node":            "internal/admin",
}

// exact has all that cores and clients may import of this module, which is less than their layers would allow. Their tests follow the layers.
var exact = map[string]struct{ imports, why string }{
	// Cores.
	"coding":                          {"", "a code is of bytes, and knows nothing of what they are"},
	"block":                           {"coding", "the data is at the bottom: whoever wants to check a block needs the standard library and the code alone"},
	"chain":                           {"block block/sig coding genesis", "a core: what holds at each height, and which block is valid, for everybody who asks; no disk, no network, no clock"},
	"proof":                           {"block block/sig chain genesis internal/app/certificate", "a core: a proof is verified years later, with the genesis alone"},
	"p2p/wire":                        {"block p2p/wire/wirepb", "what peers say to each other must be usable by cores and decoders, without a network"},
	"p2p/membership":                  {"block p2p/membership/memberpb p2p/wire", "a core: it knows peers by key, and no network"},
	"dissemination/deadline":          {"", "cores reckon deadlines and time-outs alike, and it knows nothing of what is due"},
	"dissemination/arrival":           {"block p2p/wire", "how a block came is said in one vocabulary, whoever says it"},
	"dissemination/message":           {"block coding dissemination/arrival dissemination/message/messagepb p2p/wire", "the cores' messages as bytes; decoders stay in a small package, which is quick to fuzz"},
	"dissemination/effect":            {"block dissemination/arrival dissemination/message p2p/wire", "what cores want is data, so that every driver must know all of it"},
	"dissemination/txs":               {"block dissemination/deadline p2p/wire", "a core: hashes, no transactions, no network"},
	"dissemination/fresh":             {"block dissemination/arrival dissemination/deadline dissemination/effect dissemination/message dissemination/txs internal/dissemination/tuning internal/hooks/invariants internal/ordering/cutting p2p/wire", "a core: IDs, places and sizes, no payloads, no network"},
	"dissemination/spread":            {"block coding dissemination/deadline dissemination/effect dissemination/message internal/dissemination/tuning internal/hooks/invariants p2p/wire", "a core: numbers of leaves, no bytes, no network"},
	"dissemination/catchup":           {"block dissemination/deadline dissemination/effect dissemination/message internal/dissemination/tuning internal/hooks/invariants p2p/wire", "a core: heights, IDs and peers, no bodies, no network"},
	"dissemination/observe":           {"block dissemination/arrival dissemination/deadline dissemination/effect dissemination/message p2p/wire", "a core: what blocks' arrivals are told to whom, no clock, no network"},
	"dissemination/protocol":          {"block dissemination/arrival dissemination/catchup dissemination/deadline dissemination/effect dissemination/fresh dissemination/message dissemination/observe dissemination/spread internal/hooks/invariants internal/ordering/cutting p2p/wire", "a peer's behaviour, once: no driver decides"},
	"internal/dissemination/finality": {"block chain dissemination/deadline dissemination/message p2p/wire", "a core: verified seals and headers, no signatures to check, no ledger, no network"},
	"internal/dissemination/tuning":   {"", "values that cores share"},
	"internal/dissemination/txpace":   {"block dissemination/txs", "a core: heights, sizes and times, no pool, no network"},
	"internal/dissemination/txorder":  {"block", "a core: which transactions wait, no signatures, no pool, no network"},
	"internal/dissemination/txslice":  {"block dissemination/deadline dissemination/message internal/hooks/invariants p2p/wire", "a core: slices of batches, no signatures, no pool, no network"},
	"internal/dissemination/txroute":  {"block dissemination/deadline dissemination/message dissemination/txs internal/dissemination/tuning internal/dissemination/txorder internal/dissemination/txpace internal/dissemination/txslice internal/hooks/invariants p2p/wire", "a core: which way transactions take, no signatures, no pool, no network"},
	"internal/dissemination/urgency":  {"dissemination/message", "a core: kinds of messages, no network"},
	"internal/p2p/fec":                {"p2p/wire", "a core: numbers, sizes and times of messages, whatever they say; no network"},
	"internal/p2p/link":               {"", "a core: sizes and times of packets, no socket"},
	"internal/p2p/penalty":            {"p2p/wire", "a core: offences and times, no network"},
	"internal/p2p/upkeep":             {"", "a core: delays and degrees, no network"},
	"ordering/raft":                   {"block", "a core: headers, signatures and times; no bodies, no network, no disk"},
	"internal/ordering/bft":           {"block", "a core: votes, IDs and times; no bodies, no network, no disk"},
	"internal/ordering/clearance":     {"", "a core: facts about a home; no disk"},
	"internal/ordering/cutting":       {"block", "a core: counts, heights and times; no pool, no network"},
	"internal/ordering/placement":     {"", "a core: round trips and times; no network"},
	"internal/app/backlog":            {"", "a core: durations and heights; no application, no network"},
	"internal/app/download":           {"", "a core: sources, sizes and times; no bytes, no network"},
	"internal/app/divergence":         {"", "a core: heights and hashes; no application, no network"},
	"testnet/baseline/fabric":         {"block dissemination/arrival p2p/wire", "a core: Fabric's gossip with IDs and sizes, no bodies, no network, and nothing of our own cores but the names of the ways"},

	// Clients and applications, with what they link.
	"internal/client/apiconn":  {"internal/files/homefile internal/text/pemfile internal/text/textfile", "every client connects in one way, and links nothing of a node"},
	"internal/client/apicall":  {"api/apipb api/apipb/apipbconnect api/codec block internal/client/apiconn internal/text/refusal", "every client calls a node in one way, and links nothing of it"},
	"internal/client/failover": {"api/apipb block internal/client/apicall internal/client/apiconn internal/text/errkind internal/text/refusal", "programs and commands retry and change peers in one way"},
	"internal/client/proven":   {"api/apipb chain internal/client/apicall internal/client/failover internal/text/errkind proof", "programs and commands distrust a peer's proof in one way"},
	"client":                   {"api/apipb app block block/sig internal/client/apicall internal/client/apiconn internal/client/failover internal/text/refusal", "an application's client links neither the store nor the network"},
	"client/proofs":            {"block chain client genesis internal/client/failover internal/client/proven proof", "only who needs proofs links the chain's rules"},
	"internal/app/results":     {"app block durable internal/files/diskwatch internal/text/errkind", "it keeps what an application has returned, and calls none"},
	"internal/app/abci":        {"app block durable internal/app/abci/abcipb internal/app/certificate internal/app/results internal/app/transfer internal/files/diskwatch internal/home/appgenesis", "both ends of the socket know the interface and the limits of results and snapshots, and nothing else of the node"},
	"app/appserver":            {"app internal/app/abci", "an application's own process links neither ledger nor network"},
	"examples/embed":           {"block block/sig genesis home node", "an example imports what a user's module can"},
	"examples/kvstore":         {"app app/appserver block", "an example imports what a user's module can"},
}

// partOf returns the part that has a directory, and the index of its layer. The part is empty if there is none.
func partOf(dir string) (part string, layer int) {
	for i, parts := range layers {
		for _, p := range strings.Fields(parts) {
			if within(dir, p) && len(p) > len(part) {
				part, layer = p, i
			}
		}
	}
	return part, layer
}

func isFixture(dir string) bool {
	return slices.ContainsFunc(strings.Fields(fixtures), func(root string) bool { return within(dir, root) })
}

// brokenLayers returns the imports of a file that point the wrong way.
func brokenLayers(f file) (out []string) {
	say := func(format string, args ...any) { out = append(out, f.path+": "+fmt.Sprintf(format, args...)) }
	part, layer := partOf(f.dir)
	if part == "" {
		say("package %s is in no layer: move it into one of the groups in internal/", f.dir)
		return out
	}
	list, isExact := exact[f.dir]
	if !isExact && slices.Contains(cores, f.dir) {
		say("the core %s has no exact list of imports: add it in layers_test.go", f.dir)
	}
	for _, path := range f.imports {
		dir, isOwn := strings.CutPrefix(path, modulePrefix)
		if path+"/" == modulePrefix {
			dir, isOwn = ".", true
		}
		to, toLayer := partOf(dir)
		switch {
		case !isOwn:
		case isFixture(dir):
			if !f.test && !isFixture(f.dir) {
				say("imports %s, which is only for tests", dir)
			}
		case f.test && slices.Contains(strings.Fields(testsMayImport[""]+" "+testsMayImport[part]), to):
		case to != part && toLayer <= layer:
			say("imports %s, but %s is not in a layer below %s: move what both need into a lower group, or pass it as a function", dir, to, part)
		case isExact && !f.test && !slices.Contains(strings.Fields(list.imports), dir):
			say("imports %s, which its exact list does not allow: %s", dir, list.why)
		}
	}
	return out
}

// maxGroups is the largest number of directories in internal/.
const maxGroups = 14

func TestInternalHasFewGroupsWithComments(t *testing.T) {
	groups, err := os.ReadDir("internal")
	if err != nil || len(groups) > maxGroups {
		t.Fatalf("internal/ has %d entries, %v: want at most %d, so move the new package into a group", len(groups), err, maxGroups)
	}
	for _, group := range groups {
		if _, err := os.Stat("internal/" + group.Name() + "/doc.go"); err != nil {
			t.Errorf("%v: a group has a package comment that lists its packages", err)
		}
	}
}
