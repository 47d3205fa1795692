package failover

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"grapevine/api/apipb"
)

// Cursor is a place in the chain. One that names its chain is a checkpoint.
type Cursor struct {
	Height uint64 // 0: the next block
	Index  uint32 // in the block

	// Network is the ID of the genesis, or its first digits; "": any.
	Network string
	// Block is the ID of the last block of which anything was read: the one below Height if Index is 0, and otherwise the
	// one at Height. "": any.
	Block string
}

// cursorSyntax is HEIGHT[.INDEX][@NETWORK[:BLOCK]]. Users store it, and the clients in other languages read it too.
var cursorSyntax = regexp.MustCompile(`^(\d+)(?:\.(\d+))?(?:@([0-9a-f]{16})(?::([0-9a-f]{64}))?)?$`)

// ParseCursor is the inverse of Cursor.String. It ignores white space around the text, such as the line end in a file.
func ParseCursor(text string) (Cursor, error) {
	text = strings.TrimSpace(text)
	malformed := fmt.Errorf("%.120q: want a height such as 12, a height and an index such as 12.3, or a whole checkpoint of a stream", text)
	parts := cursorSyntax.FindStringSubmatch(text)
	if parts == nil {
		return Cursor{}, malformed
	}

	height, heightErr := strconv.ParseUint(parts[1], 10, 64)
	index, indexErr := strconv.ParseUint("0"+parts[2], 10, 32)
	lacksHeight := height == 0 && text != parts[1]
	if heightErr != nil || indexErr != nil || lacksHeight {
		return Cursor{}, malformed
	}
	return Cursor{Height: height, Index: uint32(index), Network: parts[3], Block: parts[4]}, nil
}

// Place returns the cursor as text, without its chain.
func (c Cursor) Place() string {
	if c.Index == 0 {
		return fmt.Sprint(c.Height)
	}
	return fmt.Sprintf("%d.%d", c.Height, c.Index)
}

// String returns the cursor as text, with what is known of its chain.
func (c Cursor) String() string {
	switch {
	case c.Network == "":
		return c.Place()
	case c.Block == "":
		return fmt.Sprintf("%s@%.16s", c.Place(), c.Network)
	}
	return fmt.Sprintf("%s@%.16s:%s", c.Place(), c.Network, c.Block)
}

// AfterBlock returns the checkpoint after a message of Txs.
func (p *Peers) AfterBlock(res *apipb.WatchTxsResponse) Cursor {
	return Cursor{Height: res.Height + 1, Network: p.Network(), Block: res.BlockId}
}

// AfterTx returns the checkpoint after one transaction of such a message.
func (p *Peers) AfterTx(res *apipb.WatchTxsResponse, t *apipb.PlacedTx) Cursor {
	return Cursor{Height: res.Height, Index: t.Index + 1, Network: p.Network(), Block: res.BlockId}
}
