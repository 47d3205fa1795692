package reach

import (
	"errors"
	"math/bits"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"grapevine/block"
	"grapevine/internal/p2p/reach/reachpb"
	"grapevine/p2p/wire"
)

const someAddr = "/ip4/192.0.2.1/tcp/9701"

func TestQuorumAgreesWithExhaustiveSearch(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		peers := rng.Perm(2 + rng.IntN(7))
		var apart [][2]int
		for range rng.IntN(14) {
			apart = append(apart, [2]int(rng.Perm(len(peers))))
		}

		largest := 0
		for set := range uint(1) << len(peers) {
			if !slices.ContainsFunc(apart, func(p [2]int) bool { return set>>p[0]&(set>>p[1])&1 == 1 }) {
				largest = max(largest, bits.OnesCount(set))
			}
		}
		if !HasQuorum(peers, largest, apart) || HasQuorum(peers, largest+1, apart) {
			t.Fatalf("%d peers without %v: want a largest quorum of %d", len(peers), apart, largest)
		}
	}
	if !HasQuorum(rng.Perm(MaxPeers), MaxPeers, nil) {
		t.Error("the largest set has no quorum")
	}
}

func TestOneDirectionConnectsAPair(t *testing.T) {
	a, b := block.PublicKey{1}, block.PublicKey{2}
	found := func(peer block.PublicKey, o Outcome) Answer {
		return Answer{Findings: []Finding{{Peer: peer, Attempts: []Attempt{{Addr: someAddr, Outcome: o}}}}}
	}
	for _, c := range []struct {
		answers Answers
		want    string
	}{
		{Answers{a: found(b, Failed), b: found(a, Reached)}, Connected},
		{Answers{a: found(b, Reached), b: {IsOld: true}}, Connected},
		{Answers{a: found(b, Failed), b: {IsOld: true}}, Apart},
		{Answers{a: found(b, Checking)}, Apart},
		{Answers{b: {IsOld: true}}, TooOld},
		{nil, Unanswered},
	} {
		if got, _ := c.answers.Between(a, b); got != c.want {
			t.Errorf("%v: %s, want %s", c.answers, got, c.want)
		}
	}
}

func TestFindingDoesNotTellWhatElseListens(t *testing.T) {
	encode := func(o Outcome) []byte { return Finding{Attempts: []Attempt{{Addr: someAddr, Outcome: o}}}.Encode() }
	for o := Silent; o <= Full; o++ {
		if !slices.Equal(encode(o), encode(Failed)) {
			t.Errorf("a finding tells %q", o)
		}
	}
}

func TestMalformedInquiriesAreRefused(t *testing.T) {
	for name, m := range map[string]*reachpb.Inquiry{
		"a part of a key":     {Peers: make([]byte, 31)},
		"a key twice":         {Peers: make([]byte, 64)},
		"no line feed":        {Addrs: someAddr},
		"a control character": {Addrs: "/dns/\x1b/tcp/1\n"},
		"another transport":   {Addrs: "/unix/socket\n"},
		"too many addresses":  {Addrs: strings.Repeat(someAddr+"\n", MaxAddrs+1)},
	} {
		if _, err := DecodeInquiry(marshal(m)); !errors.Is(err, wire.ErrMalformed) {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}

func FuzzMessages(f *testing.F) {
	f.Add(Inquiry{Peers: []block.PublicKey{{1}, {2}}, Addrs: []string{someAddr}}.Encode())
	f.Add(Finding{IsOrderer: true, SeenAt: someAddr, Attempts: []Attempt{{Addr: someAddr, Outcome: Reached}}}.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if q, err := DecodeInquiry(b); err == nil {
			if again, err := DecodeInquiry(q.Encode()); err != nil || !reflect.DeepEqual(q, again) {
				t.Errorf("%v has become %v, %v", q, again, err)
			}
		}
		if found, err := DecodeFinding(b); err == nil {
			if again, err := DecodeFinding(found.Encode()); err != nil || !reflect.DeepEqual(found, again) {
				t.Errorf("%v has become %v, %v", found, again, err)
			}
		}
	})
}
