/*
A model of Byzantine ordering for Spin: four orderers, one of them faulty, with seal, marker and freeze. check.sh searches
all of its states within several bounds: up to four rounds at one height, or two rounds at each of two heights. Each height
has two valid blocks and an invalid one. Crashes and wipes are not limited in number.

It checks that no two blocks are decided or sealed at a height, that no invalid block is decided, that no block is sealed
above the locks of two frozen orderers, and that no other block is decided than the parent of an early proposal. A decision
or a seal exists as soon as its signatures do, so it does not matter whether an orderer or another peer assembles the seal.

The adversary has more power than in a real network, which keeps the model small:
  - The faulty key has signed everything. Only the three correct orderers have variables.
  - The network is the set of votes that were ever sent. An orderer acts on any of them at any time, or never.
  - Every leader is faulty: it proposes to each orderer any block that the existing signatures justify.
  - There are no timers or wishes: an orderer enters any higher round at any time.
Votes do not name their parent, since a height has only one while there are no two seals. Block B is never the first that
an orderer prepares at a height, since the valid blocks are interchangeable.

Not covered: liveness (wishes, time-outs, the leader's choice, censorship, bodies), other numbers of orderers, changes of the
set (no early proposal follows one), the recovery after a freeze, and the Go code itself: nothing but reading ties this model to it.
*/

/* The bounds. */
#ifndef HEIGHTS
#define HEIGHTS 1 /* at most 2 */
#endif
#ifndef ROUNDS
#define ROUNDS 2 /* at most 4 */
#endif
#ifndef CRASHES
#define CRASHES 0 /* 1: syncs are steps of their own, and a crash loses the memory. 0: every step is synced at once */
#endif
#ifndef WIPES
#define WIPES 0 /* 1: an orderer may lose all its files. With two heights it can return */
#endif
#ifndef FREEZE
#define FREEZE 0 /* 1: orderers may be frozen */
#endif
#ifndef OVERLAP
#define OVERLAP 0 /* 1: an orderer may propose a block of the second height before the first one is sealed */
#endif

/* -DWITHOUT=rule leaves out one of these rules. */
mtype = {
	Nothing,
	Quorum,            /* a quorum has three members, not two */
	SealQuorum,        /* so has a seal */
	VerifyChanges,     /* the round changes of a proposal are verified */
	VerifyPrepares,    /* so is its prepare certificate */
	VerifyCommits,     /* so is a commit certificate */
	PrepareOnce,       /* an orderer prepares one block in a round */
	PrepareValid,      /* and only a valid one */
	VouchedByMany,     /* without a proposal, only one that two orderers have prepared */
	VouchedInRound,    /* in its current round */
	CommitInRound,     /* it commits on Prepares of its current round only */
	DecideOnCommits,   /* it decides on Commits, not on Prepares */
	CommitsOfOneRound, /* which are all of one round */
	EarlyOnDecided,    /* it proposes early on top of a decided block, not of a prepared one */
	ChangeQuorum,      /* a proposal above round 0 has a quorum of round changes */
	ChangesOfRound,    /* which are of its round */
	RepeatPrepared,    /* it repeats a prepared block if they report one */
	HighestPrepared,   /* with a certificate as high as any that they report */
	SyncRoundChange,   /* the state is synced before a RoundChange leaves */
	SyncPrepare,       /* or a Prepare */
	SyncCommit,        /* or a Commit */
	SyncSign,          /* or a Sign */
	SyncFreeze,        /* or the answer to a freeze */
	Marker,            /* without its state an orderer signs nothing until its marker is sealed */
	FreshMarker,       /* no older block can contain that marker */
	AboveMarker,       /* it votes only above the marker's block */
	NoStateOutside,    /* until then it writes no state */
	NoAnswerOutside,   /* and answers no freeze */
	FrozenIsSilent,    /* a frozen orderer signs nothing new */
	FreezeQuorum,      /* a freeze takes two correct orderers, not one */
	FrozenTogether     /* which are frozen at the same time: a wipe voids an earlier answer */
};
#ifndef WITHOUT
#define WITHOUT Nothing
#endif
#define rule(name) (WITHOUT != name)

