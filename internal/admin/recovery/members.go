package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"grapevine/api"
	"grapevine/api/apipb"
	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
	"grapevine/internal/client/apicall"
	"grapevine/internal/client/apiconn"
	"grapevine/internal/text/errkind"
)

// Member is the API of a member of the network. An *api.Client implements it.
type Member interface {
	change.Node
	FreezeOrderer(ctx context.Context, request []byte) (*apipb.FreezeOrdererResponse, error)
	DraftRecovery(context.Context, *apipb.DraftRecoveryRequest) (header []byte, err error)
	SubmitRecovery(ctx context.Context, blocks [][]byte) error
}

// memberAPI lets member embed a Member, which has a method of the same name.
type memberAPI = Member

// member is a member that answers, with its last status.
type member struct {
	memberAPI
	status *apipb.GetStatusResponse
	key    block.PublicKey
	tip    block.ID
}

// members are members that answer, the one with the highest chain first.
type members []*member

// maxAnswerTime is how long a recovery waits for a member's status. Some of the members are expected to be lost.
const maxAnswerTime = 5 * time.Second

// reach asks members for their status. Silent are the addresses of those without an answer. A member that refuses the request is an
// error: it runs, and may have blocks that no other one has.
func reach(ctx context.Context, given []Member) (l members, silent []string, err error) {
	var refusals []error
	for _, g := range given {
		m := &member{memberAPI: g}
		if statusErr := m.update(ctx); statusErr != nil {
			if isRefusal(statusErr) {
				refusals = append(refusals, fmt.Errorf("the node at %s runs, and cannot be asked (%w)", g.Addr(), statusErr))
			}
			silent, err = append(silent, g.Addr()), errors.Join(err, statusErr)
			continue
		}
		l = append(l, m)
	}
	if len(refusals) > 0 {
		return nil, silent, errkind.Refusedf("%w: give the credentials for each node, or wait until it answers; without its address in --api, blocks that only it has are lost", errors.Join(refusals...))
	}
	if len(l) == 0 {
		return nil, silent, errkind.Unreachablef("%w", cmp.Or(err, errors.New("no peer is running")))
	}
	l.sort()
	for _, m := range l {
		if m.status.GenesisId != l[0].status.GenesisId {
			return nil, silent, errkind.Usagef("the nodes at %s and %s belong to different networks", l[0].Addr(), m.Addr())
		}
	}
	return l, silent, nil
}

// isRefusal reports whether an error comes from a node that runs, but refuses the client or fails its verification. A node says
// itself that it is unavailable while it starts, is busy, or cannot read its tokens.
func isRefusal(err error) bool {
	code := connect.CodeOf(err)
	return lacksScope(err) || code == connect.CodeResourceExhausted || code == connect.CodeUnavailable && connect.IsWireError(err) || errors.Is(err, apiconn.ErrTLS)
}

func lacksScope(err error) bool {
	return connect.CodeOf(err) == connect.CodeUnauthenticated || connect.CodeOf(err) == connect.CodePermissionDenied
}

// withRemedy adds the remedy for a lost or faulty member to its error, unless it has only refused the credentials.
func withRemedy(err error, remedy string) error {
	if lacksScope(err) {
		return errkind.Refusedf("%w; repeat this command with credentials that have the scope submit at each node", err)
	}
	return fmt.Errorf("%w; %s", err, remedy)
}

// checkScope returns an error if the client may only read at a member. It submits no blocks, which a node finds invalid only after it has
// checked the scope.
func (m *member) checkScope(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, maxAnswerTime)
	defer cancel()
	if err := m.SubmitRecovery(ctx, nil); lacksScope(err) {
		return withRemedy(err, "")
	}
	return nil
}

// Status returns the member's status, in which it counts itself as voting. An earlier run may have frozen it, which ends with the recovery.
func (m *member) Status(ctx context.Context) (*apipb.GetStatusResponse, error) {
	s, err := m.memberAPI.Status(ctx)
	for _, o := range s.GetOrderers() {
		o.NotVoting = o.NotVoting && o.PeerId != s.PeerId
	}
	return s, err
}

