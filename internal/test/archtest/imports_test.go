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
	{"internal/text/keytext", "internal/text/pemfile internal/text/textfile block", "the forms in which other programs write keys are parsed in one place"},
	{"internal/admin/change", "block", "it knows a socket and bytes to sign, and nothing of what they mean"},
	{"block/sig", "internal/text/keytext block durable internal/text/textfile", "signatures are of data, and know nothing of what it is for"},
	{"durable", "internal/files/diskwatch", "files that survive a power loss are made in one place, which knows nothing of what is in them"},
	{"genesis", "internal/text/pemfile internal/text/keytext block block/sig internal/text/textfile", "a network's definition is data: what holds when it begins"},
	{"chain", "block block/sig coding genesis", "a core: what holds at each height, and which block is valid, for everybody who asks; no disk, no network, no clock"},

	{"app", "block", "an application knows blocks, and nothing of the node that feeds it"},
	{"internal/app/results", "app block durable internal/files/diskwatch", "it keeps what an application has returned, and calls none"},
	{"internal/app/execution", "app block durable internal/app/results ledger", "an application is fed from the ledger: no pool, no network, so that it can hold up neither"},
	{"internal/app/divergence", "", "a core: heights and hashes; no application, no network"},
	{"internal/test/testapp", "app block", "only tests: an application that knows whether it has had each block once"},
	{"internal/home/appgenesis", "internal/text/textfile genesis internal/text/errkind internal/files/homefile", "whoever makes a home and whoever calls InitChain read the same file alike"},
	{"internal/app/abci", "internal/home/appgenesis app block durable internal/files/diskwatch internal/app/results", "both ends of the socket know the interface and the limits of results, and nothing else of the node"},
	{"internal/api/gateway", "app block block/sig durable genesis internal/app/abci internal/app/execution internal/files/homefile internal/text/refusal internal/api/cause internal/app/results ledger mempool", "an adapter at the edge: it reads ledger and results, submits as a client does, and leaves access and limits to the API"},
	{"internal/test/abcisoak", "", "only a test: it knows peers and applications as processes"},
	{"app/appserver", "app internal/app/abci", "an application's own process links neither ledger nor network"},
	{"examples/kvstore", "app app/appserver block", "an example imports what a user's module can"},

	{"archive", "block chain durable genesis internal/text/errkind internal/files/homefile internal/home/outdir ledger", "blocks go between files and a ledger, without a network"},
	{"proof", "block block/sig chain", "a core: a proof is verified years later, with the genesis alone"},

	{"p2p/wire", "block p2p/wire/wirepb", "what peers say to each other must be usable by cores and decoders, without a network"},
	{"p2p/wire/wirepb", "", "generated"},
	{"p2p/membership", "block p2p/membership/memberpb p2p/wire", "a core: it knows peers by key, and no network"},
	{"p2p/membership/memberpb", "", "generated"},
	{"p2p", "internal/files/homefile block block/sig chain dissemination/deadline durable genesis internal/hooks/intercept internal/p2p/libp2phost internal/text/logline p2p/membership p2p/wire", "the network carries bytes between peers, and does not know what they mean"},

	{"dissemination/message", "block coding dissemination/arrival dissemination/message/messagepb p2p/wire", "the cores' messages as bytes; decoders stay in a small package, which is quick to fuzz"},
	{"dissemination/message/messagepb", "", "generated"},
	{"dissemination/arrival", "block p2p/wire", "how a block came is said in one vocabulary, whoever says it"},
	{"dissemination/effect", "block dissemination/arrival dissemination/message p2p/wire", "what cores want is data, so that every driver must know all of it"},
	{"dissemination/deadline", "", "cores reckon deadlines and time-outs alike, and it knows nothing of what is due"},
	{"dissemination/fresh", "internal/ordering/cutting dissemination/txs block p2p/wire dissemination/message dissemination/deadline dissemination/effect dissemination/arrival", "a core: IDs, places and sizes, no payloads, no network"},
	{"dissemination/catchup", "p2p/wire dissemination/message dissemination/deadline dissemination/effect", "a core: heights and peers, no blocks, no network"},
	{"dissemination/spread", "block coding p2p/wire dissemination/message dissemination/deadline dissemination/effect", "a core: numbers of leaves, no bytes, no network"},
	{"dissemination/observe", "block p2p/wire dissemination/message dissemination/deadline dissemination/effect dissemination/arrival", "a core: what blocks' arrivals are told to whom, no clock, no network"},
	{"dissemination/protocol", "internal/ordering/cutting block p2p/wire dissemination/message dissemination/deadline dissemination/effect dissemination/arrival dissemination/fresh dissemination/spread dissemination/catchup dissemination/observe", "a peer's behaviour, once: no driver decides"},
	{"dissemination/txs", "block p2p/wire dissemination/deadline", "a core: hashes, no transactions, no network"},
	{"internal/dissemination/txroute", "block p2p/wire dissemination/message dissemination/deadline dissemination/txs", "a core: which way transactions take, no signatures, no pool, no network"},
	{"internal/dissemination/finality", "block chain p2p/wire dissemination/deadline dissemination/message", "a core: verified seals and headers, no signatures to check, no ledger, no network"},
	{"dissemination", "internal/ordering/cutting internal/dissemination/txroute genesis internal/hooks/intercept internal/text/refusal internal/dissemination/finality dissemination/deadline block block/sig chain coding ledger mempool p2p p2p/wire dissemination/arrival dissemination/effect dissemination/message dissemination/fresh dissemination/catchup dissemination/protocol dissemination/txs",
		"the driver joins the cores to network, pool and ledger"},

	{"ledger", "internal/files/diskwatch ledger/internal/badgerfiles internal/files/dirglob block chain durable genesis internal/text/amount", "it keeps the bytes of what the chain takes: it knows no rules, no peers and no pool"},
	{"mempool", "internal/files/diskwatch internal/files/homefile block block/sig durable", "the pool learns of the chain through a function, so that it can be used without one"},
	{"ledger/internal/badgerfiles", "internal/files/dirglob", "Badger's private formats are read in one place, which knows nothing of blocks"},
	{"internal/ordering/cutting", "block", "a core: counts, heights and times; no pool, no network"},
	{"ordering", "internal/ordering/cutting block block/sig chain dissemination/deadline durable genesis mempool internal/ordering/bft ordering/internal/logfile ordering/internal/valid ordering/raft ordering/wal", "an orderer takes from the pool and hands to a function: how blocks travel is not its business"},
	{"ordering/raft", "block", "a core: headers, signatures and times; no bodies, no network, no disk"},
	{"internal/ordering/bft", "block", "a core: votes, IDs and times; no bodies, no network, no disk"},
	{"ordering/internal/logfile", "internal/files/diskwatch block durable", "what an orderer must not forget is on the disk before the core goes on: it knows files, and no protocol"},
	{"ordering/internal/valid", "block", "only a complete check makes a block for which an orderer may vote"},
	{"ordering/wal", "block durable ordering/internal/logfile ordering/raft", "Raft's state as records"},
	{"web", "", "the page knows the node by its API alone, as any client does"},
	{"api", "app internal/app/execution internal/api/gateway internal/api/cause internal/client/apicall internal/api/access internal/client/apiconn internal/text/refusal internal/files/homefile durable api/apipb api/apipb/apipbconnect api/codec block chain dissemination/arrival genesis ledger mempool proof web", "the face reads ledger and pool, and gets the rest as functions, so that it can be tested without a node"},
	{"internal/client/apicall", "api/apipb api/apipb/apipbconnect api/codec block internal/client/apiconn internal/text/refusal", "every client calls a node in one way, and links nothing of it"},
	{"internal/client/failover", "api/apipb block internal/client/apicall internal/client/apiconn internal/text/errkind internal/text/refusal", "programs and commands retry and change peers in one way"},
	{"client", "api/apipb app block block/sig internal/client/apicall internal/client/apiconn internal/client/failover internal/text/refusal", "an application's client links neither the store nor the network"},
	{"client/proofs", "block chain client genesis internal/client/failover internal/client/proven proof", "only who needs proofs links the chain's rules"},
	{"internal/test/clientsuite", "", "only tests: they know clients as programs do, and peers as whole nodes"},
	{"internal/client/proven", "api/apipb chain internal/client/apicall internal/text/errkind internal/client/failover proof", "programs and commands distrust a peer's proof in one way"},
	{"internal/client/apiconn", "internal/text/pemfile internal/files/homefile", "every client connects in one way, and links nothing of a node"},
	{"internal/api/access", "internal/text/pemfile internal/text/textfile durable internal/client/apiconn internal/text/errkind internal/files/homefile internal/home/outdir", "it knows tokens and certificates, and no route"},
	{"api/codec", "api/apipb", "what strangers send is decoded in a small package, which is quick to fuzz"},
	{"api/apipb", "", "generated"},
	{"api/apipb/apipbconnect", "api/apipb", "generated"},
	{"node", "internal/api/gateway internal/ordering/cutting internal/ordering/bft internal/api/access internal/app/divergence internal/app/execution internal/text/refusal internal/app/results app internal/home/witness internal/dissemination/finality internal/home/founders internal/files/diskwatch archive internal/files/homefile api api/apipb block block/sig chain dissemination dissemination/arrival dissemination/fresh dissemination/message dissemination/protocol durable genesis internal/hooks/ledgerhook internal/text/logline ledger mempool ordering p2p p2p/membership p2p/wire",
		"the composition root imports every part, and no part imports it"},
	{"home", "internal/home/appgenesis api archive block block/sig chain durable genesis internal/text/errkind internal/files/homefile internal/text/keytext internal/admin/newhome internal/home/outdir internal/admin/served internal/text/suggest internal/text/textfile ledger mempool node ordering", "a home is the files of a node, for commands and programs alike"},

	{"internal/home/founders", "durable genesis internal/files/homefile internal/home/outdir", "a deployment writes the list and a node reads it, and it knows neither"},
	{"internal/admin/change", "internal/text/pemfile internal/text/keytext internal/admin/change api api/apipb block block/sig chain durable genesis internal/text/errkind internal/client/apicall internal/client/failover internal/text/textfile", "administrators know a network by a node's API, and know no flags' values and no terminal"},
	{"internal/admin/recovery", "block/sig api api/apipb block chain durable genesis internal/client/apiconn internal/ordering/bft internal/admin/change internal/text/errkind internal/text/textfile", "which chain survives is decided in one place, over an interface behind which tests put members that lie"},
	{"internal/text/logline", "", "who writes a line and who reads it share its words, and nothing else"},
	{"internal/hooks/ledgerhook", "ledger", "a test reaches a node's ledger without a place in any exported configuration"},
	{"internal/files/dirglob", "", "a path is never a pattern, whoever looks for files"},
	{"internal/files/homefile", "", "the files of a home are named once, so that backups know all of them"},
	{"internal/home/witness", "block durable genesis internal/files/homefile internal/home/outdir", "who generates a key writes it and a node deletes it, and it knows neither"},
	{"internal/admin/newhome", "internal/home/witness block/sig chain durable genesis internal/text/errkind internal/files/homefile internal/home/outdir internal/text/suggest ledger node ordering", "commands and programs create the same home"},
	{"cmd/peer/internal/verification", "archive block genesis home internal/text/errkind internal/files/homefile ledger node", "whatever is verified, the result has one form"},
	{"internal/admin/served", "api api/apipb archive block chain internal/text/errkind", "it knows a node by its API alone"},
	{"internal/home/outdir", "durable internal/text/errkind internal/files/homefile", "it knows files and their owners, and nothing of what is in them"},
	{"internal/text/errkind", "", "a package says what kind of failure it was, and the command line chooses the exit code"},
	{"internal/text/suggest", "", "a suggested command can be pasted, whoever suggests it"},
	{"internal/api/cause", "block chain internal/text/refusal mempool", "a node knows the causes, and clients link only the codes"},
	{"internal/text/refusal", "", "who refuses a transaction and who reports it share one list of codes"},
	{"cmd/peer/internal/submit", "block durable internal/text/textfile testnet/traffic", "it knows the files of a submission, and nothing of flags or exit codes"},
	{"cmd/peer/internal/blocklog", "dissemination/arrival internal/text/logline", "it knows blocks by their log lines"},
	{"cmd/peer/internal/logwatch", "dissemination/arrival cmd/peer/internal/blocklog testnet/local testnet/report", "it knows peers by their logs, and gets the terminal as a writer"},
	{"internal/files/diskwatch", "", "whoever writes and whoever watches the disk share paths, and nothing else"},
	{"cmd/peer/internal/systemd", "node", "a program reports to its service manager what the node says of itself"},
	{"internal/text/amount", "", "the same text means the same size wherever it is given"},
	{"internal/p2p/libp2phost", "", "hosts are opened in one place, whoever speaks by them"},
	{"internal/hooks/intercept", "block p2p/wire", "a test's hooks reach the node without a place in any exported configuration"},
	{"internal/text/suggest", "", "errors that say what was probably meant, for whatever has names"},
	{"internal/test/transcript", "internal/files/dirglob", "what cores do is written down in one form, whatever they do"},
	{"internal/text/pemfile", "internal/text/textfile", "certificates and keys are read in one place, for servers and clients alike"},
	{"internal/text/textfile", "", "files that people save are read in one place, which knows nothing of what is in them"},

	{"internal/test/generators/malicious", "", "only tests: the member knows the formats of messages, and nothing of what honest peers do with them"},
	{"internal/test/generators/explore", "", "it runs and shrinks generated cases, and knows nothing of what they test"},
	{"internal/test/generators/life", "", "only tests: operators and clients know nodes, and their ledgers"},

	{"internal/lab/history", "block", "a history is what clients saw, and knows nothing of the network that it judges"},
	{"internal/lab/leaderfaults", "api api/apipb block block/sig durable genesis home internal/lab/history internal/hooks/intercept node testnet/ledgers testnet/local testnet/report testnet/traffic",
		"faults reach real peers from outside, and the censor is an embedded node"},

	{"testnet/scenario", "block dissemination/fresh dissemination/protocol internal/text/amount internal/text/suggest internal/text/textfile testnet/scenarios", "what is to happen is said before there is a network, and for every world alike"},
	{"testnet/scenarios", "", "files, and the one line that embeds them"},
	{"testnet/report", "block dissemination/arrival internal/text/logline", "a report is made of facts, wherever the network ran"},
	{"testnet/outcome", "block dissemination/arrival p2p/wire testnet/report testnet/scenario", "what happened is data, whatever world it happened in"},
	{"testnet/schedule", "block testnet/outcome testnet/scenario testnet/traffic", "what is due when is the plan's, whatever network it is played on"},
	{"testnet/plot", "block dissemination/arrival testnet/outcome web", "a picture is of what happened, and knows no world"},
	{"testnet/ledgers", "api api/apipb block testnet/traffic", "a check of peers believes what they answer, and nothing else"},
	{"testnet/traffic", "internal/client/apicall internal/client/failover internal/text/refusal api api/apipb block block/sig internal/text/textfile", "traffic comes from outside, as a user's would"},
	{"testnet/baseline/fabric", "block dissemination/arrival p2p/wire", "a core: Fabric's gossip with IDs and sizes, no bodies, no network, and nothing of our own cores but the names of the ways"},
	{"testnet/experiments", "testnet/scenario", "an experiment knows peers by their numbers, and nothing of what real ones do"},
	{"testnet/baseline", "block dissemination/arrival internal/p2p/libp2phost p2p/wire testnet/baseline/fabric", "what we are measured against has nothing of ours but the seam for its sockets, frames, and the names of the ways"},
	{"testnet/packets", "block block/sig dissemination/arrival genesis ledger node p2p/membership p2p/wire testnet/baseline testnet/baseline/fabric testnet/outcome testnet/scenario testnet/schedule testnet/traffic",
		"whole nodes on simulated links: it knows their doors, and nothing of what is behind"},
	{"testnet/local", "internal/app/abci internal/home/appgenesis internal/api/access internal/files/homefile internal/home/witness internal/files/dirglob internal/text/suggest api block block/sig durable genesis p2p/membership testnet/report",
		"a network of processes is looked after by hand as well as by a scenario, and knows of none"},
	{"testnet/processes", "api api/apipb block block/sig genesis internal/text/logline testnet/ledgers testnet/local testnet/outcome testnet/report testnet/scenario testnet/schedule testnet/traffic",
		"processes are real peers: what is known of them comes through their API and from their logs"},
	{"testnet/adversary", "api api/apipb block block/sig chain dissemination/arrival dissemination/message genesis internal/lab/leaderfaults internal/p2p/libp2phost p2p p2p/membership p2p/wire testnet/ledgers testnet/local testnet/traffic",
		"a liar is a host that says what it likes: it knows the messages, and nothing of what honest peers do with them"},
	{"internal/test/testkit", "", "every package's tests may use it"},
	{"internal/test/testkit", "", "every package's tests may use it"},
	{"internal/lab/median", "", "arithmetic"},
	{"cmd/lab/internal/latency", "api block block/sig internal/lab/median testnet/local testnet/report testnet/traffic",
		"it times processes through their APIs, as a client does"},
	{"internal/lab/cometbft", "", "another system is fetched when it is measured, and is no dependency"},
	{"testnet/throughput", "genesis internal/app/abci internal/lab/cometbft internal/text/suggest api api/apipb block internal/lab/median testnet/ledgers testnet/local testnet/report testnet/traffic",
		"both networks are processes that get their load from outside, and what is known of them comes through their APIs"},
	{"testnet/events", "block chain genesis internal/ordering/bft internal/ordering/cutting internal/dissemination/txroute internal/dissemination/finality coding dissemination/arrival dissemination/catchup dissemination/deadline dissemination/effect dissemination/fresh dissemination/message dissemination/protocol dissemination/txs ordering ordering/raft p2p/membership p2p/wire testnet/baseline/fabric testnet/outcome testnet/scenario",
		"simulated peers are the cores and what stands between them: no network, no disk, no clock"},
	{"cmd/internal/cli", "api internal/text/amount internal/text/errkind internal/text/suggest", "what the programs have in common is the command line, not what they do"},
	{"cmd/internal/rstable", "coding", linknameWhy},
	{"cmd/internal/cli/clitest", "internal/test/testkit internal/files/dirglob", "a program is tested from outside"},
	{"cmd/internal/manualtest", "cmd/internal/cli/clitest testnet/local", "only tests: the manual is tried from outside, as its readers do"},
	{"cmd/peer", "internal/text/pemfile internal/home/appgenesis internal/app/abci internal/client/apicall internal/client/failover internal/client/proven internal/api/access internal/client/apiconn internal/text/keytext internal/ordering/cutting cmd/peer/internal/blocklog internal/home/founders cmd/internal/rstable cmd/peer/internal/systemd cmd/peer/internal/verification internal/admin/served internal/admin/change internal/admin/recovery cmd/peer/internal/logwatch internal/text/refusal cmd/peer/internal/submit home internal/files/homefile internal/admin/newhome internal/home/outdir internal/files/dirglob api api/apipb api/codec archive block block/sig chain cmd/internal/cli dissemination/arrival dissemination/fresh dissemination/protocol durable genesis internal/text/suggest internal/text/textfile ledger mempool node ordering p2p/membership proof testnet/ledgers testnet/local testnet/report testnet/traffic web",
		"the command line is at the top: nothing imports it"},
	{"cmd/lab", "cmd/internal/cli cmd/lab/bench cmd/lab/internal/latency testnet/adversary testnet/events testnet/experiments testnet/local testnet/outcome testnet/packets testnet/plot testnet/processes testnet/report testnet/scenario testnet/throughput",
		"the laboratory knows networks of peers, and starts the peers' program as anybody would"},
	{"cmd/lab/bench", "cmd/internal/cli durable testnet/outcome testnet/report", "it starts the program as anybody would, and reads its rows"},

	{"web/browser", "", "the page is looked at from outside, as people do"},
	{"deploy", "", "containers, clusters and playbooks are tested from outside, as operators use them"},
	{"scripts/genproto", "", "a tool: it may not depend on what it generates"},
	{"internal/test/archtest", "", "only tests: they read the module as text"},
	{"internal/test/spectest", "archive coding dissemination/message dissemination/message/messagepb internal/ordering/bft internal/hooks/intercept mempool node p2p p2p/membership p2p/membership/memberpb p2p/wire p2p/wire/wirepb",
		"only tests: they hold the specification against the code"},
	{".", "", "only the comment that says where to start"},
}

