package sshagent

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"grapevine/internal/test/testkit"
)

func TestSignatureOfAHungAgentEndsWithItsContext(t *testing.T) {
	dir := testkit.Must(os.MkdirTemp("", "")) // the path of a socket must be short
	defer os.RemoveAll(dir)
	a := Agent{Socket: filepath.Join(dir, "s")}
	neverAnswers := testkit.Must(net.Listen("unix", a.Socket))
	defer neverAnswers.Close()

	ctx, cancel := context.WithCancelCause(t.Context())
	go cancel(errors.New("interrupted"))
	if _, err := a.SignContext(ctx, []byte(DomainTest)); err == nil || !strings.HasSuffix(err.Error(), "interrupted") {
		t.Errorf("got %v", err)
	}
}
