package scenario

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"grapevine/internal/text/amount"
)

// shareKeys are the keys whose values are shares, in any table.
var shareKeys = []string{"coverage", "estimated", "keep_first", "keep_near", "loss", "share", "uneven", "warm", "young"}

// lineNumber matches the start of the decoder's errors.
var lineNumber = regexp.MustCompile(`^toml: line \d+`)

// decodeWithPercentages decodes a text, of which raw is the generic form. The fields for shares are plain numbers, into which
// the decoder reads no string. So it replaces percentages in raw, and decodes that.
func decodeWithPercentages(text []byte, raw map[string]any, into *Scenario) error {
	var p percentages
	p.replace("", raw)
	if p.err != nil {
		return p.err
	}
	if !p.found {
		return toml.Unmarshal(text, into)
	}

	rewritten, err := toml.Marshal(raw)
	if err != nil {
		return err
	}
	if err := toml.Unmarshal(rewritten, into); err != nil {
		return errors.New(lineNumber.ReplaceAllString(err.Error(), "toml")) // it is no line of the user's file
	}
	return nil
}

// percentages is the state of a search for percentages.
type percentages struct {
	found bool
	err   error
}

// replace returns the value of a key with numbers in place of percentages. It changes tables and lists in place.
func (p *percentages) replace(key string, value any) any {
	switch v := value.(type) {
	case map[string]any:
		for _, inner := range slices.Sorted(maps.Keys(v)) {
			v[inner] = p.replace(inner, v[inner])
		}
	case []map[string]any:
		for _, table := range v {
			p.replace(key, table)
		}
	case []any:
		for i, item := range v {
			v[i] = p.replace(key, item)
		}
	case string:
		if slices.Contains(shareKeys, key) && strings.Contains(v, "%") {
			return p.parse(key, v)
		}
	}
	return value
}

func (p *percentages) parse(key, text string) float64 {
	p.found = true
	share, err := amount.ParseShare(text)
	if err != nil {
		p.err = fmt.Errorf("key %s: %w", key, err)
	}
	return share
}
