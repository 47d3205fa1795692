// Package speedrules has the table of the rules that exist only for speed, and the campaign that measures what each is worth.
//
// A rule is a named function, condition or constant. Its row in table/*.toml says what that name yields without the rule, in which scenario
// that shows, and in which figure. The product has no switch: the campaign builds one copy of the source in which a variable of the
// environment selects a row (mutate.go).
//
//	scripts/soak.sh --rules 10 spread.requestEarly
package speedrules

import (
	"fmt"
	"os"
	"path"
	"path/filepath"

	"github.com/BurntSushi/toml"

	"grapevine/internal/files/dirglob"
	"grapevine/testnet/scenario"
)

// Rule is a row of the table.
type Rule struct {
	// Dir is the package's directory, relative to the module's root.
	Dir string `toml:"-"`
	// Name is the function, the local variable or the constant. If that is ambiguous, its type or its function precedes it, with a dot.
	Name string `toml:"name"`
	// Off is the Go expression that the name yields without the rule. It is empty for a function without a result.
	Off string `toml:"off"`
	// With has further names of the package and their values, for rules that matter only together.
	With map[string]string `toml:"with"`

	// Scenario is a file of testnet/bench, without directory and extension, or a built-in scenario.
	Scenario string `toml:"scenario"`
	// Figure is a key of seeds.Figures.
	Figure string `toml:"figure"`
	// Guard is the package and the test that fail without the rule. By default that is the scenario's bound in testnet/events/rules_test.go.
	Guard string `toml:"guard"`

	// NoGain says why the row claims no gain. The campaign measures it all the same.
	NoGain string `toml:"no_gain"`
	// Unmeasured says why no simulator can show the rule's gain.
	Unmeasured string `toml:"unmeasured"`
}

// ID returns the name under which the campaign knows the rule.
func (r Rule) ID() string { return path.Base(r.Dir) + "." + r.Name }

// ClaimsGain reports whether the figure has to get worse without the rule.
func (r Rule) ClaimsGain() bool { return r.NoGain == "" && r.Unmeasured == "" }

// Package is the part of the table for one Go package, read from one TOML file.
type Package struct {
	// Dir is the package's directory, relative to the module's root.
	Dir   string `toml:"package"`
	Rules []Rule `toml:"rule"`
	// OtherConditions lists the boolean functions that need no row: queries of state, resource limits, checks that the protocol requires,
	// and helpers of a rule that has a row. A method is written as Type.method.
	OtherConditions []string `toml:"other_conditions"`
}

// Packages reads all files of the table. Root is the module's directory.
func Packages(root string) (packages []Package, err error) {
	files, err := dirglob.Match(filepath.Join(root, "internal/test/speedrules/table"), "*.toml")
	if err != nil {
		return nil, err
	}

	for _, file := range files {
		var p Package
		meta, err := toml.DecodeFile(file, &p)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		if unknown := meta.Undecoded(); len(unknown) > 0 {
			return nil, fmt.Errorf("%s: unknown keys %v", file, unknown)
		}

		for i := range p.Rules {
			p.Rules[i].Dir = p.Dir
		}
		packages = append(packages, p)
	}
	return packages, nil
}

// Table reads all rows.
func Table(root string) (rules []Rule, err error) {
	packages, err := Packages(root)
	for _, p := range packages {
		rules = append(rules, p.Rules...)
	}
	return rules, err
}

// Locate returns the argument of scenario.Find for the name of a rule's scenario.
func Locate(root, name string) string {
	for _, dir := range []string{"rules", "load", "."} {
		file := filepath.Join(root, "testnet/bench", dir, name+".toml")
		if _, err := os.Stat(file); err == nil {
			return file
		}
	}
	return name
}

// FindScenario reads a rule's scenario.
func FindScenario(root, name string) (scenario.Scenario, error) {
	return scenario.Find(Locate(root, name))
}
