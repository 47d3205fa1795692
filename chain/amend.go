package chain

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/genesis"
)

// ErrOutdated means that a change names other rules than the current ones: another change has been committed since it was
// proposed, or this peer is behind.
var ErrOutdated = errors.New("a change of other rules")

// CheckTx returns an error if the block at a height must not include a transaction. It verifies no signatures, and does not try the
// steps of the administrators' changes, which can take long: see VerifyTxs.
func (r *Rules) CheckTx(t *block.Tx, height uint64) error {
	if err := errors.Join(t.Check(r.Limits), t.CheckExpiry(height, r.Limits)); err != nil {
		return err
	}
	if t.Kind != block.KindConfig {
		return r.CheckSender(t)
	}
	c, err := r.decodeChange(t)
	if err == nil && c.Change.isRenewal() { // an honest neighbour may have sent it before it received the last renewal
		_, err = r.Preview(&c.Change)
	}
	return err
}

// VerifyTxs verifies the signatures of transactions, and for configuration transactions also the signatures of the
// administrators. It returns one error per transaction, which is nil if the transaction is valid.
func (r *Rules) VerifyTxs(txs []*block.Tx) []error {
	errs := sig.VerifyTxs(r.Network, txs)
	for i, t := range txs {
		if t.Kind == block.KindConfig && errs[i] == nil {
			_, errs[i] = r.after(t)
		}
	}
	return errs
}

// after returns the rules after a closing block with the given transaction.
func (r *Rules) after(t *block.Tx) (*Rules, error) {
	c, err := r.decodeChange(t)
	if err != nil {
		return nil, err
	}
	return r.Amend(c)
}

func (r *Rules) decodeChange(t *block.Tx) (*SignedChange, error) {
	c, err := DecodeSignedChange(t.Payload)
	if err == nil {
		err = r.checkNumber(&c.Change)
	}
	if err != nil {
		return nil, fmt.Errorf("transaction %s: %w", t.ID().Short(), err)
	}
	return c, nil
}

func (r *Rules) checkNumber(c *Change) error {
	if c.Rules != r.Number {
		return fmt.Errorf("%w: it changes the rules with number %d, and the current ones have number %d", ErrOutdated, c.Rules, r.Number)
	}
	return nil
}

// Amend returns the rules after a change. It returns an error unless enough administrators have signed the change, and the
// new rules are valid.
func (r *Rules) Amend(c *SignedChange) (*Rules, error) {
	if c.Change.isRenewal() {
		return r.renew(c)
	}
	if err := r.verifyAdministrators(c); err != nil {
		return nil, err
	}
	return r.Preview(&c.Change)
}

func (r *Rules) verifyAdministrators(c *SignedChange) error {
	change := c.Change.Bytes()
	for _, key := range c.Signers() {
		switch {
		case !slices.Contains(r.Administrators, key):
			return fmt.Errorf("%s has signed the change, and is no administrator", genesis.PeerID(key))
		case !sig.Verify(key, block.DomainChange, r.Network, change, c.Signatures[key]):
			return fmt.Errorf("the signature of administrator %s does not match the change", genesis.PeerID(key))
		}
	}
	if len(c.Signatures) < r.AdministratorThreshold {
		return fmt.Errorf("%d administrators have signed the change, %d must sign", len(c.Signatures), r.AdministratorThreshold)
	}
	return nil
}

// Preview returns the rules after a change, without verifying signatures. It returns an error if the change has no effect, or
// if the new rules are invalid.
func (r *Rules) Preview(c *Change) (*Rules, error) {
	if err := r.checkNumber(c); err != nil {
		return nil, err
	}
	if len(c.Steps) == 0 {
		return nil, errors.New("the change has no steps")
	}
	if isUpgrade := slices.ContainsFunc(c.Steps, func(s Step) bool { return s.Action == SetHeaderVersion }); isUpgrade == r.Amendable() {
		if isUpgrade {
			return nil, errors.New("the headers have the latest version already")
		}
		return nil, errors.New("the rules of this network cannot change before an upgrade: see peer chain upgrade")
	}
	if c.isRenewal() {
		return r.withLife(&c.Steps[0])
	}
	next := *r
	next.Number++
	next.copyLists(c.Steps)
	for _, s := range slices.SortedFunc(slices.Values(c.Steps), compareSteps) { // as in a block, whatever the caller's order
		if err := next.apply(&s); err != nil {
			return nil, fmt.Errorf("%s: %w", s, err)
		}
	}
	if next.BFT && !slices.ContainsFunc(c.Steps, func(s Step) bool { return s.Action == SetOrdererThreshold }) {
		next.Threshold = block.Quorum(len(next.Orderers))
	}
	if err := next.validate(r); err != nil {
		return nil, fmt.Errorf("with this change the network could not continue: %w", err)
	}
	return &next, nil
}