// testImports is what tests import beyond the table, by directory; those of every
// directory may use the data.
var testImports = map[string]string{
	"internal/app/abci":             "internal/app/execution ledger",
	"internal/app/execution":        "internal/files/diskwatch internal/test/testapp",
	"internal/test/generators/life": "app internal/test/testapp internal/home/witness internal/admin/recovery internal/test/generators/explore internal/hooks/ledgerhook internal/text/logline ledger mempool node ordering p2p/wire",

	"":                          "block block/sig chain genesis internal/files/dirglob internal/test/testkit internal/test/testkit",
	"api":                       "api/apipb api/apipb/apipbconnect",
	"client":                    "api/apipb durable api client/proofs internal/api/access ledger mempool",
	"dissemination":             "internal/api/cause",
	"node":                      "internal/ordering/bft internal/api/cause internal/test/testapp api internal/hooks/intercept internal/admin/recovery p2p p2p/wire",
	"p2p/membership":            "internal/test/transcript",
	"dissemination/protocol":    "coding internal/test/transcript",
	"dissemination/fresh":       "coding",
	"ledger":                    "internal/text/logline",
	"ordering/wal":              "block/sig",
	"cmd/peer":                  "internal/test/testapp app client internal/home/witness api/apipb/apipbconnect cmd/internal/cli/clitest",
	"cmd/lab":                   "block cmd/internal/cli/clitest dissemination/arrival",
	"cmd/lab/bench":             "testnet/scenario",
	"testnet/ledgers":           "ledger mempool",
	"testnet/local":             "api/apipb",
	"testnet/scenario":          "testnet/events testnet/outcome",
	"testnet/report":            "p2p/wire",
	"testnet/packets":           "testnet/events coding dissemination/message internal/hooks/intercept",
	"internal/api/gateway":      "api internal/test/testapp node",
	"internal/test/clientsuite": "api api/apipb api/codec app client internal/api/access internal/client/failover node",
	"internal/client/failover":  "api api/apipb/apipbconnect",
	"testnet/traffic":           "ledger mempool",
	"examples/kvstore":          "internal/lab/history internal/hooks/ledgerhook internal/home/witness ledger node ordering",
	"internal/test/abcisoak":    "api client internal/lab/cometbft internal/files/homefile internal/text/suggest testnet/local",
	"deploy":                    "api api/apipb testnet/ledgers",
	"web/browser":               "api testnet/local web",

	"internal/test/generators/malicious": "coding dissemination/effect dissemination/message dissemination/message/messagepb dissemination/observe internal/test/generators/explore internal/hooks/intercept " +
		"ledger mempool node ordering p2p p2p/membership p2p/membership/memberpb p2p/wire p2p/wire/wirepb",
}

