package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"grapevine/dissemination/fresh"
	"grapevine/internal/text/amount"
	"grapevine/internal/text/suggest"
	"grapevine/internal/text/textfile"
	"grapevine/testnet/scenarios"
)

// The worlds.
const (
	Events    = "events"
	Packets   = "packets"
	Processes = "processes"
)

// The values of Scenario.Membership.
const (
	Auto   = "auto"
	Live   = "live"
	Static = "static"
)

// Grapevine is the name of this project's protocol. The other protocols are for comparison.
const Grapevine = "grapevine"

// The valid values of keys with a fixed choice. Not every world supports every protocol.
var (
	worlds      = []string{Events, Packets, Processes}
	memberships = []string{Auto, Live, Static}
	modes       = fresh.Modes()
	protocols   = []string{Grapevine, "fabric", "fabric-enhanced", "gossipsub", "gossipsub-chunked"}
	kinds       = append([]string{Cut, Crash, Loss, Slow, Delay, Join}, hostile...)
)

// defaultReach is the default of Checks.Reach: three periods of the slowest protocol's periodic
// catch-up (10 s).
const defaultReach = Duration(30 * time.Second)

// Defaults returns the scenario of an empty file: 50 peers and five blocks of 1 MiB with cold pools. The
// links and the time between blocks are those of the reference measurements.
func Defaults() Scenario {
	return Scenario{
		Seed:       1,
		Peers:      50,
		Orderers:   1,
		World:      Events,
		Protocols:  []string{Grapevine},
		Membership: Auto,
		Load: Load{
			Blocks:     5,
			First:      Duration(time.Second),
			Every:      Duration(7 * time.Second),
			BlockSizes: []Bytes{1 << 20},
			TxSize:     250,
		},
		Link:   Link{Up: 50e6, Down: 50e6, Latency: Duration(50 * time.Millisecond)},
		Checks: Checks{Reach: defaultReach},
	}
}

// maxFile bounds the size of a file. It is enough for 100,000 peers that are all listed twice.
const maxFile = 2 << 20

// Parse parses and validates the text of a scenario with a name. Find reads a file or a scenario of the library.
func Parse(name string, text []byte) (Scenario, error) { return parseFile("", name, text) }

// parseFile parses a scenario, applies the changes, and validates it. Errors name the file or the
// library's scenario, the key, the value, and the valid values.
func parseFile(path, name string, text []byte, changes ...func(*Scenario)) (Scenario, error) {
	s, err := parse(name, text)
	for _, change := range changes {
		change(&s)
	}
	if err == nil {
		err = s.Validate()
	}
	if err != nil {
		return Scenario{}, fmt.Errorf("%s: %w", Scenario{Name: name, file: path}.describe(), err)
	}
	s.file = path
	return s, nil
}

// describe returns the scenario's name in errors.
func (s Scenario) describe() string {
	return cmp.Or(s.file, "scenario "+s.Name)
}

func parse(name string, text []byte) (Scenario, error) {
	s := Defaults()
	if len(text) > maxFile {
		return s, fmt.Errorf("%d bytes: want %d at most", len(text), maxFile)
	}
	text, err := textfile.Decode(text)
	if err != nil {
		return s, err
	}
	var raw map[string]any
	if _, err := toml.Decode(string(text), &raw); err != nil {
		return s, err
	}
	if err := checkTable("", raw, reflect.TypeFor[Scenario]()); err != nil { // unlike the decoder, it also refuses keys in the wrong case
		return s, err
	}
	if seed, ok := raw["seed"].(int64); ok && seed < 0 { // the decoder would convert it to a large unsigned number
		return s, fmt.Errorf("seed %d: want 0 to 2^63-1", seed)
	}
	// Missing keys keep their defaults.
	if err := decodeWithPercentages(text, raw, &s); err != nil {
		return s, err
	}
	s.Name = cmp.Or(s.Name, name)
	return s, checkZeros(raw, s.Link)
}

