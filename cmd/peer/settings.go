package main

import (
	"fmt"
	"log/slog"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"grapevine/api"
	"grapevine/cmd/internal/cli"
	"grapevine/dissemination/fresh"
	"grapevine/internal/text/suggest"
	"grapevine/ledger"
	"grapevine/mempool"
	"grapevine/p2p/membership"
)

// settings are a peer's settings. If a number, size or duration is zero, the package that uses it applies its
// own default, which the help shows.
type settings struct {
	Listen              []string
	Advertise           []string
	Bootstrap           []string
	MDNS                bool
	API                 string
	APIPublic           bool
	APIOpenPrune        bool
	APIRestricted       bool
	APIHosts            []string
	APIAccess           api.Access
	Tags                []string
	App                 string
	Gateway             bool
	SnapshotInterval    time.Duration
	Alone               bool
	Catchup             bool
	Fresh               fresh.Config
	Neighbours          int
	GossipTxs           bool
	MaxMembers          int
	LogLevel            string
	LogBlocks           string
	LogGossip           bool
	LogFormat           string
	BlockTimeout        time.Duration
	RoundTimeout        time.Duration
	BlockMaxTxs         int
	BlockPreferredBytes int
	PoolMaxTxs          int
	PoolMaxBytes        int
	PoolMaxPerSender    int
	Keep                ledger.Keep
	Seed                uint64
	KeyAgent            string

	// Ignored has the removed settings that were given.
	Ignored []removedSetting
	// Ambiguous has warnings about values in the file or the environment. Package cli warns of those in flags.
	Ambiguous []string
	// Overridden has the keys whose flag or variable differs from the file, or else from the default.
	Overridden map[string]override
}

// defaultAPI is the default address of a node's API, for the node and for the commands that connect to it.
const defaultAPI = api.DefaultListen

// noAPI is the value of the setting api that turns the API off.
const noAPI = "off"

// autoScope is the value of the setting api_anonymous that leaves the choice to the node.
const autoScope = "auto"

func defaultSettings() *settings {
	return &settings{
		Listen:    []string{"/ip4/0.0.0.0/udp/9701/quic-v1", "/ip4/0.0.0.0/tcp/9701"},
		API:       defaultAPI,
		APIAccess: api.Access{Anonymous: autoScope},
		Catchup:   true,
		LogLevel:  "info",
		LogFormat: "text",
		LogBlocks: "auto",
	}
}

// setting is a row of the table that defines flags, environment variables, the keys of
// config.toml, their defaults and their help.
type setting struct {
	key   string // the key in config.toml
	value cli.Value
	help  string
}

func (s setting) flag() string { return strings.ReplaceAll(s.key, "_", "-") }
func (s setting) env() string  { return envPrefix + strings.ToUpper(s.key) }

const envPrefix = "GRAPEVINE_"

