package logwatch

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"grapevine/dissemination/arrival"
)

// ANSI codes for text attributes.
const (
	bold  = "1"
	faint = "2"
	red   = "31"
)

// colours are the ANSI colours of the peers.
var colours = []string{"32", "33", "34", "35", "36", "92", "93", "94", "95", "96"}

// Painter adds an ANSI code to a text.
type Painter func(code, text string) string

// name returns a peer's name in its colour.
func (paint Painter) name(peer int) string {
	return paint(colours[peer%len(colours)], fmt.Sprintf("peer %-2d", peer))
}

// head returns the time and the peer of a line.
func (paint Painter) head(e *entry) string {
	return paint.clock(e.Time) + "  " + paint.name(e.peer) + "  "
}

// action returns the line of an action, which stands out among those of the peers.
func (paint Painter) action(e *entry) string {
	return paint.clock(e.Time) + "  " + paint(bold, "testnet  >>> "+printable(e.action.String()))
}

func (paint Painter) clock(at time.Time) string {
	return paint(faint, at.Local().Format("15:04:05.000"))
}

// durationKeys are the attributes whose numbers are nanoseconds, which JSON does not tell.
var durationKeys = []string{
	"after", "again", "again_in", "ahead", "arrived", "interval", "latency", "latency_max", "latency_p50", "pull_every", "stall", "took",
}

// zeros are the empty JSON values. A displayed log line omits the attributes that have one.
var zeros = []string{"0", `""`, "false", "null", "[]", "{}"}

func (e *entry) isSevere() bool { return e.Level == "WARN" || e.Level == "ERROR" }

// attribute is a field of a line, with its value in JSON.
type attribute struct{ key, value string }

// attributes returns the fields of a line in their order, without those of its head.
func (e *entry) attributes() (attrs []attribute) {
	var object json.RawMessage
	_ = e.Decode(&object) // ParseLine has parsed it
	d := json.NewDecoder(bytes.NewReader(object))
	d.Token() // the opening brace

	for d.More() {
		token, err := d.Token()
		var value json.RawMessage
		if err != nil || d.Decode(&value) != nil {
			break
		}
		key, _ := token.(string)
		if key != "time" && key != "level" && key != "msg" {
			attrs = append(attrs, attribute{key, string(value)})
		}
	}
	return attrs
}

// message returns the line's message and its attributes, given the peers' numbers by their IDs. It omits zeros, and attributes that repeat
// others. Warnings and errors keep their zeros, which may be what is wrong.
func (e *entry) message(numbers map[string]int) string {
	parts := []string{e.Msg}
	shown := map[string]string{} // the texts by their keys
	for _, a := range e.attributes() {
		isZero := slices.Contains(zeros, a.value)
		if isZero && !e.isSevere() {
			continue
		}

		text := e.valueText(a.key, a.value, numbers)
		if !e.repeats(a.key, text, shown) {
			shown[a.key] = text
			parts = append(parts, a.key+"="+text)
		}
	}
	return printable(strings.Join(parts, "  "))
}

// repeats reports whether an attribute adds nothing to those that are shown before it.
func (e *entry) repeats(key, text string, shown map[string]string) bool {
	if named, isName := strings.CutSuffix(key, "_name"); isName {
		isOmitted := e.Fact != nil && named == "producer" && shown[named] == ""
		return isOmitted || text == shown[named]
	}
	if e.Fact == nil {
		return false
	}

	switch f := e.Fact; key {
	case "duplicates":
		return text == shown["waste"]
	case "producer":
		return f.Via == arrival.Own || f.Producer == f.From
	case "arrived":
		return text == shown["latency"] || f.Arrived != nil && f.Latency-*f.Arrived < time.Millisecond
	}
	return false
}

// valueText formats the JSON value of an attribute.
func (e *entry) valueText(key, value string, numbers map[string]int) string {
	if key == "id" && e.Fact != nil {
		return e.Fact.ID.Short()
	}
	if slices.Contains(durationKeys, key) {
		if nanoseconds, err := strconv.ParseInt(value, 10, 64); err == nil {
			return rounded(time.Duration(nanoseconds)).String()
		}
	}

	value = quotedPeerID.ReplaceAllStringFunc(value, func(quoted string) string {
		if number, isKnown := numbers[strings.Trim(quoted, `"`)]; isKnown {
			return fmt.Sprint("peer-", number)
		}
		return quoted
	})
	needsQuotes := value == `""` || strings.ContainsAny(value, ` =\`)
	if needsQuotes {
		return value
	}
	return strings.Trim(value, `"`)
}

var quotedPeerID = regexp.MustCompile(`"12D3KooW\w+"`)

// rounded drops the digits of a duration that nobody reads.
func rounded(d time.Duration) time.Duration {
	switch {
	case d.Abs() >= time.Second:
		return d.Round(10 * time.Millisecond)
	case d.Abs() >= time.Millisecond:
		return d.Round(100 * time.Microsecond)
	}
	return d.Round(time.Microsecond)
}

// controlSequence matches the sequences of ECMA-48 that set colours or move the cursor.
var controlSequence = regexp.MustCompile(`\x1b\[[0-?]*[ -/]*[@-~]`)

// printable drops control sequences, and replaces other control characters by spaces, since a terminal would interpret them.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, controlSequence.ReplaceAllString(text, ""))
}
