package recovery

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	"grapevine/api/apipb"
	"grapevine/internal/apiconn"
)

// refusingMember runs, and does not tell its status.
type refusingMember struct {
	memberAPI
	err error
}

func (m refusingMember) Status(context.Context) (*apipb.GetStatusResponse, error) { return nil, m.err }

// Member 4 is cut off from the others, and alone has the last block. It must not count as lost for want of credentials.
func TestMemberThatRefusesTheCredentialsIsNotLost(t *testing.T) {
	cause := errors.New("refused")
	for _, refusal := range []error{
		connect.NewError(connect.CodeUnauthenticated, cause), connect.NewError(connect.CodePermissionDenied, cause),
		connect.NewError(connect.CodeResourceExhausted, cause), connect.NewError(connect.CodeUnavailable, apiconn.ErrTLS),
	} {
		inNetwork(t, 1, func(n *network) {
			ahead := n.member(4)
			if err := ahead.append(n.sealed(n.propose(ahead.state, 0))); err != nil {
				t.Fatal(err)
			}
			n.members = n.members[:2]
			given := []Member{n.member(2), n.member(3), refusingMember{ahead, refusal}}
			_, err := Run(n.t.Context(), given, Options{File: n.file, Keys: n.administrators, Progress: io.Discard})
			if err == nil || !strings.Contains(err.Error(), ahead.Addr()) || slices.ContainsFunc(n.members, func(m *fakeMember) bool { return m.frozen }) {
				t.Errorf("after %v, the recovery ends with the error %v", refusal, err)
			}
		})
	}
}
