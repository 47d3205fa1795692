// Package genesis reads and writes the genesis file, which defines a network: its chain ID, its
// orderers, its administrators, the admitted peers, the writers, and the limits of transactions and blocks. The SHA-256 of the file
// identifies the network. So two peers whose files differ in a single space are in different
// networks.
//
// The package is for programs that create or join a network. The file is JSON with strict rules, which docs/spec/formats.md
// specifies.
package genesis

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"

	"grapevine/block"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/textfile"
)

// Genesis is the definition of a network.
type Genesis struct {
	// Version is the version of the file format. It is the lowest one that has all rules of the network: 4 or 5 with
	// rules for an application, 3 with writers, 2 with administrators, and otherwise 1.
	Version int `json:"version"`
	// ChainID is the name of the network, for display.
	ChainID string `json:"chain_id"`
	// Ordering names the orderers.
	Ordering Ordering `json:"ordering"`
	// Administrators may change the rules of the network after its start. Without them the rules never change.
	Administrators Administrators `json:"administrators,omitzero"`
	// Admission defines which peers may connect.
	Admission Admission `json:"admission"`
	// Writers are the only keys that may send payload transactions, written like peer IDs. Without them every key may.
	Writers []string `json:"writers,omitempty"`
	// Coding is the erasure code for large bodies, to which headers commit: 1 is Reed–Solomon.
	// The default is 0, which means none: large blocks then spread several times more slowly. No change of the rules can add it.
	Coding int `json:"coding,omitempty"`
	// Limits has the limits of transactions and blocks. A missing key means the default.
	Limits Limits `json:"limits"`
	// AppGenesis is the SHA-256 of the genesis file of an ABCI application, in hexadecimal. Such a network makes block 1 without waiting
	// for a transaction.
	AppGenesis string `json:"app_genesis,omitempty"`
	// Skipping is empty, SkipByPrefix or SkipNothing.
	Skipping string `json:"skipping,omitempty"`
	// IdleIntervalMs is the interval of blocks while there are no transactions, in milliseconds. Zero means that there are no such blocks.
	IdleIntervalMs uint64 `json:"idle_interval_ms,omitempty"`
	// MaxBlockGas limits the gas of a block: see chain.Rules.MaxBlockGas.
	MaxBlockGas uint64 `json:"max_block_gas,omitempty"`
	// MinBlockIntervalMs is the least time between two blocks, in milliseconds: see chain.Rules.MinBlockInterval.
	MinBlockIntervalMs uint64 `json:"min_block_interval_ms,omitempty"`

	raw         []byte
	id          block.ID
	equivalents *equivalents
}

// Ordering defines the ordering service.
type Ordering struct {
	// Type is the type of the ordering service: "solo" for one orderer, and "bft" or "raft" for several. These two need administrators.
	Type string `json:"type"`
	// Orderer is the peer ID of the only orderer.
	Orderer string `json:"orderer,omitempty"`
	// Orderers are the peer IDs of several orderers, and Threshold is how many of them must sign a block. Zero means
	// block.DefaultThreshold with "raft". With "bft" it is always block.Quorum.
	Orderers  PeerList `json:"orderers,omitempty"`
	Threshold int      `json:"threshold,omitempty"`
}

// The values of Ordering.Type.
const (
	solo = "solo"
	raft = "raft"
	bft  = "bft"
)

// IsBFT reports whether the orderers agree by BFT.
func (o Ordering) IsBFT() bool { return o.Type == bft }

// PeerIDs returns the peer IDs of all orderers.
func (o Ordering) PeerIDs() []string {
	if o.Type == raft || o.Type == bft {
		return o.Orderers.PeerIDs()
	}
	return []string{o.Orderer}
}

// Signatures returns how many orderers must sign a block.
func (o Ordering) Signatures() int {
	if o.IsBFT() {
		return block.Quorum(len(o.PeerIDs()))
	}
	return cmp.Or(o.Threshold, block.DefaultThreshold(len(o.PeerIDs())))
}

// Administrators names the keys that sign changes of the rules.
type Administrators struct {
	// Keys are the administrators' public keys, written like peer IDs.
	Keys []string `json:"keys"`
	// Threshold is how many administrators must sign a change: more than half of them.
	Threshold int `json:"threshold"`
}

