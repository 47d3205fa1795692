package home

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"

	"grapevine/internal/text/errkind"
)

// Info describes a backup, or the home that was restored from one.
type Info struct {
	Version int    `json:"version"` // of the backup's format
	PeerID  string `json:"peer_id"`
	ChainID string `json:"chain_id"`
	First   uint64 `json:"first"`  // height of the first block; 0: there is no block
	Height  uint64 `json:"height"` // of the last block
	Time    string `json:"time"`   // of the backup, in RFC 3339
	// Snapshot is the hash of the manifest of the application's snapshot, or empty if there is none. SnapshotHeight is its height.
	Snapshot       string `json:"snapshot,omitempty"`
	SnapshotHeight uint64 `json:"snapshot_height,omitempty"`
	// Warnings are for the operator: parts that are written again or dropped, and a chain that is too short to be restored, or to
	// rebuild the application's state.
	Warnings []string `json:"warnings,omitempty"`
}

const (
	// manifestName is the name of the last file in home.tar.
	manifestName  = "backup.json"
	formatVersion = 1
)

// manifest is the content of backup.json. Earlier releases wrote only Info, without First, and ignore the other fields.
type manifest struct {
	Info
	// Application means that the peer has one.
	Application bool `json:"application,omitempty"`
	// Archives has the ID of the last block in each archive, by name. The directory may have more, which do not belong to the backup.
	Archives map[string]string `json:"archives"`
	// Files has the SHA-256 of each other file in home.tar, by name.
	Files map[string]string `json:"files"`
	// Results has the SHA-256 of each file of the application's results, by its name in a home.
	Results map[string]string `json:"results,omitempty"`
	// Checksum is the SHA-256 of backup.json with "" as the value of this field.
	Checksum string `json:"checksum"`
}

// listsParts reports whether the manifest has more than earlier releases wrote. No single damaged field makes it false.
func (m manifest) listsParts() bool { return m.Checksum != "" || m.Files != nil || m.Archives != nil }

func (m manifest) encode() ([]byte, error) {
	m.Warnings, m.Checksum = nil, ""
	raw, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return nil, err
	}
	m.Checksum = checksum(append(raw, '\n'))
	raw, err = json.MarshalIndent(m, "", "  ")
	return append(raw, '\n'), err
}

func decodeManifest(raw []byte) (m manifest, err error) {
	if err := errkind.CheckJSONVersion(raw, formatVersion); err != nil {
		return m, err
	}
	if err := json.Unmarshal(raw, &m); err != nil {
		return m, err
	}
	if m.listsParts() && checksum(bytes.Replace(raw, []byte(m.Checksum), nil, 1)) != m.Checksum {
		return m, errors.New("it does not match its checksum")
	}
	if m.Version != formatVersion {
		return m, fmt.Errorf("it has the format %d: this software reads format %d", m.Version, formatVersion)
	}
	return m, nil
}

func checksum(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}
