package errkind

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
)

// ErrNewer is matched if a file has a format that only a later release reads.
var ErrNewer = errors.New("a later release has written it, so upgrade this program, and leave the file as it is")

// CheckVersion returns an error that matches ErrNewer if a file's version is above the newest known one. A reader calls it
// before it judges the content, since a later format may have other fields.
func CheckVersion(version, newest int) error {
	if version <= newest {
		return nil
	}
	known := "version 1"
	if newest > 1 {
		known = fmt.Sprintf("versions 1 to %d", newest)
	}
	return fmt.Errorf("version is %d: this software reads %s: %w", version, known, ErrNewer)
}

// CheckJSONVersion is CheckVersion for a text that begins with a JSON object with the key "version". It returns nil for any
// other text.
func CheckJSONVersion(text []byte, newest int) error {
	var head struct{ Version int }
	err := json.NewDecoder(bytes.NewReader(text)).Decode(&head)
	if err != nil {
		return nil
	}
	return CheckVersion(head.Version, newest)
}

// CheckMagic is CheckVersion for a file that begins with some letters and a byte with the version. It returns nil if the
// letters differ. Damage can raise that byte too, so the caller may append its remedy for damage.
func CheckMagic(file []byte, newest string) error {
	at := len(newest) - 1
	if len(file) <= at || string(file[:at]) != newest[:at] {
		return nil
	}
	err := CheckVersion(int(file[at]), int(newest[at]))
	if err != nil {
		return fmt.Errorf("%w. If no later release was in use, the file is damaged", err)
	}
	return nil
}
