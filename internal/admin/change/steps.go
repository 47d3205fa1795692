package change

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/text/errkind"
)

// KeyFlags has the flag of peer chain propose for each action with a key.
var KeyFlags = map[chain.Action]string{
	chain.AddMember: "admit", chain.RemoveMember: "remove", chain.Exclude: "exclude", chain.Readmit: "readmit",
	chain.AddOrderer: "add-orderer", chain.RemoveOrderer: "remove-orderer",
	chain.AddAdministrator: "add-administrator", chain.RemoveAdministrator: "remove-administrator",
	chain.AddWriter: "add-writer", chain.RemoveWriter: "remove-writer",
}

// SettingName returns the name by which --set knows an action, such as "max_tx_bytes".
func SettingName(a chain.Action) (name string, isSetting bool) {
	return strings.CutPrefix(a.String(), "set ")
}

// Setting returns the value of a setting in the rules.
func Setting(r *chain.Rules, a chain.Action) uint64 {
	switch a {
	case chain.SetAdmission:
		if r.Permissioned {
			return chain.AdmitMembers
		}
		return chain.AdmitAll
	case chain.SetWriteAccess:
		if r.WritersOnly {
			return chain.WriteListed
		}
		return chain.WriteAll
	case chain.SetOrdererThreshold:
		return uint64(r.Threshold)
	case chain.SetAdministratorThreshold:
		return uint64(r.AdministratorThreshold)
	case chain.SetMaxTxBytes:
		return uint64(r.Limits.MaxTxBytes)
	case chain.SetMaxBodyBytes:
		return uint64(r.Limits.MaxBodyBytes)
	case chain.SetMaxBlockTxs:
		return uint64(r.Limits.MaxBlockTxs)
	case chain.SetIdleInterval:
		return uint64(r.IdleInterval.Milliseconds())
	case chain.SetMaxBlockGas:
		return r.MaxBlockGas
	case chain.SetMinBlockInterval:
		return uint64(r.MinBlockInterval.Milliseconds())
	case chain.SetSkipping:
		if r.SkipNothing {
			return chain.SkipNothing
		}
		if r.SkipByPrefix {
			return chain.SkipByPrefix
		}
		return 0
	}
	return r.Limits.MaxLifetime
}

// CheckDuplicates returns an error if a step, or a setting, occurs twice.
func CheckDuplicates(steps []chain.Step) error {
	type target struct {
		chain.Action
		key string
	}
	seen := map[target]bool{}
	for _, s := range steps {
		of := target{Action: s.Action}
		if _, isSetting := SettingName(s.Action); !isSetting {
			of.key = s.Operand()
		}
		if seen[of] {
			return errkind.Usagef("%s: the change has this twice", s)
		}
		seen[of] = true
	}
	return nil
}

// flags returns the flags of peer chain propose for the change, or "…" if there are many.
func (c *File) flags() string {
	const maxSteps = 5
	if len(c.Change.Steps) > maxSteps {
		return "…"
	}
	var flags []string
	for _, s := range c.Change.Steps {
		if s.Action == chain.SetOrdering {
			flags = append(flags, "--ordering "+s.Operand())
		} else if setting, isSetting := SettingName(s.Action); isSetting {
			flags = append(flags, "--set "+setting+"="+s.Operand())
		} else {
			flags = append(flags, "--"+KeyFlags[s.Action]+" "+s.Operand())
		}
	}
	return strings.Join(flags, " ")
}

// Keys returns the keys of the steps with an action.
func (c *File) Keys(a chain.Action) (keys []block.PublicKey) {
	for _, s := range c.Change.Steps {
		if s.Action == a {
			keys = append(keys, s.Key)
		}
	}
	return keys
}

// has reports whether a step has one of the actions.
func has(steps []chain.Step, actions ...chain.Action) bool {
	return slices.ContainsFunc(steps, func(s chain.Step) bool { return slices.Contains(actions, s.Action) })
}

// WithThresholds adds a threshold if the steps change the number of orderers or administrators, and do not set it. Orderers get the
// default of Raft; with BFT the rules follow the quorum by themselves. Administrators get a majority, unless they have chosen a higher
// threshold: that stays, as far as it can.
func WithThresholds(steps []chain.Step, r *chain.Rules) []chain.Step {
	c := New(r, steps)
	follow := func(set chain.Action, before, after, threshold int) {
		if after != before && uint64(threshold) != Setting(r, set) && !has(steps, set) && after > 0 {
			steps = append(steps, chain.Step{Action: set, Value: uint64(threshold)})
		}
	}
	if count := orderersAfter(steps, r); !r.BFT && !has(steps, chain.SetOrdering) {
		follow(chain.SetOrdererThreshold, len(r.Orderers), count, block.DefaultThreshold(count))
	}

	count := len(r.Administrators) + len(c.Keys(chain.AddAdministrator)) - len(c.Keys(chain.RemoveAdministrator))
	threshold := Majority(count)
	if r.AdministratorThreshold > Majority(len(r.Administrators)) {
		threshold = min(max(threshold, r.AdministratorThreshold), count)
	}
	follow(chain.SetAdministratorThreshold, len(r.Administrators), count, threshold)
	return steps
}

