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
var modulePrefix = strings.TrimSuffix(reflect.TypeFor[file]().PkgPath(), "internal/archtest")

// The import table. Arrows go one way:
//
//	cmd → node → {api, dissemination, ordering, mempool, ledger, p2p} → cores → block
//
// A package that is not in the table may not exist, and one that is imports of this
// module what stands here and nothing else.
var packages = []struct {
	dir     string
	imports string
	why     string
}{
	{"coding", "", "a code is of bytes, and knows nothing of what they are"},
	{"block", "coding", "the data is at the bottom: whoever wants to check a block needs the standard library and the code alone"},
	{"internal/keytext", "internal/pemfile internal/textfile block", "the forms in which other programs write keys are parsed in one place"},
	{"internal/sshagent", "block", "it knows a socket and bytes to sign, and nothing of what they mean"},
	{"block/sig", "internal/keytext block durable internal/textfile", "signatures are of data, and know nothing of what it is for"},
	{"durable", "internal/diskwatch", "files that survive a power loss are made in one place, which knows nothing of what is in them"},
	{"genesis", "internal/pemfile internal/keytext block block/sig internal/textfile", "a network's definition is data: what holds when it begins"},
	{"chain", "block block/sig coding genesis", "a core: what holds at each height, and which block is valid, for everybody who asks; no disk, no network, no clock"},

	{"app", "block", "an application knows blocks, and nothing of the node that feeds it"},
	{"internal/results", "app block durable internal/diskwatch", "it keeps what an application has returned, and calls none"},
	{"internal/execution", "app block durable internal/results ledger", "an application is fed from the ledger: no pool, no network, so that it can hold up neither"},
	{"internal/divergence", "", "a core: heights and hashes; no application, no network"},
	{"internal/testapp", "app block", "only tests: an application that knows whether it has had each block once"},
	{"internal/appgenesis", "internal/textfile genesis internal/errkind internal/homefile", "whoever makes a home and whoever calls InitChain read the same file alike"},
	{"internal/abci", "internal/appgenesis app block durable internal/diskwatch internal/results", "both ends of the socket know the interface and the limits of results, and nothing else of the node"},
	{"internal/gateway", "app block block/sig durable genesis internal/abci internal/execution internal/homefile internal/refusal internal/refusal/cause internal/results ledger mempool", "an adapter at the edge: it reads ledger and results, submits as a client does, and leaves access and limits to the API"},
	{"internal/abci/soak", "", "only a test: it knows peers and applications as processes"},
	{"app/appserver", "app internal/abci", "an application's own process links neither ledger nor network"},
	{"examples/kvstore", "app app/appserver block", "an example imports what a user's module can"},

	{"archive", "block chain durable genesis internal/errkind internal/homefile internal/outdir ledger", "blocks go between files and a ledger, without a network"},
	{"proof", "block block/sig chain", "a core: a proof is verified years later, with the genesis alone"},

	{"p2p/wire", "block p2p/wire/wirepb", "what peers say to each other must be usable by cores and decoders, without a network"},
	{"p2p/wire/wirepb", "", "generated"},
	{"p2p/membership", "block p2p/membership/memberpb p2p/wire", "a core: it knows peers by key, and no network"},
	{"p2p/membership/memberpb", "", "generated"},
	{"p2p", "internal/homefile block block/sig chain dissemination/deadline durable genesis internal/intercept internal/libp2phost internal/logline p2p/membership p2p/wire", "the network carries bytes between peers, and does not know what they mean"},

	{"dissemination/message", "block coding dissemination/arrival dissemination/message/messagepb p2p/wire", "the cores' messages as bytes; decoders stay in a small package, which is quick to fuzz"},
	{"dissemination/message/messagepb", "", "generated"},
	{"dissemination/arrival", "block p2p/wire", "how a block came is said in one vocabulary, whoever says it"},
	{"dissemination/effect", "block dissemination/arrival dissemination/message p2p/wire", "what cores want is data, so that every driver must know all of it"},
	{"dissemination/deadline", "", "cores reckon deadlines and time-outs alike, and it knows nothing of what is due"},
	{"dissemination/fresh", "internal/cutting dissemination/txs block p2p/wire dissemination/message dissemination/deadline dissemination/effect dissemination/arrival", "a core: IDs, places and sizes, no payloads, no network"},
	{"dissemination/catchup", "p2p/wire dissemination/message dissemination/deadline dissemination/effect", "a core: heights and peers, no blocks, no network"},
	{"dissemination/spread", "block coding p2p/wire dissemination/message dissemination/deadline dissemination/effect", "a core: numbers of leaves, no bytes, no network"},
	{"dissemination/observe", "block p2p/wire dissemination/message dissemination/deadline dissemination/effect dissemination/arrival", "a core: what blocks' arrivals are told to whom, no clock, no network"},
	{"dissemination/protocol", "internal/cutting block p2p/wire dissemination/message dissemination/deadline dissemination/effect dissemination/arrival dissemination/fresh dissemination/spread dissemination/catchup dissemination/observe", "a peer's behaviour, once: no driver decides"},
	{"dissemination/txs", "block p2p/wire dissemination/deadline", "a core: hashes, no transactions, no network"},
	{"internal/txroute", "block p2p/wire dissemination/message dissemination/deadline dissemination/txs", "a core: which way transactions take, no signatures, no pool, no network"},
	{"internal/finality", "block chain p2p/wire dissemination/deadline dissemination/message", "a core: verified seals and headers, no signatures to check, no ledger, no network"},
	{"dissemination", "internal/cutting internal/txroute genesis internal/intercept internal/refusal internal/finality dissemination/deadline block block/sig chain coding ledger mempool p2p p2p/wire dissemination/arrival dissemination/effect dissemination/message dissemination/fresh dissemination/catchup dissemination/protocol dissemination/txs",
		"the driver joins the cores to network, pool and ledger"},

	{"ledger", "internal/diskwatch ledger/internal/badgerfiles internal/dirglob block chain durable genesis internal/amount", "it keeps the bytes of what the chain takes: it knows no rules, no peers and no pool"},
	{"mempool", "internal/diskwatch internal/homefile block block/sig durable", "the pool learns of the chain through a function, so that it can be used without one"},
	{"ledger/internal/badgerfiles", "internal/dirglob", "Badger's private formats are read in one place, which knows nothing of blocks"},
	{"internal/cutting", "block", "a core: counts, heights and times; no pool, no network"},
	{"ordering", "internal/cutting block block/sig chain dissemination/deadline durable genesis mempool internal/bft ordering/internal/logfile ordering/internal/valid ordering/raft ordering/wal", "an orderer takes from the pool and hands to a function: how blocks travel is not its business"},
	{"ordering/raft", "block", "a core: headers, signatures and times; no bodies, no network, no disk"},
	{"internal/bft", "block", "a core: votes, IDs and times; no bodies, no network, no disk"},
	{"ordering/internal/logfile", "internal/diskwatch block durable", "what an orderer must not forget is on the disk before the core goes on: it knows files, and no protocol"},
	{"ordering/internal/valid", "block", "only a complete check makes a block for which an orderer may vote"},
	{"ordering/wal", "block durable ordering/internal/logfile ordering/raft", "Raft's state as records"},
	{"web", "", "the page knows the node by its API alone, as any client does"},
	{"api", "app internal/execution internal/gateway internal/refusal/cause internal/apicall internal/access internal/apiconn internal/refusal internal/homefile durable api/apipb api/apipb/apipbconnect api/codec block chain dissemination/arrival genesis ledger mempool proof web", "the face reads ledger and pool, and gets the rest as functions, so that it can be tested without a node"},
	{"internal/apicall", "api/apipb api/apipb/apipbconnect api/codec block internal/apiconn internal/refusal", "every client calls a node in one way, and links nothing of it"},
	{"internal/failover", "api/apipb block internal/apicall internal/apiconn internal/errkind internal/refusal", "programs and commands retry and change peers in one way"},
	{"client", "api/apipb app block block/sig internal/apicall internal/apiconn internal/failover internal/refusal", "an application's client links neither the store nor the network"},
	{"client/proofs", "block chain client genesis internal/failover internal/proven proof", "only who needs proofs links the chain's rules"},
	{"internal/clientsuite", "", "only tests: they know clients as programs do, and peers as whole nodes"},
	{"internal/proven", "api/apipb chain internal/apicall internal/errkind internal/failover proof", "programs and commands distrust a peer's proof in one way"},
	{"internal/apiconn", "internal/pemfile internal/homefile", "every client connects in one way, and links nothing of a node"},
	{"internal/access", "internal/pemfile internal/textfile durable internal/apiconn internal/errkind internal/homefile internal/outdir", "it knows tokens and certificates, and no route"},
	{"api/codec", "api/apipb", "what strangers send is decoded in a small package, which is quick to fuzz"},
	{"api/apipb", "", "generated"},
	{"api/apipb/apipbconnect", "api/apipb", "generated"},
	{"node", "internal/gateway internal/cutting internal/bft internal/access internal/divergence internal/execution internal/refusal internal/results app internal/witness internal/finality internal/founders internal/diskwatch archive internal/homefile api api/apipb block block/sig chain dissemination dissemination/arrival dissemination/fresh dissemination/message dissemination/protocol durable genesis internal/ledgerhook internal/logline ledger mempool ordering p2p p2p/membership p2p/wire",
		"the composition root imports every part, and no part imports it"},
	{"home", "internal/appgenesis api archive block block/sig chain durable genesis internal/errkind internal/homefile internal/keytext internal/newhome internal/outdir internal/served internal/shellword internal/textfile ledger mempool node ordering", "a home is the files of a node, for commands and programs alike"},

	{"internal/founders", "durable genesis internal/homefile internal/outdir", "a deployment writes the list and a node reads it, and it knows neither"},
	{"internal/change", "internal/pemfile internal/keytext internal/sshagent api api/apipb block block/sig chain durable genesis internal/errkind internal/apicall internal/failover internal/textfile", "administrators know a network by a node's API, and know no flags' values and no terminal"},
	{"internal/recovery", "block/sig api api/apipb block chain durable genesis internal/apiconn internal/bft internal/change internal/errkind internal/textfile", "which chain survives is decided in one place, over an interface behind which tests put members that lie"},
	{"internal/logline", "", "who writes a line and who reads it share its words, and nothing else"},
	{"internal/ledgerhook", "ledger", "a test reaches a node's ledger without a place in any exported configuration"},
	{"internal/dirglob", "", "a path is never a pattern, whoever looks for files"},
	{"internal/homefile", "", "the files of a home are named once, so that backups know all of them"},
	{"internal/witness", "block durable genesis internal/homefile internal/outdir", "who generates a key writes it and a node deletes it, and it knows neither"},
	{"internal/newhome", "internal/witness block/sig chain durable genesis internal/errkind internal/homefile internal/outdir internal/shellword ledger node ordering", "commands and programs create the same home"},
	{"internal/verification", "archive block genesis home internal/errkind internal/homefile ledger node", "whatever is verified, the result has one form"},
	{"internal/served", "api api/apipb archive block chain internal/errkind", "it knows a node by its API alone"},
	{"internal/outdir", "durable internal/errkind internal/homefile", "it knows files and their owners, and nothing of what is in them"},
	{"internal/errkind", "", "a package says what kind of failure it was, and the command line chooses the exit code"},
	{"internal/shellword", "", "a suggested command can be pasted, whoever suggests it"},
	{"internal/refusal/cause", "block chain internal/refusal mempool", "a node knows the causes, and clients link only the codes"},
	{"internal/refusal", "", "who refuses a transaction and who reports it share one list of codes"},
	{"internal/submit", "block durable internal/textfile testnet/traffic", "it knows the files of a submission, and nothing of flags or exit codes"},
	{"internal/blocklog", "dissemination/arrival internal/logline", "it knows blocks by their log lines"},
	{"internal/logwatch", "dissemination/arrival internal/blocklog testnet/local testnet/report", "it knows peers by their logs, and gets the terminal as a writer"},
	{"internal/diskwatch", "", "whoever writes and whoever watches the disk share paths, and nothing else"},
	{"internal/systemd", "node", "a program reports to its service manager what the node says of itself"},
	{"internal/amount", "", "the same text means the same size wherever it is given"},
	{"internal/libp2phost", "", "hosts are opened in one place, whoever speaks by them"},
	{"internal/intercept", "block p2p/wire", "a test's hooks reach the node without a place in any exported configuration"},
	{"internal/spelling", "", "errors that say what was probably meant, for whatever has names"},
	{"internal/transcript", "internal/dirglob", "what cores do is written down in one form, whatever they do"},
	{"internal/pemfile", "internal/textfile", "certificates and keys are read in one place, for servers and clients alike"},
	{"internal/textfile", "", "files that people save are read in one place, which knows nothing of what is in them"},

	{"internal/generators/malicious", "", "only tests: the member knows the formats of messages, and nothing of what honest peers do with them"},
	{"internal/generators/explore", "", "it runs and shrinks generated cases, and knows nothing of what they test"},
	{"internal/generators/life", "", "only tests: operators and clients know nodes, and their ledgers"},

	{"internal/history", "block", "a history is what clients saw, and knows nothing of the network that it judges"},
	{"internal/leaderfaults", "api api/apipb block block/sig durable genesis home internal/history internal/intercept node testnet/ledgers testnet/local testnet/report testnet/traffic",
		"faults reach real peers from outside, and the censor is an embedded node"},

	{"testnet/scenario", "block dissemination/fresh dissemination/protocol internal/amount internal/spelling internal/textfile testnet/scenarios", "what is to happen is said before there is a network, and for every world alike"},
	{"testnet/scenarios", "", "files, and the one line that embeds them"},
	{"testnet/report", "block dissemination/arrival internal/logline", "a report is made of facts, wherever the network ran"},
	{"testnet/outcome", "block dissemination/arrival p2p/wire testnet/report testnet/scenario", "what happened is data, whatever world it happened in"},
	{"testnet/schedule", "block testnet/outcome testnet/scenario testnet/traffic", "what is due when is the plan's, whatever network it is played on"},
	{"testnet/plot", "block dissemination/arrival testnet/outcome web", "a picture is of what happened, and knows no world"},
	{"testnet/ledgers", "api api/apipb block testnet/traffic", "a check of peers believes what they answer, and nothing else"},
	{"testnet/traffic", "internal/apicall internal/failover internal/refusal api api/apipb block block/sig internal/textfile", "traffic comes from outside, as a user's would"},
	{"testnet/baseline/fabric", "block dissemination/arrival p2p/wire", "a core: Fabric's gossip with IDs and sizes, no bodies, no network, and nothing of our own cores but the names of the ways"},
	{"testnet/experiments", "testnet/scenario", "an experiment knows peers by their numbers, and nothing of what real ones do"},
	{"testnet/baseline", "block dissemination/arrival internal/libp2phost p2p/wire testnet/baseline/fabric", "what we are measured against has nothing of ours but the seam for its sockets, frames, and the names of the ways"},
	{"testnet/packets", "block block/sig dissemination/arrival genesis ledger node p2p/membership p2p/wire testnet/baseline testnet/baseline/fabric testnet/outcome testnet/scenario testnet/schedule testnet/traffic",
		"whole nodes on simulated links: it knows their doors, and nothing of what is behind"},
	{"testnet/local", "internal/abci internal/appgenesis internal/access internal/homefile internal/witness internal/dirglob internal/shellword api block block/sig durable genesis p2p/membership testnet/report",
		"a network of processes is looked after by hand as well as by a scenario, and knows of none"},
	{"testnet/processes", "api api/apipb block block/sig genesis internal/logline testnet/ledgers testnet/local testnet/outcome testnet/report testnet/scenario testnet/schedule testnet/traffic",
		"processes are real peers: what is known of them comes through their API and from their logs"},
	{"testnet/adversary", "api api/apipb block block/sig chain dissemination/arrival dissemination/message genesis internal/leaderfaults internal/libp2phost p2p p2p/membership p2p/wire testnet/ledgers testnet/local testnet/traffic",
		"a liar is a host that says what it likes: it knows the messages, and nothing of what honest peers do with them"},
	{"internal/testkit", "", "every package's tests may use it"},
	{"internal/testsize", "", "every package's tests may use it"},
	{"internal/median", "", "arithmetic"},
	{"internal/latency", "api block block/sig internal/median testnet/local testnet/report testnet/traffic",
		"it times processes through their APIs, as a client does"},
	{"internal/cometbft", "", "another system is fetched when it is measured, and is no dependency"},
	{"testnet/throughput", "genesis internal/abci internal/cometbft internal/shellword api api/apipb block internal/median testnet/ledgers testnet/local testnet/report testnet/traffic",
		"both networks are processes that get their load from outside, and what is known of them comes through their APIs"},
	{"testnet/events", "block chain genesis internal/bft internal/cutting internal/txroute internal/finality coding dissemination/arrival dissemination/catchup dissemination/deadline dissemination/effect dissemination/fresh dissemination/message dissemination/protocol dissemination/txs ordering ordering/raft p2p/membership p2p/wire testnet/baseline/fabric testnet/outcome testnet/scenario",
		"simulated peers are the cores and what stands between them: no network, no disk, no clock"},
	{"cmd/internal/cli", "api internal/amount internal/errkind internal/shellword", "what the programs have in common is the command line, not what they do"},
	{"cmd/internal/rstable", "coding", linknameWhy},
	{"cmd/internal/cli/clitest", "internal/testsize internal/dirglob", "a program is tested from outside"},
	{"cmd/internal/manualtest", "cmd/internal/cli/clitest testnet/local", "only tests: the manual is tried from outside, as its readers do"},
	{"cmd/peer", "internal/pemfile internal/appgenesis internal/abci internal/apicall internal/failover internal/proven internal/access internal/apiconn internal/keytext internal/cutting internal/blocklog internal/founders cmd/internal/rstable internal/systemd internal/verification internal/served internal/change internal/recovery internal/logwatch internal/refusal internal/submit home internal/homefile internal/newhome internal/outdir internal/dirglob api api/apipb api/codec archive block block/sig chain cmd/internal/cli dissemination/arrival dissemination/fresh dissemination/protocol durable genesis internal/spelling internal/textfile ledger mempool node ordering p2p/membership proof testnet/ledgers testnet/local testnet/report testnet/traffic web",
		"the command line is at the top: nothing imports it"},
	{"cmd/lab", "cmd/internal/cli cmd/lab/bench internal/latency testnet/adversary testnet/events testnet/experiments testnet/local testnet/outcome testnet/packets testnet/plot testnet/processes testnet/report testnet/scenario testnet/throughput",
		"the laboratory knows networks of peers, and starts the peers' program as anybody would"},
	{"cmd/lab/bench", "cmd/internal/cli durable testnet/outcome testnet/report", "it starts the program as anybody would, and reads its rows"},

	{"web/browser", "", "the page is looked at from outside, as people do"},
	{"deploy", "", "containers, clusters and playbooks are tested from outside, as operators use them"},
	{"scripts/genproto", "", "a tool: it may not depend on what it generates"},
	{"internal/archtest", "", "only tests: they read the module as text"},
	{"internal/spectest", "archive coding dissemination/message dissemination/message/messagepb internal/bft internal/intercept mempool node p2p p2p/membership p2p/membership/memberpb p2p/wire p2p/wire/wirepb",
		"only tests: they hold the specification against the code"},
	{".", "", "only the comment that says where to start"},
}

