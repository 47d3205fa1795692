package p2p

import (
	"strings"
	"testing"
	"testing/synctest"

	"grapevine/p2p/wire"
)

func TestPausedNeighbourIsSparedQueuedLiveMessages(t *testing.T) {
	inBubble(t, func(t *testing.T, p *packets) {
		a, b := lossyPair(t, p, 0, versionHigh)

		// This message exceeds the congestion window, so that the next ones queue behind it.
		large := strings.Repeat("x", 200_000)
		a.Send(b.ID(), wire.Txs, []byte(large))
		synctest.Wait()
		a.SendLive(b.ID(), wire.Txs, []byte("queued"), false)

		a.SetPaused(b.ID(), true)
		a.SendLive(b.ID(), wire.Txs, []byte("paused"), true)
		a.Send(b.ID(), wire.Txs, []byte("ordinary"))
		b.awaitMessages(t, a.ID(), wire.Txs, []string{large, "ordinary"})

		a.SetPaused(b.ID(), false)
		a.SendLive(b.ID(), wire.Txs, []byte("resumed"), false)
		b.awaitMessages(t, a.ID(), wire.Txs, []string{large, "ordinary", "resumed"})
	})
}