// Majority returns the default threshold for a number of administrators.
func Majority(administrators int) int { return administrators/2 + 1 }

// Notes returns the consequences of a change of the given rules that its steps do not show. If the rules are nil, they are unknown.
func (c *File) Notes(r *chain.Rules) (notes []string) {
	if r == nil {
		return c.possibleReaderNotes()
	}
	for _, key := range c.Signers() {
		if !c.maySign(key, r) { // somebody has signed with a wrong key where no node could be asked
			notes = append(notes, fmt.Sprintf("the signature of %s does not count, since this is no administrator", genesis.PeerID(key)))
		}
	}
	next, err := r.Preview(&c.Change)
	if err != nil {
		return notes
	}
	steps := c.Change.Steps
	if !next.Permissioned && has(steps, chain.AddMember, chain.RemoveMember) {
		notes = append(notes, "every peer may connect, so the list of members has no effect until admission is list")
	}
	if next.Permissioned && !r.Permissioned {
		notes = append(notes, fmt.Sprintf("peers other than the orderer and %s lose their connections", count(len(next.Members), "member")))
	}
	notes = append(notes, c.ReaderNotes(next)...)
	notes = append(notes, c.writerNotes(r, next)...)
	if next.SkipNothing && !r.SkipNothing {
		notes = append(notes, "the application then gets every payload in FinalizeBlock, and must give a bad one a code, as the Cosmos SDK does")
	}
	if c.SwitchesToBFT() {
		notes = append(notes, "the network cannot return to Raft, and peers with older software stay at this block until they are updated")
	}
	if usesRaft := !next.BFT && len(next.Orderers) > 1; usesRaft && has(steps, ordererActions...) {
		notes = append(notes, "the orderers then use Raft, in which one faulty orderer can stop the chain")
	}
	if n := len(next.Orderers); next.BFT && n > 1 && n < 4 && has(steps, ordererActions...) {
		notes = append(notes, "fewer than 4 orderers tolerate no orderer that is malicious, or is restored from an old copy")
	}
	if has(steps, ordererActions...) {
		down := "none"
		if spare := len(next.Orderers) - next.Threshold; spare > 0 {
			down = strconv.Itoa(spare)
		}
		notes = append(notes, fmt.Sprintf("%d of %s must then sign a block, so that %s may be down", next.Threshold, count(len(next.Orderers), "orderer"), down))
	}
	if has(steps, administratorActions...) {
		notes = append(notes, fmt.Sprintf("%d of %d administrators must sign later changes", next.AdministratorThreshold, len(next.Administrators)))
	}
	for _, key := range c.Unsigned(c.Keys(chain.AddAdministrator)) {
		notes = append(notes, fmt.Sprintf("the new administrator %s has not signed, so nothing proves that this key exists", genesis.PeerID(key)))
	}
	return notes
}

// ReaderNotes says for each orderer that the change removes whether it can still read the chain under the next rules. It also names
// removed members that can do so because they order.
func (c *File) ReaderNotes(next *chain.Rules) (notes []string) {
	for _, key := range c.Keys(chain.RemoveOrderer) {
		switch id := genesis.PeerID(key); {
		case !next.Admits(key):
			notes = append(notes, fmt.Sprintf("the old orderer %s is then no member, and gets no more blocks", id))
		case next.Permissioned:
			notes = append(notes, fmt.Sprintf("the old orderer %s remains a member, and can still read the chain: to end that, propose --remove %[1]s", id))
		default:
			notes = append(notes, fmt.Sprintf("the old orderer %s remains a member, and can still read the chain, since admission is open: --exclude %[1]s shuts out this key, and --set admission=list all that are not admitted", id))
		}
	}
	for _, key := range c.Keys(chain.RemoveMember) {
		if next.IsOrderer(key) {
			notes = append(notes, fmt.Sprintf("%s remains an orderer, and can still read the chain: to end that, propose --remove-orderer %[1]s", genesis.PeerID(key)))
		}
	}
	return notes
}

// possibleReaderNotes is ReaderNotes for unknown rules.
func (c *File) possibleReaderNotes() (notes []string) {
	for _, key := range c.Keys(chain.RemoveOrderer) {
		if !slices.Contains(c.Keys(chain.Exclude), key) {
			notes = append(notes, fmt.Sprintf("the old orderer %s can still read the chain if it remains a member, or admission is open: peer chain show prints both", genesis.PeerID(key)))
		}
	}
	return notes
}

// count returns a number with a noun, as in "2 members".
func count(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
