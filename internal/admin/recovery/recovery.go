// Package recovery is the coordinator by which administrators replace orderers when too few are left to order a block. It decides which
// chain survives.
//
// This package is for contributors.
//
// The administrators sign a request that freezes the remaining orderers. The coordinator takes the highest sealed block of the members,
// continues it with the unsealed blocks that may have a seal elsewhere (see Choose), and adds a closing block that names the next
// orderers. The administrators seal these blocks, and the members append them. A file holds the state in between, so that several
// administrators can sign one after another, and an interrupted run can be repeated.
//
// What a member reports is a claim. The coordinator believes a block because of its signatures, and the rules and the history of a draft
// because all members agree on them. Otherwise it stops before anything is sealed, and names the member; Options.Ignored passes over it.
package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"reflect"
	"slices"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/admin/change"
	"grapevine/internal/text/errkind"
)

// Options describe a recovery. Error messages name them as the flags of peer chain recover.
type Options struct {
	Add       []block.PublicKey // new orderers
	Destroyed []block.PublicKey // orderers that can never return
	Removed   []block.PublicKey // orderers that are faulty, or whose keys others have
	Ignored   []block.PublicKey // members whose reports do not count
	Trust     block.Tip         // block with which the chain continues, if the members have different ones
	Ordering  *change.Ordering  // protocol of the next orderers; nil: that of the present ones

	// CertificateVersion is the lowest protocol version of peers that sign results.
	CertificateVersion uint32

	File string // holds the state; empty: a file in Dir, named after the lost set of orderers
	Dir  string

	Keys []change.Key // of the administrators that sign; none: Run changes nothing
	// FirstAdministrators returns the administrators for a network that has none, and those of their keys that are at hand.
	FirstAdministrators func() (genesis.Administrators, []change.Key, error)
	Confirmed           bool      // the caller vouches for first administrators whose keys are not at hand
	Progress            io.Writer // gets a line if Run waits long, and warnings
}

// Result is the outcome of Run.
type Result struct {
	Current change.Current // the rules of the lost orderers; without rules if the recovery was complete before
	Network block.ID
	State   *State
	File    string   // empty: nothing was signed
	Tip     uint64   // greatest height of the members
	Silent  []string // addresses of the members that do not answer
	Height  uint64   // of the last block that the administrators have sealed; 0: it is not committed
}

// coordinator is the state of one run.
type coordinator struct {
	Options
	all        members // all that answer
	branch     members // those that have the trusted block
	informants members // those of the branch whose reports count
	removed    members // those that passOver has left out, unless they are ignored: only their sealed blocks count
	current    change.Current
	set        block.ID // last block before the lost orderers' set
	state      *State
	isResumed  bool // the state is from the file, so the network may have changed since it was checked
}

// Run adds the signatures of Options.Keys to a recovery, and does everything that is possible with the signatures so far. Given are all
// members that may still run.
func Run(ctx context.Context, given []Member, o Options) (*Result, error) {
	c, res := &coordinator{Options: o}, &Result{}
	var err error
	if c.all, res.Silent, err = reach(ctx, given); err != nil {
		return nil, err
	}
	if err := c.passOver(c.namedAsRemoved(ctx)); err != nil {
		return nil, err
	}
	if err := c.selectInformants(ctx); err != nil {
		return nil, err
	}
	if r := c.committed(ctx); r != nil {
		if err := c.checkNothingToDo(ctx, r); err != nil {
			return nil, err
		}
		current := change.Current{ChainID: c.informants[0].status.ChainId}
		return &Result{Current: current, Network: r.Change.Network, State: r, File: c.File, Height: r.last().Height}, nil
	}
	if err := c.agreeOnRules(ctx); err != nil {
		return nil, err
	}
	if err := c.checkKeys(); err != nil {
		return nil, err
	}
	if err := c.open(ctx); err != nil {
		return nil, err
	}
	if c.state.HasBlocks() {
		err = c.checkNothingLeftOut()
	} else {
		_, err = c.provenTip(ctx)
	}
	if err != nil {
		return nil, err
	}
	if err := c.state.Change.WarnOfCertifiers(ctx, c.informants[0], c.current, c.CertificateVersion, c.Progress); err != nil {
		fmt.Fprintf(c.Progress, "warning: it was not tested whether results stay provable: %v\n", err) // advice must not stop a recovery
	}

	res.Current, res.Network, res.State, res.Tip = c.current, c.current.Network, c.state, c.informants[0].status.Height
	if len(c.Keys) == 0 {
		return res, nil
	}
	if err := c.advance(ctx); err != nil {
		return nil, err
	}
	res.File = c.File
	if res.Height, err = c.submit(ctx); res.Height > 0 {
		err = c.checkReplaced(c.state)
	}
	return res, err
}

