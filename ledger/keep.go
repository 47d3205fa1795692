package ledger

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"grapevine/internal/text/amount"
)

// Keep says how much of the chain a ledger keeps. At most one field is set. The zero value keeps the whole chain.
type Keep struct {
	Bytes  int64         // maximum disk space of the ledger, indexes included
	Age    time.Duration // minimum time for which each block is kept, counted from the time in its header
	Blocks uint64        // minimum number of blocks that are kept
}

const (
	keepAll = "all"
	day     = 24 * time.Hour
	maxDays = 100_000 // more days would overflow a time.Duration
)

// ParseKeep parses "all", disk space such as "50GiB", whole days such as "30d" or "720h", or a number of blocks such as "100000".
func ParseKeep(text string) (Keep, error) {
	blocks, err := strconv.ParseUint(text, 10, 64)
	isNumber := err == nil
	age, err := amount.ParseDuration(text)
	isAge := err == nil && age >= 0 && age%day == 0 && strings.ContainsAny(text, "hdw") // 7200m may be meant as megabytes
	switch {
	case text == keepAll:
		return Keep{}, nil
	case isNumber && blocks == 0, isAge && age == 0:
		return Keep{}, fmt.Errorf("%q keeps nothing: want 1 or more, or %q", text, keepAll)
	case isAge && age > maxDays*day:
		return Keep{}, fmt.Errorf("%q is too much: want at most %dd, or %q", text, maxDays, keepAll)
	case isAge:
		return Keep{Age: age}, nil
	case isNumber:
		return Keep{Blocks: blocks}, nil
	}
	size, err := amount.Sizes.Parse(text)
	if err != nil || size == 0 {
		return Keep{}, fmt.Errorf("%q is no part of a chain: want %q, disk space such as 50GiB, days such as 30d, or a number of blocks such as 100000", text, keepAll)
	}
	return Keep{Bytes: size}, nil
}

// MarshalText implements encoding.TextMarshaler.
func (k Keep) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *Keep) UnmarshalText(text []byte) (err error) {
	*k, err = ParseKeep(string(text))
	return err
}

// String returns the text from which ParseKeep returns k.
func (k Keep) String() string {
	switch {
	case k.Bytes > 0:
		return amount.Sizes.Format(k.Bytes)
	case k.Age > 0 && k.Age%day == 0:
		return fmt.Sprintf("%dd", k.Age/day)
	case k.Age > 0: // ParseKeep returns only whole days
		return k.Age.String()
	case k.Blocks > 0:
		return strconv.FormatUint(k.Blocks, 10)
	}
	return keepAll
}
