package check

import (
	"fmt"
	"time"

	"grapevine/block"
	"grapevine/block/sig"
	"grapevine/internal/machine/signer"
	"grapevine/internal/machine/sshagent"
	"grapevine/p2p/membership"
)

// slowSignature is the time from which the four signatures of each block matter beside the network's delays.
const slowSignature = 10 * time.Millisecond

// checkAgent tries a signature of the largest message that a peer signs. It also returns the key for the checks of the network.
func checkAgent(agent *sshagent.Agent) (Line, sig.Key) {
	message := block.SigningBytes(nil, sshagent.DomainTest, block.ID{}, make([]byte, membership.MaxRecord))
	tried := fmt.Sprintf("a signature of %d bytes at %s", len(message), agent.Socket)

	// The best of three says more about the signer than about a busy machine.
	took := agent.Timeout
	for range 3 {
		begun := time.Now()
		if _, err := agent.Sign(message); err != nil {
			const remedy = "start the agent as the peer's user, and add the key with ssh-add; an HSM must sign messages of this size"
			return Line{Fail, "key", tried, err.Error(), remedy}, sig.Key{}
		}
		took = min(took, time.Since(begun))
	}

	// The checks only shake hands with the key, so a failure can show as that of a connection.
	key := sig.Key(signer.External(agent.Public, func(message []byte) block.Signature {
		signature, _ := agent.Sign(message)
		return signature
	}))
	found := "it takes " + took.Round(100*time.Microsecond).String()
	if took > slowSignature {
		return Line{Warn, "key", tried, found, "an orderer waits for four signatures in each block: use a faster signer, or expect slower blocks"}, key
	}
	return Line{OK, "key", tried, found, ""}, key
}