/* The search fails at any violation. With -DFIND=name it fails at that violation or goal alone. */
mtype = {
	TwoDecisions, TwoSeals, InvalidDecision, SealAboveLocks, EarlyOrphan,
	/* Goals, which show that the model is not vacuous. */
	SealInLastRound, /* B is decided only in the last round, and sealed, after a Commit for A in round 0 */
	SealAfterReturn, /* an orderer that has returned by its marker signs a block that is sealed */
	SealAfterLoss,   /* the last height is sealed after an early proposal whose orderer has lost its decision in a crash */
	SealAndFreeze    /* a freeze is complete, and the last height is sealed */
};
#ifndef FIND
#define FIND Nothing
#endif

/* Blocks, at each height. */
#define NONE 0
#define A 1
#define B 2
#define INVALID 3

typedef Record {
	bool present; /* false: the orderer is outside, and waits for its marker */
	byte round;
	byte voted;     /* the block that it has prepared in this round */
	byte certified; /* 1 + the round of its prepare certificate; 0: it has none */
	byte certBlock;
	byte decided;
	bool frozen
};

/* Sets of votes, one for each height and kind. */
#define CHANGE 0
#define PREPARE 1
#define COMMIT 2
#define SIGN 3
#define set(h, kind) (4 * (h) + (kind))
#define vote(r, b) (1 << (3 * (r) + (b) - 1))
#define anyRound(b) (585 << ((b) - 1)) /* vote(0, b) | … | vote(3, b) */
/* A round change for round r > 0 whose field certified is at most c. */
#define change(r, c) (1 << (4 * ((r) - 1) + (c)))
#define changesFrom(c) (15 >> (c) << (c))

typedef Orderer {
	byte height; /* from 0; it follows from the ledger, which is synced */
	Record memory;
	Record disk;
	byte older;  /* outside: the blocks that are older than its marker */
	byte answer; /* 1 + the number of heights that its lock covered when it answered a freeze */
	bool returned; /* only for the goal SealAfterReturn */
	short sent[4 * HEIGHTS]
};

Orderer o[3];
byte drafted; /* vote(h, b): a correct orderer has seen block b of height h */
byte locks;   /* the highest answer of a complete freeze */
byte early;   /* the parent of the early proposal; NONE: there is none */
bool lost;    /* only for the goal SealAfterLoss */
byte i;       /* the orderer that takes the step */

/* Scratch variables of one step. */
hidden int j, k, x, outgoing, blocks, seals, key[3];
hidden byte found;

#define min(a, b) ((a) < (b) -> (a) : (b))
#define max(a, b) ((a) > (b) -> (a) : (b))
#define me o[i]
#define mem o[i].memory
#define voting (mem.present && (!mem.frozen || !rule(FrozenIsSilent)))
#define undecided (voting && mem.decided == NONE)

/* Two correct orderers and the faulty key are a quorum. send enters such a vote in all three sets: who signed no longer matters. */
#define byOne(s) (o[0].sent[s] | o[1].sent[s] | o[2].sent[s])
#define byTwo(s) (o[0].sent[s] & o[1].sent[s] | o[0].sent[s] & o[2].sent[s] | o[1].sent[s] & o[2].sent[s])
#define quorum(h, kind, votes) ((o[0].sent[set(h, kind)] & o[1].sent[set(h, kind)] & (votes)) != 0)
#define prepared(r, b) quorum(me.height, PREPARE, vote(r, b))
#define sealed(h, b) quorum(h, SIGN, vote(0, b))

inline send(kind) {
	x = set(me.height, kind);
	me.sent[x] = me.sent[x] | outgoing;
	k = (rule(Quorum) && (kind != SIGN || rule(SealQuorum)) && (kind != CHANGE || rule(ChangeQuorum)) -> byTwo(x) : byOne(x));
	o[0].sent[x] = o[0].sent[x] | k;
	o[1].sent[x] = o[1].sent[x] | k;
	o[2].sent[x] = o[2].sent[x] | k
}

