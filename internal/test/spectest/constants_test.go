package spectest

import (
	"fmt"
	"go/constant"
	"go/token"
	"go/types"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"grapevine/internal/test/testkit"
)

var (
	// citation matches a value, if there is one, and the comment with the package and the expression that it must equal.
	citation = regexp.MustCompile("(`[^`\n]+`|2\\^\\d+(?: − 1)?|\\d[\\d,]*(?: (?:KiB|MiB|GiB|µs|ms|s|min|h))?)?<!--(\\w+)\\.(.+?)-->")

	units = map[string]int64{
		"": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30,
		"µs": int64(time.Microsecond), "ms": int64(time.Millisecond), "s": int64(time.Second), "min": int64(time.Minute), "h": int64(time.Hour),
	}

	sharedSource = sync.OnceValue(newSource)
)

// parseNumber parses a number as the specification writes it.
func parseNumber(text string) (int64, error) {
	if power, ok := strings.CutPrefix(text, "2^"); ok {
		power, isLess := strings.CutSuffix(power, " − 1")
		n, err := strconv.ParseUint(power, 10, 6)
		if isLess {
			return 1<<n - 1, err
		}
		return 1 << n, err
	}
	digits, unit, _ := strings.Cut(text, " ")
	n, err := strconv.ParseInt(strings.ReplaceAll(digits, ",", ""), 0, 64)
	return n * units[unit], err
}

// states reports whether a text of the specification states the value of a constant.
func states(text string, value constant.Value) bool {
	text = strings.Trim(text, "`")
	if value.Kind() == constant.String {
		s, err := strconv.Unquote(`"` + strings.ReplaceAll(text, `\0`, `\x00`) + `"`)
		return err == nil && s == constant.StringVal(value)
	}
	n, err := parseNumber(text)
	if err != nil && len(text) == 1 { // a character
		n, err = int64(text[0]), nil
	}
	return err == nil && constant.Compare(constant.MakeInt64(n), token.EQL, value)
}

// wrongConstants returns a complaint for each citation in a text that the code contradicts.
func wrongConstants(text string) (complaints []string) {
	s := sharedSource()
	for _, m := range citation.FindAllStringSubmatch(text, -1) {
		p, err := s.named(m[2])
		var result types.TypeAndValue
		if err == nil {
			result, err = types.Eval(s.files, p, token.NoPos, m[3])
		}
		switch {
		case err != nil || result.Value == nil || result.Value.Kind() == constant.Unknown:
			complaints = append(complaints, fmt.Sprintf("%s.%s is not a constant: %v", m[2], m[3], err))
		case !states(m[1], result.Value):
			complaints = append(complaints, fmt.Sprintf("%s.%s is %s, not %q", m[2], m[3], result.Value, m[1]))
		}
	}
	return complaints
}

func TestConstants(t *testing.T) {
	for name, text := range readPages() {
		for _, complaint := range wrongConstants(text) {
			t.Errorf("docs/spec/%s: %s", name, complaint)
		}
	}
}

func TestWrongConstantsAreFound(t *testing.T) {
	for text, want := range map[string]int{
		"64 KiB<!--wire.MaxFrame-->": 0, "65,532<!--wire.framePayload-->": 0, "9 s<!--wire.KeepaliveEvery-->": 0, "`0x49`<!--chain.SetOrdering-->": 0,
		"63 KiB<!--wire.MaxFrame-->": 1, "9 ms<!--wire.KeepaliveEvery-->": 1, "2^53<!--block.MaxHeight-->": 1, "`grapevine seal 1`<!--block.DomainSeal-->": 1,
		"some<!--wire.MaxFrame-->": 1, "1<!--wire.noSuchConstant-->": 1, "1<!--nowhere.one-->": 1,
	} {
		if got := wrongConstants(text); len(got) != want {
			t.Errorf("%s: %q, want %d complaints", text, got, want)
		}
	}
}

// enumerated matches the name and the type of the constants that the specification must list completely.
var enumerated = regexp.MustCompile(`^p2p\.Version\w+ |^chain\.kind\w+ |^\w+\.[A-Z]\w+ (block\.(Domain|Kind|SealKind)|chain\.Action|wire\.Code|bft\.Kind)$`)

func TestEnumerationsAreComplete(t *testing.T) {
	var all strings.Builder
	for _, text := range readPages() {
		all.WriteString(text)
	}
	for _, name := range []string{"block", "chain", "wire", "p2p", "membership", "bft"} {
		scope := testkit.Must(sharedSource().named(name)).Scope()
		for _, id := range scope.Names() {
			c, isConstant := scope.Lookup(id).(*types.Const)
			if !isConstant || !enumerated.MatchString(name+"."+id+" "+types.TypeString(c.Type(), (*types.Package).Name)) {
				continue
			}
			if comment := "<!--" + name + "." + id + "-->"; !strings.Contains(all.String(), comment) {
				t.Errorf("docs/spec does not specify %s.%s: add its value, followed by %s", name, id, comment)
			}
		}
	}
}
