package archtest

import (
	"fmt"
	"go/ast"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// modulePrefix is the prefix of this module's import paths. It is not a constant, since scripts/rename.sh can rename the module.
var modulePrefix = strings.TrimSuffix(reflect.TypeFor[file]().PkgPath(), "internal/test/archtest")

// guards say who may import a module, or a part of one.
var guards = []struct {
	module string
	may    string
	why    string
}{
	{"github.com/dgraph-io", "ledger ledger/internal/badgerfiles", "one package knows the store, so that it can be replaced and its traps are in one place"},
	{"github.com/libp2p/go-libp2p/core/peer", "genesis internal/p2p/libp2phost internal/p2p/visit internal/test/probeflood p2p testnet/packets testnet/baseline testnet/adversary", "peer IDs are text everywhere else"},
	{"go.etcd.io/raft", "ordering/raft", "one package knows the library, and its traps"},
	{"github.com/klauspost/reedsolomon", "coding internal/p2p/fec", "each code that peers agree on is computed in one place, and held by vectors there"},
	{"github.com/libp2p/go-netroute", "internal/p2p/address", "one package reads the machine's routes"},
	{"github.com/libp2p", "internal/p2p/libp2phost internal/p2p/visit internal/test/probeflood p2p testnet/packets testnet/baseline testnet/adversary", "one package knows the network: cores and drivers run over any"},
	{"github.com/multiformats", "internal/p2p/libp2phost internal/p2p/visit p2p testnet/packets testnet/baseline", "addresses are text everywhere else"},
	{"github.com/quic-go", "internal/p2p/libp2phost internal/p2p/visit p2p", "transports are libp2p's business"},
	{"github.com/marcopolo/simnet", "internal/test/simlinks p2p node dissemination testnet/packets testnet/baseline", "simulated links are for tests and testnets; a check below keeps it out of the node itself"},
	{"connectrpc.com/connect", "internal/client/apicall internal/test/clientsuite internal/client/failover internal/admin/change internal/admin/recovery api api/apipb/apipbconnect cmd/internal/cli cmd/peer cmd/lab/internal/latency", "RPC is the API's business, and the exit codes'"},
	{"connectrpc.com/grpcreflect", "api", "RPC is the API's business"},
	{"github.com/prometheus/procfs", "internal/admin/check internal/api/turns", "only a diagnosis looks at another process, and the turns at the threads of their own"},
	{"github.com/prometheus", "api cmd/peer internal/app/abci internal/test/generators/malicious node p2p dissemination testnet/packets", "metrics are read from Stats by drivers, and by whoever runs nodes; cores and stores have no registry"},
	{"github.com/spf13", "cmd/internal/cli cmd/internal/cli/clitest cmd/lab cmd/peer", "flags exist in the command line alone"},
	{"github.com/coreos/go-systemd", "cmd/peer/internal/systemd", "a program has a service manager; a node that is embedded has its program's"},
	{"github.com/BurntSushi", "cmd/peer internal/lab/cometbft internal/test/speedrules testnet/scenario", "config files exist in the command line alone; a scenario, the table of rules and the settings of CometBFT are files too"},
	{"github.com/anishathalye/porcupine", "internal/lab/history examples/kvstore", "the checker belongs to the laboratory, and to the example's tests"},
	{"gonum.org", "testnet/plot", "one package draws"},
	{"golang.org/x/crypto/ssh", "internal/text/keytext internal/machine/sshagent internal/admin/recovery cmd/peer", "Grapevine reads OpenSSH's keys and uses its agent, and speaks no SSH"},
	{"golang.org/x/term", "cmd/internal/cli", "terminals exist in the command line alone"},
	{"github.com/stretchr", "", "tests compare with if, and say what they got and wanted"},
}

// cores are the sans-IO parts: directories, or single files. (coding/work.go lends memory, of which
// nothing is left in the result.)
var cores = []string{
	"block", "chain", "proof", "coding/code.go", "coding/cap.go", "coding/geometry.go", "coding/tree.go", "p2p/wire", "p2p/membership", "dissemination/message", "dissemination/arrival", "dissemination/effect",
	"dissemination/deadline", "dissemination/fresh", "dissemination/spread", "dissemination/catchup", "dissemination/observe", "dissemination/protocol", "dissemination/txs", "p2p/pairing.go", "internal/p2p/penalty", "ordering/cutter.go", "ordering/quorum.go", "ordering/raft",
	"internal/ordering/bft", "internal/ordering/clearance", "internal/ordering/cutting", "internal/ordering/placement", "internal/dissemination/finality", "internal/dissemination/tuning", "internal/dissemination/txorder", "internal/dissemination/txpace", "internal/dissemination/txroute", "internal/dissemination/txslice", "internal/app/backlog", "internal/app/divergence", "testnet/baseline/fabric",
	"internal/dissemination/urgency", "internal/p2p/link", "internal/p2p/upkeep", "internal/p2p/fec/meter.go", "internal/p2p/fec/shape.go", "internal/p2p/fec/sender.go", "internal/p2p/fec/receiver.go",
}

// notCore is the only file in a core's directory that is no part of it: it declares an interface of the driver.
const notCore = "internal/ordering/cutting/peers.go"

const coreWhy = "a core gets time, randomness and bytes as arguments, so that a seed replays it exactly"

// coreImports are the packages that a core may not import, nor anything below them.
var coreImports = []string{
	"sync", "log", "net", "os", "io/ioutil", "context", "math/rand", "crypto/rand", "runtime", "syscall", "unsafe", "path/filepath",
	modulePrefix + "durable", modulePrefix + "internal/files", modulePrefix + "ledger", modulePrefix + "mempool",
}

// coreCalls are the functions that a core may not name.
var coreCalls = map[string]string{
	"fmt":          "Print Printf Println Scan Scanf Scanln",
	"time":         "Now Sleep After AfterFunc NewTimer NewTicker Tick Since Until",
	"math/rand/v2": "Int IntN Int32 Int32N Int64 Int64N Uint32 Uint32N Uint64 Uint64N Uint UintN N Float32 Float64 NormFloat64 ExpFloat64 Perm Shuffle",
}

// genesisUsers are the directories, and single files, that may name the type genesis.Genesis.
const genesisUsers = "client/proofs genesis chain node home internal/home/appgenesis internal/admin/newhome cmd/peer/internal/verification cmd/peer" + // what holds when a network begins
	" testnet/local testnet/packets testnet/processes testnet/adversary examples/embed" + // they make networks
	" archive/verify.go api/config.go ledger/ledger.go ledger/verify.go ordering/solo.go ordering/deprecated.go" + // releases offered it there
	" p2p/config.go p2p/deprecated.go dissemination/driver.go dissemination/intake.go" // and there, in deprecated names

const genesisWhy = "what holds in a network can change with every block: ask the chain"

// namers are the functions that give files their names.
const namers = "Rename Link"

const namersWhy = "a name is on the disk only when its directory is synced, which durable does: durable.Replace, Create or Rename"

const linknameWhy = "a library's private variables belong to the whole process: only a program may change them, never an embedder's import"

const (
	maxLines = 500
	// maxFunction is how long a function may be that is no test.
	maxFunction = 70
)

// broken returns what a file breaks of the rules, each with the rule's reason.
func broken(f file) []string {
	var out []string
	say := func(format string, args ...any) { out = append(out, f.path+": "+fmt.Sprintf(format, args...)) }
	if !f.generated && f.lines > maxLines {
		say("%d lines, want at most %d: a file that long has more than one subject", f.lines, maxLines)
	}
	out = append(out, brokenLayers(f)...)
	for _, path := range f.imports {
		out = append(out, brokenGuard(f, path)...)
		if f.dir == "block" && strings.Contains(path, ".") && !strings.HasPrefix(path, modulePrefix) {
			say("imports %s: %s", path, exact[f.dir].why)
		}
	}
	if f.dir != "cmd/internal/rstable" && f.hasDirective("//go:linkname") { // Go lets only our programs import it
		say("uses go:linkname: %s", linknameWhy)
	}
	if !f.test && f.dir != "durable" {
		out = append(out, brokenNames(f)...)
	}
	out = append(out, brokenGlobs(f)...)
	if users := strings.Fields(genesisUsers); !f.test && !slices.Contains(users, f.dir) && !slices.Contains(users, f.path) && f.uses("genesis", "Genesis") {
		say("uses genesis.Genesis: %s", genesisWhy)
	}
	if f.core() && !f.test && !f.generated {
		out = append(out, brokenCore(f)...)
	}
	if !f.test && !f.generated {
		for _, d := range f.syntax.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && f.linesOf(fn) > maxFunction {
				say("%s has %d lines, want at most %d: a function that long is the place where one more case was cheaper than a type", fn.Name.Name, f.linesOf(fn), maxFunction)
			}
		}
	}
	return out
}

