package manualtest

import (
	"log"
	"os"
	"path/filepath"
	"testing"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/chain"
	"grapevine/cmd/internal/cli/clitest"
	"grapevine/genesis"
	"grapevine/ordering"
)

// TestMain also serves the scripts, which cannot sign blocks, as the command "equivocate ORDERER PEER".
func TestMain(m *testing.M) {
	if len(os.Args) != 4 || os.Args[1] != "equivocate" {
		clitest.Main(m)
	} else if err := equivocate(os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err)
	}
}

// equivocate signs two first blocks with the key in the orderer's home, and stores them as evidence in the peer's home.
func equivocate(orderer, peer string) error {
	g, err := genesis.Load(filepath.Join(orderer, "genesis.json"))
	if err != nil {
		return err
	}
	key, err := sig.LoadKey(filepath.Join(orderer, "identity.key"))
	if err != nil {
		return err
	}
	signed := func(nonce uint64) block.SignedHeader {
		tx := key.SignTx(g.ID(), block.TxFields{Nonce: nonce, Expiry: 5})
		return key.SignHeader(chain.AtGenesis(g).Draft(1, key.Public(), []*block.Tx{tx}))
	}
	return ordering.WriteEvidence(filepath.Join(peer, "evidence"), chain.Equivocation(signed(1), signed(2)).Encode())
}
