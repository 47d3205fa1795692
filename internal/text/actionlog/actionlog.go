// Package actionlog records what commands have done to a testnet. A peer cannot log that it was killed or cut off.
//
// The log is a file in the testnet's directory, with one Action in JSON on each line. An action is recorded just before it takes effect,
// so it precedes its consequences in the peers' logs. The start and the end of the whole testnet are a Start and a Stop of its peers.
// Releases before 0.8.0 record nothing, and neither does a peer that ends by itself.
//
// This package is for contributors.
package actionlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// File is the log's name in a testnet's directory.
const File = "testnet-actions.log"

// Kind says what was done.
type Kind string

// The kinds are named after the commands of peer testnet.
const (
	Add      Kind = "add" // the first start of a peer that joins a running testnet
	Start    Kind = "start"
	Stop     Kind = "stop"
	Kill     Kind = "kill"
	Pause    Kind = "pause" // lasts until a Resume, a Stop or a Kill
	Resume   Kind = "resume"
	Cut      Kind = "cut"
	Link     Kind = "link"
	Heal     Kind = "heal"
	Set      Kind = "set"       // of settings, which Detail lists
	KillApp  Kind = "kill-app"  // the peer itself continues
	StartApp Kind = "start-app" // the peer itself was running

	// Leader notes which peer a command's word "leader" has named. It is no action, so only Leaders returns it.
	Leader Kind = "leader"
)

// Action is a line of the log.
type Action struct {
	Time  time.Time `json:"time"`
	Kind  Kind      `json:"action"`
	Peers []int     `json:"peers"`
	// Sides are the groups of peers that reach each other after a Cut, a Link, a Heal, or an Add on emulated links. One group means no partition.
	Sides  [][]int `json:"sides,omitempty"`
	Detail string  `json:"detail,omitempty"` // for people, such as the new values of a link
}

// String describes the action without its time, as in "cut peer 3; partition: peers 0, 1, 2 | peer 3".
func (a Action) String() string {
	text := string(a.Kind) + " " + PeersText(a.Peers)
	if a.Detail != "" {
		text += ": " + a.Detail
	}
	if len(a.Sides) > 1 {
		text += "; partition: " + SidesText(a.Sides)
	}
	return text
}

// PeersText returns a text such as "peer 1" or "peers 1, 2".
func PeersText(peers []int) string {
	var numbers []string
	for _, i := range peers {
		numbers = append(numbers, strconv.Itoa(i))
	}
	if len(peers) == 1 {
		return "peer " + numbers[0]
	}
	return "peers " + strings.Join(numbers, ", ")
}

// SidesText returns a text such as "peers 0, 1 | peer 2".
func SidesText(sides [][]int) string {
	var texts []string
	for _, side := range sides {
		texts = append(texts, PeersText(side))
	}
	return strings.Join(texts, " | ")
}

// Record appends an action to the log of the testnet in dir, unless it has no peers. A zero time means now. Commands may record
// concurrently, since a line is a single write.
func Record(dir string, a Action) error {
	if len(a.Peers) == 0 {
		return nil
	}
	if a.Time.IsZero() {
		a.Time = time.Now()
	}

	f, err := os.OpenFile(filepath.Join(dir, File), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err == nil {
		err = errors.Join(json.NewEncoder(f).Encode(a), f.Close())
	}
	if err != nil {
		return fmt.Errorf("recording the testnet's action: %w", err)
	}
	return nil
}

// Read returns the actions of the testnet in dir, oldest first. It skips other lines, and takes a missing log for an empty one.
func Read(dir string) ([]Action, error) {
	return read(dir, func(_ Action, isAction bool) bool { return isAction })
}

// Leaders returns the peers that commands have named as the leader, oldest first.
func Leaders(dir string) (peers []int, err error) {
	notes, err := read(dir, func(a Action, _ bool) bool { return a.Kind == Leader })
	for _, note := range notes {
		peers = append(peers, note.Peers...)
	}
	return peers, err
}

func read(dir string, isWanted func(a Action, isAction bool) bool) ([]Action, error) {
	raw, err := os.ReadFile(filepath.Join(dir, File))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("reading the testnet's actions: %w", err)
	}

	var actions []Action
	for line := range bytes.Lines(raw) {
		a, isAction := Parse(line)
		if isWanted(a, isAction) {
			actions = append(actions, a)
		}
	}
	return actions, nil
}

// Parse parses a line of the log. After an incomplete write, the next action continues the same line, and Parse returns that one.
func Parse(line []byte) (a Action, isAction bool) {
	start := max(0, bytes.LastIndex(line, []byte(`{"time":`)))
	err := json.Unmarshal(line[start:], &a)
	return a, err == nil && a.Kind != "" && a.Kind != Leader
}
