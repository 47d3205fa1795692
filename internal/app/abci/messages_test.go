package abci

import (
	"bytes"
	"crypto/sha256"
	"runtime"
	"testing"
	"time"

	"grapevine/app"
	"grapevine/block"
)

func wantBytes(t *testing.T, name string, got, want message) {
	t.Helper()
	if !bytes.Equal(got, want) {
		t.Errorf("%s:\ngot  %x\nwant %x", name, got, want)
	}
}

func TestRequestsKeepTheirBytes(t *testing.T) {
	extension := message{}.bytes(1, network.ID[:]).text(2, "test")
	for _, key := range network.Orderers {
		extension = extension.bytes(3, key[:])
	}
	wantBytes(t, "Info", encodeInfo(network), message{}.text(1, "grapevine").text(4, "2.0.0").bytes(1000, extension))
	wantBytes(t, "Query", encodeQuery(app.Query{}), message{}.text(1, "").text(2, "").number(3, 0).number(4, 0))
	wantBytes(t, "CheckTx", encodeCheck(nil, false), message{}.text(1, ""))
	wantBytes(t, "a recheck", encodeCheck([]byte("a"), true), message{}.text(1, "a").number(2, 1).number(3, 1))

	b := blockOf(7, "a", "")
	b.Time = time.Unix(100, 0)
	b.Producer = block.PublicKey{3}
	address := sha256.Sum256(b.Producer[:])
	withHeader := func(txs message) message {
		blockTime := message{}.number(1, 100).number(2, 0)
		return txs.bytes(4, b.ID[:]).number(5, 7).bytes(6, blockTime).bytes(8, address[:20])
	}
	wantBytes(t, "FinalizeBlock", encodeBlock(b, false), withHeader(message{}.text(1, "a").text(1, "")))
	signed := message{}.bytes(1, b.Txs[0].Bytes()).bytes(1, b.Txs[1].Bytes())
	wantBytes(t, "with the extension", encodeBlock(b, true), withHeader(signed).bytes(1000, b.Producer[:]))
}

// The peer and the application may be of different releases.
func TestResponsesKeepTheNumbersOfTheExtension(t *testing.T) {
	state := app.State{Height: 7, Hash: []byte("h"), Block: block.ID{1}, Durable: 5}
	extension := message{}.bytes(1, state.Block[:]).number(2, 5)
	wantBytes(t, "Info", encodeState(state, false), message{}.number(4, 7).text(5, "h").bytes(1000, extension))

	outcome := encodeOutcome(app.Outcome{Results: []app.Result{{Data: make([]byte, app.MaxData+1)}}}, 1)
	if nested(outcome, 2, 1000).number != 1 {
		t.Errorf("omitted data is not marked in %x", outcome)
	}
}

// The texts are invalid UTF-8, one event is malformed, and the result has a field that a peer does not know.
func TestStoredDetailsKeepTheirBytes(t *testing.T) {
	event := eventOf("\xff")
	result := message{}.text(3, "\xfc").text(4, "\xfe").number(5, 200).number(6, 150).
		bytes(7, event).text(7, "\x0a").text(8, "\xfd").text(12, "lane")
	o, err := decodeOutcome(message{}.bytes(1, make([]byte, maxEvents)).bytes(2, result).bytes(2, nil), 2)
	if err != nil {
		t.Fatal(err)
	}

	want := message{}.number(5, 200).number(6, 150).text(8, "\xfd").text(4, "\xfe").bytes(7, event).text(7, "\x0a")
	wantBytes(t, "a transaction", o.Results[0].Details, want)
	wantBytes(t, "an empty result", o.Results[1].Details, nil)
	wantBytes(t, "a block with too many events", o.Details, message{}.number(1001, 1))

	d := DecodeDetails(want)
	if d.Info != "?" || d.Codespace != "?" || len(d.Events) != 2 || d.Events[0].Attributes[0].Value != "?" {
		t.Errorf("the decoded details are %+v", d)
	}
}

func TestQueryDetailsKeepTheirBytes(t *testing.T) {
	answer := message{}.text(4, "\xff").number(5, 3).text(6, "k").text(8, "proof").number(9, 7).text(10, "sdk")
	r, err := answering(t, 6, sending(7, answer)).Query(t.Context(), app.Query{Path: "\xff"})
	if err != nil {
		t.Fatal(err)
	}
	want := message{}.text(4, "\xff").text(8, "sdk").number(9, 3).number(12, 7).text(10, "k").text(11, "proof")
	wantBytes(t, "the details", r.Details, want)
}

func TestLargeListsOfEmptyElementsAreNotExpandedInMemory(t *testing.T) {
	list := func(element message) message { return bytes.Repeat(element, 1<<20) }
	for name, response := range map[string]message{
		"results":                 list(message{}.bytes(2, nil)),
		"events of the block":     list(message{}.bytes(1, nil)).bytes(2, nil),
		"events of a transaction": message{}.bytes(2, list(message{}.bytes(7, nil))),
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		decodeOutcome(response, 1)
		runtime.ReadMemStats(&after)

		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > uint64(len(response)) {
			t.Errorf("%d bytes of %s take %d bytes of memory", len(response), name, allocated)
		}
	}
}
