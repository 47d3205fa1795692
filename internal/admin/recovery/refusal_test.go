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
	"grapevine/internal/client/apiconn"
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
		connect.NewWireError(connect.CodeUnavailable, cause), // it starts, is busy, or cannot read its tokens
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

// readOnlyMember gives the client the scope read, after a number of requests with the scope submit.
type readOnlyMember struct {
	memberAPI
	allowed *int
}

func (m readOnlyMember) authorize() error {
	if *m.allowed--; *m.allowed < 0 {
		return connect.NewError(connect.CodePermissionDenied, errors.New("this request needs the scope submit"))
	}
	return nil
}

func (m readOnlyMember) FreezeOrderer(ctx context.Context, request []byte) (*apipb.FreezeOrdererResponse, error) {
	if err := m.authorize(); err != nil {
		return nil, err
	}
	return m.memberAPI.FreezeOrderer(ctx, request)
}

func (m readOnlyMember) DraftRecovery(ctx context.Context, req *apipb.DraftRecoveryRequest) ([]byte, error) {
	if err := m.authorize(); err != nil {
		return nil, err
	}
	return m.memberAPI.DraftRecovery(ctx, req)
}

func (m readOnlyMember) SubmitRecovery(ctx context.Context, blocks [][]byte) error {
	if err := m.authorize(); err != nil {
		return err
	}
	return m.memberAPI.SubmitRecovery(ctx, blocks)
}

// The scope is missing from the start, or is lost at each of the later steps: two freezes, the draft and the submission.
func TestMissingScopeFreezesNobodyAndBlamesNobody(t *testing.T) {
	for allowed := range 5 {
		inNetwork(t, 1, func(n *network) {
			n.members = n.members[:2]
			o := Options{File: n.file, Keys: n.administrators, Progress: io.Discard}
			_, err := Run(n.t.Context(), []Member{n.member(2), readOnlyMember{n.member(3), new(allowed)}}, o)
			if err == nil || strings.Contains(err.Error(), "--destroyed") || strings.Contains(err.Error(), "--ignore") {
				t.Errorf("after %d requests: %v", allowed, err)
			}
			if allowed == 0 && n.member(2).frozen {
				t.Error("an orderer is frozen, although the recovery cannot be completed")
			}
			if _, err := Run(n.t.Context(), []Member{n.member(2), n.member(3)}, o); err != nil {
				t.Errorf("after %d requests, and then with the scope: %v", allowed, err)
			}
		})
	}
}
