// Package change has what administrators need to change the rules of a network: the file that they pass on and sign, the checks that
// keep a change from locking anybody out, and its submission. These checks are advice for the signers. Package chain defines which
// changes are valid.
//
// This package is for contributors.
package change

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/text/errkind"
)

// Node is the part of a node's API that the checks read. An *api.Client implements it.
type Node interface {
	Addr() string
	Status(context.Context) (*apipb.GetStatusResponse, error)
	Members(context.Context) (*apipb.GetMembersResponse, error)
	Member(ctx context.Context, peerID string) (*apipb.GetMemberResponse, error)
	Rules(ctx context.Context, height, before uint64) (*apipb.GetRulesResponse, error)
	TestConnections(ctx context.Context, peerIDs []string) ([]*apipb.PeerPair, error)
	Block(context.Context, *apipb.GetBlockRequest) (*apipb.Block, error)
}

// Current has the rules for a network's next block, as a node reports them.
type Current struct {
	*chain.Rules // nil: unknown
	ChainID      string
	Height       uint64 // of the chain
	ChangedAt    uint64 // height of the last closing block; 0: there is none
	Note         string // the reason if the network orders no transactions at present
}

// OldSoftwareError is the error of a node whose software does not know rules that change.
type OldSoftwareError struct{ addr, software string }

func (e OldSoftwareError) Error() string {
	return fmt.Sprintf("the node at %s has the software %s, which does not know rules that change: upgrade it, or ask another node", e.addr, e.software)
}

// Fetch asks a node for the current rules of its network.
func Fetch(ctx context.Context, n Node) (Current, error) {
	s, err := n.Status(ctx)
	if err != nil {
		return Current{}, err
	}
	got, err := n.Rules(ctx, 0, 0)
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return Current{}, errkind.Refusedf("%w", OldSoftwareError{n.Addr(), s.Software})
	}
	if err != nil {
		return Current{}, err
	}
	r, err := ParseRules(s.GenesisId, got.Rules)
	current := Current{Rules: r, ChainID: s.ChainId, Height: s.Height, Note: s.Note}
	if len(got.Changes) > 0 {
		current.ChangedAt = got.Changes[0].Height
	}
	return current, err
}

// ParseRules returns rules as a node reports them.
func ParseRules(genesisID string, r *apipb.Rules) (*chain.Rules, error) {
	network, err := block.ParseID(genesisID)
	if err != nil {
		return nil, fmt.Errorf("the node's genesis: %w", err)
	}
	rules := &chain.Rules{
		Network: network, Number: r.GetNumber(),
		Threshold: int(r.GetOrdererThreshold()), AdministratorThreshold: int(r.GetAdministratorThreshold()),
		BFT:              r.GetOrdering() == BFT,
		Permissioned:     r.GetAdmission() == "list",
		WritersOnly:      r.GetWriteAccess() == "list",
		Limits:           parseLimits(r.GetLimits()),
		IdleInterval:     time.Duration(r.GetIdleIntervalMs()) * time.Millisecond,
		SkipByPrefix:     r.GetSkipping() == genesis.SkipByPrefix,
		SkipNothing:      r.GetSkipping() == genesis.SkipNothing,
		MinBlockInterval: time.Duration(r.GetMinBlockIntervalMs()) * time.Millisecond,
		MaxBlockGas:      r.GetMaxBlockGas(),
	}
	if r.GetAmendable() {
		rules.Limits.HeaderVersion = block.HeaderVersion3
	}
	var writers []block.PublicKey
	for _, list := range []struct {
		name string
		to   *[]block.PublicKey
		ids  []string
	}{
		{"orderers", &rules.Orderers, r.GetOrderers()}, {"administrators", &rules.Administrators, r.GetAdministrators()},
		{"members", &rules.Members, r.GetMembers()}, {"excluded", &rules.Excluded, r.GetExcluded()}, {"writers", &writers, r.GetWriters()},
	} {
		for _, id := range list.ids {
			key, err := genesis.ParsePeerID(id)
			if err != nil {
				return nil, fmt.Errorf("the node's %s: %w", list.name, err)
			}
			*list.to = append(*list.to, key)
		}
		slices.SortFunc(*list.to, func(a, b block.PublicKey) int { return bytes.Compare(a[:], b[:]) })
	}
	rules.Writers = chain.NewKeySet(writers...)
	return rules, nil
}

func parseLimits(l *apipb.Limits) block.Limits {
	return block.Limits{
		MaxTxBytes:   int(l.GetMaxTxBytes()),
		MaxBodyBytes: int(l.GetMaxBodyBytes()),
		MaxBlockTxs:  int(l.GetMaxBlockTxs()),
		MaxLifetime:  l.GetMaxLifetime(),
		Coding:       uint8(l.GetCoding()),
	}
}

// IDs returns the peer IDs of keys.
func IDs(keys []block.PublicKey) []string {
	ids := make([]string, len(keys))
	for i, k := range keys {
		ids[i] = genesis.PeerID(k)
	}
	return ids
}

// ParseIDs returns the keys that a flag lists, as peer IDs or in another form.
func ParseIDs(flag string, ids []string) (keys []block.PublicKey, err error) {
	for _, id := range ids {
		key, err := genesis.ParsePublicKey(id)
		if err != nil {
			return nil, errkind.Usagef("--%s: %w", flag, err)
		}
		keys = append(keys, key)
	}
	return keys, nil
}
