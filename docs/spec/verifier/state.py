"""Outcomes, manifests, result proofs and their test vectors (state.md)."""

import base64
import binascii
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from binary import Fault, Reader, require, within
from chain import Chain
from formats import MAX_HEIGHT, MIB, PAYLOAD, Header, Transaction, sealed_block, signature_list
from hashes import merkle_root, sha256
from keys import peer_id, verify
from rules import Rules
from validity import check_block

KIB = 2**10
MAX_APP_HASH = 64
MAX_DATA = 64 * KIB
MAX_LOG = KIB
MAX_BLOCK_RESULTS = 16 * MIB
MAX_CHUNK = 16 * MIB
MAX_MANIFEST = 16 * MIB
MANIFEST_VERSION = b"\1"
BEGIN_MARK = b"-----BEGIN GRAPEVINE RESULT PROOF-----"
END_MARK = b"-----END GRAPEVINE RESULT PROOF-----"
IGNORED_BETWEEN_MARKS = b" \t\r\n>"


@dataclass(frozen=True)
class Result:
    code: int
    data: bytes

    def leaf(self, tx: Transaction) -> bytes:
        """What takes the place of the transaction's ID under the results root."""
        return sha256(tx.id, u32(self.code), self.data)


def u32(value: int) -> bytes:
    return value.to_bytes(4, "big")


def encode_state(header: Header, app_hash: bytes) -> bytes:
    require(1 <= header.height <= MAX_HEIGHT, "the height is out of range")
    require(len(app_hash) <= MAX_APP_HASH, "the application's hash exceeds 64 bytes")
    height = header.height.to_bytes(8, "big")
    hash_size = bytes([len(app_hash)])
    return height + header.id + hash_size + app_hash


def encode_manifest(state: bytes, descriptor: bytes, chunks: Sequence[bytes]) -> bytes:
    fields = [MANIFEST_VERSION, state, u32(len(descriptor)), descriptor, u32(len(chunks))]
    for chunk in chunks:
        require(len(chunk) <= MAX_CHUNK, "a chunk exceeds 16 MiB")
        fields += [u32(len(chunk)), sha256(chunk)]
    manifest = b"".join(fields)
    require(len(manifest) <= MAX_MANIFEST, "the manifest exceeds 16 MiB")
    return manifest


def counted_result(tx: Transaction, result: Result, index: int, earlier_data: int) -> Result:
    """The part of a result that the results root covers."""
    if tx.kind != PAYLOAD:
        return Result(0, b"")
    too_large = len(result.data) > MAX_DATA
    block_is_full = index * MAX_LOG + earlier_data + MAX_DATA > MAX_BLOCK_RESULTS
    if too_large or block_is_full:
        return Result(result.code, b"")
    return result


def results_root(txs: Sequence[Transaction], results: Sequence[Result]) -> bytes:
    require(len(results) == len(txs), "wrong number of results")
    leaves = []
    earlier_data = 0
    for index, tx in enumerate(txs):
        counted = counted_result(tx, results[index], index, earlier_data)
        leaves.append(counted.leaf(tx))
        earlier_data += len(counted.data)
    return merkle_root(leaves)


def root_from_path(leaf: bytes, index: int, count: int, path: Sequence[bytes]) -> bytes:
    """The root to which an inclusion proof leads, in a tree of count leaves (formats.md, "Merkle trees")."""
    require(index < count, "the index is outside the tree")
    if count == 1:
        require(not path, "the inclusion proof is too long")
        return sha256(b"\0", leaf)
    require(path, "the inclusion proof is too short")
    *lower_path, sibling = path
    depth = (count - 1).bit_length()
    left_count = 1 << (depth - 1)
    if index < left_count:
        left = root_from_path(leaf, index, left_count, lower_path)
        return sha256(b"\1", left, sibling)
    right = root_from_path(leaf, index - left_count, count - left_count, lower_path)
    return sha256(b"\1", sibling, right)


def check_certificate(rules: Rules, domain: str, content: bytes, encoded_signatures: bytes) -> None:
    signatures = signature_list(Reader(encoded_signatures))
    require(signatures.keys() <= rules.orderers, "a signer is not an orderer")
    require(len(signatures) >= rules.orderer_threshold, "too few orderers have signed")
    for key, signature in signatures.items():
        verify(domain, rules.network, content, key, signature)


def read_proof_file(content: bytes) -> bytes:
    require(BEGIN_MARK in content, "the file has no result proof")
    require(not content.lstrip(b"\xef\xbb\xbf \t\r\n").startswith(b"{"), "the file is JSON, whose fields this verifier does not check")
    _, _, after_mark = content.partition(BEGIN_MARK)
    require(BEGIN_MARK not in after_mark, "the file has several result proofs")
    require(END_MARK in after_mark, "the result proof has no end mark")
    between_marks, _, _ = after_mark.partition(END_MARK)
    encoded = between_marks.translate(None, IGNORED_BETWEEN_MARKS)
    try:
        return base64.b64decode(encoded, validate=True)
    except binascii.Error:
        raise Fault("the result proof is not Base64") from None


