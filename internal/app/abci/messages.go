package abci

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"grapevine/app"
	"grapevine/block"
	"grapevine/internal/app/abci/abcipb"
	"grapevine/internal/app/transfer"
)

// method is a call of ABCI, with its field in Request. Its field in Response is the next number.
type method struct {
	name    string
	request protowire.Number
}

func newMethod(name string, kind abcipb.Kind) method { return method{name, protowire.Number(kind)} }

func (m method) response() protowire.Number { return m.request + 1 }

var (
	flush           = newMethod("Flush", abcipb.Kind_FLUSH)
	info            = newMethod("Info", abcipb.Kind_INFO)
	initChain       = newMethod("InitChain", abcipb.Kind_INIT_CHAIN)
	query           = newMethod("Query", abcipb.Kind_QUERY)
	checkTx         = newMethod("CheckTx", abcipb.Kind_CHECK_TX)
	commit          = newMethod("Commit", abcipb.Kind_COMMIT)
	processProposal = newMethod("ProcessProposal", abcipb.Kind_PROCESS_PROPOSAL)
	finalizeBlock   = newMethod("FinalizeBlock", abcipb.Kind_FINALIZE_BLOCK)
	listSnapshots   = newMethod("ListSnapshots", abcipb.Kind_LIST_SNAPSHOTS)
	loadChunk       = newMethod("LoadSnapshotChunk", abcipb.Kind_LOAD_SNAPSHOT_CHUNK)
	offerSnapshot   = newMethod("OfferSnapshot", abcipb.Kind_OFFER_SNAPSHOT)
	applyChunk      = newMethod("ApplySnapshotChunk", abcipb.Kind_APPLY_SNAPSHOT_CHUNK)
)

// exception is the field of a Response that reports a failure.
const exception = protowire.Number(abcipb.Kind_EXCEPTION)

// addressSize is how many bytes of a key's SHA-256 make a validator's address in CometBFT.
const addressSize = 20

// encodeInfo encodes the request of Info.
func encodeInfo(n app.Network) message {
	network := &abcipb.InfoRequest_Network{Id: n.ID[:], Name: n.Name}
	for _, key := range n.Orderers {
		network.Orderers = append(network.Orderers, key[:])
	}
	return encode(&abcipb.InfoRequest{Software: "grapevine", AbciVersion: "2.0.0", Network: network})
}

// decodeInfo decodes the request of Info, which must have the extension.
func decodeInfo(m message) (app.Network, error) {
	var request abcipb.InfoRequest
	if err := decode(m, &request); err != nil {
		return app.Network{}, err
	}
	if request.Network.GetName() == "" {
		return app.Network{}, errors.New("this application runs only on Grapevine")
	}

	n := app.Network{Name: request.Network.Name}
	copy(n.ID[:], request.Network.Id)
	for _, orderer := range request.Network.Orderers {
		var key block.PublicKey
		copy(key[:], orderer)
		n.Orderers = append(n.Orderers, key)
	}
	return n, nil
}

// encodeState encodes the response to Info, with the extension.
func encodeState(s app.State, hasSnapshots bool) message {
	return encode(&abcipb.InfoResponse{
		Height:    int64(s.Height),
		AppHash:   present(s.Hash),
		Extension: &abcipb.InfoResponse_Extension{LastBlockId: s.Block[:], DurableHeight: s.Durable, Snapshots: hasSnapshots},
	})
}

// abilities is what the response to Info shows of an application.
type abilities struct {
	extended  bool
	snapshots transfer.Support
}

// decodeState decodes the response to Info.
func decodeState(m message) (s app.State, _ abilities, err error) {
	var response abcipb.InfoResponse
	if err := decode(m, &response); err != nil {
		return app.State{}, abilities{}, err
	}
	if response.Height < 0 {
		return app.State{}, abilities{}, fmt.Errorf("the last height is %d", response.Height)
	}

	s = app.State{
		Height:  uint64(response.Height),
		Hash:    response.AppHash,
		Durable: response.Extension.GetDurableHeight(),
	}
	idSize := copy(s.Block[:], response.Extension.GetLastBlockId())
	switch {
	case idSize != len(s.Block):
		return s, abilities{snapshots: transfer.OwnHeights}, nil
	case response.Extension.Snapshots:
		return s, abilities{extended: true, snapshots: transfer.OnRequest}, nil
	}
	return s, abilities{extended: true}, nil
}

// txBytes returns what an application gets of a transaction.
func txBytes(tx *block.Tx, extended bool) []byte {
	if extended {
		return tx.Bytes()
	}
	return tx.Payload
}

// encodeBlock returns the request of ProcessProposal and of FinalizeBlock.
func encodeBlock(b app.Block, extended bool) message {
	keyHash := sha256.Sum256(b.Producer[:])
	request := &abcipb.BlockRequest{
		Txs:             make([][]byte, len(b.Txs)),
		Hash:            b.ID[:],
		Height:          b.Height,
		Time:            &abcipb.BlockRequest_Time{Seconds: new(b.Time.Unix()), Nanos: new(int32(b.Time.Nanosecond()))},
		ProposerAddress: keyHash[:addressSize],
	}
	for i, tx := range b.Txs {
		request.Txs[i] = txBytes(tx, extended)
	}
	if extended {
		request.ProducerKey = b.Producer[:]
	}
	return encode(request)
}

// decodeBlock decodes a FinalizeBlock with the extension.
func decodeBlock(m message) (app.Block, error) {
	var request abcipb.BlockRequest
	if err := decodeExcept(m, &request, blockTxsField); err != nil {
		return app.Block{}, err
	}
	b := app.Block{
		Height: request.Height,
		Time:   time.Unix(request.Time.GetSeconds(), int64(request.Time.GetNanos())).UTC(),
	}
	copy(b.ID[:], request.Hash)
	copy(b.Producer[:], request.ProducerKey)

	for encoded := range elements(m, blockTxsField) {
		tx, err := block.DecodeTx(encoded)
		if err != nil {
			return app.Block{}, err
		}
		b.Txs = append(b.Txs, tx)
	}
	return b, nil
}

// encodeQuery encodes the request of Query.
func encodeQuery(q app.Query) message {
	return encode(&abcipb.QueryRequest{Data: present(q.Data), Path: &q.Path, Height: &q.Height, Prove: &q.Prove})
}

// encodeCheck encodes the request of CheckTx.
func encodeCheck(tx []byte, isRecheck bool) message {
	return encode(&abcipb.CheckTxRequest{Tx: present(tx), Recheck: isRecheck, RecheckV1: isRecheck})
}

// present returns the value for a field with explicit presence, where nil would leave the field out.
func present(value []byte) []byte {
	if value == nil {
		return []byte{}
	}
	return value
}
