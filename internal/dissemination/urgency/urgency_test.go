package urgency

import (
	"testing"

	"grapevine/dissemination/message"
)

func TestNeighbourThatIsBehindIsSparedOnlyWhatWholeBlocksBring(t *testing.T) {
	spared := []message.Message{&message.Txs{Pushed: true}, &message.Manifest{}, &message.Slice{}, &message.Shards{}, &message.FetchReply{}}
	for _, m := range spared {
		if !IsLive(m) {
			t.Errorf("%T is sent to a neighbour that is behind", m)
		}
	}

	needed := []message.Message{&message.Txs{}, &message.Announce{}, &message.Tip{}, &message.Seal{}, &message.Ordering{}}
	for _, m := range needed {
		if IsLive(m) {
			t.Errorf("%T is not sent to a neighbour that is behind", m)
		}
	}
}