// selectInformants sets branch and informants. Members on other branches are ignored from then on.
func (c *coordinator) selectInformants(ctx context.Context) (err error) {
	if c.branch, err = c.all.onBranch(ctx, c.Trust); err != nil {
		return err
	}
	c.Ignored = slices.Clone(c.Ignored)
	for _, m := range c.all {
		if !slices.Contains(c.branch, m) {
			c.Ignored = append(c.Ignored, m.key)
		}
	}
	c.informants = c.branch.without(func(m *member) bool { return slices.Contains(c.Ignored, m.key) })
	if len(c.informants) == 0 {
		return errkind.Usagef("--ignore names all nodes that answer: add the address of another member to --api")
	}
	return nil
}

// agreeOnRules waits until all informants report the same rules and the same set of orderers.
func (c *coordinator) agreeOnRules(ctx context.Context) error {
	return poll(ctx, func() (pending, err error) {
		var first *member
		for _, m := range slices.Clone(c.informants) {
			current, set, err := m.rules(ctx)
			switch {
			case errors.As(err, new(change.OldSoftwareError)) && len(c.informants) > 1:
				c.informants = c.informants.without(func(other *member) bool { return other == m })
			case err != nil:
				return nil, err
			case first == nil:
				first, c.current, c.set = m, current, set
			case set != c.set || !reflect.DeepEqual(current.Rules, c.current.Rules):
				return fmt.Errorf("the nodes at %s and %s report different rules: wait until both have caught up, compare them with peer chain show, or %s", first.Addr(), m.Addr(), ignoreOneOf(first, m)), nil
			}
		}
		return nil, nil
	})
}

// checkKeys returns an error unless the keys may sign.
func (c *coordinator) checkKeys() error {
	if !c.current.Amendable() && len(c.Keys) == 0 {
		return errkind.Refusedf("network %s has no administrators, so only its orderer's key can decide: give it with --key, identity.key in the orderer's home", c.current.ChainID)
	}
	for _, key := range c.Keys {
		if !c.current.IsAdministrator(key.Public()) {
			return errkind.Refusedf("the key in %s is that of %s, which is no administrator of this network", key.Path, genesis.PeerID(key.Public()))
		}
	}
	return nil
}

// open reads the state of the recovery. If there is none yet, open creates it from the options.
func (c *coordinator) open(ctx context.Context) error {
	c.File = c.fileFor(c.set)
	r, err := readState(c.File)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return c.begin(ctx)
	case err != nil:
		return err
	case r.Change.Network != c.current.Network:
		return errkind.Refusedf("%s belongs to another network", c.File)
	case r.freeze.Set != c.set:
		return errkind.Refusedf("%s replaces the orderers after block %s, and the current ones began after block %s: the recovery is complete, or another change was committed; peer chain show lists it", c.File, r.freeze.Set.Short(), c.set.Short())
	case r.HasBlocks() && !c.keepsTrusted(ctx, r):
		return errkind.Refusedf("%s continues the chain after block %s, and no node confirms that this branch has the block of --trust: agree with the other administrators on one branch; the file's block may be sealed already, and a second one would split the network", c.File, r.blocks[0].Parent.Short())
	case c.namesOtherProtocol(c.current.BFT || r.Change.SwitchesToBFT()):
		return errkind.Refusedf("%s has a change with another protocol than --ordering %s: continue without this flag", c.File, c.Ordering.Protocol)
	case c.contradicts(r):
		remedy := "or begin again with another --file"
		if r.HasBlocks() {
			remedy = "its block may be sealed already, and a second one would split the network"
		}
		return errkind.Refusedf("%s has another change already: continue without --add-orderer, --remove-orderer and --destroyed; %s", c.File, remedy)
	}
	c.state, c.isResumed = r, true
	if err := c.passOverRemoved(); err != nil {
		return err
	}
	return r.check(c.current.Rules)
}

// fileFor returns the file with the state of the recovery that replaces a set of orderers.
func (c *coordinator) fileFor(set block.ID) string {
	return cmp.Or(c.File, filepath.Join(c.Dir, fmt.Sprintf("recovery-%s.json", set.Short())))
}

// keepsTrusted reports whether the chain that ends with the blocks of a recovery has the trusted block, if there is one.
func (c *coordinator) keepsTrusted(ctx context.Context, r *State) bool {
	first := r.blocks[0]
	switch {
	case c.Trust.Height == 0:
		return true
	case c.Trust.Height >= first.Height:
		return slices.ContainsFunc(r.blocks, func(b recoveredBlock) bool { return b.ID() == c.Trust.ID })
	}
	return slices.ContainsFunc(c.informants, func(m *member) bool {
		id, err := m.blockID(ctx, first.Height-1)
		return err == nil && id == first.Parent
	})
}