// guards say who may import a module, or a part of one.
var guards = []struct {
	module string
	may    string
	why    string
}{
	{"github.com/dgraph-io", "ledger ledger/internal/badgerfiles", "one package knows the store, so that it can be replaced and its traps are in one place"},
	{"github.com/libp2p/go-libp2p/core/peer", "genesis internal/p2p/libp2phost p2p testnet/packets testnet/baseline testnet/adversary", "peer IDs are text everywhere else"},
	{"go.etcd.io/raft", "ordering/raft", "one package knows the library, and its traps"},
	{"github.com/klauspost/reedsolomon", "coding", "what peers agree on is computed in one place, and held by vectors there"},
	{"github.com/libp2p", "internal/p2p/libp2phost p2p testnet/packets testnet/baseline testnet/adversary", "one package knows the network: cores and drivers run over any"},
	{"github.com/multiformats", "internal/p2p/libp2phost p2p testnet/packets testnet/baseline", "addresses are text everywhere else"},
	{"github.com/quic-go", "internal/p2p/libp2phost p2p", "transports are libp2p's business"},
	{"github.com/marcopolo/simnet", "examples/kvstore internal/test/generators/malicious internal/test/generators/life p2p node dissemination testnet/packets testnet/baseline", "simulated links are for tests and testnets; a check below keeps it out of the node itself"},
	{"connectrpc.com/connect", "internal/client/apicall internal/test/clientsuite internal/client/failover internal/admin/change internal/admin/recovery api api/apipb/apipbconnect cmd/internal/cli cmd/peer cmd/lab/internal/latency", "RPC is the API's business, and the exit codes'"},
	{"connectrpc.com/grpcreflect", "api", "RPC is the API's business"},
	{"github.com/prometheus", "api internal/test/generators/malicious node p2p dissemination testnet/packets", "metrics are read from Stats by drivers, and by whoever runs nodes; cores and stores have no registry"},
	{"github.com/spf13", "cmd/internal/cli cmd/internal/cli/clitest cmd/lab cmd/peer", "flags exist in the command line alone"},
	{"github.com/coreos/go-systemd", "cmd/peer/internal/systemd", "a program has a service manager; a node that is embedded has its program's"},
	{"github.com/BurntSushi", "cmd/peer testnet/scenario", "config files exist in the command line alone; a scenario is a file too"},
	{"github.com/anishathalye/porcupine", "internal/lab/history", "the checker belongs to the laboratory"},
	{"gonum.org", "testnet/plot", "one package draws"},
	{"github.com/go-echarts", "testnet/plot", "one package draws"},
	{"golang.org/x/crypto/ssh", "internal/text/keytext internal/admin/change internal/admin/recovery cmd/peer", "Grapevine reads OpenSSH's keys and uses its agent, and speaks no SSH"},
	{"golang.org/x/term", "cmd/internal/cli", "terminals exist in the command line alone"},
	{"github.com/stretchr", "", "tests compare with if, and say what they got and wanted"},
}

// cores are the sans-IO parts: directories, or single files. (coding/work.go lends memory, of which
// nothing is left in the result.)
var cores = []string{
	"block", "chain", "proof", "coding/code.go", "coding/cap.go", "coding/geometry.go", "coding/tree.go", "p2p/wire", "p2p/membership", "dissemination/message", "dissemination/arrival", "dissemination/effect",
	"dissemination/deadline", "dissemination/fresh", "dissemination/spread", "dissemination/catchup", "dissemination/observe", "dissemination/protocol", "dissemination/txs", "p2p/pairing.go", "p2p/score.go", "ordering/cutter.go", "ordering/quorum.go", "ordering/raft",
	"internal/ordering/cutting/cutting.go", "internal/ordering/cutting/idle.go", "internal/ordering/cutting/interval.go", "internal/ordering/cutting/load.go", "internal/ordering/cutting/budget.go", "internal/ordering/cutting/backlog.go", "internal/dissemination/finality", "internal/dissemination/txroute", "internal/app/divergence", "testnet/baseline/fabric",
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
const genesisUsers = "client/proofs genesis chain node home internal/home/appgenesis internal/admin/newhome cmd/peer/internal/verification cmd/peer" + // what holds when a network begins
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