/* Whether a leader can justify block b in the orderer's round with the signatures that exist. */
#define changes(c) (!rule(VerifyChanges) || quorum(me.height, CHANGE, change(mem.round, c)))
#define repeats(r, b) (r < mem.round && (prepared(r, b) || !rule(VerifyPrepares)) && changes((rule(HighestPrepared) -> r + 1 : mem.round)))
#define justified(b) (mem.round == 0 || changes((rule(RepeatPrepared) -> 0 : mem.round)) || repeats(0, b) || repeats(1, b) || repeats(2, b))

/* Whether f+1 have prepared block b in the orderer's round: the faulty key and a correct orderer. That stands for a proposal. */
#define vouched(b) (!rule(VouchedByMany) || (byOne(set(me.height, PREPARE)) & (rule(VouchedInRound) -> vote(mem.round, b) : anyRound(b))) != 0)

inline enter(r) {
	d_step {
		undecided && mem.round < r && r < ROUNDS;
		mem.round = r;
		mem.voted = NONE
	}
}

inline prepare(b) {
	d_step {
		undecided && (mem.voted == NONE || !rule(PrepareOnce)) && (b != INVALID || !rule(PrepareValid)) &&
			(b != B || (drafted & vote(me.height, A))) && (justified(b) || vouched(b));
		mem.voted = b;
		drafted = drafted | vote(me.height, b)
	}
}

inline commit(at, b) {
	d_step {
		undecided && (at == mem.round || at < mem.round && !rule(CommitInRound)) && at >= mem.certified && prepared(at, b);
		mem.certified = at + 1;
		mem.certBlock = b
	}
}

inline decide(b) {
	d_step {
		undecided && (!rule(VerifyCommits) || quorum(me.height, (rule(DecideOnCommits) -> COMMIT : PREPARE), anyRound(b)));
		mem.decided = b
	}
}

#define clearRound(s) s.round = 0; s.voted = NONE; s.certified = 0; s.certBlock = NONE
#define clear(s) clearRound(s); s.decided = NONE

inline copy(to, from) {
	to.present = from.present; to.round = from.round; to.voted = from.voted; to.certified = from.certified;
	to.certBlock = from.certBlock; to.decided = from.decided; to.frozen = from.frozen
}

inline sync() {
	if
	:: mem.present -> copy(me.disk, mem)
	:: else -> me.disk.present = !rule(NoStateOutside)
	fi
}

/* A start without a state makes a new marker. */
inline restart() {
	copy(mem, me.disk);
	mem.present = mem.present || !rule(Marker);
	me.older = (mem.present || !rule(FreshMarker) -> 0 : drafted & ((1 << 3 * (HEIGHTS - 1)) - 1))
}

/* The decision need not be synced. The proposal is block A of the second height, for which nobody votes before it has appended the parent. */
#define earlyParent (rule(EarlyOnDecided) -> mem.decided : mem.certBlock)
inline proposeEarly() {
	d_step {
		OVERLAP && early == NONE && voting && me.height == 0 && earlyParent != NONE;
		early = earlyParent;
		drafted = drafted | (HEIGHTS > 1 -> vote(1, A) : 0);
		if
		:: FIND == SealAfterLoss && me.disk.decided == NONE -> restart(); lost = true
		:: else
		fi
	}
}

/* The ledger is lost too. To keep it is the same as to append its blocks again. */
inline wipe() {
	clear(me.disk);
	me.disk.present = false;
	me.disk.frozen = false;
	me.height = 0;
	me.returned = false;
	me.answer = (rule(FrozenTogether) -> 0 : me.answer);
	restart()
}

