package statetest

import (
	"os"
	"testing"
)

// The restored application begins at the snapshot, so only the backup has the earlier results.
func TestLargeMovedOrdererStillProvesOldResults(t *testing.T) {
	p := newNetwork(t, setup{orderers: 1}).peers[0]
	id := p.commit("set before snapshot")
	p.snapshot()
	p.do("backup", "saved", "--home", p.home)

	p.stop()
	must(t, os.RemoveAll(p.home))
	p.resetApp()
	p.do("restore", "saved", "--home", p.home)
	p.start()
	p.wantValue("before", "snapshot")

	p.do("tx", "prove", id.String(), "--result", "--home", p.home)
	p.wantText(p.do("tx", "watch", "--from", "1", "--prefix", "set before", "--count", "1", "--successful", "--home", p.home), "code 0")
}