// brokenGuard applies the first guard whose module the path is in.
func brokenGuard(f file, path string) []string {
	for _, g := range guards {
		if within(path, g.module) {
			if !slices.Contains(strings.Fields(g.may), f.dir) {
				return []string{fmt.Sprintf("%s: imports %s, which is for %q alone: %s", f.path, path, g.may, g.why)}
			}
			if within(path, "github.com/marcopolo/simnet") && !f.test && !isFixture(f.dir) && !strings.HasPrefix(f.dir, "testnet/") {
				return []string{f.path + ": imports simnet outside a test: a node does not know that its network is simulated"}
			}
			if path == "github.com/libp2p/go-libp2p" || path == "github.com/libp2p/go-libp2p/config" {
				return []string{f.path + ": imports " + path + ", which links every transport there is: internal/p2p/libp2phost opens hosts"}
			}
			return nil
		}
	}
	return nil
}

// within says whether an import path is that of the module or package, or below it.
func within(path, module string) bool {
	return path == module || strings.HasPrefix(path, module+"/")
}

// uses says whether a file names something of one of the module's packages.
func (f file) uses(pkg, name string) bool { return f.usesImport(modulePrefix+pkg, name) }

// usesImport is uses for any import path.
func (f file) usesImport(path, name string) (found bool) {
	ast.Inspect(f.syntax, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			x, ok := sel.X.(*ast.Ident)
			found = found || ok && f.names[x.Name] == path && sel.Sel.Name == name
		}
		return true
	})
	return found
}

