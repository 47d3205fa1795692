package api

import (
	"context"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect"
	"connectrpc.com/grpcreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"grapevine/api/apipb"
	"grapevine/api/apipb/apipbconnect"
)

// notFoundPattern matches requests for which there is no page or method.
const notFoundPattern = "/"

// procedures returns the paths of the service's methods.
func procedures() (paths []string) {
	service := apipb.File_api_apipb_api_proto.Services().Get(0)
	for i := range service.Methods().Len() {
		paths = append(paths, "/"+string(service.FullName())+"/"+string(service.Methods().Get(i).Name()))
	}
	return paths
}

// maxRequest returns the maximum size of a request to a pattern of the mux, in bytes.
func maxRequest(path string) int {
	switch path {
	case apipbconnect.NodeDraftRecoveryProcedure, apipbconnect.NodeSubmitRecoveryProcedure:
		return maxRecoveryBytes
	case apipbconnect.NodeSubmitTxsProcedure, "POST /v1/txs", gatewayJSON:
		return maxRequestBytes
	}
	return maxSmallRequest
}

// isRPC reports whether a request is a call of a Connect or gRPC method, and not a request for a page. Its path is
// /package.Service/Method.
func isRPC(r *http.Request) bool {
	service, _, hasMethod := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	hasPackage := strings.Contains(service, ".")
	isGRPC := strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc")
	return r.Method == http.MethodPost && hasMethod && (hasPackage || isGRPC)
}

// bidiTimeout is the maximum duration of a bidirectional stream, to which bodyTimeout does not apply. A guess: tools
// use reflection only when they start.
const bidiTimeout = 2 * time.Minute

// maxReflectionRequest is the maximum size of a request to the reflection service, in bytes. Such a request contains
// only names.
const maxReflectionRequest = 4 << 10

// handleReflection registers gRPC server reflection. The reflection service describes only the API's service, and not the
// other protobuf files in the program.
func (s *Server) handleReflection(mux *router) {
	file := apipb.File_api_apipb_api_proto
	files := new(protoregistry.Files)
	if err := files.RegisterFile(file); err != nil {
		panic(err) // the only possible error is a conflict with a registered file, and files is empty
	}
	names := grpcreflect.NamerFunc(func() []string { return []string{string(file.Services().Get(0).FullName())} })
	reflector := grpcreflect.NewReflector(names, grpcreflect.WithDescriptorResolver(files), grpcreflect.WithExtensionResolver(new(protoregistry.Types)))
	for _, newHandler := range []func(*grpcreflect.Reflector, ...connect.HandlerOption) (string, http.Handler){grpcreflect.NewHandlerV1, grpcreflect.NewHandlerV1Alpha} {
		path, serve := newHandler(reflector, connect.WithReadMaxBytes(maxReflectionRequest))
		mux.Handle(path, s.serveBidi(serve))
	}
}

// isBidi reports whether a pattern of the mux belongs to a method with a bidirectional stream.
func isBidi(pattern string) bool { return strings.HasPrefix(pattern, "/grpc.reflection.") }

// serveBidi serves a method with a bidirectional stream. The stream counts as one of the open streams.
func (s *Server) serveBidi(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		done, err := s.openStream(r.Context())
		if err != nil {
			s.refuse(w, r, err)
			return
		}
		defer done()
		control := http.NewResponseController(w)
		control.SetReadDeadline(time.Now().Add(bidiTimeout))
		interrupt := func() { control.SetReadDeadline(time.Now()) }
		stopAfterFunc := context.AfterFunc(s.stopping, interrupt) // ends the stream at shutdown
		defer stopAfterFunc()
		defer context.AfterFunc(r.Context(), interrupt)() // or when the client loses its scope
		next.ServeHTTP(w, r)
	}
}