// table returns the table of settings. Its values are the fields of s. The defaults in WithDefault are only shown, so their
// bounds are 0.
func (s *settings) table() []setting {
	return []setting{
		{"listen", cli.List(&s.Listen), "multiaddrs on which this peer listens for other peers, QUIC and TCP"},
		{"advertise", cli.List(&s.Advertise), "multiaddrs at which other peers reach this peer, if they differ from those of listen, for example with port forwarding"},
		{"bootstrap", cli.List(&s.Bootstrap), "multiaddrs of peers to connect to first, each ending in /p2p/ and the peer ID"},
		{"mdns", cli.Bool(&s.MDNS), "find peers on the same link without bootstrap, by multicast DNS"},
		{"api", cli.Text(&s.API), "host:port of the HTTP API; \"off\" for none"},
		{"api_public", cli.Bool(&s.APIPublic), "allow an API address that other machines can reach; without tokens or client certificates, all of them can then read and submit"},
		{"api_hosts", cli.List(&s.APIHosts), "host names of this peer that API requests may use, besides localhost and addresses; requests with other names are refused, since web pages could forge them"},
		{"api_open_prune", cli.Bool(&s.APIOpenPrune), "let every client of a loopback API delete blocks, also through a proxy; otherwise only those that can read api.cookie in the home may"},
		{"api_restricted", cli.Bool(&s.APIRestricted), "require api.cookie for profiles, for sending events, for setting tags and for stepping down, too; set it if a proxy passes requests to a loopback API"},
		{"api_tls_cert", cli.Path(&s.APIAccess.CertFile), "PEM file with the API's certificate, which turns TLS on; relative paths of the API's files begin in the home"},
		{"api_tls_key", cli.Path(&s.APIAccess.KeyFile), "PEM file with the key of that certificate"},
		{"api_tokens", cli.Path(&s.APIAccess.TokenFile), "file with the hashes of the API's tokens; none: api.tokens in the home, once peer token create has made it"},
		{"api_anonymous", cli.Text(&s.APIAccess.Anonymous, autoScope, "none", "read", "submit"), "scope of API clients without credentials: none, read or submit; auto: none if the peer has tokens or api_client_ca"},
		{"api_client_ca", cli.Path(&s.APIAccess.ClientCAFile), "PEM file with the certificates of API clients, or of their issuers"},
		{"api_client_scopes", scopesValue{cli.List(&s.APIAccess.ClientScopes), &s.APIAccess.ClientScopes}, "scopes of client certificates by common name, such as billing=submit, ISSUER/billing=submit or *=read"},
		{"api_origins", cli.List(&s.APIAccess.Origins), "origins of other web pages that may use the API, such as https://app.example.com; * allows all, and requires api_anonymous"},
		{"key_agent", cli.Path(&s.KeyAgent), "socket of the ssh-agent that has this peer's private key, if identity.key is its public key; a relative path begins in the home"},
		{"tags", tagsValue{cli.List(&s.Tags), &s.Tags}, "key-value pairs that this peer publishes to all members, such as name=alice,role=gateway; the name appears beside the peer ID"},
		{"app", abciAddress{cli.Text(&s.App)}, "address of an ABCI application that executes the blocks, tcp://HOST:PORT or unix://PATH; empty for none"},
		{"gateway", cli.Bool(&s.Gateway), "serve the part of CometBFT's RPC that wallets and command lines use, at the API's address; needs app"},
		{snapshotIntervalKey, cli.Duration(&s.SnapshotInterval), "period of the application's snapshots, at least 1s; must be the same for all peers; 0s: none; a new home gets 6h"},
		{"alone", cli.Bool(&s.Alone), "orderer: the network has no other peer; without this setting the orderer signs blocks only after other peers have reported the chain's height"},
		{"mode", renamedValue{cli.Word(&s.Fresh.Mode, fresh.Modes()...), "preset", fresh.PushPull.String()}, "how new blocks spread: push-pull, push or pull"},
		{"catchup", cli.Bool(&s.Catchup), "fetch ranges of blocks when this peer is far behind"},
		{"fanout", cli.Count(&s.Fresh.Fanout, 0, fresh.MaxFanout), "number of neighbours to which a new block is pushed; 0: computed from the network's size"},
		{"pull_every", cli.Duration(&s.Fresh.PullEvery), "mean time between periodic pulls of new blocks; 0s means " + cli.FormatDuration(fresh.DefaultPullEvery)},
		{"fetch_timeout", cli.Duration(&s.Fresh.FetchTimeout), "initial time-out of a request for a block's transactions or shards, restarted by progress, at most " + cli.FormatDuration(fresh.MaxFetchTimeout) + "; 0s means " + cli.FormatDuration(fresh.DefaultFetchTimeout)},
		{"neighbours", cli.WithDefault(cli.Count(&s.Neighbours, 0, 1<<10), cli.Count(new(membership.DefaultActive), 0, 0)), "number of neighbours in a large network, at most 192; in a network of up to twice as many peers, all peers are neighbours; must be the same for all peers"},
		{"gossip_txs", cli.Bool(&s.GossipTxs), "send the transactions of this peer's clients to every pool at once; otherwise a large network routes them to the orderers, which takes about half the traffic"},
		{"max_members", cli.WithDefault(cli.Count(&s.MaxMembers, 0, 1<<20), cli.Count(new(membership.DefaultMaxMembers), 0, 0)), "maximum number of members of the network that this peer remembers"},
		{"log_level", cli.Text(&s.LogLevel, "debug", "info", "warn", "error"), "minimum severity of log lines: debug, info, warn or error"},
		{"log_format", cli.Text(&s.LogFormat, "text", "json"), "format of the log on standard error: text or json"},
		{"log_blocks", cli.Text(&s.LogBlocks, "auto", "all", "summary"), "lines about accepted blocks: all; summary, which is one line a second above ten blocks a second; or auto, which is summary in text and all in JSON"},
		{"log_gossip", cli.Bool(&s.LogGossip), "log each push of a block, each duplicate, and each pull with its digest and answer, at the level info; the level debug implies it"},
		{"block_timeout", cli.Duration(&s.BlockTimeout), "orderer: time from the arrival of a block's first transaction until the block is cut, unless it is full; 0s: as soon as the network is ready for a block"},
		{"round_timeout", cli.Duration(&s.RoundTimeout), "orderer with BFT: the shortest wait for a block before the leader is replaced, which grows while blocks take longer; should be the same for all orderers; 0s means 1s, or block_timeout plus 700ms if that is set"},
		{"block_max_txs", cli.Count(&s.BlockMaxTxs, 0, math.MaxInt32), "orderer: maximum number of transactions in a block; 0: blocks grow with the backlog, up to the network's limit"},
		{"block_preferred_bytes", cli.Size(&s.BlockPreferredBytes), "orderer: maximum size of a block's body, unless it has one transaction; 0: blocks grow with the backlog, up to the network's limit"},
		{"pool_max_txs", cli.WithDefault(cli.Count(&s.PoolMaxTxs, 0, math.MaxInt32), cli.Count(new(mempool.DefaultMaxTxs), 0, 0)), "maximum number of transactions in the pool; the default is lower with a memory limit below 1 GiB"},
		{"pool_max_bytes", cli.WithDefault(cli.Size(&s.PoolMaxBytes), cli.Size(new(mempool.DefaultMaxBytes))), "maximum size of all transactions in the pool; the default is lower with a memory limit below 1 GiB"},
		{"pool_max_per_sender", cli.WithDefault(cli.Count(&s.PoolMaxPerSender, 0, math.MaxInt32), cli.Count(new(mempool.DefaultMaxPerSender), 0, 0)), "maximum number of transactions in the pool from one sender; the default is lower with a memory limit below 1 GiB"},
		{"keep", cli.Word(&s.Keep), "how much of the chain this peer keeps: all, the disk space of the ledger (50GiB), days (30d) or a number of blocks (100000)"},
		{"seed", cli.Number(&s.Seed), "seed of this peer's random choices, to repeat a run; 0: a random seed"},
	}
}

