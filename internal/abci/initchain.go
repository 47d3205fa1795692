package abci

import (
	"math"

	"grapevine/app"
)

// encodeInitChain names the orderers of the genesis as validators of equal power. The consensus parameters set no limits, since
// the chain's rules do. All their parts are present, because applications dereference them.
func encodeInitChain(n app.Network) message {
	const (
		genesisTime, chainID, parameters, validator, initialHeight = 1, 2, 3, 4, 6
		validatorKey, validatorPower, keyEd25519                   = 1, 2, 1
		validatorKeyV1, validatorTypeV1                            = 3, 4 // CometBFT v1 has replaced validatorKey by these
		ofBlocks, ofEvidence, ofValidators, ofVersion, ofABCI      = 1, 2, 3, 4, 5
		maxBytes, maxGas, keyTypes                                 = 1, 2, 1
		unlimited                                                  = math.MaxUint64 // −1
	)
	params := message{}.bytes(ofBlocks, message{}.number(maxBytes, unlimited).number(maxGas, unlimited)).bytes(ofEvidence, nil).
		bytes(ofValidators, message{}.text(keyTypes, "ed25519")).bytes(ofVersion, nil).bytes(ofABCI, nil)
	m := message{}.bytes(genesisTime, nil).text(chainID, n.Name).bytes(parameters, params)
	for _, key := range n.Orderers {
		m = m.bytes(validator, message{}.bytes(validatorKey, message{}.bytes(keyEd25519, key[:])).number(validatorPower, 1).
			bytes(validatorKeyV1, key[:]).text(validatorTypeV1, "ed25519"))
	}
	return m.number(initialHeight, 1)
}