def unsigned_header(data: bytes) -> Header:
    blank_signature = bytes(64)  # Header reads a signed header, but its ID does not cover the signature.
    r = Reader(data + blank_signature)
    header = Header(r)
    r.end()
    return header


def skip_closing_blocks(genesis: Rules, r: Reader) -> dict[int, Rules]:
    """Step 1: give the rules after each closing block by its height, and those of the genesis at 0."""
    height = 0
    rules_after = {height: genesis}
    count = r.uint(4)
    for _ in range(count):
        block = sealed_block(r.sized(4))
        with within(f"closing block {block.header.height}"):
            require(block.header.height > height, "it is not higher than the previous one")
            before = rules_after[height]
            after = check_block(before, block)
            require(after.number > before.number, "it does not raise the rules number")
        height = block.header.height
        rules_after[height] = after
    return rules_after


def verify_result(rules: Rules, header: Header, root: bytes, r: Reader) -> dict[str, object]:
    """Step 4: verify the rest of a proof, and give what it shows about the transaction."""
    index = r.uint(4)
    path_length = r.uint(1)
    path = [r.take(32) for _ in range(path_length)]
    code = r.uint(4)
    data = r.sized(4)
    tx = Transaction(r)
    r.end()

    require(tx.kind == PAYLOAD, "the transaction is not a payload")
    verify("transaction", rules.network, tx.raw[:-64], tx.sender, tx.signature)
    may_write = not rules.write_access or tx.sender in rules.writers
    require(may_write, "the sender is not a writer")
    leaf = Result(code, data).leaf(tx)
    proven_root = root_from_path(leaf, index, header.count, path)
    require(proven_root == root, "wrong results root")
    return {"id": tx.id.hex(), "sender": peer_id(tx.sender), "index": index, "code": code, "data": data.hex()}


def verify_result_proof(genesis: Rules, proof: bytes) -> dict[str, object]:
    """Verify a result proof, and give what it shows."""
    r = Reader(proof)
    r.version(1)
    rules_after = skip_closing_blocks(genesis, r)
    header = unsigned_header(r.sized(4))
    app_hash = r.sized(1)
    root = r.take(32)
    signatures = r.sized(4)
    outcome = encode_state(header, app_hash) + root

    last_change_below = max(height for height in rules_after if height < header.height)
    block_rules = rules_after[last_change_below]
    require(header.network == genesis.network, "wrong network ID")
    require(header.rules_number == block_rules.number, "wrong rules number")

    last_rules = rules_after[max(rules_after)]
    check_certificate(last_rules, "outcome", outcome, signatures)

    shown: dict[str, object] = {
        "height": header.height,
        "block_id": header.id.hex(),
        "app_hash": app_hash.hex(),
        "digest": sha256(outcome).hex(),
        "last_rules_number": last_rules.number,
    }
    if r.left():
        shown["transaction"] = verify_result(block_rules, header, root, r)
    return shown


def check_outcome(rules: Rules, state: bytes, txs: Sequence[Transaction], expected: Any) -> None:
    results = [Result(result["code"], bytes.fromhex(result["data"])) for result in expected["results"]]
    outcome = state + results_root(txs, results)
    require(outcome.hex() == expected["bytes"], "wrong bytes")
    require(sha256(outcome).hex() == expected["digest"], "wrong digest")
    check_certificate(rules, "outcome", outcome, bytes.fromhex(expected["signatures"]))


def check_manifest(rules: Rules, state: bytes, expected: Any) -> None:
    descriptor = bytes.fromhex(expected["descriptor"])
    chunks = [bytes.fromhex(chunk) for chunk in expected["chunks"]]
    manifest = encode_manifest(state, descriptor, chunks)
    manifest_hash = sha256(manifest)
    require(manifest.hex() == expected["bytes"], "wrong bytes")
    require(manifest_hash.hex() == expected["hash"], "wrong hash")
    check_certificate(rules, "state snapshot", manifest_hash, bytes.fromhex(expected["signatures"]))


def judge_proof(genesis: Rules, vector: Any) -> str:
    verdict = "valid"
    try:
        verify_result_proof(genesis, bytes.fromhex(vector["result_proof"]))
    except Fault as fault:
        verdict = f"refused ({fault})"
    line = f"result proof, {vector['about']}: {verdict}"
    accepted = verdict == "valid"
    require(accepted == vector["valid"], f"unexpected verdict: {line}")
    return line


def check_state(genesis: Rules, chain: Chain, expected: Any) -> Iterator[str]:
    """Check the vectors of state.json."""
    outcome = expected["outcome"]
    block, _ = chain.blocks[outcome["height"]]
    app_hash = bytes.fromhex(outcome["app_hash"])
    state = encode_state(block.header, app_hash)
    with within("outcome"):
        check_outcome(chain.rules, state, block.txs, outcome)
    with within("manifest"):
        check_manifest(chain.rules, state, expected["manifest"])
    yield "outcome and manifest: bytes, hashes and certificates"
    for vector in expected["proofs"]:
        yield judge_proof(genesis, vector)