// testImports is what tests import beyond the table, by directory; those of every
// directory may use the data.
var testImports = map[string]string{
	"internal/abci":            "internal/execution ledger",
	"internal/execution":       "internal/diskwatch internal/testapp",
	"internal/generators/life": "app internal/testapp internal/witness internal/recovery internal/generators/explore internal/ledgerhook internal/logline ledger mempool node ordering p2p/wire",

	"":                       "block block/sig chain genesis internal/dirglob internal/testkit internal/testsize",
	"api":                    "api/apipb api/apipb/apipbconnect",
	"client":                 "api/apipb durable api client/proofs internal/access ledger mempool",
	"dissemination":          "internal/refusal/cause",
	"node":                   "internal/bft internal/refusal/cause internal/testapp api internal/intercept internal/recovery p2p p2p/wire",
	"p2p/membership":         "internal/transcript",
	"dissemination/protocol": "coding internal/transcript",
	"dissemination/fresh":    "coding",
	"ledger":                 "internal/logline",
	"ordering/wal":           "block/sig",
	"cmd/peer":               "internal/testapp app client internal/witness api/apipb/apipbconnect cmd/internal/cli/clitest",
	"cmd/lab":                "block cmd/internal/cli/clitest dissemination/arrival",
	"cmd/lab/bench":          "testnet/scenario",
	"testnet/ledgers":        "ledger mempool",
	"testnet/local":          "api/apipb",
	"testnet/scenario":       "testnet/events testnet/outcome",
	"testnet/report":         "p2p/wire",
	"testnet/packets":        "testnet/events coding dissemination/message internal/intercept",
	"internal/gateway":       "api internal/testapp node",
	"internal/clientsuite":   "api api/apipb api/codec app client internal/access internal/failover node",
	"internal/failover":      "api api/apipb/apipbconnect",
	"testnet/traffic":        "ledger mempool",
	"examples/kvstore":       "internal/history internal/ledgerhook internal/witness ledger node ordering",
	"internal/abci/soak":     "api client internal/cometbft internal/homefile internal/shellword testnet/local",
	"deploy":                 "api api/apipb testnet/ledgers",
	"web/browser":            "api testnet/local web",

	"internal/generators/malicious": "coding dissemination/effect dissemination/message dissemination/message/messagepb dissemination/observe internal/generators/explore internal/intercept " +
		"ledger mempool node ordering p2p p2p/membership p2p/membership/memberpb p2p/wire p2p/wire/wirepb",
}

