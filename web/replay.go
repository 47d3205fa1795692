package web

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"slices"
	"strings"
	"time"
)

// Replay is a recording of one or more networks. Write makes an HTML file from it, which shows the recording
// in the same views as a running network, with a slider for the time.
type Replay struct {
	Title string `json:"title"`
	Runs  []Run  `json:"runs"` // the page shows one run at a time
	// Columns and Rows are a table that compares the runs. They are empty if there is no table.
	Columns []string   `json:"columns"`
	Rows    [][]string `json:"rows"`
}

// Run is a recorded network. All times are relative to the start of the run.
type Run struct {
	Name     string    `json:"name"`
	Start    int64     `json:"start"` // Unix time of the start in milliseconds; 0: the run was a simulation
	Peers    []Peer    `json:"peers"`
	Blocks   []Block   `json:"blocks"` // in the order in which they were created
	Arrivals []Arrival `json:"arrivals"`
	// Curve is the distribution of the latency over all blocks. Each pair has a time since the creation of a block in
	// milliseconds, and the share of the peers that a block has reached by that time.
	Curve [][2]float64 `json:"curve"`
	// Events are marked between the blocks. They are in the order of time.
	Events []Event `json:"events,omitempty"`
	// NoChain says that a peer may have a block without those before it, as with GossipSub.
	NoChain bool `json:"no_chain,omitempty"`
}

// Event is something that was done to a recorded network.
type Event struct {
	At   float64 `json:"at"`   // in milliseconds
	Text string  `json:"text"` // a few words, such as "cut 5, 6"
}

// Peer is a peer of a recorded network.
type Peer struct {
	Name  string       `json:"name"`
	Away  [][2]float64 `json:"away"`            // the periods in which the peer did not run or was cut off: start and end in milliseconds
	Joins float64      `json:"joins,omitempty"` // when it became a member, in milliseconds; 0: it was one from the start
	// Unlogged has the ranges of heights, first and last, of which the recording cannot say whether they have reached the peer.
	Unlogged [][2]uint64 `json:"unlogged,omitempty"`
	// Left has those periods of Away in which the peer had shut down cleanly.
	Left [][2]float64 `json:"left,omitempty"`
	// Skipped has those ranges of Unlogged that the peer never got, since it began at a later block.
	Skipped [][2]uint64 `json:"skipped,omitempty"`
}

// Block is a block of a recorded network.
type Block struct {
	Height uint64  `json:"height"`
	ID     string  `json:"id"`
	At     float64 `json:"at"`  // time of creation in milliseconds
	Txs    int     `json:"txs"` // number of transactions; 0: unknown
	Bytes  int     `json:"bytes"`
	// Producer is the index of the block's producer in Run.Peers. If it is nil, the page takes the first peer whose way is "own".
	Producer *int `json:"producer,omitempty"`
}

// Ways has the ways in which a block can arrive at a peer, in the order in which the page shows them.
var Ways = []string{"own", "push", "shards", "pull", "catch-up"}

// Arrival is the arrival of a block at a peer that accepted the block. To keep the file small, an arrival is encoded as a
// list of numbers, in the order of the fields. The list ends after the last field that is set.
type Arrival struct {
	Block int           // index of the block in Run.Blocks
	Peer  int           // index of the peer in Run.Peers
	Way   string        // one of Ways; encoded as its index in Ways, or as -1 if it is unknown
	From  int           // index of the peer that sent the block; -1: none or unknown
	Hop   int           // number of peers that relayed the block; -1: unknown
	After time.Duration // time from the creation of the block until it was final at the peer; encoded in microseconds
	// Arrived is the time from the creation of the block until the peer had all of it; nil: unknown. It is encoded in microseconds.
	Arrived *time.Duration
}

// MarshalJSON implements json.Marshaler.
func (a Arrival) MarshalJSON() ([]byte, error) {
	list := fmt.Appendf(nil, "[%d,%d,%d,%d,%d,%d", a.Block, a.Peer, slices.Index(Ways, a.Way), a.From, a.Hop, a.After.Microseconds())
	if a.Arrived != nil {
		list = fmt.Appendf(list, ",%d", a.Arrived.Microseconds())
	}
	return append(list, ']'), nil
}

