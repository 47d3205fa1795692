// Package web is the web page that a node serves to browsers. The page shows the members of the network, how blocks spread,
// and the status of transactions. It consists of plain HTML, CSS and JavaScript modules, which are embedded without a build
// step. The page sends requests only to the API of the node that serves it.
//
// This package is for programs that serve or replay the web page.
//
// The files:
//
//	index.html style.css   the structure and the style of the page
//	main.js                the entry point for a running node
//	replay.js              the entry point for a recorded network
//	views.js               the views, for both entry points
//	model.js               the state of the network; it has no I/O and no clock
//	live.js                updates the model from the node's API while the page is visible
//	token.js               the API token of the tab, and the form that asks for it
//	tx.js                  the canonical encoding of transactions, and their signatures
//	key.js                 the private key of the browser, which signs the transactions; the node does not sign them
//	tree.js                the tree of the peers by which a block spread
//	scene.js axis.js       a block's account, arranged for drawing, and its time axis
//	stage.js playback.js   plays a scene; its clock and its controls
//	picture.js places.js   the network in which a block moves, and where the peers stand in it
//	line.js                the tree of a block along the time axis
//	marks.js told.js       a peer's part in an account as a mark, and in words
//	cells.js               the states of the cells in the grid of peers by heights
//	sides.js               groups the rows of a large grid by the sides of a cut
//	gridcanvas.js          paints those cells
//	gridframe.js           the geometry and the labels of the grid
//	dom.js                 helper functions for the DOM, with tables that keep the focus when they are updated
//	pages.js               tables with several pages
//	format.js              numbers and times as text
//	network.js grid.js blocks.js block.js peers.js transaction.js search.js compare.js
//	                       one view or part of the page each, drawn from the model
//
// The page shows texts from members and clients only as text, never as HTML.
package web

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"time"
)

//go:embed files
var embedded embed.FS

// Policy is the page's Content-Security-Policy. The page can load files only from its own origin, and can send requests only
// there.
const Policy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// mediaTypes has the media types of the files, by file name extension. Package mime is not used, since its result depends on
// the system.
var mediaTypes = map[string]string{
	".html": "text/html; charset=utf-8",
	".css":  "text/css; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".svg":  "image/svg+xml",
}

// Handle registers the page at / and its other files below /web/, for the methods GET and HEAD. The files refer to each other
// by relative URLs, so that a proxy can serve the page below any path that ends with a slash.
func Handle(mux *http.ServeMux) {
	files, err := fs.Glob(embedded, "files/*")
	if err != nil {
		panic(err) // the only possible error is an invalid pattern
	}
	for _, name := range files {
		text, err := fs.ReadFile(embedded, name)
		if err != nil {
			panic(err) // the file is embedded
		}
		pattern := "/web/" + path.Base(name)
		if pattern == "/web/index.html" {
			pattern = "/{$}" // matches only the path /
		}
		mux.Handle("GET "+pattern, serveFile(path.Base(name), string(text)))
	}
}

// serveFile returns a handler that serves a file. Browsers must revalidate their cached copy for each request, since another
// version of the node may have another file.
func serveFile(name, text string) http.Handler {
	mediaType, ok := mediaTypes[path.Ext(name)]
	if !ok {
		panic(fmt.Sprintf("web: no media type for %s", name))
	}
	hash := sha256.Sum256([]byte(text))
	etag := `"` + hex.EncodeToString(hash[:16]) + `"`
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Type", mediaType)
		h.Set("Content-Security-Policy", Policy)
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Cache-Control", "no-cache") // revalidate with the Etag
		h.Set("Etag", etag)
		http.ServeContent(w, r, name, time.Time{}, strings.NewReader(text))
	})
}