// Admission defines which peers may connect. With type "open" all peers may connect, and with type "list" only the listed ones.
type Admission struct {
	Type  string   `json:"type"`
	Peers []string `json:"peers,omitempty"`
}

// Limits has the limits in the file. block.Limits describes them. Zero means the default.
type Limits struct {
	MaxTxBytes   int    `json:"max_tx_bytes,omitempty"`
	MaxBodyBytes int    `json:"max_body_bytes,omitempty"`
	MaxBlockTxs  int    `json:"max_block_txs,omitempty"`
	MaxLifetime  uint64 `json:"max_lifetime,omitempty"`
}

// The default limits.
const (
	DefaultMaxTxBytes   = 64 << 10
	DefaultMaxBodyBytes = 4 << 20
	DefaultMaxBlockTxs  = 10_000
	DefaultMaxLifetime  = 10_000
)

// NewMaxLifetime is the max_lifetime that commands write into the genesis of a new network. It allows fifty blocks a second under a
// steady load. A genesis without the key has DefaultMaxLifetime, which allows four.
const NewMaxLifetime = 100_000

// The maximum limits that a genesis may set. The software is designed and tested up to these values.
// They ensure that sizes fit into 32 bits, and that the memory use is acceptable.
const (
	maxTxBytes   = 1 << 20
	maxBodyBytes = 32 << 20
	maxBlockTxs  = 100_000
	maxLifetime  = 10_000_000
	minLifetime  = 10

	// maxLifetimeV2 is the maximum in networks whose rules can change. Every peer needs the IDs of the transactions in so
	// many blocks.
	maxLifetimeV2 = 100_000
)

// MaxLimits returns the maximum limits that a genesis may set.
func MaxLimits() block.Limits {
	return block.Limits{MaxTxBytes: maxTxBytes, MaxBodyBytes: maxBodyBytes, MaxBlockTxs: maxBlockTxs, MaxLifetime: maxLifetime}
}

// ReedSolomon is the value of Genesis.Coding for Reed–Solomon, which new networks use.
const (
	ReedSolomon = 1
	maxCoding   = ReedSolomon
)

// MaxWriters is the maximum number of writers. One change can replace all of them.
const MaxWriters = 10_000

// MaxFileSize is the maximum size of a genesis file. A list of 10,000 admitted peers or writers takes about 600 KiB.
const MaxFileSize = 1 << 20

// newestVersion is the highest value of Genesis.Version.
const newestVersion = 5

var chainID = regexp.MustCompile(`^[a-z0-9][a-z0-9._-]{0,62}$`)

// Load reads and checks a genesis file.
func Load(path string) (*Genesis, error) {
	raw, err := textfile.Read(path, MaxFileSize)
	if errors.Is(err, textfile.ErrTooLarge) {
		return nil, fmt.Errorf("reading genesis: %w; an application's genesis belongs in --app-genesis", err)
	}
	if err != nil {
		return nil, fmt.Errorf("reading genesis: %w", err)
	}
	g, err := Parse(raw)
	if errors.Is(err, errkind.ErrNewer) || errors.Is(err, errOfApplication) {
		return nil, fmt.Errorf("genesis %s: %w", path, err)
	}
	if err != nil {
		return nil, fmt.Errorf("genesis %s: %w: correct it if the network is new; else put a good copy back, every peer has the same", path, err)
	}
	return g, nil
}

// Parse reads and checks the bytes of a genesis file.
func Parse(raw []byte) (*Genesis, error) {
	if len(raw) > MaxFileSize {
		return nil, fmt.Errorf("%d bytes, want at most %d", len(raw), MaxFileSize)
	}
	if err := textfile.Check(raw); err != nil {
		return nil, err
	}
	if err := errkind.CheckJSONVersion(raw, newestVersion); err != nil {
		return nil, err
	}
	if err := checkKeys(raw); err != nil {
		if isOfApplication(raw) {
			return nil, errOfApplication
		}
		return nil, explainJSONError(raw, err)
	}
	g := &Genesis{raw: slices.Clone(raw), id: sha256.Sum256(raw), equivalents: new(equivalents)}
	if err := json.Unmarshal(raw, g); err != nil {
		return nil, explainJSONError(raw, err)
	}
	if err := g.validate(); err != nil {
		return nil, err
	}
	return g, nil
}

