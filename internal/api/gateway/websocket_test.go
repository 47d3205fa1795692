package gateway_test

import (
	"net/http"
	"strings"
	"testing"

	"golang.org/x/net/websocket"
)

func TestWebSocketIsRefusedWithTheReason(t *testing.T) {
	t.Parallel()
	const reason = "use an http:// or https:// URL"
	p := startOrderer(t, nil)

	for first, id := range map[string]int{encodeCall(7, "status", nil): 7, "no JSON": 0} {
		socket, err := websocket.Dial("ws://"+p.APIAddr()+"/websocket", "", "http://"+p.APIAddr())
		if err != nil {
			t.Fatal(err)
		}
		defer socket.Close()
		if err := websocket.Message.Send(socket, first); err != nil {
			t.Fatal(err)
		}

		var got answer[any]
		err = websocket.JSON.Receive(socket, &got)
		if err != nil || got.ID != id || !strings.Contains(got.Error.Data, reason) {
			t.Errorf("the answer to %s is %+v, %v", first, got, err)
		}
		if websocket.JSON.Receive(socket, &got) == nil {
			t.Error("the socket stays open")
		}
	}

	p.edit = func(r *http.Request) { r.Header.Set("Upgrade", "websocket") }
	if status, text := p.send("/websocket", ""); status != http.StatusNotFound || !strings.Contains(string(text), reason) {
		t.Errorf("the handshake of a Go client gives %d: %s", status, text)
	}
}
