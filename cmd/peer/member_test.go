package main

import (
	"testing"

	"grapevine/api/apipb"
)

func TestMembersAreFoundByIDAndThenByName(t *testing.T) {
	members := []*apipb.Member{
		{PeerId: "idA", Name: "peer-0"}, {PeerId: "idB", Name: "idA"}, {PeerId: "idC", Name: "twin"}, {PeerId: "idD", Name: "twin"}, {PeerId: "idE"},
	}
	for text, want := range map[string]string{"peer-0": "idA", "idA": "idA", "B": "idB", "twin": "", "id": "", "peer": "", "": ""} {
		if got, err := findMember(members, text); got.GetPeerId() != want || (err != nil) != (want == "") {
			t.Errorf("%q selects %v, %v: want %q", text, got, err, want)
		}
	}
}