// guards say who may import a module, or a part of one.
var guards = []struct {
	module string
	may    string
	why    string
}{
	{"github.com/dgraph-io", "ledger ledger/internal/badgerfiles", "one package knows the store, so that it can be replaced and its traps are in one place"},
	{"github.com/libp2p/go-libp2p/core/peer", "genesis internal/libp2phost p2p testnet/packets testnet/baseline testnet/adversary", "peer IDs are text everywhere else"},
	{"go.etcd.io/raft", "ordering/raft", "one package knows the library, and its traps"},
	{"github.com/klauspost/reedsolomon", "coding", "what peers agree on is computed in one place, and held by vectors there"},
	{"github.com/libp2p", "internal/libp2phost p2p testnet/packets testnet/baseline testnet/adversary", "one package knows the network: cores and drivers run over any"},
	{"github.com/multiformats", "internal/libp2phost p2p testnet/packets testnet/baseline", "addresses are text everywhere else"},
	{"github.com/quic-go", "internal/libp2phost p2p", "transports are libp2p's business"},
	{"github.com/marcopolo/simnet", "examples/kvstore internal/generators/malicious internal/generators/life p2p node dissemination testnet/packets testnet/baseline", "simulated links are for tests and testnets; a check below keeps it out of the node itself"},
	{"connectrpc.com/connect", "internal/apicall internal/clientsuite internal/failover internal/change internal/recovery api api/apipb/apipbconnect cmd/internal/cli cmd/peer internal/latency", "RPC is the API's business, and the exit codes'"},
	{"connectrpc.com/grpcreflect", "api", "RPC is the API's business"},
	{"github.com/prometheus", "api internal/generators/malicious node p2p dissemination testnet/packets", "metrics are read from Stats by drivers, and by whoever runs nodes; cores and stores have no registry"},
	{"github.com/spf13", "cmd/internal/cli cmd/internal/cli/clitest cmd/lab cmd/peer", "flags exist in the command line alone"},
	{"github.com/coreos/go-systemd", "internal/systemd", "a program has a service manager; a node that is embedded has its program's"},
	{"github.com/BurntSushi", "cmd/peer testnet/scenario", "config files exist in the command line alone; a scenario is a file too"},
	{"github.com/anishathalye/porcupine", "internal/history", "the checker belongs to the laboratory"},
	{"gonum.org", "testnet/plot", "one package draws"},
	{"github.com/go-echarts", "testnet/plot", "one package draws"},
	{"golang.org/x/crypto/ssh", "internal/keytext internal/sshagent internal/recovery cmd/peer", "Grapevine reads OpenSSH's keys and uses its agent, and speaks no SSH"},
	{"golang.org/x/term", "cmd/internal/cli", "terminals exist in the command line alone"},
	{"github.com/stretchr", "", "tests compare with if, and say what they got and wanted"},
}