func (m *member) update(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, maxAnswerTime)
	defer cancel()
	if m.status, err = m.Status(ctx); err != nil {
		return err
	}
	tip := m.status.TipId
	if m.status.Height == 0 {
		tip = m.status.GenesisId
	}
	if m.key, err = genesis.ParsePeerID(m.status.PeerId); err == nil {
		m.tip, err = block.ParseID(tip)
	}
	if err != nil {
		return fmt.Errorf("the status of the node at %s: %w", m.Addr(), err)
	}
	return nil
}

func (m *member) blockID(ctx context.Context, height uint64) (block.ID, error) {
	b, err := m.Block(ctx, &apipb.GetBlockRequest{Height: height, Txs: api.TxsNone})
	if err != nil {
		return block.ID{}, err
	}
	return block.ParseID(b.Header.GetId())
}

// rules returns the member's current rules, and the ID of the last block before the current set of orderers.
func (m *member) rules(ctx context.Context) (current change.Current, set block.ID, err error) {
	if current, err = change.Fetch(ctx, m); err != nil {
		return current, set, err
	}
	if current.ChangedAt == 0 {
		return current, current.Network, nil
	}
	set, err = m.blockID(ctx, current.ChangedAt)
	return current, set, err
}

// proveTip returns the member's tip, after it has verified that the block is final. Set is the last block before the rules.
func (m *member) proveTip(ctx context.Context, rules *chain.Rules, set block.ID) (block.Tip, error) {
	if m.status.Height == 0 {
		return block.Tip{ID: rules.Network}, nil
	}
	got, err := m.Block(ctx, &apipb.GetBlockRequest{Height: m.status.Height, Txs: api.TxsNone, Raw: true})
	if err != nil {
		return block.Tip{}, err
	}
	b, seal, err := block.DecodeSealed(slices.Concat(got.Body.GetRaw(), got.Body.GetSeal()))
	switch {
	case err != nil:
		return block.Tip{}, err
	case b.ID() != m.tip || b.Height != m.status.Height:
		err = errors.New("it has sent another block")
	case b.ID() == set:
	case seal == nil && rules.NeedsSealFor(&b.Header):
		err = errors.New("the block has no seal")
	default:
		_, err = rules.CheckSealed(b, seal, chain.Verified{})
	}
	return b.Tip(), err
}

// ignoreOneOf returns the remedy for members of which one may be faulty.
func ignoreOneOf(suspects ...*member) string {
	var keys []block.PublicKey
	for _, m := range suspects {
		keys = append(keys, m.key)
	}
	return ignoreAdvice(keys)
}

func ignoreAdvice(keys []block.PublicKey) string {
	return "pass over the faulty one with --ignore " + strings.Join(slices.Compact(change.IDs(keys)), " or --ignore ")
}

func (l members) sort() {
	slices.SortStableFunc(l, func(a, b *member) int { return cmp.Compare(b.status.Height, a.status.Height) })
}

func (l members) update(ctx context.Context) error {
	for _, m := range l {
		if err := m.update(ctx); err != nil {
			return err
		}
	}
	l.sort()
	return nil
}

func (l members) without(drop func(*member) bool) members {
	return slices.DeleteFunc(slices.Clone(l), drop)
}

// at returns the members whose chains end with a block.
func (l members) at(tip block.ID) members {
	return l.without(func(m *member) bool { return m.tip != tip })
}

// orderers returns the members that are orderers, by key. Lost ones do not count.
func (l members) orderers(r *chain.Rules, lost []block.PublicKey) map[block.PublicKey]*member {
	found := map[block.PublicKey]*member{}
	for _, m := range l {
		if r.IsOrderer(m.key) && !slices.Contains(lost, m.key) {
			found[m.key] = m
		}
	}
	return found
}

// poll repeats a check until nothing is pending. When ctx ends, it returns what was pending last.
func poll(ctx context.Context, check func() (pending, err error)) error {
	var last error
	for {
		pending, err := check()
		if err != nil && ctx.Err() != nil && last != nil {
			return errkind.TimedOutf("%w", last)
		}
		if err != nil || pending == nil {
			return err
		}
		last = pending
		if apicall.Sleep(ctx, 200*time.Millisecond) != nil {
			return errkind.TimedOutf("%w", last)
		}
	}
}