/* The orderer appends the sealed block b, which may contain its marker unless it is older. A state of a lower height is as good as an empty one. */
inline append(b, hasMarker) {
	d_step {
		me.height + 1 < HEIGHTS && sealed(me.height, b) && (!hasMarker || !mem.present && !(me.older & vote(me.height, b)));
		clear(mem);
		clear(me.disk);
		me.height = me.height + (!hasMarker || rule(AboveMarker));
		mem.present = mem.present || hasMarker;
		me.returned = me.returned || hasMarker && FIND == SealAfterReturn;
		me.older = (hasMarker -> 0 : me.older)
	}
}

/* Every vote is a function of the synced state. */
#define synced(name, field) (rule(name) -> me.disk.field : mem.field)
#define ofChange(field) synced(SyncRoundChange, field)
inline flush() {
	if
	:: ofChange(round) > 0 && ofChange(certified) <= ofChange(round) && ofChange(decided) == NONE && !ofChange(frozen) ->
		outgoing = changesFrom(ofChange(certified)) * (rule(ChangesOfRound) -> change(ofChange(round), 0) : change(1, 0) | change(2, 0) | change(3, 0));
		send(CHANGE)
	:: else
	fi;
	if
	:: synced(SyncPrepare, voted) != NONE ->
		outgoing = vote(synced(SyncPrepare, round), synced(SyncPrepare, voted));
		send(PREPARE)
	:: else
	fi;
	if
	:: synced(SyncCommit, certified) > 0 ->
		outgoing = vote((rule(CommitsOfOneRound) -> synced(SyncCommit, certified) - 1 : 0), synced(SyncCommit, certBlock));
		send(COMMIT)
	:: else
	fi;
	if
	:: synced(SyncSign, decided) != NONE ->
		outgoing = vote(0, synced(SyncSign, decided));
		send(SIGN)
	:: else
	fi
}

/* The lock is the decided block of the state's height, or else its parent. */
inline answerFreeze() {
	if
	:: me.answer == 0 && (synced(SyncFreeze, frozen) || mem.frozen && !mem.present) ->
		me.answer = 1 + me.height + (synced(SyncFreeze, decided) != NONE)
	:: else
	fi;
	if
	:: locks == 0 && (o[0].answer > 0) + (o[1].answer > 0) + (o[2].answer > 0) >= (rule(FreezeQuorum) -> 2 : 1) ->
		locks = max(o[0].answer, max(o[1].answer, o[2].answer))
	:: else
	fi
}

#define violation(name, holds) found = ((FIND == name || FIND == Nothing) && (holds) -> name : found)
#define goal(name, holds) found = (FIND == name && (holds) -> name : found)
#define several(bits) (((bits) & ((bits) - 1)) != 0)
inline check() {
	found = Nothing;
	for (j : 0 .. HEIGHTS - 1) {
		/* A block is decided once a quorum of Commits exists, seen or not, or a correct orderer signs it. */
		x = byTwo(set(j, COMMIT));
		blocks = (x | x >> 3 | x >> 6 | x >> 9 | byOne(set(j, SIGN))) & 7;
		seals = byTwo(set(j, SIGN));
		violation(TwoDecisions, several(blocks));
		violation(TwoSeals, several(seals));
		violation(InvalidDecision, blocks & vote(0, INVALID));
		violation(SealAboveLocks, seals && locks > 0 && j + 1 >= locks);
		violation(EarlyOrphan, j == 0 && early != NONE && (blocks & ~vote(0, early)));
		goal(SealAfterLoss, j == HEIGHTS - 1 && seals && lost);
		goal(SealInLastRound, seals && x == vote(ROUNDS - 1, B) && (byOne(set(j, COMMIT)) & vote(0, A)));
		goal(SealAfterReturn, j > 0 && seals && me.returned && me.disk.decided != NONE);
		goal(SealAndFreeze, j == HEIGHTS - 1 && seals && locks > 0)
	}
	assert(found == Nothing)
}

