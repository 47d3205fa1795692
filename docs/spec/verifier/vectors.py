"""The expected results in chain.json, and damaged archives (README.md, "Test vectors")."""

from collections.abc import Iterator
from typing import Any

import erasure
from binary import Fault, Reader, require, within
from chain import Chain, read_archive
from formats import Block, Header, sealed_block, signature_list
from hashes import sha256
from keys import peer_id, verify
from rules import Rules, check_administrators
from validity import check_final, check_header


def check_blocks(chain: Chain, expected: list[Any]) -> None:
    require(len(expected) == chain.height, "chain.json has another number of blocks")
    for want, (block, rules) in zip(expected, chain.blocks.values(), strict=True):
        got = {
            "height": block.header.height,
            "id": block.header.id.hex(),
            "transactions": len(block.txs),
            "rules_number": rules.number,
            "orderers": [peer_id(key) for key in sorted(rules.orderers)],
            "orderer_threshold": rules.orderer_threshold,
            "writers": [peer_id(key) for key in sorted(rules.writers)],
        }
        require(got == want, f"got {got}, expected {want}")


def judge(chain: Chain, candidate: Any) -> str:
    verdict = "valid"
    try:
        chain.check_next(sealed_block(bytes.fromhex(candidate["sealed_block"])))
    except Fault as fault:
        verdict = f"refused ({fault})"
    line = f"candidate, {candidate['about']}: {verdict}"
    require((verdict == "valid") == candidate["valid"], f"unexpected verdict: {line}")
    return line


def check_coding(block: Block, expected: Any) -> None:
    require(block.id_list().hex() == expected["id_list"], "wrong ID list")
    for name, body in (("list", False), ("body", True)):
        code = block.code(body)
        g = code.geometry
        got = {
            "symbol_size": g.symbol_size,
            "data_symbols": g.k,
            "parity_symbols": g.m,
            "first_parity_symbol": code.leaves[code.data_leaves][: g.symbol_size].hex(),
            "code_root": code.root.hex(),
            "merkle_cap": code.cap().hex() if body else "",
            "spans": [{**s, "complete_proof": code.proof(s["first"], s["leaves"], body).hex()} for s in expected[name]["spans"]],
        }
        for key, value in expected[name].items():
            require(got[key] == value, f"wrong {key} of the {name}")
        last = dict(list(enumerate(code.leaves))[-code.data_leaves :])
        require(erasure.decode(g, last) == b"".join(code.leaves[: code.data_leaves]), f"parity does not restore the {name}")


def check_freeze(chain: Chain, request: bytes, answer: bytes) -> None:
    set_id = [block.header.id for block, _ in chain.blocks.values() if block.header.closing][-1]
    r = Reader(request)
    r.version(1)
    require(r.take(32) == set_id, "the freeze request names another set")
    check_administrators(chain.rules, "freeze", set_id, signature_list(r))
    r = Reader(answer)
    r.version(1)
    key = r.take(32)
    require(key in chain.rules.orderers and r.take(32) == set_id, "the freeze answer is from another set")
    r.take(40 + 16 + 40)
    verify("frozen", chain.rules.network, answer[:-64], key, r.rest())


def check_evidence(chain: Chain, kind: int, evidence: bytes) -> None:
    """Check the encoding and the signatures of evidence of kind 1 or 5."""
    r = Reader(evidence)
    r.version(1)
    require(r.uint(1) == kind, "wrong kind of evidence")
    h = Header(r)
    rules = chain.blocks[h.height][1] if h.height in chain.blocks else chain.rules
    if kind == 5:
        seal = r.rest()
        require(seal, "the evidence has no seal")
        check_header(rules, h, seal)
        check_final(rules, h, seal)
        return
    other = Header(r)
    r.end()
    require(h.id < other.id and (h.height, h.producer) == (other.height, other.producer), "no equivocation")
    for header in (h, other):
        require(header.network == rules.network and header.producer in rules.orderers, "not a header of an orderer")
        verify("header", rules.network, header.raw, header.producer, header.signature)


def check_expected(chain: Chain, expected: Any) -> Iterator[str]:
    require(chain.rules.network.hex() == expected["network_id"], "wrong network ID")
    check_blocks(chain, expected["blocks"])
    yield f"the IDs and rules of {chain.height} blocks are as expected"
    for candidate in expected["candidates"]:
        yield judge(chain, candidate)
    check_coding(chain.blocks[expected["coding"]["height"]][0], expected["coding"])
    yield "erasure code: geometry, parity, roots, cap, proofs and decoding"
    encodings = {name: bytes.fromhex(value) for name, value in expected["encodings"].items()}
    check_freeze(chain, encodings["freeze_request"], encodings["freeze_answer"])
    for kind in (1, 5):
        with within(f"evidence of kind {kind}"):
            check_evidence(chain, kind, encodings[f"evidence_of_kind_{kind}"])
    yield "encodings: freeze request and answer, evidence of kinds 1 and 5"


def check_damage(genesis: Rules, archive: bytes, step: int) -> int:
    """Check that archives with a flipped bit are refused, even with a repaired hash, and count them."""
    offsets = range(0, len(archive), step)
    for offset in offsets:
        damaged = bytearray(archive)
        damaged[offset] ^= 1 << offset % 8
        if offset < len(archive) - 36:
            damaged[-36:-4] = sha256(bytes(damaged[:-36]))
        try:
            read_archive(genesis, bytes(damaged))
        except Fault:
            continue
        raise Fault(f"it is accepted with a flipped bit at offset {offset}")
    return len(offsets)
