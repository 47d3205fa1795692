package p2p

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quic-go/quic-go"

	"grapevine/p2p/wire"
)

func TestEndOfALinkIsExplained(t *testing.T) {
	for want, l := range map[string]*link{
		"the peer has restarted":   {cause: fmt.Errorf("reading: %w", &quic.StatelessResetError{})},
		"the peer does not answer": {cause: fmt.Errorf("writing: %w", &quic.IdleTimeoutError{})},
		"something else":           {cause: errors.New("something else")},
		"our decision: replaced":   {goodbye: &wire.Goodbye{Text: "replaced"}},
		"our decision":             {},
	} {
		if got := l.endText(); !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want it to begin with %q", got, want)
		}
	}
}