// minLife is the minimum time between two lives of an orderer. Each new life interrupts ordering for a moment.
const minLife = time.Minute

// renew returns the rules after an orderer has begun a new life, which only the orderer itself can sign.
func (r *Rules) renew(c *SignedChange) (*Rules, error) {
	key := c.Change.Steps[0].Key
	s, signed := c.Signatures[key]
	if len(c.Signatures) != 1 || !signed || !sig.Verify(key, block.DomainChange, r.Network, c.Change.Bytes(), s) {
		return nil, fmt.Errorf("the new life of orderer %s is not signed by it", genesis.PeerID(key))
	}
	return r.Preview(&c.Change)
}

// withLife returns the rules with a new life of an orderer. The number of the rules remains the same.
func (r *Rules) withLife(s *Step) (*Rules, error) {
	if r.BFT {
		return nil, errors.New("the orderers of BFT have no lives")
	}
	if !r.IsOrderer(s.Key) || !r.NeedsSeal() {
		return nil, fmt.Errorf("%s is not one of several orderers", genesis.PeerID(s.Key))
	}
	if last := r.Lives[s.Key]; s.Value < last+uint64(minLife) {
		return nil, fmt.Errorf("orderer %s has begun its last life at %v, and can begin another one %v later", genesis.PeerID(s.Key), time.Unix(0, int64(last)).UTC(), minLife)
	}
	next := *r
	next.Lives = maps.Clone(r.Lives)
	if next.Lives == nil {
		next.Lives = map[block.PublicKey]uint64{}
	}
	next.Lives[s.Key] = s.Value
	return &next, nil
}

// noteRenewal notes the time of the closing block that has led from the rules before to r, if it gives an orderer a new life. It
// returns an error if the life begins much later than the block: otherwise an orderer could choose a time so late that it could never
// begin another life. It also returns an error if the orderer's last renewal was just before: otherwise an orderer that has used few of
// the past minutes could close one block after another.
func (r *Rules) noteRenewal(before *Rules, blockTime int64) error {
	// A renewal is the only step of its change, so at most one life differs.
	for key, life := range r.Lives {
		if life == before.Lives[key] {
			continue
		}
		if life > uint64(blockTime)+uint64(minLife) {
			return fmt.Errorf("the new life of orderer %s begins at %v, after the block: its clock is ahead", genesis.PeerID(key), time.Unix(0, int64(life)).UTC())
		}
		if last, ok := before.renewedAt[key]; ok && blockTime < last+int64(minLife) {
			return fmt.Errorf("a block has given orderer %s a new life at %v, and another can do so %v later", genesis.PeerID(key), time.Unix(0, last).UTC(), minLife)
		}
		r.renewedAt = maps.Clone(before.renewedAt)
		if r.renewedAt == nil {
			r.renewedAt = map[block.PublicKey]int64{}
		}
		r.renewedAt[key] = blockTime
	}
	return nil
}

// keyList returns the list that a step with a key changes, and whether the step adds the key to it. Of the writers it returns a bucket.
func (r *Rules) keyList(s *Step) (list *[]block.PublicKey, add bool) {
	a := s.Action
	switch a {
	case AddWriter, RemoveWriter:
		return &r.Writers.buckets[s.Key[0]], a == AddWriter
	case AddMember, RemoveMember:
		return &r.Members, a == AddMember
	case Exclude, Readmit:
		return &r.Excluded, a == Exclude
	case AddOrderer, RemoveOrderer:
		return &r.Orderers, a == AddOrderer
	}
	return &r.Administrators, a == AddAdministrator
}

// copyLists copies each list that the steps change, once, since a change can have thousands of steps. Rules share the other
// lists with the rules before them.
func (r *Rules) copyLists(steps []Step) {
	if slices.ContainsFunc(steps, func(s Step) bool { return s.Action == AddWriter || s.Action == RemoveWriter }) {
		r.Writers = r.Writers.shallowCopy()
	}
	copied := map[*[]block.PublicKey]bool{}
	for _, s := range steps {
		if list, _ := r.keyList(&s); s.Action.hasKey() && !copied[list] {
			*list, copied[list] = slices.Clone(*list), true
		}
	}
}

