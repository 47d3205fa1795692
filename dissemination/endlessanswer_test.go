package dissemination

import (
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/genesis"
	"grapevine/ledger"
	"grapevine/p2p/wire"
)

// Three honest neighbours have deleted the next block of a returning peer, and can send a snapshot. A faulty one claims that block. It
// answers with chunks of an oversized item at another height, which the peer discards unread, and never ends its answer. Short answers
// before that have earned it the credit.
func TestDiscardedChunksDoNotHoldAReturningPeer(t *testing.T) {
	for name, isSilent := range map[string]bool{"junk": false, "silent": true} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				d.serve(d.meet("first", source), source)
				d.driver.PeerDown("first")
				d.extend(source, 200)
				pruned := d.from(source, 185)
				defer pruned.Close()
				d.driver.SetNextBlockFound(true) // the faulty member's record shows it
				sent := d.meetCurrent("odd", 200, 1)
				for _, p := range []wire.PeerID{"a", "b", "c"} {
					sent = append(sent, d.meetCurrent(p, 200, pruned.Base())...)
				}
				var held *message.GetRange
				requests, seconds := 0, 0
				took := d.serveBeside(sent, pruned, 3*time.Hour, func(m *message.GetRange) []sentMessage {
					if m != nil {
						held, requests = m, requests+1
					}
					if seconds++; isSilent || held == nil {
						return nil
					}
					if requests < 10 {
						end := &message.Chunk{RequestID: held.RequestID, Last: true, Tip: 40, Base: 1}
						return append(d.receive("odd", end), d.receive("odd", &message.Tip{Height: 200})...)
					}
					if seconds%3 != 0 { // 20 KiB a second
						return nil
					}
					return d.receive("odd", &message.Chunk{
						RequestID: held.RequestID, Height: held.From + 1, Size: genesis.MaxLimits().MaxBodyBytes, Data: make([]byte, message.PayloadBytes),
					})
				})
				for len(d.charges) > 0 {
					d.wantCharge("odd: malformed")
				}
				d.wantTipWithin(source, took, 10*time.Minute)
			})
		})
	}
}
