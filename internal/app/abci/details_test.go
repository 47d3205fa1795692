package abci

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"reflect"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
	"grapevine/internal/app/results"
)

// answering returns a client whose application gives its own responses to one kind of request.
func answering(t *testing.T, kind protowire.Number, respond func(socket io.Writer)) *Client {
	c, _ := connect(t, (&fake{intercept: func(got protowire.Number, socket net.Conn) bool {
		if got == kind {
			respond(socket)
		}
		return got == kind
	}}).dial, t.TempDir())
	return c
}

func sending(kind protowire.Number, response message) func(io.Writer) {
	return func(w io.Writer) { w.Write(appendFrame(nil, kind, response)) }
}

func eventOf(value string) message {
	return message{}.text(1, "transfer").bytes(2, message{}.text(1, "amount").text(2, value).number(3, 1))
}

func TestResultsKeepCodespaceGasAndEvents(t *testing.T) {
	result := message{}.number(1, 5).text(4, "info").number(5, 200).number(6, 150).bytes(7, eventOf("7stake")).text(8, "sdk")
	events := []Event{{"transfer", []Attribute{{"amount", "7stake", true}}}}
	want := Details{Codespace: "sdk", Info: "info", GasWanted: 200, GasUsed: 150, Events: events}

	o := execute(t, answering(t, 20, sending(21, message{}.bytes(1, eventOf("7stake")).bytes(2, result))), blockOf(1, "a"))
	if got := DecodeDetails(o.Results[0].Details); !reflect.DeepEqual(got, want) {
		t.Errorf("the transaction has %+v, want %+v", got, want)
	}
	if got := DecodeDetails(o.Details); !reflect.DeepEqual(got, Details{Events: events}) {
		t.Errorf("the block has %+v", got)
	}
	checked, err := answering(t, 8, sending(9, result)).Check(t.Context(), blockOf(1, "a").Txs)
	if err != nil || !reflect.DeepEqual(DecodeDetails(checked[0].Details), want) {
		t.Errorf("CheckTx gives %+v, %v", checked, err)
	}
}

func TestQueryHasHeightAndProof(t *testing.T) {
	request := encodeQuery(app.Query{Data: []byte("k"), Path: "/p", Height: 7, Prove: true})
	if want := "\x0a\x01k\x12\x02/p\x18\x07\x20\x01"; string(request) != want {
		t.Errorf("the request is %q, want %q", request, want)
	}
	proof := message{}.bytes(1, message{}.text(1, "iavl").text(2, "k").text(3, "path"))
	answer := message{}.text(4, "info").number(5, 3).text(6, "k").text(7, "v").bytes(8, proof).number(9, 7).text(10, "sdk")
	r, err := answering(t, 6, sending(7, answer)).Query(t.Context(), app.Query{})
	want := Details{Codespace: "sdk", Info: "info", Index: 3, Height: 7, Key: []byte("k"), Proof: []ProofOp{{"iavl", []byte("k"), []byte("path")}}}
	if got := DecodeDetails(r.Details); err != nil || string(r.Data) != "v" || !reflect.DeepEqual(got, want) {
		t.Errorf("the answer is %q with %+v, %v", r.Data, got, err)
	}
}

func TestLargeEventsAreCompleteOrOmitted(t *testing.T) {
	const mostTxs = 100_000
	rest := message{}.number(5, 1<<63).number(6, 1<<63).text(8, strings.Repeat("c", 99))
	large := message{}.bytes(7, eventOf(strings.Repeat("x", maxEvents-100)))
	m := message{}.bytes(2, slices.Concat(rest, large, large))
	for i := 1; i < mostTxs; i++ {
		if i < 20 {
			m = m.bytes(2, slices.Concat(rest, large))
		} else {
			m = m.bytes(2, slices.Concat(rest, message{}.text(4, "info").bytes(7, nil)))
		}
	}
	o, err := decodeOutcome(m, mostTxs)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range map[int]int{0: 0, 1: 1, 16: 1, 17: 0, mostTxs - 1: 0} {
		if d := DecodeDetails(o.Results[i].Details); len(d.Events) != want || d.Incomplete != (want == 0) || d.GasUsed == 0 || len(d.Codespace) != maxCodespace {
			t.Errorf("result %d has %d events, want %d; incomplete: %v, gas: %d, codespace: %q", i, len(d.Events), want, d.Incomplete, d.GasUsed, d.Codespace)
		}
	}
	size := 0
	for _, r := range o.Results {
		size += len(r.Details)
	}
	if size > results.MaxBlockDetails {
		t.Errorf("the details have %d bytes, of which the store keeps %d", size, results.MaxBlockDetails)
	}
}

func TestEventsAbove100MiBAreSkipped(t *testing.T) {
	const count = 101
	for name, part := range map[string]message{
		"block":       message{}.bytes(1, make([]byte, 1<<20)).bytes(2, message{}.number(1, 5).number(6, 150)),
		"transaction": message{}.bytes(2, message{}.number(1, 5).bytes(7, make([]byte, 1<<20)).number(6, 150)),
	} {
		hash := message{}.text(5, "hash")
		size := uint64(count*len(part) + len(hash))
		head := protowire.AppendVarint(protowire.AppendTag(nil, 21, protowire.BytesType), size)
		o := execute(t, answering(t, 20, func(w io.Writer) {
			w.Write(append(protowire.AppendVarint(nil, uint64(len(head))+size), head...))
			for range count {
				w.Write(part)
			}
			w.Write(hash)
		}), blockOf(1, make([]string, count)...))
		last := o.Results[count-1]
		if d := DecodeDetails(last.Details); string(o.Hash) != "hash" || last.Code != 5 || d.GasUsed != 150 || d.Incomplete == DecodeDetails(o.Details).Incomplete {
			t.Errorf("with the events of a %s, the hash is %q, and the last result %+v with %+v", name, o.Hash, last, d)
		}
	}
}

func TestTooLargeResponseIsNotTakenForAnotherProtocol(t *testing.T) {
	head := []byte{0x80, 0x80, 0x80, 0x40, 0x22, 0xfb, 0xff, 0xff, 0x3f} // a response to Info of 128 MiB
	_, err := readResponse(bufio.NewReader(bytes.NewReader(head)), info, nil)
	if !errors.Is(err, errTooLarge) || strings.Contains(err.Error(), "gRPC") {
		t.Errorf("the error is %v", err)
	}
}
