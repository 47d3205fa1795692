"""Outcomes, manifests and result proofs (state.md)."""

import base64
import binascii
import re
from collections.abc import Iterator, Sequence
from typing import Any

from binary import Fault, Reader, require
from chain import Chain
from formats import MAX_HEIGHT, MIB, PAYLOAD, Header, Transaction, sealed_block, signature_list
from hashes import merkle_root, sha256
from keys import verify
from rules import Rules
from validity import check_block

BEGIN = b"-----BEGIN GRAPEVINE RESULT PROOF-----"
END = b"-----END GRAPEVINE RESULT PROOF-----"


def encode_state(header: Header, app_hash: bytes) -> bytes:
    require(1 <= header.height <= MAX_HEIGHT and len(app_hash) <= 64, "the height or the hash is out of range")
    return header.height.to_bytes(8, "big") + header.id + bytes([len(app_hash)]) + app_hash


def result_id(tx: Transaction, code: int, data: bytes) -> bytes:
    return sha256(tx.id, code.to_bytes(4, "big"), data)


def check_certificate(rules: Rules, domain: str, content: bytes, encoded: bytes) -> None:
    signatures = signature_list(Reader(encoded))
    require(len(signatures) >= rules.orderer_threshold, "too few signatures")
    for key, signature in signatures.items():
        require(key in rules.orderers, "a signer is not an orderer")
        verify(domain, rules.network, content, key, signature)


def root_by_path(leaf: bytes, index: int, size: int, path: Sequence[bytes]) -> bytes:
    require(index < size and bool(path) == (size > 1), "the inclusion proof does not fit the tree")
    if size == 1:
        return sha256(b"\0", leaf)
    left = 1 << ((size - 1).bit_length() - 1)
    if index < left:
        return sha256(b"\1", root_by_path(leaf, index, left, path[:-1]), path[-1])
    return sha256(b"\1", path[-1], root_by_path(leaf, index - left, size - left, path[:-1]))


def read_closing_blocks(genesis: Rules, r: Reader) -> list[tuple[int, Rules]]:
    """Give all rules, each with the height after which they apply."""
    history = [(0, genesis)]
    for _ in range(r.uint(4)):
        height, rules = history[-1]
        block = sealed_block(r.sized(4))
        require(block.header.closing and block.header.height > height, "no higher closing block")
        after = check_block(rules, block)
        require(after.number > rules.number, "a closing block is a renewal")
        history.append((block.header.height, after))
    return history


def check_result(rules: Rules, header: Header, root: bytes, r: Reader) -> dict[str, object]:
    index = r.uint(4)
    path = [r.take(32) for _ in range(r.uint(1))]
    code = r.uint(4)
    data = r.sized(4)
    tx = Transaction(r)
    r.end()

    require(tx.kind == PAYLOAD, "the transaction is not a payload")
    require(not rules.write_access or tx.sender in rules.writers, "the sender is not a writer")
    verify("transaction", rules.network, tx.raw[:-64], tx.sender, tx.signature)
    require(root_by_path(result_id(tx, code, data), index, header.count, path) == root, "wrong results root")
    return {"tx": tx.id.hex(), "payload": tx.payload.hex(), "code": code, "data": data.hex()}


def verify_result_proof(genesis: Rules, proof: bytes) -> dict[str, object]:
    """Give what a result proof shows."""
    r = Reader(proof)
    r.version(1)
    history = read_closing_blocks(genesis, r)
    unsigned = Reader(r.sized(4) + bytes(64))  # Header reads a signature
    header = Header(unsigned)
    unsigned.end()
    app_hash = r.sized(1)
    root = r.take(32)
    outcome = encode_state(header, app_hash) + root

    of_block = [rules for height, rules in history if height < header.height][-1]
    _, current = history[-1]
    require(header.network == genesis.network, "wrong network ID")
    require(header.rules_number == of_block.number, "wrong rules number")
    check_certificate(current, "outcome", outcome, r.sized(4))

    shown = check_result(of_block, header, root, r) if r.left() else {}
    shown.update(height=header.height, app_hash=app_hash.hex(), digest=sha256(outcome).hex(), rules=current.number)
    return shown


def read_proof_file(text: bytes) -> bytes:
    content, end, _ = text.partition(BEGIN)[2].partition(END)
    proofs = re.findall(rb"-----BEGIN GRAPEVINE (?:RESULT )?PROOF-----", text)
    require(end and len(proofs) == 1, "the file does not have exactly one result proof")
    try:
        return base64.b64decode(content.translate(None, b" \t\r\n>"), validate=True)
    except binascii.Error:
        raise Fault("the proof is not Base64") from None


def check_manifest(rules: Rules, state: bytes, vector: Any) -> None:
    manifest = bytes.fromhex(vector["bytes"])
    r = Reader(manifest)
    r.version(1)
    require(r.take(len(state)) == state, "wrong state in the manifest")
    require(r.sized(4).hex() == vector["descriptor"], "wrong descriptor")
    require(r.uint(4) == len(vector["chunks"]), "wrong number of chunks")
    for chunk in map(bytes.fromhex, vector["chunks"]):
        require(r.uint(4) == len(chunk) <= 16 * MIB and r.take(32) == sha256(chunk), "wrong chunk")
    r.end()

    require(sha256(manifest).hex() == vector["hash"], "wrong hash of the manifest")
    check_certificate(rules, "state snapshot", sha256(manifest), bytes.fromhex(vector["signatures"]))


def check_state(genesis: Rules, chain: Chain, vectors: Any) -> Iterator[str]:
    """Check state.json."""
    expected = vectors["outcome"]
    block, _ = chain.blocks[expected["height"]]
    results = zip(block.txs, expected["results"], strict=True)
    state = encode_state(block.header, bytes.fromhex(expected["app_hash"]))
    outcome = state + merkle_root([result_id(tx, r["code"], bytes.fromhex(r["data"])) for tx, r in results])
    require((outcome.hex(), sha256(outcome).hex()) == (expected["bytes"], expected["digest"]), "wrong outcome")
    check_certificate(chain.rules, "outcome", outcome, bytes.fromhex(expected["signatures"]))
    check_manifest(chain.rules, state, vectors["manifest"])
    yield "state: an outcome and a manifest, with their certificates"

    for vector in vectors["proofs"]:
        verdict = "valid"
        try:
            verify_result_proof(genesis, bytes.fromhex(vector["result_proof"]))
        except Fault as fault:
            verdict = f"refused ({fault})"
        line = f"result proof, {vector['about']}: {verdict}"
        require((verdict == "valid") == vector["valid"], f"unexpected verdict: {line}")
        yield line