// Write writes the recording as an HTML file. The file contains all scripts, styles and data. Its Content-Security-Policy
// forbids the page to load anything else.
func (r Replay) Write(w io.Writer) error {
	data, err := json.Marshal(r) // Marshal escapes < and >, so that no text can end the script element
	if err != nil {
		return fmt.Errorf("writing a recording: %w", err)
	}
	style, script := embeddedText("style.css"), bundle("replay.js")
	policy := fmt.Sprintf("default-src 'none'; script-src '%s'; style-src '%s'; img-src data:; base-uri 'none'; form-action 'none'", cspHash(script), cspHash(style))
	page := strings.NewReplacer(
		`<meta charset="utf-8">`, `<meta charset="utf-8">`+"\n"+`<meta http-equiv="Content-Security-Policy" content="`+policy+`">`,
		`<title>Grapevine</title>`, "<title>"+html.EscapeString(r.Title)+"</title>",
		`href="web/icon.svg"`, `href="data:image/svg+xml;base64,`+base64.StdEncoding.EncodeToString([]byte(embeddedText("icon.svg")))+`"`,
		`<link rel="stylesheet" href="web/style.css">`, "<style>"+style+"</style>",
		`<script type="module" src="web/main.js"></script>`, `<script type="application/json" id="recorded">`+string(data)+"</script>\n"+`<script type="module">`+script+"</script>",
	)
	_, err = page.WriteString(w, embeddedText("index.html"))
	return err
}

// embeddedText returns the content of a file in the directory files.
func embeddedText(name string) string {
	text, err := embedded.ReadFile("files/" + name)
	if err != nil {
		panic(err) // all names are constants, and the files are embedded
	}
	return string(text)
}

// cspHash returns the hash by which a Content-Security-Policy allows an inline script or style.
func cspHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "sha256-" + base64.StdEncoding.EncodeToString(sum[:])
}

// bundle returns one script with a JavaScript module and all modules that it imports. In the script, each module is a
// function that returns the module's exports. bundle supports only these two forms, at the beginning of a line:
//
//	import { a, b } from "./other.js";
//	export const, function, async function or class
func bundle(entry string) string {
	b := bundler{}
	b.add(entry)
	return b.out.String()
}

// bundler is the state of bundle.
type bundler struct {
	out       bytes.Buffer
	importing []string // the module that is being added, after the modules that import it
	added     []string
}

// add appends a module to the script, after the modules that it imports. It does nothing if the script already has the module.
func (b *bundler) add(name string) {
	if slices.Contains(b.added, name) {
		return
	}
	if slices.Contains(b.importing, name) {
		panic("web: import cycle: " + strings.Join(append(b.importing, name), ", "))
	}
	b.importing = append(b.importing, name)
	var body strings.Builder
	var exports []string
	for line := range strings.Lines(embeddedText(name)) {
		if names, from, ok := parseImport(line); ok {
			b.add(from)
			fmt.Fprintf(&body, "const {%s} = %s;\n", names, moduleVariable(from))
			continue
		}
		if declaration, ok := strings.CutPrefix(line, "export "); ok {
			exports = append(exports, declaredName(declaration))
			line = declaration
		}
		body.WriteString(line)
	}
	fmt.Fprintf(&b.out, "const %s = (() => {\n%sreturn { %s };\n})();\n", moduleVariable(name), body.String(), strings.Join(exports, ", "))
	b.importing, b.added = b.importing[:len(b.importing)-1], append(b.added, name)
}

// parseImport returns the imported names and the file name of an import statement. It returns false for any other line.
func parseImport(line string) (names, from string, ok bool) {
	rest, ok := strings.CutPrefix(line, "import {")
	names, from, found := strings.Cut(rest, `} from "./`)
	return names, strings.TrimSuffix(from, "\";\n"), ok && found
}

// declaredName returns the name that a declaration declares. The name is the word after const, function or class.
func declaredName(declaration string) string {
	words := strings.FieldsFunc(strings.TrimPrefix(declaration, "async "), func(r rune) bool { return strings.ContainsRune(" (={", r) })
	return words[1]
}

// moduleVariable returns the name of the variable that has the exports of a module.
func moduleVariable(file string) string { return "from_" + strings.TrimSuffix(file, ".js") }
