package node

import (
	"context"
	"log/slog"
	"strings"

	"grapevine/p2p/wire"
)

// namingHandler adds the names of members to log lines. An attribute whose value is the ID of a member with a name, such as peer, is
// followed by another with the name, such as peer_name. All other attributes stay as they are.
type namingHandler struct {
	slog.Handler
	nameOf func(wire.PeerID) string
}

// Handle implements slog.Handler.
func (h namingHandler) Handle(ctx context.Context, r slog.Record) error {
	named := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	attrs := make([]slog.Attr, 0, r.NumAttrs()+1)
	for a := range r.Attrs {
		attrs = h.appendNamed(attrs, a)
	}
	named.AddAttrs(attrs...)
	return h.Handler.Handle(ctx, named)
}

// WithAttrs implements slog.Handler.
func (h namingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	var named []slog.Attr
	for _, a := range attrs {
		named = h.appendNamed(named, a)
	}
	return namingHandler{h.Handler.WithAttrs(named), h.nameOf}
}

// WithGroup implements slog.Handler.
func (h namingHandler) WithGroup(name string) slog.Handler {
	return namingHandler{h.Handler.WithGroup(name), h.nameOf}
}

// peerIDPrefix begins every peer ID.
const peerIDPrefix = "12D3KooW"

// appendNamed appends an attribute, and the name of the member if its value is a peer ID.
func (h namingHandler) appendNamed(attrs []slog.Attr, a slog.Attr) []slog.Attr {
	attrs = append(attrs, a)
	var id wire.PeerID
	if kind := a.Value.Kind(); kind == slog.KindString {
		id = wire.PeerID(a.Value.String())
	} else if kind == slog.KindAny {
		id, _ = a.Value.Any().(wire.PeerID)
	}
	if !strings.HasPrefix(string(id), peerIDPrefix) {
		return attrs
	}
	if name := h.nameOf(id); name != "" {
		return append(attrs, slog.String(a.Key+"_name", name))
	}
	return attrs
}

// nameOf returns the name of a member, or "". It may be called before the host is open.
func (n *Node) nameOf(p wire.PeerID) string {
	if h := n.names.Load(); h != nil {
		return h.Name(p)
	}
	return ""
}

// label returns a member's short peer ID for messages, after the member's name if it has one.
func label(p wire.PeerID, name string) string {
	if name == "" {
		return p.Short()
	}
	return name + " (" + p.Short() + ")"
}
