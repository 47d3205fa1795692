package genesis

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"time"
)

// SkipByPrefix is the value of Genesis.Skipping, which new networks with an application have: see chain.Rules.SkipByPrefix.
const SkipByPrefix = "prefix"

// SkipNothing is the value of Genesis.Skipping that new Cosmos SDK chains have: see chain.Rules.SkipNothing.
const SkipNothing = "none"

// maxMinBlockInterval leaves time for two blocks and a change of the leader within the 30 s for which clients wait.
const maxMinBlockInterval = 10 * time.Second

// The range of the interval of blocks in an idle network.
const (
	minIdleInterval = 100 * time.Millisecond
	maxIdleInterval = 24 * time.Hour
)

var (
	// appChainID also allows capitals, since the application has chosen the name.
	appChainID = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)
	sha256Text = regexp.MustCompile(`^[0-9a-f]{64}$`)
)

// CheckIdleInterval returns an error if a network must not have this interval, in milliseconds.
func CheckIdleInterval(ms uint64) error {
	if ms != 0 && (ms < uint64(minIdleInterval.Milliseconds()) || ms > uint64(maxIdleInterval.Milliseconds())) {
		return fmt.Errorf("the idle interval is %d ms: want %v to %v, or 0 for none", ms, minIdleInterval, maxIdleInterval)
	}
	return nil
}

// CheckMinBlockInterval returns an error if a network must not have this least interval of blocks, in milliseconds.
func CheckMinBlockInterval(ms uint64) error {
	if ms > uint64(maxMinBlockInterval.Milliseconds()) {
		return fmt.Errorf("the least interval of blocks is %d ms: want at most %v, or 0 for none", ms, maxMinBlockInterval)
	}
	return nil
}

// applicationVersion returns the version of the file that the rules for an application need, or 0 if there are none.
func (g *Genesis) applicationVersion() int {
	switch {
	case g.MaxBlockGas != 0 || g.MinBlockIntervalMs != 0 || g.Skipping == SkipNothing:
		return 5
	case g.AppGenesis != "" || g.Skipping != "" || g.IdleIntervalMs != 0:
		return 4
	}
	return 0
}

func (g *Genesis) validateApplication() error {
	needed := g.applicationVersion()
	switch {
	case needed == 0 && g.Version < 4:
		return nil
	case needed == 0:
		return fmt.Errorf("version is %d, and the file has no rule for an application, such as app_genesis or skipping: "+
			"want version 2, or 3 with writers", g.Version)
	case g.Version != needed:
		return fmt.Errorf("its rules for an application need version %d of the file, and version is %d", needed, g.Version)
	case len(g.Administrators.Keys) == 0:
		return errors.New("an application's genesis, the rule for skipping and intervals of blocks need administrators: name some")
	case g.MaxBlockGas > math.MaxInt64:
		return fmt.Errorf("max_block_gas is %d: want less than 2^63, or 0 for no limit", g.MaxBlockGas)
	case g.AppGenesis != "" && !sha256Text.MatchString(g.AppGenesis):
		return fmt.Errorf("app_genesis is %q: want a SHA-256 as 64 hexadecimal digits in lower case", g.AppGenesis)
	case g.Skipping != "" && g.Skipping != SkipByPrefix && g.Skipping != SkipNothing:
		return fmt.Errorf("skipping is %q: want %q or %q", g.Skipping, SkipByPrefix, SkipNothing)
	}
	return errors.Join(CheckIdleInterval(g.IdleIntervalMs), CheckMinBlockInterval(g.MinBlockIntervalMs))
}

var errOfApplication = errors.New("it is an application's genesis, in the format of CometBFT: define a new network with " +
	"peer init --app-genesis FILE, or name the genesis.json from the home of a Grapevine peer")

// isOfApplication reports whether a file is a genesis of CometBFT, or the answer of its RPC with one.
func isOfApplication(raw []byte) bool {
	var keys map[string]json.RawMessage
	err := json.Unmarshal(raw, &keys)
	if err != nil || keys["ordering"] != nil {
		return false
	}
	return keys["genesis_time"] != nil || keys["app_state"] != nil || keys["jsonrpc"] != nil
}
