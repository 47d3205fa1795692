package change

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"grapevine/block"
	"grapevine/chain"
	"grapevine/genesis"
	"grapevine/internal/text/errkind"
	"grapevine/internal/text/keytext"
	"grapevine/internal/text/pemfile"
	"grapevine/internal/text/textfile"
)

// administratorActions are the actions that change who can change the rules.
var administratorActions = []chain.Action{chain.AddAdministrator, chain.RemoveAdministrator, chain.SetAdministratorThreshold}

// SignWith adds the signatures of administrators. A key that the change adds signs too, which proves that it exists. If the rules are
// nil, they are unknown, and every key signs.
func (c *File) SignWith(keys []Key, r *chain.Rules) error {
	for _, key := range keys {
		if r != nil && !c.maySign(key.Public(), r) {
			return errkind.Refusedf("the key in %s is that of %s, which is no administrator of this network: want the key of %s", key.Path, genesis.PeerID(key.Public()), strings.Join(IDs(r.Administrators), " or "))
		}
		if err := c.SignBy(key); err != nil {
			return err
		}
	}
	return nil
}

func (c *File) maySign(key block.PublicKey, r *chain.Rules) bool {
	return r.IsAdministrator(key) || slices.Contains(c.Keys(chain.AddAdministrator), key)
}

// ByAdministrators returns the change as a block has it: with only the signatures of the present administrators.
func (c *File) ByAdministrators(r *chain.Rules) *chain.SignedChange {
	signatures := maps.Clone(c.Signatures)
	maps.DeleteFunc(signatures, func(key block.PublicKey, _ block.Signature) bool { return !r.IsAdministrator(key) })
	return &chain.SignedChange{Change: c.Change, Signatures: signatures}
}

// Unsigned returns those of the keys that have not signed.
func (c *File) Unsigned(keys []block.PublicKey) []block.PublicKey {
	return slices.DeleteFunc(slices.Clone(keys), func(key block.PublicKey) bool {
		_, signed := c.Signatures[key]
		return signed
	})
}

// ConfirmFlag is the flag by which the submitter of a change vouches for keys that have not signed it.
const ConfirmFlag = "confirm-administrators"

// CheckAdministrators returns an error if the change replaces the administrators, or their threshold, and no quorum of the next ones has
// signed it. Only a signature proves that an ID is typed correctly and that its key is not lost, and without such a quorum no later
// change could correct the mistake. Each new administrator must sign too: the others rely on this key when they lose one of theirs.
func (c *File) CheckAdministrators(r *chain.Rules) error {
	if !has(c.Change.Steps, administratorActions...) {
		return nil
	}
	next, err := r.Preview(&c.Change)
	if err != nil {
		return errkind.Refusedf("%w", err)
	}
	unproven := c.Unsigned(next.Administrators)
	proven := len(next.Administrators) - len(unproven)
	if proven >= next.AdministratorThreshold {
		if added := c.Unsigned(c.Keys(chain.AddAdministrator)); len(added) > 0 {
			return errkind.Refusedf("each new administrator must sign, which proves that the key exists, and %s has not. Let them sign too, or name their key files in place of the IDs; or compare the IDs with what peer key show prints, and add --%s", strings.Join(IDs(added), ", "), ConfirmFlag)
		}
		return nil
	}
	return errkind.Refusedf("%d of the next administrators must sign later changes, and %d of them have signed this one. If a key of %s is mistyped or lost, the rules can never change again. Let them sign too, or name their key files in place of the IDs; or compare the IDs with what peer key show prints, and add --%s", next.AdministratorThreshold, proven, strings.Join(IDs(unproven), ", "), ConfirmFlag)
}

// ReadAdministrators resolves the values of a flag that names administrators: IDs, key files, and files with IDs. It returns all IDs, and
// the keys in the key files.
func ReadAdministrators(flag string, names []string, warnings io.Writer) (ids []string, keys []Key, err error) {
	for _, name := range names {
		public, idErr := genesis.ParsePublicKey(name)
		if idErr == nil {
			ids = append(ids, genesis.PeerID(public))
			continue
		}
		file, err := readListFile(flag, name)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil, errkind.NotFoundf("--%s %s: this is neither a file nor an ID (%w); peer key new --file FILE creates a key", flag, keytext.Excerpt(name), idErr)
		}
		if err != nil {
			return nil, nil, err
		}
		text, _ := textfile.DecodeLines(file)
		if !keytext.IsPrivate(text) {
			listed, err := parseList(flag, name, file, warnings)
			if err != nil {
				return nil, nil, fmt.Errorf("%w; the flag takes a file with one ID per line, or a key file", err)
			}
			ids = append(ids, listed...)
			continue
		}
		key, err := LoadKey(name)
		if err != nil {
			return nil, nil, errkind.Usagef("--%s: %w", flag, err)
		}
		if hasOtherKeys(text, key.Public()) {
			return nil, nil, errkind.Usagef("--%s %s has a private key and other keys: give each private key its own file, or list only IDs", flag, name)
		}
		ids, keys = append(ids, genesis.PeerID(key.Public())), append(keys, key)
	}
	_, err = ParseNewIDs(flag, ids)
	return ids, keys, err
}

// hasOtherKeys reports whether the text of a key file also has another private key, or a line of a list.
func hasOtherKeys(text []byte, own block.PublicKey) bool {
	if keytext.IsHex(text) {
		return false
	}
	for _, line := range textfile.Lines(text) {
		if key, err := genesis.ParsePublicKey(strings.Trim(line, `"',;`)); err == nil && key != own {
			return true
		}
	}
	blocks, _ := pemfile.Decode(text)
	return len(slices.DeleteFunc(blocks, func(b pemfile.Block) bool { return !b.IsPrivateKey() })) > 1
}