// awaitSilence waits until no member hears from orderers that are to be replaced because they do not answer. If a member gets a new
// sign of life from one, the orderer is running, and awaitSilence returns an error.
func (l members) awaitSilence(ctx context.Context, lost []block.PublicKey, isBFT bool) error {
	start, ids, remedy := time.Now(), change.IDs(lost), "stop it, and repeat this command"
	if isBFT {
		remedy = "name it with --remove-orderer"
	}
	return poll(ctx, func() (pending, err error) {
		asked := time.Now()
		if err := l.update(ctx); err != nil {
			return nil, err
		}
		for _, m := range l {
			for _, o := range m.status.Orderers {
				if !o.Reachable || !slices.Contains(ids, o.PeerId) {
					continue
				}
				if o.LastHeard > 0 && asked.Add(-time.Duration(o.LastHeard)).After(start) {
					return nil, errkind.Refusedf("orderer %s runs: the node at %s has just heard from it. Add the address of its API to --api. If it takes no part any more, %s", o.PeerId, m.Addr(), remedy)
				}
				pending = errors.New("members still hear from orderers that do not answer: add the addresses of their APIs to --api, or stop them")
			}
		}
		return pending, nil
	})
}

// checkOneChain returns an error unless the first member has the tips of all others.
func (l members) checkOneChain(ctx context.Context) error {
	for _, m := range l[1:] {
		if m.status.Height == 0 || m.tip == l[0].tip {
			continue
		}
		id, err := l[0].blockID(ctx, m.status.Height)
		if err != nil {
			return err
		}
		if id != m.tip {
			return errkind.Refusedf("the nodes at %s and %s have different blocks at height %d, %s and %s: decide which one is right, and name it with --trust %[3]d:ID; the peers with the other one lose their blocks from there on", l[0].Addr(), m.Addr(), m.status.Height, id, m.tip)
		}
	}
	return nil
}

// onBranch returns the members that have the trusted block, or all if its height is 0.
func (l members) onBranch(ctx context.Context, trusted block.Tip) (branch members, err error) {
	if trusted.Height == 0 {
		return l, nil
	}
	for _, m := range l {
		if m.status.Height < trusted.Height {
			continue
		}
		id, err := m.blockID(ctx, trusted.Height)
		if err != nil {
			return nil, err
		}
		if id == trusted.ID {
			branch = append(branch, m)
		}
	}
	if len(branch) == 0 {
		return nil, errkind.Refusedf("--trust %d:%s: none of the nodes has this block", trusted.Height, trusted.ID)
	}
	return branch, nil
}

// settle waits until the first member has all blocks that a live member reports, and no member hears from the orderers that are
// declared destroyed. Ignored members may report more blocks.
func (l members) settle(ctx context.Context, destroyedKeys, ignoredKeys []block.PublicKey) error {
	destroyed, ignored := change.IDs(destroyedKeys), change.IDs(ignoredKeys)
	return poll(ctx, func() (pending, err error) {
		if err := l.update(ctx); err != nil {
			return nil, err
		}
		for _, n := range l {
			if slices.Contains(destroyed, n.status.PeerId) {
				return nil, errkind.Refusedf("orderer %s answers at %s, and is not destroyed", n.status.PeerId, n.Addr())
			}
			known, err := n.Members(ctx)
			if err != nil {
				return nil, err
			}
			for _, m := range known.Members {
				switch height := l[0].status.Height; {
				case m.State != "alive":
				case slices.Contains(destroyed, m.PeerId):
					return fmt.Errorf("the node at %s still hears from orderer %s, which is not destroyed", n.Addr(), m.PeerId), nil
				case m.Height > height && !slices.Contains(ignored, m.PeerId):
					return fmt.Errorf("member %s reports height %d, and the highest chain of the given nodes ends at height %d: add the address of its API, so that its blocks are not lost, or --ignore %s if it reports a wrong height", m.PeerId, m.Height, height, m.PeerId), nil
				}
			}
		}
		return nil, nil
	})
}