// cores are the sans-IO parts: directories, or single files. (coding/work.go lends memory, of which
// nothing is left in the result.)
var cores = []string{
	"block", "chain", "proof", "coding/code.go", "coding/cap.go", "coding/geometry.go", "coding/tree.go", "p2p/wire", "p2p/membership", "dissemination/message", "dissemination/arrival", "dissemination/effect",
	"dissemination/deadline", "dissemination/fresh", "dissemination/spread", "dissemination/catchup", "dissemination/observe", "dissemination/protocol", "dissemination/txs", "p2p/pairing.go", "p2p/score.go", "ordering/cutter.go", "ordering/quorum.go", "ordering/raft",
	"internal/cutting/cutting.go", "internal/cutting/idle.go", "internal/cutting/interval.go", "internal/cutting/load.go", "internal/cutting/budget.go", "internal/cutting/backlog.go", "internal/finality", "internal/txroute", "internal/divergence", "testnet/baseline/fabric",
}

const coreWhy = "a core gets time, randomness and bytes as arguments, so that a seed replays it exactly"

// coreImports are the packages that a core may not import, nor anything below them.
var coreImports = []string{
	"sync", "log", "net", "os", "io/ioutil", "context", "math/rand", "crypto/rand", "runtime", "syscall", "unsafe",
}

