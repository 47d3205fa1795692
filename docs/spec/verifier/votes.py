"""The messages of IBFT (ordering.md)."""

from binary import ZERO, Reader, require, require_ascending
from chain import Chain
from formats import signers
from keys import verify

WISH, ROUND_CHANGE, PROPOSE, PREPARE, COMMIT, SIGN = range(6)


def check_vote(chain: Chain, sender: bytes, message: bytes) -> None:
    r = Reader(message)
    r.version(2)
    kind, height, parent, round_, block, prepared = r.uint(1), r.uint(8), r.take(32), r.uint(4), r.take(32), r.uint(4)
    require(kind <= SIGN and round_ <= 2**30 and r.uint(1) <= 1, "unknown kind, round or flag")
    require((parent == ZERO) == (kind == WISH) and (block == ZERO) == (kind <= ROUND_CHANGE), "wrong parent or block")
    require(round_ > 0 if kind == ROUND_CHANGE else prepared == 0 and not (kind == SIGN and round_), "wrong round")
    require(height in chain.blocks, "the recording has no block at this height")
    decided, rules = chain.blocks[height]
    require(rules.bft and sender in rules.orderers, "the sender is not an orderer of BFT")
    require(kind == WISH or parent == decided.header.parent, "the vote has another parent")

    def signed(key: bytes, kind: int, round_: int, block: bytes, prepared: int) -> None:
        vote = bytes([kind]) + height.to_bytes(8, "big") + parent + round_.to_bytes(4, "big") + block
        verify("vote", rules.network, vote + prepared.to_bytes(4, "big"), key, r.take(64))

    if kind == SIGN:
        require(block == decided.header.id, "an orderer has signed another block")
        verify("seal", rules.network, block, sender, r.take(64))
    elif kind not in (WISH, PROPOSE):
        signed(sender, kind, round_, block, prepared)
    certified = -1
    if keys := signers(r.uint(8), rules.orderers):
        certified, its_block = r.uint(4), r.take(32)
        require(kind in (ROUND_CHANGE, PROPOSE, SIGN) and len(keys) >= rules.orderer_threshold, "invalid certificate")
        require((kind == SIGN or certified < round_) and block in (ZERO, its_block), "a certificate of another vote")
        for key in keys:
            signed(key, COMMIT if kind == SIGN else PREPARE, certified, its_block, 0)
    require(kind != ROUND_CHANGE or prepared == certified + 1, "prepared is not that of the certificate")
    if kind == PROPOSE and round_:
        entries = []
        while r.left():
            index, its_prepared = r.uint(1), r.uint(4)
            require(its_prepared <= certified + 1, "the proposal ignores a prepared block")
            signed(signers(1 << index, rules.orderers)[0], ROUND_CHANGE, round_, ZERO, its_prepared)
            entries.append(index)
        require_ascending(entries, "indexes")
        require(len(entries) >= rules.orderer_threshold, "the proposal is not justified")
    r.end()
