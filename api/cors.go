package api

import (
	"net/http"
	"slices"
	"strings"

	"grapevine/internal/api/access"
)

const (
	// corsRequestHeaders are what clients of pages, Connect and gRPC-Web send.
	corsRequestHeaders = "Authorization, Content-Type, Connect-Protocol-Version, Connect-Timeout-Ms, Connect-Accept-Encoding, Connect-Content-Encoding, " +
		"Grpc-Timeout, Grpc-Accept-Encoding, Grpc-Encoding, X-Grpc-Web, X-User-Agent"
	// corsAnswerHeaders are what they read.
	corsAnswerHeaders = "Grpc-Status, Grpc-Message, Grpc-Status-Details-Bin, Retry-After, WWW-Authenticate"
)

// isAllowedOrigin reports whether a request comes from a page of one of Access.Origins.
func (s *Server) isAllowedOrigin(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	return origin != "" && slices.ContainsFunc(s.cfg.Access.Origins, func(o string) bool { return o == access.Any || strings.EqualFold(o, origin) })
}

// mayUseCertificate reports whether a request's client certificate counts. A browser presents it for any page, so it counts only for the
// node's own page with TLS, and for origins that Access.Origins has by name. A site on another port of the same host is not the node's page.
func (s *Server) mayUseCertificate(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	return origin == "" || strings.EqualFold(origin, "https://"+r.Host) || s.isNamedOrigin(origin)
}

func (s *Server) isNamedOrigin(origin string) bool {
	return slices.ContainsFunc(s.cfg.Access.Origins, func(o string) bool { return o != access.Any && strings.EqualFold(o, origin) })
}

// serveCORS lets a page of an allowed origin read the answer, also a refusal. It answers a preflight request, which has no credentials, and
// then returns true.
func (s *Server) serveCORS(w http.ResponseWriter, r *http.Request) (answered bool) {
	h := w.Header()
	if len(s.cfg.Access.Origins) > 0 {
		h.Add("Vary", "Origin")
	}
	if !s.isAllowedOrigin(r) {
		return false
	}
	h.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
	if s.isNamedOrigin(r.Header.Get("Origin")) { // otherwise a browser that has presented its certificate drops the answer
		h.Set("Access-Control-Allow-Credentials", "true")
	}
	if r.Method != http.MethodOptions || r.Header.Get("Access-Control-Request-Method") == "" || r.ContentLength != 0 {
		h.Set("Access-Control-Expose-Headers", corsAnswerHeaders)
		return false
	}
	h.Set("Access-Control-Allow-Methods", "GET, POST")
	h.Set("Access-Control-Allow-Headers", corsRequestHeaders)
	h.Set("Access-Control-Max-Age", "7200") // Chromium's maximum; the request itself is checked anyway
	w.WriteHeader(http.StatusNoContent)
	return true
}
