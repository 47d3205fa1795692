package api

import (
	"net/http"
	"strings"

	"grapevine/api/apipb/apipbconnect"
	"grapevine/internal/api/access"
)

// scopes has the scope that each pattern of the mux requires. docs/access.md has the same table.
var scopes = map[string]access.Scope{
	"GET /healthz": access.None,
	"GET /readyz":  access.None,
	"GET /{$}":     access.None, // the web page is the same on every node, and asks for a token
	webFiles:       access.None,

	"GET /metrics":           access.Read,
	"GET /v1/arrivals":       access.Read,
	"GET /v1/blocks":         access.Read,
	"GET /v1/blocks/{block}": access.Read,
	"GET /v1/events":         access.Read,
	"GET /v1/members":        access.Read,
	"GET /v1/members/{peer}": access.Read,
	"GET /v1/network":        access.Read,
	"GET /v1/query":          access.Read,
	"POST /v1/query":         access.Read,
	"GET /v1/rules":          access.Read,
	"GET /v1/status":         access.Read,
	"GET /v1/txs":            access.Read,
	"GET /v1/txs/{id}":       access.Read,
	"GET /v1/txs/{id}/proof": access.Read,

	"GET /v1/blocks/{block}/certificate":     access.Read,
	"GET /v1/txs/{id}/result-proof":          access.Read,
	apipbconnect.NodeGetCertificateProcedure: access.Read,
	apipbconnect.NodeGetResultProofProcedure: access.Read,

	notFoundPattern: access.Read,

	// A broadcast also needs the scope of POST /v1/txs.
	gatewayJSON: access.Read,
	gatewayURI:  access.Read,
	gatewayForm: access.Read,

	"/grpc.reflection.v1.ServerReflection/":      access.Read,
	"/grpc.reflection.v1alpha.ServerReflection/": access.Read,

	apipbconnect.NodeFollowBlocksProcedure:  access.Read,
	apipbconnect.NodeFollowTxsProcedure:     access.Read,
	apipbconnect.NodeGetBlockProcedure:      access.Read,
	apipbconnect.NodeGetMemberProcedure:     access.Read,
	apipbconnect.NodeGetMembersProcedure:    access.Read,
	apipbconnect.NodeGetNetworkProcedure:    access.Read,
	apipbconnect.NodeGetRulesProcedure:      access.Read,
	apipbconnect.NodeGetSnapshotProcedure:   access.Read,
	apipbconnect.NodeGetStatusProcedure:     access.Read,
	apipbconnect.NodeGetTxProcedure:         access.Read,
	apipbconnect.NodeGetTxProofProcedure:    access.Read,
	apipbconnect.NodeQueryProcedure:         access.Read,
	apipbconnect.NodeWatchArrivalsProcedure: access.Read,
	apipbconnect.NodeWatchBlocksProcedure:   access.Read,
	apipbconnect.NodeWatchEventsProcedure:   access.Read,
	apipbconnect.NodeWatchTxsProcedure:      access.Read,

	"POST /v1/txs":                      access.Submit,
	apipbconnect.NodeSubmitTxsProcedure: access.Submit,

	// Whoever submits a change of the orderers needs this test. It makes other peers dial, which a reader may not.
	apipbconnect.NodeTestConnectionsProcedure: access.Submit,

	// The administrators' signatures authorize a recovery, which needs the nodes of other operators too.
	apipbconnect.NodeDraftRecoveryProcedure:  access.Submit,
	apipbconnect.NodeFreezeOrdererProcedure:  access.Submit,
	apipbconnect.NodeSubmitRecoveryProcedure: access.Submit,

	"GET /debug/pprof/":        access.Operate,
	"GET /debug/pprof/profile": access.Operate,
	"GET /debug/pprof/trace":   access.Operate,
	"POST /v1/events":          access.Operate,

	apipbconnect.NodePruneLedgerProcedure: access.Operate,
	apipbconnect.NodeSetTagsProcedure:     access.Operate,
	apipbconnect.NodeStepDownProcedure:    access.Operate,
	apipbconnect.NodeSendEventProcedure:   access.Operate,
}

// webFiles stands for the patterns of the web page's files.
const webFiles = "GET /web/"

// scopeOf returns the scope that a pattern of the mux requires. A pattern that the table lacks requires the highest.
func scopeOf(pattern string) access.Scope {
	if strings.HasPrefix(pattern, webFiles) {
		pattern = webFiles
	}
	if scope, ok := scopes[pattern]; ok {
		return scope
	}
	return access.Operate
}

// router is a mux that records its patterns, so that a test can hold them against the table of scopes.
type router struct {
	*http.ServeMux
	patterns []string
}

// Handle registers a handler.
func (r *router) Handle(pattern string, h http.Handler) {
	r.patterns = append(r.patterns, pattern)
	r.ServeMux.Handle(pattern, h)
}

// HandleFunc registers a function.
func (r *router) HandleFunc(pattern string, f http.HandlerFunc) { r.Handle(pattern, f) }
