package genesis

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"slices"
	"strings"
	"sync"

	"grapevine/block"
	"grapevine/internal/text/textfile"
)

// equivalents has the IDs of files with the same content as a genesis file, but with other bytes. Such files exist because
// editors and copy programs change line ends and indentation. The IDs are computed at the first use.
type equivalents struct {
	once        sync.Once
	differences map[block.ID]string // by ID: the difference from the format that New writes
}

// EquivalentFile reports whether the genesis file with the given ID has the same content as this one. A genesis is equivalent
// to itself. The result difference describes how the format of the file with the given ID differs from the format that New
// writes. It can follow the word "has" in a message, and is empty if there is no difference.
func (g *Genesis) EquivalentFile(network block.ID) (difference string, same bool) {
	g.equivalents.once.Do(func() { g.equivalents.differences = findEquivalents(g.raw) })
	difference, same = g.equivalents.differences[network]
	return difference, same
}

// variant is a variant of a part of the file, with its difference from the format that New writes.
type variant struct{ difference, text string }

// findEquivalents returns the ID of each usual variant of a genesis file, with the differences from the format that New writes.
func findEquivalents(raw []byte) map[block.ID]string {
	ids := map[block.ID]string{}
	for _, layout := range layouts(raw) {
		for _, ending := range []variant{{"", "\n"}, {"no line end after its last line", ""}, {"an empty line at its end", "\n\n"}} {
			for _, lineEnd := range []variant{{"", "\n"}, {"the line ends of Windows (CRLF)", "\r\n"}} {
				for _, mark := range []variant{{"", ""}, {"a byte order mark", "\uFEFF"}} {
					text := mark.text + strings.ReplaceAll(layout.text+ending.text, "\n", lineEnd.text)
					id := block.ID(sha256.Sum256([]byte(text)))
					if _, found := ids[id]; !found {
						ids[id] = joinDifferences(mark.difference, lineEnd.difference, ending.difference, layout.difference)
					}
				}
			}
		}
	}
	return ids
}

// layouts returns the genesis with each usual indentation of JSON, without the line end after the last line. The first result
// has the indentation that New writes, and the last one that of raw.
func layouts(raw []byte) []variant {
	own, err := textfile.Decode(raw)
	if err != nil {
		return nil // cannot happen: Parse refuses such a file
	}
	own = bytes.TrimRight(bytes.ReplaceAll(own, []byte("\r\n"), []byte("\n")), " \t\r\n")
	var all []variant
	for _, indent := range []variant{{"", "  "}, {"an indentation of four spaces", "    "}, {"tabs for indentation", "\t"}} {
		var b bytes.Buffer
		if json.Indent(&b, own, "", indent.text) == nil {
			all = append(all, variant{indent.difference, b.String()})
		}
	}
	var b bytes.Buffer
	if json.Compact(&b, own) == nil {
		all = append(all, variant{"all in one line", b.String()})
	}
	return append(all, variant{"a layout of its own", string(own)})
}

func joinDifferences(parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(p string) bool { return p == "" }), ", and ")
}
