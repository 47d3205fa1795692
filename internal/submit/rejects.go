package submit

import (
	"bytes"
	"fmt"
	"os"
	"strings"

	"grapevine/testnet/traffic"
)

// Rejects is the file of the flag --rejects, for lines that can be submitted again.
type Rejects struct {
	Path string // "": there is no file
}

// Open creates the file if it does not exist, and checks that it is writable. Commands call it before they submit anything.
func (r *Rejects) Open() error {
	if r.Path == "" {
		return nil
	}
	f, err := os.OpenFile(r.Path, os.O_WRONLY|os.O_CREATE, 0o644) // not truncated, since the input may be the same file
	if err != nil {
		return fmt.Errorf("--rejects: %w", err)
	}
	return f.Close()
}

// Write replaces the content of the file by the lines.
func (r *Rejects) Write(lines []traffic.Line) error {
	if r.Path == "" {
		return nil
	}
	var text bytes.Buffer
	for _, l := range lines {
		text.Write(l.Payload)
		text.WriteByte('\n')
	}
	if err := os.WriteFile(r.Path, text.Bytes(), 0o644); err != nil {
		return fmt.Errorf("--rejects: %w", err)
	}
	return nil
}

// Describe returns the numbers of the lines, and the file that has them, for the end of an error message.
func (r *Rejects) Describe(lines []traffic.Line) string {
	if len(lines) == 0 || lines[0].Number == 0 {
		return "" // the payload was an argument
	}
	if r.Path != "" {
		return fmt.Sprintf(": %s, now in %s", nameLines(lines), r.Path)
	}
	return fmt.Sprintf(": %s (--rejects FILE writes such lines to a file)", nameLines(lines))
}

// InDoubt returns an error for lines that have failed at one peer, while another one may have them. It returns nil if there are none.
func InDoubt(lines []traffic.Line) error {
	if len(lines) == 0 {
		return nil
	}
	name := "the transaction"
	if lines[0].Number > 0 {
		name = nameLines(lines)
	}
	return fmt.Errorf("another peer may still commit %s, which --rejects therefore omits: submit the payload again only if no block up to the expiry height has it", name)
}

func nameLines(lines []traffic.Line) string {
	if len(lines) == 1 {
		return "line " + lineRanges(lines)
	}
	return "lines " + lineRanges(lines)
}

// lineRanges lists the numbers of lines, with a range such as 3-7 for consecutive lines. After maxRanges it only
// returns how many lines follow.
func lineRanges(lines []traffic.Line) string {
	const maxRanges = 10
	var ranges []string
	for first := 0; first < len(lines); {
		next := first + 1 // becomes the first line after the range
		for next < len(lines) && lines[next].Number == lines[next-1].Number+1 {
			next++
		}
		if len(ranges) == maxRanges {
			return fmt.Sprintf("%s and %d more", strings.Join(ranges, ", "), len(lines)-first)
		}
		text := fmt.Sprint(lines[first].Number)
		if next-first > 1 {
			text += fmt.Sprintf("-%d", lines[next-1].Number)
		}
		ranges = append(ranges, text)
		first = next
	}
	return strings.Join(ranges, ", ")
}
