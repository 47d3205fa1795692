package submit

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"

	"grapevine/block"
	"grapevine/internal/text/textfile"
)

// summary matches the last lines of the output of peer tx submit.
var summary = regexp.MustCompile(`^(\d+ accepted, |note: )`)

// ReadIDs reads a text file whose lines begin with transaction IDs, as peer tx load --acknowledged and peer tx submit --wait write
// them. It skips empty lines.
func ReadIDs(path string) ([]block.ID, error) {
	file, err := textfile.ReadBulk(path, func(head []byte) error {
		if end := bytes.LastIndexAny(head, "\r\n"); end > len(head)/2 { // the last line may be cut
			head = head[:end]
		}
		_, err := parseIDs(path, head)
		return err
	})
	if err != nil {
		return nil, err
	}
	return parseIDs(path, file)
}

func parseIDs(path string, file []byte) ([]block.ID, error) {
	text, err := textfile.Decode(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	var ids []block.ID
	for i, line := range strings.Split(string(text), "\n") {
		fields := strings.Fields(line)
		if len(fields) == 0 || summary.MatchString(line) {
			continue
		}
		id, err := block.ParseID(fields[0])
		if err != nil {
			return nil, fmt.Errorf("%s, line %d: %w", path, i+1, err)
		}
		ids = append(ids, id)
	}
	return ids, nil
}