// New checks the definition of a new network, and encodes it as a genesis file. It sets Version, and no other field, so that a
// definition gives the same network ID in every release.
//
// A new network should therefore set what the command "peer init" sets: Coding to ReedSolomon, Administrators, and Limits.MaxLifetime
// to NewMaxLifetime.
func New(g Genesis) (*Genesis, error) {
	g.Version = 1
	if len(g.Administrators.Keys) > 0 {
		g.Version = 2
	}
	if len(g.Writers) > 0 {
		g.Version = 3
	}
	g.Version = max(g.Version, g.applicationVersion())
	raw, err := json.MarshalIndent(g, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("writing genesis: %w", err)
	}
	if len(g.Writers) > MaxWriters { // no later change could add them either
		return nil, fmt.Errorf("writers names %d: want 1 to %d", len(g.Writers), MaxWriters)
	}
	if len(raw) >= MaxFileSize {
		return nil, fmt.Errorf("its %d peers and %d writers take %d bytes, want at most %d: list fewer, and add the others later with peer chain propose", len(g.Admission.Peers), len(g.Writers), len(raw)+1, MaxFileSize)
	}
	return Parse(append(raw, '\n'))
}

// ID returns the genesis ID, which identifies the network. It is the SHA-256 of the file.
func (g *Genesis) ID() block.ID { return g.id }

// Bytes returns the content of the file. The caller must not modify it.
func (g *Genesis) Bytes() []byte { return g.raw }

// BlockLimits returns the limits and the coding, with defaults for missing limits.
func (g *Genesis) BlockLimits() block.Limits {
	l := g.Limits
	full := block.Limits{
		MaxTxBytes:   cmp.Or(l.MaxTxBytes, DefaultMaxTxBytes),
		MaxBodyBytes: cmp.Or(l.MaxBodyBytes, DefaultMaxBodyBytes),
		MaxBlockTxs:  cmp.Or(l.MaxBlockTxs, DefaultMaxBlockTxs),
		MaxLifetime:  cmp.Or(l.MaxLifetime, DefaultMaxLifetime),
		Coding:       uint8(g.Coding),
	}
	if g.Version >= 2 {
		full.HeaderVersion = block.HeaderVersion3
	}
	return full
}

func (g *Genesis) validate() error {
	if g.Version < 1 || g.Version > newestVersion {
		return fmt.Errorf("version is %d: this software reads versions 1 to %d", g.Version, newestVersion)
	}
	if !chainID.MatchString(g.ChainID) && (g.AppGenesis == "" || !appChainID.MatchString(g.ChainID)) {
		return fmt.Errorf("chain_id %q: want 1 to 63 of a-z, 0-9, '.', '_' and '-', beginning with a letter or digit", g.ChainID)
	}
	if err := g.Ordering.validate(g.Version); err != nil {
		return err
	}
	if err := cmp.Or(g.validateApplication(), g.validateWriters()); err != nil {
		return err
	}
	if err := g.Administrators.validate(g.Version); err != nil {
		return err
	}
	if err := g.Admission.validate(); err != nil {
		return err
	}
	if g.Coding < 0 || g.Coding > maxCoding {
		return fmt.Errorf("coding is %d: want %d for Reed–Solomon, or 0 for none", g.Coding, maxCoding)
	}
	return CheckLimits(g.BlockLimits())
}

func (o Ordering) validate(version int) error {
	switch n := len(o.Orderers.PeerIDs()); {
	case o.Type != solo && o.Type != raft && o.Type != bft:
		return fmt.Errorf("ordering.type is %q: want %q, %q or %q", o.Type, solo, bft, raft)
	case o.Type == solo && (n > 0 || o.Threshold != 0):
		return fmt.Errorf("ordering.type is %q, which has neither orderers nor a threshold: for several orderers the type is %q", solo, bft)
	case o.Type == solo:
		if _, err := ParsePeerID(o.Orderer); err != nil {
			return fmt.Errorf("ordering.orderer: %w", err)
		}
		return nil
	case version == 1:
		return fmt.Errorf("ordering.type %q needs administrators, who can replace an orderer: name some; the file then has version 2 or later", o.Type)
	case o.Orderer != "":
		return fmt.Errorf("ordering.orderer is set, and ordering.type is %q: name all orderers in ordering.orderers", o.Type)
	case n < 2 || n > block.MaxSigners:
		return fmt.Errorf("ordering.orderers names %d: want 2 to %d; for one orderer the type is %q", n, block.MaxSigners, solo)
	case o.IsBFT() && o.Threshold != 0 && o.Threshold != o.Signatures():
		return fmt.Errorf("ordering.threshold is %d: with %q it is the quorum, %d of %d orderers: leave it out", o.Threshold, bft, o.Signatures(), n)
	case o.Signatures() <= n/2 || o.Signatures() > n:
		return fmt.Errorf("ordering.threshold is %d: want %d to %d for %d orderers", o.Threshold, n/2+1, n, n)
	}
	return checkIDs("ordering.orderers", o.PeerIDs())
}

