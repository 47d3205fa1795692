package dissemination

import (
	"testing"
	"time"

	"grapevine/dissemination/message"
	"grapevine/ledger"
)

// Nobody is faulty. Two of three peers return together, at the same height. The third has deleted their next block, and can send a snapshot.
func TestPeersThatReturnTogetherContinueAtASnapshot(t *testing.T) {
	for name, isAlone := range map[string]bool{"alone": true, "together": false} {
		t.Run(name, func(t *testing.T) {
			runNewcomer(t, func(d *harness, source *ledger.Ledger) {
				d.serve(d.meet("first", source), source)
				d.driver.PeerDown("first")
				d.extend(source, 200)
				pruned := d.from(source, 185)
				defer pruned.Close()
				var sent []sentMessage
				if !isAlone {
					sent = d.meetCurrent("odd", d.ledger.Tip().Height, d.ledger.Base())
				}
				sent = append(sent, d.meetCurrent("a", 200, pruned.Base())...)
				d.driver.SetNextBlockFound(false) // no member's record shows it
				took := d.serveBeside(sent, pruned, time.Hour, func(*message.GetRange) []sentMessage { return nil })
				t.Logf("%+v; CatchupError is %v", d.driver.Progress(), d.driver.CatchupError())
				d.wantTipWithin(source, took, 5*time.Minute)
			})
		})
	}
}