// checkNothingLeftOut returns an error if an informant has a block that the blocks in the file would discard, as one may that did not answer
// when they were made. It accepts complete seals, since a member may have them already.
func (c *coordinator) checkNothingLeftOut() error {
	r := c.state
	if r.isSealed(c.current.Rules) {
		return nil
	}
	first := r.blocks[0]
	for _, m := range c.informants {
		if m.status.Height >= first.Height-1 && !r.follows(m.tip) {
			return errkind.Refusedf("the node at %s reports block %s at height %d, which the blocks in %s leave out. To keep it, and only if no copy of this file has all seals, delete all copies and begin again. To give it up, repeat this command with --ignore %s", m.Addr(), m.tip.Short(), m.status.Height, c.File, m.status.PeerId)
		}
	}
	return nil
}

// contradicts reports whether the options name orderers, and other ones than an existing recovery.
func (c *coordinator) contradicts(r *State) bool {
	if len(c.Add)+len(c.Destroyed)+len(c.Removed) == 0 {
		return false
	}
	isSame := func(a, b []block.PublicKey) bool {
		return slices.Equal(slices.Sorted(slices.Values(change.IDs(a))), slices.Sorted(slices.Values(change.IDs(b))))
	}
	return !isSame(c.Add, r.Change.Keys(chain.AddOrderer)) || !isSame(c.Destroyed, r.Destroyed) || !isSame(c.Removed, r.removed)
}

// namesOtherProtocol reports whether the options name an ordering protocol, and another one than the given.
func (c *coordinator) namesOtherProtocol(isBFT bool) bool {
	return c.Ordering != nil && c.Ordering.Protocol != "" && (c.Ordering.Protocol == change.BFT) != isBFT
}

// begin creates the state of a recovery that nobody has signed.
func (c *coordinator) begin(ctx context.Context) error {
	c.state = &State{freeze: chain.FreezeRequest{Set: c.set}, Destroyed: c.Destroyed, removed: c.Removed}
	if err := c.passOverRemoved(); err != nil {
		return err
	}
	rules := c.current.Rules
	answering := c.all.orderers(rules, c.state.lost())
	if err := c.checkNeeded(answering); err != nil {
		return err
	}
	if err := c.checkLost(ctx, answering); err != nil {
		return err
	}
	if len(answering)+len(c.Add) == 0 {
		return errkind.Usagef("no orderer answers: name at least one new orderer with --add-orderer")
	}
	var steps []chain.Step
	for _, key := range rules.Orderers {
		if answering[key] == nil {
			steps = append(steps, chain.Step{Action: chain.RemoveOrderer, Key: key})
		}
	}
	for _, key := range c.Add {
		steps = append(steps, chain.Step{Action: chain.AddOrderer, Key: key})
	}
	steps, err := c.withOrdering(ctx, steps)
	if err != nil {
		return err
	}
	steps = change.WithThresholds(steps, rules)
	if !rules.Amendable() {
		first, keys, err := c.FirstAdministrators()
		if err != nil {
			return err
		}
		steps = append(change.UpgradeSteps(first, rules), steps...)
		proof := change.New(rules, steps)
		if err := proof.SignWith(slices.Concat(c.Keys, keys), rules); err != nil {
			return err
		}
		if err := proof.CheckAdministrators(rules); err != nil && !c.Confirmed {
			return err
		}
	}
	c.state.Change = *change.New(rules, steps)
	if _, err := rules.Preview(&c.state.Change.Change); err != nil {
		return errkind.Refusedf("%w", err)
	}
	if len(c.Keys) == 0 {
		if err := c.state.Change.CheckOrderers(ctx, c.censusView(), c.current); err != nil {
			return err
		}
		return c.state.Change.CheckConnections(ctx, c.censusView(), c.current, c.Progress)
	}
	if _, err := c.provenTip(ctx); err != nil { // the new orderers have to reach this height
		return err
	}
	return c.state.Change.AwaitOrderers(ctx, c.censusView(), c.current, c.Progress)
}

// withOrdering adds the switch to BFT to steps, if Options.Ordering has it.
func (c *coordinator) withOrdering(ctx context.Context, steps []chain.Step) ([]chain.Step, error) {
	if c.Ordering == nil {
		return steps, nil
	}
	steps, err := c.Ordering.Apply(c.current, steps, c.Progress)
	if err != nil {
		return nil, err
	}
	return steps, c.Ordering.CheckRecovery(ctx, c.informants[0], c.current, change.New(c.current.Rules, steps))
}