func (a Administrators) validate(version int) error {
	n := len(a.Keys)
	switch {
	case version == 1 && (n > 0 || a.Threshold != 0):
		return errors.New("administrators need version 2 of the file, and version is 1")
	case version == 1:
		return nil
	case n == 0 || n > block.MaxSigners:
		return fmt.Errorf("administrators.keys names %d: want 1 to %d", n, block.MaxSigners)
	case a.Threshold <= n/2 || a.Threshold > n:
		return fmt.Errorf("administrators.threshold is %d: want %d to %d for %d administrators", a.Threshold, n/2+1, n, n)
	}
	return checkIDs("administrators.keys", a.Keys)
}

func (a Admission) validate() error {
	switch {
	case a.Type == "open" && len(a.Peers) > 0:
		return fmt.Errorf("admission.type is \"open\" but admission.peers names %d: want type \"list\", or no peers", len(a.Peers))
	case a.Type == "list" && len(a.Peers) == 0:
		return fmt.Errorf("admission.type is \"list\" but admission.peers is empty: name the peers to admit")
	case a.Type != "open" && a.Type != "list":
		return fmt.Errorf("admission.type is %q: want \"open\" or \"list\"", a.Type)
	}
	return checkIDs("admission.peers", a.Peers)
}

func (g *Genesis) validateWriters() error {
	switch n := len(g.Writers); {
	case g.Version < 3 && g.Writers != nil:
		return fmt.Errorf("writers need version 3 of the file, and version is %d", g.Version)
	case g.Version != 3 && g.Writers == nil:
		return nil
	case n == 0 || n > MaxWriters:
		return fmt.Errorf("writers names %d: want 1 to %d; a file of version 2 without the key lets everybody write", n, MaxWriters)
	case len(g.Administrators.Keys) == 0:
		return errors.New("writers need administrators, who can remove a leaked key: name some")
	}
	return checkIDs("writers", g.Writers)
}

// checkIDs returns an error if a list contains an invalid ID or a duplicate. Key is the path of the list in the file.
func checkIDs(key string, ids []string) error {
	seen := make(map[string]bool, len(ids))
	for i, id := range ids {
		if _, err := ParsePeerID(id); err != nil {
			return fmt.Errorf("%s[%d]: %w", key, i, err)
		}
		if seen[id] {
			return fmt.Errorf("%s[%d]: %s is in the list twice", key, i, id)
		}
		seen[id] = true
	}
	return nil
}

// CheckLimits returns an error if a network must not have these limits.
func CheckLimits(l block.Limits) error {
	longest := int64(maxLifetime)
	if l.HeaderVersion >= block.HeaderVersion3 {
		longest = maxLifetimeV2
	}
	check := func(key string, v, low, high int64) error {
		if v < low || v > high {
			return fmt.Errorf("limits.%s is %d: want %d to %d", key, v, low, high)
		}
		return nil
	}
	for _, err := range []error{
		check("max_tx_bytes", int64(l.MaxTxBytes), block.TxOverhead+1, maxTxBytes),
		check("max_body_bytes", int64(l.MaxBodyBytes), int64(l.MaxTxBytes), maxBodyBytes),
		check("max_block_txs", int64(l.MaxBlockTxs), 1, maxBlockTxs),
		check("max_lifetime", int64(min(l.MaxLifetime, 1<<62)), minLifetime, longest),
	} {
		if err != nil {
			return err
		}
	}
	return nil
}
