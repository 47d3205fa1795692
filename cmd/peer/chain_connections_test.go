package main

import (
	"fmt"
	"path/filepath"
	"testing"

	"grapevine/api"
	"grapevine/cmd/internal/cli"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/internal/test/testkit"
)

// Two members are to replace the orderer. After the change is signed, neither accepts connections any more.
func TestSoakSignedChangeIsRefusedOnceItsOrderersAreApart(t *testing.T) {
	founder := started(t)
	client := api.Dial(founder.api)
	defer client.Close()
	status := testkit.Must(client.Status(t.Context()))

	var members []*runningNode
	propose := []string{"chain", "propose", "--api", founder.api, "--remove-orderer", status.PeerId}
	for i := range 2 {
		addr, settings := loopback(t)
		n := &runningNode{home: filepath.Join(t.TempDir(), fmt.Sprint(i)), api: addr}
		settings = append(settings, "--genesis", filepath.Join(founder.home, genesisFile), "--bootstrap", status.Addrs[0])
		propose = append(propose, "--add-orderer", inited(t, append(settings, "--home", n.home)...).PeerID)
		n.start(t)
		members = append(members, n)
	}
	areMembers := func() bool {
		alive := 0
		for _, m := range testkit.Must(client.Members(t.Context())).Members {
			if m.State == "alive" {
				alive++
			}
		}
		return alive == 3
	}
	awaitAgreement(t, founder, members[0], members[1])

	file := filepath.Join(t.TempDir(), "change.pem")
	peer(t, append(propose, "--key", founder.home+"-administrator.key", "--file", file)...).Want(t, cli.ExitOK)

	for _, n := range members {
		n.stop(t)
		n.start(t, "--listen", "")
	}
	clitest.Eventually(t, areMembers, "the members have not returned")
	proposed := clitest.Start(t, program.Command(t, append(propose, "--file", file+".2")...))
	peer(t, "chain", "submit", file, "--api", founder.api).Want(t, cli.ExitRefused, "must reach each other")
	proposed().Want(t, cli.ExitRefused, "must reach each other")
}
