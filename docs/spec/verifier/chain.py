"""Chains, and their verification from snapshots and archives (validity.md)."""

from dataclasses import dataclass, field

from binary import Reader, require, within
from formats import Block, Header, sealed_block
from hashes import History, sha256
from rules import Rules
from validity import check_block, check_final, check_header

MAGIC = b"GVA\x01"


@dataclass
class Chain:
    rules: Rules  # at the next height
    tip: bytes
    height: int = 0
    time: int = 0
    history: History = field(default_factory=History)
    tx_ids: set[bytes] = field(default_factory=set)
    blocks: dict[int, tuple[Block, Rules]] = field(default_factory=dict)  # each with the rules at its height

    def check_next(self, block: Block) -> Rules:
        """Check that the block may be appended, and give the rules after it."""
        h = block.header
        rules = check_block(self.rules, block)
        require(h.height == self.height + 1 and h.parent == self.tip, "the block does not follow the tip")
        require(h.time > self.time, "the time does not increase")
        require(h.version < 3 or h.history_root == self.history.root(), "wrong history root")
        require(self.tx_ids.isdisjoint(tx.id for tx in block.txs), "a transaction is in an earlier block")
        return rules

    def append(self, block: Block) -> None:
        with within(f"block {self.height + 1}"):
            rules = self.check_next(block)
        self.blocks[block.header.height] = block, self.rules
        self.rules = rules
        self.tx_ids.update(tx.id for tx in block.txs)
        self.advance(block.header)

    def advance(self, h: Header) -> None:
        self.tip, self.height, self.time = h.id, h.height, h.time
        if h.version == 3:
            self.history = self.history.append(h.id)


def from_snapshot(genesis: Rules, data: bytes) -> Chain:
    r = Reader(data)
    r.version(1)
    chain, before = Chain(genesis, genesis.network), genesis
    start = 1 if genesis.header_version == 3 else 0
    for _ in range(r.uint(4)):
        block = sealed_block(r.sized(4))
        require(block.header.closing and block.header.height > chain.height, "no higher closing block")
        before, chain.rules = chain.rules, check_block(chain.rules, block)
        chain.advance(block.header)
        start = start or chain.height
    peaks = tuple(r.take(32) for _ in range(r.uint(1)))
    last, seal = Header(r), r.rest()
    if last.id != chain.tip:
        require(not last.closing, "the last block is missing from the closing blocks")
        require(last.height > chain.height and last.time > chain.time, "the last header precedes a closing block")
        before = chain.rules
    check_header(before, last, seal)
    check_final(before, last, seal)
    chain.history = History(last.height - start if last.version == 3 else 0, peaks)
    require(len(peaks) == chain.history.size.bit_count(), "wrong number of peaks")
    require(last.version < 3 or chain.history.root() == last.history_root, "the peaks do not give the history root")
    chain.advance(last)
    return chain


def read_archive(genesis: Rules, data: bytes, earlier: Chain | None = None) -> Chain:
    """Verify an archive, alone or as the continuation of an earlier chain, which it then extends."""
    r = Reader(data)
    require(r.take(4) == MAGIC, "not an archive of version 1")
    require(r.take(32) == genesis.network, "an archive of another network")
    first, snapshot = r.uint(8), r.sized(4)
    require(len(snapshot) <= 2**30, "the snapshot exceeds 1 GiB")
    with within("snapshot"):
        chain = from_snapshot(genesis, snapshot) if snapshot else Chain(genesis, genesis.network)
    require(first == chain.height + 1, "wrong first height")
    if earlier:
        same = (chain.tip, chain.rules, chain.history) == (earlier.tip, earlier.rules, earlier.history)
        require(same, "it does not continue the previous archive")
        chain = earlier
    while sealed := r.sized(4):
        chain.append(sealed_block(sealed))
    require(chain.height >= first, "it has no blocks")
    require((r.uint(8), r.take(32)) == (chain.height, chain.tip), "the trailer names another block")
    require(sha256(data[: r.at]) == r.take(32) and r.take(4) == MAGIC, "wrong hash or magic in the trailer")
    r.end()
    return chain
