package dissemination

import (
	"bytes"
	"fmt"
	"testing"

	"grapevine/chain"
	"grapevine/dissemination/message"
	"grapevine/p2p"
	"grapevine/p2p/wire"
)

// A new neighbour gets the header at its own height, if this peer has one, and if the neighbour's software would not penalize it.
func TestHeaderIsShownToANewNeighbour(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(2)
		first := d.block(txs[:1])
		d.receive("a", announce(first, 0))
		d.receive("a", announce(d.block(txs[1:]), 0))
		d.driver.PeerUp("behind", wire.Hello{Base: 1, Tip: 1, VersionHigh: p2p.VersionTxIDs})
		d.driver.PeerUp("old", wire.Hello{Base: 1, Tip: 1, VersionHigh: p2p.VersionTxIDs - 1})
		d.driver.PeerUp("ahead", wire.Hello{Base: 1, Tip: 3, VersionHigh: p2p.VersionTxIDs})
		d.driver.PeerUp("empty", wire.Hello{Base: 1, VersionHigh: p2p.VersionTxIDs})
		sent := d.settle()
		shown, all := find[*message.Evidence](sent, "behind"), find[*message.Evidence](sent, "")
		if len(all) != 1 || len(shown) != 1 || !bytes.Equal(shown[0].Proof, chain.EncodeInquiry(&first.SignedHeader)) {
			t.Errorf("%d headers were sent, %d of them to the neighbour at height 1; want only that of block 1", len(all), len(shown))
		}
	})
}

func TestOnlyASignedOtherHeaderHalts(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(2)
		own, other := d.block(txs[:1]), d.block(txs[1:])
		d.receive("a", announce(own, 0))
		forged := other.SignedHeader
		forged.TimeNano++
		d.receive("a", &message.Evidence{Proof: chain.EncodeInquiry(&own.SignedHeader)})
		d.receive("a", &message.Evidence{Proof: chain.EncodeInquiry(&forged)})
		if err := d.driver.Halted(); err != nil {
			t.Fatal(err)
		}
		sent := find[*message.Evidence](d.receive("a", &message.Evidence{Proof: chain.EncodeInquiry(&other.SignedHeader)}), "b")
		if want := chain.Equivocation(own.SignedHeader, other.SignedHeader).Encode(); len(sent) != 1 || !bytes.Equal(sent[0].Proof, want) {
			t.Errorf("a neighbour gets %d messages, want the evidence", len(sent))
		}
		d.wantNoCharge()
	})
}

// The peer has connected before its chain forked. The neighbours that have the other parent can make evidence of its last header.
func TestLastHeaderIsShownAfterAWrongParent(t *testing.T) {
	runHarness(t, func(d *harness) {
		d.driver.PeerUp("d", wire.Hello{Base: 1, VersionHigh: p2p.VersionTxIDs})
		txs := d.txs(3)
		own, other := d.block(txs[:1]), d.block(txs[1:2])
		d.receive("a", announce(own, 0))
		shown := find[*message.Evidence](d.receive("a", announce(d.blockOn(other.Tip(), txs[2:]), 0)), "")
		if d.driver.Halted() == nil || len(shown) != 1 || !bytes.Equal(shown[0].Proof, chain.EncodeInquiry(&own.SignedHeader)) {
			t.Errorf("the peer is halted by %v, and has sent %d messages; want its last header", d.driver.Halted(), len(shown))
		}
	})
}

// A neighbour on another branch would make evidence of the header, and pass it on. Release d6b3c6d halts at evidence against any
// orderer, although the administrators have replaced it.
func TestHeaderOfAFormerOrdererIsNotShown(t *testing.T) {
	runHarness(t, func(d *harness) {
		txs := d.txs(2)
		d.receive("a", announce(d.block(txs[:1]), 0))
		closing, _ := d.replaceOrderer(d.ledger.Tip())
		d.receive("a", announce(closing, 0))
		next := d.block(txs[1:])
		d.receive("a", announce(next, 0))
		for tip := uint64(1); tip <= next.Height; tip++ {
			d.driver.PeerUp(wire.PeerID(fmt.Sprint("at ", tip)), wire.Hello{Base: 1, Tip: tip, VersionHigh: p2p.VersionTxIDs})
		}
		shown := find[*message.Evidence](d.settle(), "")
		if len(shown) != 1 || !bytes.Equal(shown[0].Proof, chain.EncodeInquiry(&next.SignedHeader)) {
			t.Errorf("%d headers were sent, want only that of the next orderer", len(shown))
		}
	})
}
