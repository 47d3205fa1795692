package fresh

import (
	"fmt"
	"math"
	"testing"
	"time"

	"grapevine/block"
	"grapevine/dissemination/message"
	"grapevine/p2p/wire"
)

// ordererAt100 returns the engine of an orderer at height 100, whose neighbours claim the given heights.
func ordererAt100(tips ...uint64) *Engine {
	e := New(Config{}, 1, start, block.Tip{Height: 100})
	for i, tip := range tips {
		e.PeerUp(start, wire.PeerID(fmt.Sprint(i)), tip)
	}
	return e
}

func TestMinorityDoesNotChangeTheConfirmedHeight(t *testing.T) {
	for _, c := range []struct {
		tips []uint64
		want uint64
	}{
		{nil, 100},
		{[]uint64{90}, 90},
		{[]uint64{90, 100}, 100},
		{[]uint64{90, 100, 100}, 100},
		{[]uint64{90, 95, 100}, 95},
		{[]uint64{90, 90, math.MaxUint64}, 90},
		{[]uint64{90, 90, 100, 100}, 100},
		{[]uint64{90, 90, 90, 100}, 90},
		{[]uint64{1, 1, 1}, 100}, // they catch up
	} {
		if got := ordererAt100(c.tips...).Network(start).Confirmed; got != c.want {
			t.Errorf("neighbours at %v confirm height %d, want %d", c.tips, got, c.want)
		}
	}
	e := ordererAt100(100, 90, 90, 90)
	e.Prefer("0")
	if got := e.Network(start).Confirmed; got != 100 {
		t.Errorf("with strangers behind, height %d is confirmed, want 100", got)
	}
}

func TestStalledNeighboursAreNotWaitedFor(t *testing.T) {
	e := ordererAt100(90, 90, 100)
	e.PollAll(at(0))
	if polls := messages[*message.Pull](e.Effects()); len(polls) != 2 {
		t.Errorf("%d neighbours are polled, want the two that are behind", len(polls))
	}
	e.OnTip(at(10), "0", &message.Tip{Height: 90})
	e.PollAll(at(1500))
	if before, after := e.Network(at(9999)).Confirmed, e.Network(at(10_000)).Confirmed; before != 90 || after != 100 {
		t.Errorf("height %d is confirmed before the time-out, and %d after it: want 90 and 100", before, after)
	}
	e.OnTip(at(11_000), "0", &message.Tip{Height: 92})
	e.OnTip(at(11_000), "1", &message.Tip{Height: 91})
	if got := e.Network(at(11_000)).Confirmed; got != 92 {
		t.Errorf("when the neighbours advance again, height %d is confirmed, want 92", got)
	}
}

func TestPollDoesNotDisplaceAPull(t *testing.T) {
	e := engine("a")
	e.Proposed(at(0), ann(1, 1).Block, nil, Sending{})
	e.Effects()
	e.OnPull(at(100), "a", &message.Pull{})
	only[*message.Tip](t, e)
	e.OnPull(at(101), "a", &message.Pull{Upto: Window})
	only[*message.Announce](t, e)
}

// A peer whose disk pauses keeps the next proposed blocks, and does not suggest to others that its chain is longer than it is.
func TestProposalsAreQueuedWhileThePeerIsBehind(t *testing.T) {
	e := engine("a", "b")
	e.SetOrderers(message.Orderers{NeedSeal: true})
	for height := range uint64(2 * Window) {
		hear(e, at(0), "a", ann(byte(height+1), height+1))
	}
	if want := Window; e.Pending() != want {
		t.Errorf("%d blocks are kept, want %d", e.Pending(), want)
	}
	e.OnPull(at(1), "b", &message.Pull{Upto: Window, Headers: true})
	announced := messages[*message.Announce](e.Effects())
	if len(announced) != 2*MaxUnsealedHeights {
		t.Errorf("%d announcements, want one by push and one by pull for each of %d heights", len(announced), MaxUnsealedHeights)
	}
}

// All peers have dialled the orderer, and only one has delivered a transaction, so that it alone is preferred.
func TestOnlyPreferredNeighbourDoesNotSetThePace(t *testing.T) {
	e := ordererAt100(70, 99, 99, 99)
	e.Prefer("0")
	e.SetPath("0", wire.Path{Delay: time.Second})
	e.PollAll(at(0))
	if polls := messages[*message.Pull](e.Effects()); len(polls) != 4 {
		t.Errorf("%d neighbours are polled, want all 4", len(polls))
	}
	if got := e.Network(at(0)); got.Confirmed != 99 || got.RoundTrip != 0 {
		t.Errorf("height %d is confirmed, and the round trip is %v: want 99 and 0s, as most neighbours have", got.Confirmed, got.RoundTrip)
	}
}