// addFlags adds a flag for every setting, except for the given keys.
func (s *settings) addFlags(flags *pflag.FlagSet, except ...string) {
	for _, row := range s.table() {
		if slices.Contains(except, row.key) {
			continue
		}
		f := flags.VarPF(row.value, row.flag(), "", row.help)
		if row.value.Type() == "bool" {
			f.NoOptDefVal = "true" // the value of a flag without "=true"
		}
	}
	for _, row := range removedSettings {
		flags.String(row.flag(), "", "")
		if err := flags.MarkDeprecated(row.flag(), row.why); err != nil {
			panic(err)
		}
	}
}

// load reads the settings that were not given as flags: from the environment, or else from the file at path. The
// remaining settings keep their defaults. If path is empty, load reads no file.
func (s *settings) load(flags *pflag.FlagSet, path string) error {
	file, err := readConfig(path, s.table())
	if err != nil {
		return err
	}
	s.recordRemoved(file)
	for _, row := range s.table() {
		if f := flags.Lookup(row.flag()); f != nil && f.Changed {
			s.noteOverride(row, "--"+row.flag(), file)
			continue
		}
		if text, ok := os.LookupEnv(row.env()); ok {
			if err := row.value.Set(text); err != nil {
				return cli.Usage(fmt.Errorf("environment variable %s is %q: %w", row.env(), text, err))
			}
			s.noteAmbiguous(row, row.env(), text)
			s.noteOverride(row, row.env(), file)
			continue
		}
		if value, ok := file[row.key]; ok {
			if err := setFromTOML(row.value, value); err != nil {
				return cli.Usagef("%s: key %q is %v: %w", path, row.key, value, err)
			}
			s.noteAmbiguous(row, row.key, fmt.Sprint(value))
		}
	}
	return nil
}

