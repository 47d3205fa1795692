package cli

import (
	"encoding"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"grapevine/internal/text/amount"
)

// Value is the value of a flag or setting. It implements pflag.Value. A text has the same meaning in a flag and in
// an environment variable; config.toml has types of its own. Set ignores white space around the text, since Windows
// editors end the lines of environment files with a carriage return. It also ignores the case of words from a fixed
// set.
type Value interface {
	Set(text string) error
	String() string
	Type() string
	// FromTOML converts a value of config.toml to a text for Set.
	FromTOML(v any) (string, error)
	// ToTOML returns the value in the syntax of config.toml.
	ToTOML() string
}

// WithDefault returns a value that is shown as def while v is zero. The variable of v remains zero: the package that
// uses the variable replaces zero by its own default, which def repeats for the help text.
func WithDefault(v, def Value) Value { return defaultedValue{v, def} }

type defaultedValue struct {
	Value
	def Value
}

func (v defaultedValue) String() string { return v.shown().String() }
func (v defaultedValue) ToTOML() string { return v.shown().ToTOML() }

func (v defaultedValue) shown() Value {
	if text := v.Value.String(); text == "0" || text == "0s" {
		return v.def
	}
	return v.Value
}

// Text returns a value for a text, which may be restricted to a set of words.
func Text(to *string, allowed ...string) Value { return textValue{to, allowed} }

type textValue struct {
	to      *string
	allowed []string // empty: every text is allowed
}

func (v textValue) String() string { return *v.to }
func (v textValue) Type() string   { return "text" }
func (v textValue) ToTOML() string { return strconv.Quote(*v.to) }

// Words returns the words for shell completion.
func (v textValue) Words() []string { return v.allowed }

func (v textValue) Set(s string) error {
	s = strings.TrimSpace(s)
	if len(v.allowed) > 0 {
		at := slices.IndexFunc(v.allowed, func(word string) bool { return strings.EqualFold(word, s) })
		if at < 0 {
			return fmt.Errorf("want one of %s", strings.Join(v.allowed, ", "))
		}
		s = v.allowed[at]
	}
	*v.to = s
	return nil
}

func (v textValue) FromTOML(in any) (string, error) {
	s, ok := in.(string)
	if !ok {
		return "", errors.New(`want text in quotes`)
	}
	return s, nil
}

// Word returns a value for a type with named constants, such as fresh.Mode.
func Word(to interface {
	encoding.TextMarshaler
	encoding.TextUnmarshaler
}, names ...string) Value {
	text, _ := to.MarshalText()
	word := string(text)
	return wordValue{textValue{&word, names}, to}
}

type wordValue struct {
	textValue
	named encoding.TextUnmarshaler
}

func (v wordValue) Set(s string) error {
	if err := v.textValue.Set(s); err != nil {
		return err
	}
	return v.named.UnmarshalText([]byte(*v.to))
}

// List returns a value for a list of texts without commas. The first Set replaces the default, and later ones
// append, so that a flag may be repeated.
func List(to *[]string) Value { return &listValue{to: to} }

type listValue struct {
	to  *[]string
	set bool
}

func (v *listValue) String() string { return strings.Join(*v.to, ",") }
func (v *listValue) Type() string   { return "list" }

func (v *listValue) Set(s string) error {
	if !v.set {
		*v.to, v.set = nil, true
	}
	for item := range strings.SplitSeq(s, ",") {
		if item = strings.TrimSpace(item); item != "" {
			*v.to = append(*v.to, item)
		}
	}
	return nil
}

func (v *listValue) FromTOML(in any) (string, error) {
	items, isList := in.([]any)
	if !isList {
		return "", errors.New(`want a list such as ["one", "two"]`)
	}
	texts := make([]string, len(items))
	for i, item := range items {
		text, isText := item.(string)
		if !isText || strings.Contains(text, ",") {
			return "", errors.New(`want a list such as ["one", "two"], without commas inside the texts`)
		}
		texts[i] = text
	}
	return strings.Join(texts, ","), nil
}

