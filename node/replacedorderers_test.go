package node_test

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"grapevine/internal/files/homefile"
	"grapevine/internal/test/testkit"
	"grapevine/node"
)

// The successor has stored only the lost orderer as a neighbour, and has restarted since the loss.
func TestNobodyWaitsForAnOrdererThatARecoveryHasRemoved(t *testing.T) {
	const lost, successor, member = 0, 1, 2
	for name, hasMember := range map[string]bool{"with another member": true, "as the only peer": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newTestNetwork(t, 3, func(i int, c *node.Config) {
					c.Dir = t.TempDir()
					if i == lost {
						home(t, c)
					}
				})
				defer w.stop()
				w.commit(successor, w.tx("by the first orderer"), time.Minute)

				address := w.nodes[lost].Addrs()[0]
				for i := range w.nodes {
					w.stopNode(i)
				}
				neighbours := filepath.Join(w.configs[successor].Dir, homefile.Neighbours)
				testkit.NoError(t, os.WriteFile(neighbours, []byte(address+"\n"), 0o600))
				w.restart(successor, asBefore)
				if hasMember {
					w.restart(member, asBefore)
				}
				synctest.Wait()

				w.replaceLost(successor, nil, removeOrdererStep(lost), addOrdererStep(successor))
				w.wantNextBlock(successor)
			})
		})
	}
}