// noteAmbiguous records the warnings about a setting's text, under the name by which it was given.
func (s *settings) noteAmbiguous(row setting, name, text string) {
	for _, warning := range cli.Ambiguities(row.flag(), row.value, text) {
		s.Ambiguous = append(s.Ambiguous, name+" "+warning)
	}
}

func (s *settings) warnOfAmbiguous(logger *slog.Logger) {
	for _, warning := range s.Ambiguous {
		logger.Warn("a setting is ambiguous", "advice", warning)
	}
}

// warnOfUnknownVariables logs the environment variables that have the prefix of settings but belong to no setting.
// They are no error: Kubernetes sets variables that begin with the name of a service.
func warnOfUnknownVariables(logger *slog.Logger, environ []string) {
	known := []string{"token", "token_file", "tls_ca", "tls_fingerprint", "tls_cert", "tls_key", "home", "key"} // the variables that are not settings
	for _, row := range defaultSettings().table() {
		known = append(known, row.key)
	}
	for _, row := range removedSettings {
		known = append(known, row.key)
	}
	for _, variable := range slices.Sorted(slices.Values(environ)) {
		name, _, _ := strings.Cut(variable, "=")
		key, hasPrefix := strings.CutPrefix(name, envPrefix)
		key = strings.ToLower(key)
		if !hasPrefix || slices.Contains(known, key) {
			continue
		}
		advice := "see peer help settings"
		if near, ok := suggest.Nearest(key, known); ok {
			advice = "did you mean " + setting{key: near}.env() + "?"
		}
		logger.Warn("an environment variable is no setting", "name", name, "advice", advice)
	}
}

// changed returns the settings that were given as flags.
func (s *settings) changed(flags *pflag.FlagSet) []setting {
	return slices.DeleteFunc(s.table(), func(row setting) bool { return !flags.Changed(row.flag()) })
}

// setFromTOML sets a setting to a value from config.toml.
func setFromTOML(v cli.Value, value any) error {
	text, err := v.FromTOML(value)
	if err != nil {
		return err
	}
	return v.Set(text)
}

// settingsHelp returns the help text with all settings.
func settingsHelp() string {
	var b strings.Builder
	b.WriteString("A setting is a flag of peer start, an environment variable, or a key of config.toml\nin the home directory. Flags override variables, and variables override config.toml.\nThe units of sizes are kB, MB, GB, TB, KiB, MiB, GiB and TiB, and those of durations\nare ms, s, m, h, d and w. In flags and variables the items of a list are separated by commas;\na flag for a list may also be repeated.\n")
	for _, row := range defaultSettings().table() {
		fmt.Fprintf(&b, "\n  %s (%s)\n      default %s\n      --%s  %s\n%s\n", row.key, row.value.Type(), row.value.ToTOML(), row.flag(), row.env(), cli.Wrap(row.help, "      "))
	}
	return b.String()
}