// checkZeros refuses explicit zeros that would have the same meaning as a missing key: zero shares, and
// zeros in a class for which the values of [link] would apply.
func checkZeros(raw map[string]any, link Link) error {
	for _, table := range []string{"class", "fault"} {
		for i, t := range tables(raw[table]) {
			if v, ok := t["share"]; ok && isZero(v) {
				return fmt.Errorf("%s[%d].share 0 selects no peer: leave the %s out", table, i, table)
			}
		}
	}
	inherited := []struct { // the values of [link] that a class inherits
		key, value string
		zero       bool
	}{
		{"latency", link.Latency.String(), link.Latency == 0},
		{"jitter", link.Jitter.String(), link.Jitter == 0},
		{"loss", fmt.Sprint(link.Loss), link.Loss == 0},
		{"queue", link.Queue.String(), link.Queue == 0},
	}
	for i, t := range tables(raw["class"]) {
		for _, key := range []string{"up", "down"} {
			if v, ok := t[key]; ok && isZero(v) {
				return fmt.Errorf("class[%d].%s 0: want %s to %s, or leave it out", i, key, Rate(minRate), Rate(maxRate))
			}
		}
		for _, of := range inherited {
			if v, ok := t[of.key]; ok && isZero(v) && !of.zero {
				return fmt.Errorf("class[%d].%s 0: in a class 0 means the value of [link], here %s: set [link] to 0, and put the other peers in classes", i, of.key, of.value)
			}
		}
	}
	return nil
}

// isZero says whether a TOML value is zero: a number, or the text of a duration or a rate.
func isZero(v any) bool {
	switch v := v.(type) {
	case int64:
		return v == 0
	case float64:
		return v == 0
	case string:
		d, notDuration := amount.ParseDuration(v)
		n, notRate := amount.Rates.Parse(v)
		return notDuration == nil && d == 0 || notRate == nil && n == 0
	}
	return false
}

// tables returns the tables in a TOML value, for both notations: arrays of tables and inline tables.
func tables(v any) []map[string]any {
	switch v := v.(type) {
	case []map[string]any:
		return v
	case []any:
		var out []map[string]any
		for _, item := range v {
			if t, ok := item.(map[string]any); ok {
				out = append(out, t)
			}
		}
		return out
	}
	return nil
}

// checkTable checks the keys of a table that the decoder reads into a struct.
func checkTable(path string, table map[string]any, into reflect.Type) error {
	fields := fieldsOf(into)
	for _, key := range slices.Sorted(maps.Keys(table)) {
		field, ok := fields[key]
		if !ok {
			return fmt.Errorf("unknown key %q: %s", path+key, suggest.DidYouMean(key, slices.Sorted(maps.Keys(fields))))
		}
		if err := checkValue(path+key, table[key], field); err != nil {
			return err
		}
	}
	return nil
}

// checkValue checks the keys of the tables in a value. The decoder checks everything else.
func checkValue(path string, v any, into reflect.Type) error {
	if into.Kind() == reflect.Slice && into.Elem().Kind() == reflect.Struct {
		for i, t := range tables(v) {
			if err := checkTable(fmt.Sprintf("%s[%d].", path, i), t, into.Elem()); err != nil {
				return err
			}
		}
		return nil
	}
	if t, ok := v.(map[string]any); ok && into.Kind() == reflect.Struct {
		return checkTable(path+".", t, into)
	}
	return nil
}

// fieldsOf returns the TOML keys of a struct with their types, including those of embedded structs.
func fieldsOf(t reflect.Type) map[string]reflect.Type {
	fields := map[string]reflect.Type{}
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("toml"), ","); name != "" && name != "-" {
			fields[name] = f.Type
		}
	}
	return fields
}

// Default is the name of the library's scenario that runs by default.
const Default = "default"

const extension = ".toml"

// ErrUnknown says that the library has no scenario with a name.
var ErrUnknown = errors.New("not in the library")

// Names returns the names of the library's scenarios, ascending.
func Names() []string {
	files, err := fs.Glob(scenarios.Files, "*"+extension)
	if err != nil {
		panic(err) // cannot happen: the pattern is valid
	}
	for i, f := range files {
		files[i] = strings.TrimSuffix(f, extension)
	}
	slices.Sort(files)
	return files
}

// Library returns the library's scenarios, by name. It panics if one of them is invalid, since they are
// part of the program.
func Library() []Scenario {
	var out []Scenario
	for _, name := range Names() {
		s, err := Find(name)
		if err != nil {
			panic(err)
		}
		out = append(out, s)
	}
	return out
}

