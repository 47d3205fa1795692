package fresh

import (
	"fmt"
	"slices"
	"testing"

	"grapevine/block"
	"grapevine/dissemination/effect"
	"grapevine/dissemination/message"
)

// Exactly the transitions in the table of Stage's comment are possible.
func TestStages(t *testing.T) {
	may := map[Stage]string{
		Unknown: "gathering complete", Gathering: "gathering fetching IDs verifying complete refused", FetchingIDs: "gathering complete refused",
		Verifying: "gathering fetching IDs complete refused", Complete: "accepted refused", Accepted: "durable", Durable: "", Refused: "",
	}
	for from := Unknown; from <= Refused; from++ {
		var legal []string
		for to := Unknown; to <= Refused; to++ {
			if func() (ok bool) {
				defer func() { ok = recover() == nil }()
				(&entry{stage: from}).setStage(to)
				return
			}() {
				legal = append(legal, to.String())
			}
		}
		if got := fmt.Sprint(legal); got != "["+may[from]+"]" {
			t.Errorf("the successors of %v are %s, want [%s]", from, got, may[from])
		}
	}
}

// A block passes through all stages, including a collision of short IDs.
func TestLifeOfABlock(t *testing.T) {
	e := engine("a", "b")
	id := blockID(1)
	var stages []Stage
	step := func() { stages = append(stages, e.Stage(id)) }
	step()
	hear(e, at(0), "a", ann(1, 1, 2))
	step()
	bring(e, at(1), "a", 1, id, 2)
	step()
	e.BodyMismatched(at(2), id)
	step()
	e.FullIDsVerified(at(3), id, lacking())
	step()
	e.BodyVerified(id)
	step()
	e.Accepted(at(4), block.Tip{Height: 1, ID: id})
	step()
	e.Durable(id)
	step()
	want := []Stage{Unknown, Gathering, Verifying, FetchingIDs, Verifying, Complete, Accepted, Durable}
	if !slices.Equal(stages, want) {
		t.Errorf("stages are %v, want %v", stages, want)
	}
	e.Effects()
	e.OnFetch(at(5), "b", &message.Fetch{RequestID: 7, Block: id, Indexes: []uint32{0}})
	want7 := effect.Serve{To: "b", Block: id, RequestID: 7, Indexes: []uint32{0}, Stored: true}
	if got := e.Effects(); len(got) != 1 || fmt.Sprint(got[0]) != fmt.Sprint(want7) {
		t.Errorf("the effects for a durable block are %+v, want %+v", got, want7)
	}
}

// If the chain accepts another block at the same height, a block is refused and forgotten.
func TestAnotherBlockAtTheHeight(t *testing.T) {
	e := engine("a")
	hear(e, at(0), "a", ann(9, 1, 2))
	e.Effects()
	e.Accepted(at(1), block.Tip{Height: 1, ID: blockID(1)})
	want(t, e, effect.Forget{Block: blockID(9)})
	if got := e.Stage(blockID(9)); got != Unknown {
		t.Errorf("the stage is %v, want unknown", got)
	}
}

// Full IDs are used only if all parts of one answer arrive in order.
func TestFullIDsArriveInParts(t *testing.T) {
	e := engine("a", "b")
	id := blockID(1)
	hear(e, at(0), "a", ann(1, 1))
	e.BodyMismatched(at(1), id)
	e.Effects()
	ids := []block.ID{{10}, {11}, {12}, {13}}
	piece := func(requestID uint32, from int, ids ...block.ID) {
		e.OnFetchReply(at(2), "a", &message.FetchReply{RequestID: requestID, Block: id, FirstID: from, IDs: ids}, nil)
	}
	piece(1, 0, ids[:2]...)
	piece(1, 3, ids[3]) // the part before is missing
	piece(2, 2, ids[2]) // belongs to another answer
	want(t, e)
	piece(2, 0, ids[0]) // the beginning of the other answer
	piece(1, 2, ids[2:]...)
	want(t, e)
	piece(2, 1, ids[1:]...)
	want(t, e, effect.VerifyFullIDs{Block: id, RequestID: 2, From: "a", IDs: ids})
	e.FullIDsForged(at(3), "a", 2, id)
	piece(3, 0, ids...)
	want(t, e, effect.VerifyFullIDs{Block: id, RequestID: 3, From: "a", IDs: ids})
}
