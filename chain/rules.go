package chain

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"grapevine/block"
	"grapevine/genesis"
)

// Rules holds a network's rules at a height. A Rules value is immutable: a block that changes the rules creates a new
// value. All lists of keys are in ascending order.
type Rules struct {
	// Network is the ID of the network's genesis.
	Network block.ID
	// Number is how many changes led to these rules. The rules of the genesis have number 0.
	Number uint32
	// Orderers are the keys that may sign blocks. Threshold is how many of them must sign a block to make it final.
	Orderers  []block.PublicKey
	Threshold int
	// BFT means that several orderers agree by BFT, and not by Raft. Threshold is then block.Quorum of their number, and they have no lives.
	BFT bool
	// Lives has the number of each orderer's life: see RenewOrderer. An orderer without an entry has the number 0.
	Lives map[block.PublicKey]uint64
	// renewedAt has the time of the last closing block that has changed an entry of Lives.
	renewedAt map[block.PublicKey]int64
	// Administrators are the keys that may sign a Change, and AdministratorThreshold is how many of them must sign it. In
	// networks whose genesis names none, this is at first the orderer's key.
	Administrators         []block.PublicKey
	AdministratorThreshold int
	// Permissioned restricts participation to Orderers and Members.
	Permissioned bool
	Members      []block.PublicKey
	// Excluded are keys that may not participate, even if Permissioned is false.
	Excluded []block.PublicKey
	// WritersOnly restricts the senders of payload transactions to Writers. Without it Writers has no effect.
	WritersOnly bool
	Writers     KeySet
	// Limits are the maximum sizes of transactions and blocks.
	Limits block.Limits
	// HasAppGenesis means that the genesis commits to an application's genesis, and that block 1 does not wait for a transaction.
	HasAppGenesis bool
	// IdleInterval is the interval of blocks while there are no transactions. Zero means that there are no such blocks.
	IdleInterval time.Duration
	// SkipByPrefix selects how peers find the transactions that an ABCI application rejects in a block: each is judged after the accepted
	// ones before it. Otherwise the halves of the block are judged separately.
	SkipByPrefix bool
	// SkipNothing means that an ABCI application executes every transaction, and gets no ProcessProposal. SkipByPrefix is then false.
	SkipNothing bool
	// MinBlockInterval is the least time between two blocks. Like MaxBlockGas, it binds only the orderer that makes a block.
	MinBlockInterval time.Duration
	// MaxBlockGas limits the sum of the gas limits that the Cosmos SDK transactions in a block state. Zero means no limit.
	// It binds the orderer that makes a block, and has no part in the block's validity.
	MaxBlockGas uint64
}

// FromGenesis returns the rules for a network's first block.
func FromGenesis(g *genesis.Genesis) *Rules {
	r := &Rules{
		Network:                g.ID(),
		Orderers:               keysOf(g.Ordering.PeerIDs()),
		Threshold:              g.Ordering.Signatures(),
		BFT:                    g.Ordering.IsBFT(),
		Administrators:         keysOf(g.Administrators.Keys),
		AdministratorThreshold: g.Administrators.Threshold,
		Permissioned:           g.Admission.Type == "list",
		Members:                keysOf(g.Admission.Peers),
		WritersOnly:            len(g.Writers) > 0,
		Writers:                NewKeySet(keysOf(g.Writers)...),
		Limits:                 g.BlockLimits(),
		HasAppGenesis:          g.AppGenesis != "",
		IdleInterval:           time.Duration(g.IdleIntervalMs) * time.Millisecond,
		SkipByPrefix:           g.Skipping == genesis.SkipByPrefix,
		SkipNothing:            g.Skipping == genesis.SkipNothing,
		MinBlockInterval:       time.Duration(g.MinBlockIntervalMs) * time.Millisecond,
		MaxBlockGas:            g.MaxBlockGas,
	}
	if !r.Amendable() {
		r.Administrators, r.AdministratorThreshold = r.Orderers, 1
	}
	return r
}

// keysOf returns the keys of peer IDs from a validated genesis, in ascending order.
func keysOf(ids []string) []block.PublicKey {
	keys := make([]block.PublicKey, len(ids))
	for i, id := range ids {
		key, err := genesis.ParsePeerID(id)
		if err != nil {
			panic(fmt.Sprintf("chain: a validated genesis has an invalid peer ID: %v", err))
		}
		keys[i] = key
	}
	slices.SortFunc(keys, compareKeys)
	return keys
}

// Amendable reports whether administrators can change the rules. Otherwise the only possible change is SetHeaderVersion, after
// which the rules are amendable.
func (r *Rules) Amendable() bool { return r.Limits.HeaderVersion >= block.HeaderVersion3 }

// HasIdleBlocks reports whether the orderers make some blocks without a client's transaction. Such a block has a marker.
func (r *Rules) HasIdleBlocks() bool { return r.HasAppGenesis || r.IdleInterval > 0 }

// MaxBodyBytes returns the maximum size of a block's body. A closing block may exceed the limit for other blocks.
func (r *Rules) MaxBodyBytes() int {
	if r.Amendable() {
		return max(r.Limits.MaxBodyBytes, block.MaxConfigTxBytes)
	}
	return r.Limits.MaxBodyBytes
}

// IsOrderer reports whether a key belongs to an orderer.
func (r *Rules) IsOrderer(key block.PublicKey) bool { return slices.Contains(r.Orderers, key) }

// IsAdministrator reports whether a key belongs to an administrator.
func (r *Rules) IsAdministrator(key block.PublicKey) bool {
	return slices.Contains(r.Administrators, key)
}

// Admits reports whether the owner of a key may participate.
func (r *Rules) Admits(key block.PublicKey) bool {
	return (!r.Permissioned || r.Names(key)) && !contains(r.Excluded, key)
}

// Names reports whether a key belongs to an orderer or is listed in Members.
func (r *Rules) Names(key block.PublicKey) bool {
	return contains(r.Members, key) || r.IsOrderer(key)
}

// contains reports whether a list in ascending order has a key. There may be thousands of members, and each received member
// record requires a lookup.
func contains(list []block.PublicKey, key block.PublicKey) bool {
	_, found := slices.BinarySearchFunc(list, key, compareKeys)
	return found
}

func compareKeys(a, b block.PublicKey) int { return bytes.Compare(a[:], b[:]) }

// Keys returns the keys of the orderers, followed by the keys of the other members.
func (r *Rules) Keys() []block.PublicKey {
	keys := slices.Clone(r.Orderers)
	seen := make(map[block.PublicKey]bool, len(keys)+len(r.Members))
	for _, k := range keys {
		seen[k] = true
	}
	for _, k := range r.Members {
		if !seen[k] {
			seen[k] = true
			keys = append(keys, k)
		}
	}
	return keys
}

// OrdererIDs returns the orderers' peer IDs as text, for error messages.
func (r *Rules) OrdererIDs() string {
	names := make([]string, len(r.Orderers))
	for i, k := range r.Orderers {
		names[i] = genesis.PeerID(k)
	}
	return strings.Join(names, ", ")
}