// Find reads a scenario from the library, or from a file if the argument has a slash or ends with .toml.
// It applies the changes before it validates the scenario.
func Find(nameOrPath string, changes ...func(*Scenario)) (Scenario, error) {
	name := filepath.Base(nameOrPath)
	hasExtension := strings.EqualFold(filepath.Ext(name), extension) // some Windows programs write .TOML
	if hasExtension {
		name = name[:len(name)-len(extension)]
	}
	if strings.ContainsRune(nameOrPath, filepath.Separator) || hasExtension {
		text, err := textfile.Read(nameOrPath, textfile.MaxSmall)
		if err != nil {
			return Scenario{}, fmt.Errorf("reading scenario: %w", err)
		}
		return parseFile(nameOrPath, name, text, changes...)
	}
	text, err := scenarios.Files.ReadFile(nameOrPath + extension)
	if errors.Is(err, fs.ErrNotExist) {
		return Scenario{}, fmt.Errorf("scenario %q is %w, and a file's name would end with %s: %s", nameOrPath, ErrUnknown, extension, suggest.DidYouMean(nameOrPath, Names()))
	}
	if err != nil {
		return Scenario{}, fmt.Errorf("reading scenario: %w", err)
	}
	return parseFile("", name, text, changes...)
}

// Duration, Bytes and Rate are numbers with units in text: 50ms, 1MiB, 50mbit. They implement
// pflag.Value, for command-line flags.
type (
	Duration time.Duration
	Bytes    int64 // B, kB, MB, GB, KiB, MiB, GiB
	Rate     int64 // bits a second: bit, kbit, mbit, gbit, in any case
)

// Cycle is a list of shares from 0 to 1. The blocks use them in turn: after the last share the list starts
// again. In TOML a single share needs no list. An empty cycle means 0 for all blocks.
type Cycle []float64

// Of returns the share of a block, by the block's number from 0.
func (t Cycle) Of(block int) float64 {
	if len(t) == 0 {
		return 0
	}
	return t[block%len(t)]
}

// UnmarshalTOML reads a number or a list of numbers.
func (t *Cycle) UnmarshalTOML(v any) error {
	list, ok := v.([]any)
	if !ok {
		list = []any{v}
	}
	*t = make(Cycle, len(list))
	for i, item := range list {
		switch n := item.(type) {
		case float64:
			(*t)[i] = n
		case int64:
			(*t)[i] = float64(n)
		default:
			return fmt.Errorf("%v: want a number from 0 to 1, or a list of them", v)
		}
	}
	return nil
}

// Set parses a non-negative duration, such as 250ms, 1.5 s or 1d.
func (d *Duration) Set(text string) error {
	v, err := amount.ParseDuration(text)
	if err != nil || v < 0 {
		return fmt.Errorf("duration %q: want one such as 250ms, 1.5s or 2m", text)
	}
	*d = Duration(v)
	return nil
}

// Set parses a number of bytes with its unit.
func (b *Bytes) Set(text string) error {
	n, err := amount.Sizes.Parse(text)
	if err == nil {
		*b = Bytes(n)
	}
	return err
}

// Set parses a rate with its unit.
func (r *Rate) Set(text string) error {
	n, err := amount.Rates.Parse(text)
	if err == nil {
		*r = Rate(n)
	}
	return err
}

// D returns the duration as a time.Duration.
func (d Duration) D() time.Duration { return time.Duration(d) }

func (d Duration) String() string { return time.Duration(d).String() }
func (b Bytes) String() string    { return amount.Sizes.Format(int64(b)) }
func (r Rate) String() string     { return amount.Rates.Format(int64(r)) }

// Type implements pflag.Value: the help of a command shows it in place of the value.
func (d *Duration) Type() string { return "duration" }

// Type implements pflag.Value: the help of a command shows it in place of the value.
func (b *Bytes) Type() string { return "size" }

// Type implements pflag.Value: the help of a command shows it in place of the value.
func (r *Rate) Type() string { return "rate" }

// UnmarshalText implements encoding.TextUnmarshaler, as Set does.
func (d *Duration) UnmarshalText(text []byte) error { return d.Set(string(text)) }

// UnmarshalText implements encoding.TextUnmarshaler, as Set does.
func (b *Bytes) UnmarshalText(text []byte) error { return b.Set(string(text)) }

// UnmarshalText implements encoding.TextUnmarshaler, as Set does.
func (r *Rate) UnmarshalText(text []byte) error { return r.Set(string(text)) }