// apply changes the rules by one step. It changes the lists in place.
func (r *Rules) apply(s *Step) error {
	if s.Action == RenewOrderer {
		return errors.New("a new life of an orderer must be the only step")
	}
	if s.Action.hasKey() {
		list, add := r.keyList(s)
		at, found := slices.BinarySearchFunc(*list, s.Key, compareKeys)
		switch {
		case add && found:
			return errors.New("the list has this key already")
		case !add && !found:
			return errors.New("the list does not have this key")
		case add:
			*list = slices.Insert(*list, at, s.Key)
		default:
			*list = slices.Delete(*list, at, at+1)
		}
		return nil
	}
	return r.set(s)
}

// set changes the rules by a step with a value.
func (r *Rules) set(s *Step) error {
	if s.Value > s.Action.maxValue() {
		return errors.New("the value is too large")
	}
	switch value := int(s.Value); s.Action {
	case SetAdmission:
		if value != AdmitAll && value != AdmitMembers {
			return fmt.Errorf("want %d or %d", AdmitAll, AdmitMembers)
		}
		r.Permissioned = value == AdmitMembers
	case SetWriteAccess:
		if value != WriteAll && value != WriteListed {
			return fmt.Errorf("want %d or %d", WriteAll, WriteListed)
		}
		r.WritersOnly = value == WriteListed
	case SetOrdererThreshold:
		r.Threshold = value
	case SetAdministratorThreshold:
		r.AdministratorThreshold = value
	case SetMaxTxBytes:
		r.Limits.MaxTxBytes = value
	case SetMaxBodyBytes:
		r.Limits.MaxBodyBytes = value
	case SetMaxBlockTxs:
		r.Limits.MaxBlockTxs = value
	case SetMaxLifetime:
		r.Limits.MaxLifetime = s.Value
	case SetHeaderVersion:
		if value != block.HeaderVersion3 {
			return fmt.Errorf("want %d", block.HeaderVersion3)
		}
		r.Limits.HeaderVersion = block.HeaderVersion3
	case SetOrdering:
		if value != OrderByBFT {
			return fmt.Errorf("want %d", OrderByBFT)
		}
		if r.BFT {
			return errors.New("the network uses BFT already")
		}
		r.BFT = true
	case SetIdleInterval:
		r.IdleInterval = time.Duration(value) * time.Millisecond
		return genesis.CheckIdleInterval(s.Value)
	case SetSkipping:
		if value != SkipByPrefix && value != SkipNothing {
			return fmt.Errorf("want %d or %d", SkipByPrefix, SkipNothing)
		}
		r.SkipByPrefix = value == SkipByPrefix
		r.SkipNothing = value == SkipNothing
	case SetMinBlockInterval:
		r.MinBlockInterval = time.Duration(value) * time.Millisecond
		return genesis.CheckMinBlockInterval(s.Value)
	case SetMaxBlockGas:
		r.MaxBlockGas = s.Value
	}
	return nil
}

// validate returns an error if a network with these rules could not produce blocks, or could not change its rules again. A maximum
// lifetime that does not change is always valid, since an upgraded network keeps its own.
func (r *Rules) validate(before *Rules) error {
	limits := r.Limits
	if limits.MaxLifetime == before.Limits.MaxLifetime {
		limits.MaxLifetime = genesis.DefaultMaxLifetime
	}
	checkSigners := func(what string, signers []block.PublicKey, threshold int) error {
		if n := len(signers); n == 0 || n > block.MaxSigners || threshold <= n/2 || threshold > n {
			return fmt.Errorf("%d of %d %s must sign: want 1 to %d of them, and more than half of them to sign", threshold, n, what, block.MaxSigners)
		}
		return nil
	}
	if n := len(r.Orderers); r.BFT && n > 0 && r.Threshold != block.Quorum(n) {
		return fmt.Errorf("%d of %d orderers must sign: with BFT want %d, the quorum; only networks with Raft have a choice", r.Threshold, n, block.Quorum(n))
	}
	if n := r.Writers.Len(); n > genesis.MaxWriters {
		return fmt.Errorf("the list of writers has %d keys: want at most %d", n, genesis.MaxWriters)
	}
	for _, key := range r.Orderers {
		if contains(r.Excluded, key) {
			return fmt.Errorf("orderer %s is excluded", genesis.PeerID(key))
		}
	}
	return errors.Join(
		checkSigners("orderers", r.Orderers, r.Threshold),
		checkSigners("administrators", r.Administrators, r.AdministratorThreshold),
		genesis.CheckLimits(limits),
	)
}