/*
Forgets what no later step reads, so that fewer states differ: the round of an orderer whose decision is synced, and
votes of the first height in rounds that all have left. A wiped orderer never votes there again, unless a rule is left out.
*/
#define lowestRound(n) (o[n].height == 0 && o[n].disk.present && o[n].disk.decided == NONE -> o[n].disk.round : ROUNDS)
inline forget() {
	if
	:: me.disk.decided != NONE -> clearRound(mem); clearRound(me.disk)
	:: else
	fi;
	k = (WIPES && WITHOUT != Nothing -> 0 : min(lowestRound(0), min(lowestRound(1), lowestRound(2))));
	x = (k < ROUNDS -> byTwo(PREPARE) | ~(vote(k, A) - 1) : 0);
	for (j : 0 .. 2) {
		o[j].sent[CHANGE] = o[j].sent[CHANGE] & ~(change(max(k, 1), 0) - 1);
		o[j].sent[PREPARE] = o[j].sent[PREPARE] & x;
		o[j].sent[COMMIT] = (k < ROUNDS -> o[j].sent[COMMIT] : 0)
	}
}

/* Symmetry: the orderers are kept in the order of a hash. Any order is sound, since nothing depends on their numbers. */
#define packed(s) (s.present | s.frozen << 1 | s.round << 2 | s.voted << 4 | s.certBlock << 6 | s.decided << 8 | s.certified << 10)
#define swap(a, b, field) x = o[a].field; o[a].field = o[b].field; o[b].field = x
#define swapState(a, b, s) swap(a, b, s.present); swap(a, b, s.round); swap(a, b, s.voted); swap(a, b, s.certified); \
	swap(a, b, s.certBlock); swap(a, b, s.decided); swap(a, b, s.frozen)
inline order(left, right) {
	if
	:: key[left] > key[right] ->
		swapState(left, right, memory); swapState(left, right, disk);
		swap(left, right, height); swap(left, right, older); swap(left, right, answer); swap(left, right, returned);
		for (k : 0 .. 4 * HEIGHTS - 1) {
			swap(left, right, sent[k])
		}
		x = key[left]; key[left] = key[right]; key[right] = x
	:: else
	fi
}

inline sort() {
	for (j : 0 .. 2) {
		x = packed(o[j].memory) | packed(o[j].disk) << 13;
		x = x % 1000003 * 1024 + (o[j].height | o[j].older << 1 | o[j].answer << 4);
		for (k : 0 .. 4 * HEIGHTS - 1) {
			x = x % 500009 * 4096 + o[j].sent[k]
		}
		key[j] = x
	}
	order(0, 1); order(1, 2); order(0, 1)
}

/* In each step one orderer acts, and then sends the votes that follow from its state. */
init {
	d_step {
		for (i : 0 .. 2) {
			mem.present = true;
			me.disk.present = true
		}
		i = 0
	}
	do
	:: atomic {
		if :: i = 0 :: i = 1 :: i = 2 fi;
		if
		:: enter(1) :: enter(2) :: enter(3)
		:: prepare(A) :: prepare(B) :: prepare(INVALID)
		:: commit(mem.round, A) :: commit(mem.round, B) :: commit(mem.round, INVALID)
		:: !rule(CommitInRound) -> if :: commit(0, A) :: commit(0, B) :: else fi
		:: decide(A) :: decide(B) :: decide(INVALID)
		:: proposeEarly()
		:: append(A, true) :: append(B, true)
		/* The fork without AboveMarker is at the first height, and is found much sooner if nobody leaves that. */
		:: rule(AboveMarker) -> if :: append(A, false) :: append(B, false) :: else fi
		:: FREEZE && locks == 0 && !mem.frozen && (mem.present || !rule(NoAnswerOutside)) -> mem.frozen = true
		:: d_step { CRASHES && (packed(mem) != packed(me.disk) || !mem.present); sync() }
		:: d_step { CRASHES && (packed(mem) != packed(me.disk) || !mem.present); restart() }
		:: d_step { WIPES; wipe() }
		:: else
		fi;
		d_step {
			if :: !CRASHES -> sync() :: else fi;
			flush();
			answerFreeze();
			check();
			forget();
			sort();
			i = 0
		}
	}
	od
}