// brokenNames returns where a file names files without making that durable.
func brokenNames(f file) []string {
	var out []string
	ast.Inspect(f.syntax, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			if x, ok := sel.X.(*ast.Ident); ok && f.names[x.Name] == "os" && slices.Contains(strings.Fields(namers), sel.Sel.Name) {
				out = append(out, fmt.Sprintf("%s: uses os.%s: %s", f.path, sel.Sel.Name, namersWhy))
			}
		}
		return true
	})
	return out
}

func brokenCore(f file) []string {
	var out []string
	say := func(what string) { out = append(out, f.path+": "+what+": "+coreWhy) }
	for _, path := range f.imports {
		for _, no := range coreImports {
			if within(path, no) && path != "math/rand/v2" && path != "net/netip" { // netip reads addresses, and opens nothing
				say("imports " + path)
			}
		}
	}
	ast.Inspect(f.syntax, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			say("starts a goroutine")
		case *ast.SelectStmt, *ast.SendStmt, *ast.ChanType:
			say("uses a channel")
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok {
				if slices.Contains(strings.Fields(coreCalls[f.names[x.Name]]), n.Sel.Name) {
					say("uses " + x.Name + "." + n.Sel.Name)
				}
			}
		}
		return true
	})
	return out
}

// TestArchitecture reads every Go file of the module.
func TestArchitecture(t *testing.T) {
	files := readModule(t)
	for _, f := range files {
		for _, b := range broken(f) {
			t.Error(b)
		}
	}
	for _, b := range brokenDocs(files) {
		t.Error(b)
	}
}

// brokenDocs returns the packages that have not got exactly one package comment.
func brokenDocs(files []file) []string {
	docs := map[string][]string{}
	for _, f := range files {
		if !f.test && !f.generated {
			docs[f.dir] = append(docs[f.dir], "")
			if f.syntax.Doc != nil {
				docs[f.dir] = append(docs[f.dir], f.path)
			}
		}
	}
	var out []string
	for dir, list := range docs {
		with := slices.DeleteFunc(list, func(s string) bool { return s == "" })
		if len(with) != 1 {
			out = append(out, fmt.Sprintf("%s: package comments in %q, want exactly one: it is the page that a reader begins with", dir, with))
		}
	}
	slices.Sort(out)
	return out
}