// coreCalls are the functions that a core may not name.
var coreCalls = map[string]string{
	"time":         "Now Sleep After AfterFunc NewTimer NewTicker Tick Since Until",
	"math/rand/v2": "Int IntN Int32 Int32N Int64 Int64N Uint32 Uint32N Uint64 Uint64N Uint UintN N Float32 Float64 NormFloat64 ExpFloat64 Perm Shuffle",
}

// genesisUsers are the directories, and single files, that may name the type genesis.Genesis.
const genesisUsers = "client/proofs genesis chain node home internal/appgenesis internal/newhome internal/verification cmd/peer" + // what holds when a network begins
	" testnet/local testnet/packets testnet/processes testnet/adversary" + // they make networks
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
	row := slices.IndexFunc(packages, func(p struct{ dir, imports, why string }) bool { return p.dir == f.dir })
	if row < 0 {
		say("package %s is not in the import table: put it there, with its arrows and their reason", f.dir)
		return out
	}
	allowed := strings.Fields(packages[row].imports)
	if f.test {
		allowed = append(allowed, strings.Fields(testImports[""]+" "+testImports[f.dir])...)
		allowed = append(allowed, f.dir)
	}
	for _, path := range f.imports {
		if own, ok := strings.CutPrefix(path, modulePrefix); ok && !slices.Contains(allowed, own) {
			say("imports %s, which the table does not allow: %s", own, packages[row].why)
		}
		out = append(out, brokenGuard(f, path)...)
		if f.dir == "block" && strings.Contains(path, ".") && !strings.HasPrefix(path, modulePrefix) {
			say("imports %s: %s", path, packages[row].why)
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
			if within(path, "github.com/marcopolo/simnet") && !f.test && !strings.HasPrefix(f.dir, "testnet/") {
				return []string{f.path + ": imports simnet outside a test: a node does not know that its network is simulated"}
			}
			if path == "github.com/libp2p/go-libp2p" || path == "github.com/libp2p/go-libp2p/config" {
				return []string{f.path + ": imports " + path + ", which links every transport there is: internal/libp2phost opens hosts"}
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
func (f file) uses(pkg, name string) (found bool) {
	ast.Inspect(f.syntax, func(n ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			x, ok := sel.X.(*ast.Ident)
			found = found || ok && f.names[x.Name] == modulePrefix+pkg && sel.Sel.Name == name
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