func (v *listValue) ToTOML() string {
	quoted := make([]string, len(*v.to))
	for i, s := range *v.to {
		quoted[i] = strconv.Quote(s)
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}

// Bool returns a value for true or false.
func Bool(to *bool) Value { return boolValue{to} }

type boolValue struct{ to *bool }

func (v boolValue) String() string { return strconv.FormatBool(*v.to) }
func (v boolValue) Type() string   { return "bool" }
func (v boolValue) ToTOML() string { return v.String() }

// Words returns the words for shell completion.
func (v boolValue) Words() []string { return []string{"true", "false"} }

func (v boolValue) Set(s string) error {
	s = strings.ToLower(strings.TrimSpace(s))
	if s != "true" && s != "false" {
		return errors.New("want true or false")
	}
	*v.to = s == "true"
	return nil
}

func (v boolValue) FromTOML(in any) (string, error) {
	b, ok := in.(bool)
	if !ok {
		return "", errors.New("want true or false, without quotes")
	}
	return strconv.FormatBool(b), nil
}

// Count returns a value for a number from min to max.
func Count(to *int, min, max int) Value { return countValue{to, min, max} }

type countValue struct {
	to       *int
	min, max int
}

func (v countValue) String() string { return strconv.Itoa(*v.to) }
func (v countValue) Type() string   { return "count" }
func (v countValue) ToTOML() string { return v.String() }

func (v countValue) Set(s string) error {
	n, err := strconv.Atoi(strings.TrimSpace(s))
	if err != nil || n < v.min || n > v.max {
		return fmt.Errorf("want a number from %d to %d", v.min, v.max)
	}
	*v.to = n
	return nil
}

func (v countValue) FromTOML(in any) (string, error) { return numberFromTOML(in) }

// Number returns a value for a number from 0 to 2^63-1.
func Number(to *uint64) Value { return numberValue{to} }

type numberValue struct{ to *uint64 }

func (v numberValue) String() string { return strconv.FormatUint(*v.to, 10) }
func (v numberValue) Type() string   { return "number" }
func (v numberValue) ToTOML() string { return v.String() }

func (v numberValue) Set(s string) error {
	n, err := strconv.ParseUint(strings.TrimSpace(s), 10, 63) // TOML's integers have 64 bits and a sign
	if err != nil {
		return errors.New("want a number from 0 to 2^63-1")
	}
	*v.to = n
	return nil
}

func (v numberValue) FromTOML(in any) (string, error) { return numberFromTOML(in) }

func numberFromTOML(in any) (string, error) {
	if _, isFloat := in.(float64); isFloat { // such as 100.000, in which the point may be a separator of thousands
		return "", errors.New("want a whole number, without a separator between thousands")
	}
	n, ok := in.(int64)
	if !ok {
		return "", errors.New("want a number, without quotes")
	}
	return strconv.FormatInt(n, 10), nil
}

// Duration returns a value for a duration that is not negative.
func Duration(to *time.Duration) Value { return durationValue{to} }

type durationValue struct{ to *time.Duration }

func (v durationValue) String() string { return v.to.String() }
func (v durationValue) Type() string   { return "duration" }
func (v durationValue) ToTOML() string { return strconv.Quote(v.String()) }

func (v durationValue) Set(s string) error {
	d, err := amount.ParseDuration(s)
	if err != nil || d < 0 {
		return errors.New(`want a duration such as 250ms, 1.5s or 2m`)
	}
	*v.to = d
	return nil
}

func (v durationValue) FromTOML(in any) (string, error) {
	s, ok := in.(string)
	if !ok {
		return "", errors.New(`want a duration in quotes, such as "250ms"`)
	}
	return s, nil
}

// Size returns a value for a number of bytes.
func Size(to *int) Value { return sizeValue{to} }

type sizeValue struct{ to *int }

func (v sizeValue) String() string { return formatSize(*v.to) }
func (v sizeValue) Type() string   { return "size" }
func (v sizeValue) ToTOML() string { return strconv.Quote(v.String()) }

func (v sizeValue) Set(s string) error {
	n, err := parseSize(s)
	if err == nil {
		*v.to = n
	}
	return err
}

func (v sizeValue) FromTOML(in any) (string, error) {
	switch n := in.(type) {
	case string:
		return n, nil
	case int64:
		return strconv.FormatInt(n, 10), nil
	}
	return "", errors.New(`want a size in quotes, such as "64KiB"`)
}

// parseSize parses a number of bytes, optionally with a unit.
func parseSize(s string) (int, error) {
	s = strings.TrimSpace(s)
	if n, err := strconv.Atoi(s); err == nil && n >= 0 {
		return n, nil
	}
	n, err := amount.Sizes.Parse(s)
	if err == nil && n > math.MaxInt {
		err = fmt.Errorf("size %q is too large for this machine", s)
	}
	return int(n), err
}

// formatSize formats a multiple of 1 KiB with the largest unit that divides it, and other sizes as numbers.
func formatSize(n int) string {
	if n > 0 && n%1024 == 0 {
		return amount.Sizes.Format(int64(n))
	}
	return strconv.Itoa(n)
}

// FormatDuration formats a duration without zero seconds: 1m, not 1m0s.
func FormatDuration(d time.Duration) string {
	if text := d.String(); strings.HasSuffix(text, "m0s") {
		return strings.TrimSuffix(text, "0s")
	}
	return d.String()
}
