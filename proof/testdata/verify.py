#!/usr/bin/env python3
"""Verifies a proof that peer tx prove has written: a second implementation of docs/spec,
with nothing but Python's standard library.

    python3 verify.py genesis.json proof-6f0c1a2b.pem

It checks who orders, administers and writes to the network at each height, all hashes and all signatures.
Unlike peer proof verify it does not check the limits of sizes and numbers in the closing blocks.
"""
from __future__ import annotations

import base64
import hashlib
import json
import sys
from typing import Tuple


def sha256(*parts: bytes) -> bytes: return hashlib.sha256(b"".join(parts)).digest()


def number(b: bytes) -> int: return int.from_bytes(b, "big")


def require(condition: object, message: str) -> None:
    if not condition:
        sys.exit("invalid proof: " + message)


# Ed25519 (RFC 8032, section 5.1) by the rules of ZIP 215, without keys of small order. A signer can choose a signature that is
# valid by these rules, and that OpenSSL refuses.

Point = Tuple[int, int, int, int]
NEUTRAL: Point = (0, 1, 1, 0)
P = 2**255 - 19
ORDER = 2**252 + 27742317777372353535851937790883648493
D = -121665 * pow(121666, P - 2, P) % P


def add(a: Point, b: Point) -> Point:
    """The sum of two points, in extended homogeneous coordinates (RFC 8032, section 5.1.4)."""
    (x1, y1, z1, t1), (x2, y2, z2, t2) = a, b
    e, f = (y1 - x1) * (y2 - x2) % P, (y1 + x1) * (y2 + x2) % P
    c, d = 2 * t1 * t2 * D % P, 2 * z1 * z2 % P
    return ((f - e) * (d - c) % P, (d + c) * (f + e) % P, (d - c) * (d + c) % P, (f - e) * (f + e) % P)


def multiply(n: int, a: Point) -> Point:
    out = NEUTRAL
    while n:
        if n & 1:
            out = add(out, a)
        a, n = add(a, a), n >> 1
    return out


def equal(a: Point, b: Point) -> bool: return (a[0] * b[2] - b[0] * a[2]) % P == 0 == (a[1] * b[2] - b[1] * a[2]) % P


def point(b: bytes) -> Point | None:
    """Decodes a point. Encodings that are not canonical are valid."""
    y = (int.from_bytes(b, "little") & ((1 << 255) - 1)) % P
    square = (y * y - 1) * pow(D * y * y + 1, P - 2, P) % P
    x = pow(square, (P + 3) // 8, P)
    if x * x % P != square:
        x = x * pow(2, (P - 1) // 4, P) % P
    if x * x % P != square:
        return None
    if x & 1 != b[31] >> 7:
        x = P - x
    return (x, y, 1, x * y % P)


BASE = point((4 * pow(5, P - 2, P) % P).to_bytes(32, "little"))


def signed(key: bytes, domain: bytes, network: bytes, content: bytes, signature: bytes) -> bool:
    a, r, s = point(key), point(signature[:32]), int.from_bytes(signature[32:], "little")
    if a is None or r is None or s >= ORDER or equal(multiply(8, a), NEUTRAL):
        return False
    message = b"grapevine " + domain + b" 1\0" + network + content
    k = int.from_bytes(hashlib.sha512(signature[:32] + key + message).digest(), "little") % ORDER
    return equal(multiply(8 * s, BASE), multiply(8, add(r, multiply(k, a))))


# Merkle trees (RFC 6962, section 2.1).

def root(leaf_hash: bytes, index: int, size: int, path: list[bytes]) -> bytes:
    """The root of the tree with size leaves in which the leaf with an index has this audit path."""
    if size == 1:
        require(not path, "an inclusion proof is too long")
        return leaf_hash
    require(path, "an inclusion proof is too short")
    left = 1
    while left * 2 < size:
        left *= 2
    if index < left:
        return sha256(b"\1", root(leaf_hash, index, left, path[:-1]), path[-1])
    return sha256(b"\1", path[-1], root(leaf_hash, index - left, size - left, path[:-1]))


def included(id: bytes, index: int, size: int, path: list[bytes], expected: bytes | None) -> bool:
    return index < size and root(sha256(b"\0", id), index, size, path) == expected


# Formats.

class Reader:
    def __init__(self, b: bytes) -> None: self.b = b

    def take(self, n: int) -> bytes:
        require(n <= len(self.b), "it ends too early")
        out, self.b = self.b[:n], self.b[n:]
        return out

    def sized(self) -> bytes: return self.take(number(self.take(4)))

    def path(self) -> list[bytes]: return [self.take(32) for _ in range(self.take(1)[0])]


class Header:
    SIZES = {1: 222, 2: 230, 3: 263}

    def __init__(self, b: bytes) -> None:
        require(b and len(b) == self.SIZES.get(b[0]), "a header has a wrong size")
        self.bytes, self.id, self.version = b, sha256(b), b[0]
        self.network, self.rules, self.height, self.time = b[1:33], number(b[33:37]), number(b[37:45]), number(b[77:85])
        self.tx_count, self.tx_root, self.producer = number(b[85:89]), b[93:125], b[-32:]
        self.history = b[198:230] if self.version == 3 else None
        self.closing = self.version == 3 and b[230] == 1


def signed_header(r: Reader) -> tuple[Header, bytes]:
    header = Header(r.take(Header.SIZES.get(r.b[0] if r.b else 0, 0)))
    return header, r.take(64)


class Tx:
    def __init__(self, b: bytes) -> None:
        require(len(b) >= 118 and b[0] == 1 and number(b[50:54]) == len(b) - 118, "the transaction has a wrong size")
        self.id, self.signed, self.signature = sha256(b), b[:-64], b[-64:]
        self.kind, self.sender, self.payload = b[1], b[2:34], b[54:-64]


class Rules:
    """The orderers and administrators, how many of them must sign, and the writers."""

    def __init__(self, genesis: bytes) -> None:
        g = json.loads(genesis)
        self.network, self.number, self.amendable = sha256(genesis), 0, "administrators" in g
        o = g["ordering"]
        self.orderers = sorted(map(key_of, o.get("orderers") or [o["orderer"]]))
        n = len(self.orderers)
        self.threshold = o.get("threshold") or (n // 2 + 1 if n in (1, 3) else (n + 3) // 2)
        self.bft = o["type"] == "bft"
        self.follow_quorum()
        self.administrators, self.administrator_threshold = list(self.orderers), 1
        self.writers_only, self.writers = "writers" in g, set(map(key_of, g.get("writers", [])))
        if self.amendable:
            a = g["administrators"]
            self.administrators, self.administrator_threshold = sorted(map(key_of, a["keys"])), a["threshold"]

    def may_write(self, key: bytes) -> bool: return not self.writers_only or key in self.writers

    def follow_quorum(self) -> None:
        if self.bft:
            n = len(self.orderers)
            self.threshold = (n + (n - 1) // 3) // 2 + 1

    def change(self, payload: bytes) -> None:
        r = Reader(payload)
        change, signatures = r.sized(), {}
        while r.b:
            key, signature = r.take(32), r.take(64)
            require(key in self.administrators and signed(key, b"configuration change", self.network, change, signature),
                    "no administrator has signed a change")
            signatures[key] = signature
        require(len(signatures) >= self.administrator_threshold, "too few administrators have signed a change")
        r = Reader(change)
        require(r.take(1) == b"\1" and number(r.take(4)) == self.number, "a change is for other rules")
        while r.b:
            action = r.take(1)[0]
            operand = r.take(32 if action <= 10 else 8)
            if action in (5, 7):
                (self.orderers if action == 5 else self.administrators).append(operand)
            elif action in (6, 8):
                (self.orderers if action == 6 else self.administrators).remove(operand)
            elif action == 9:
                self.writers.add(operand)
            elif action == 10:
                self.writers.remove(operand)
            elif action == 0x42:
                self.threshold = number(operand)
            elif action == 0x43:
                self.administrator_threshold = number(operand)
            elif action == 0x48:
                self.amendable = True
            elif action == 0x49:
                self.bft = True
            elif action == 0x4A:
                self.writers_only = number(operand) == 1
        self.follow_quorum()
        self.orderers, self.administrators, self.number = sorted(self.orderers), sorted(self.administrators), self.number + 1

    def check(self, header: Header, signature: bytes, seal: bytes) -> None:
        """Checks that enough orderers, or enough administrators, have signed a block."""
        require(header.network == self.network, "it is for another network")
        require(header.rules == self.number, "a closing block is missing, or one too many")
        require(header.version == 3 or not self.amendable, "a header has an old version")
        require(signed(header.producer, b"header", self.network, header.bytes, signature), "wrong signature of a header")
        by_administrators = False
        if seal:
            r = Reader(seal)
            require(r.take(1) == b"\1", "a seal has another version")
            by_administrators, bits = r.take(1) == b"\2", number(r.take(8))
            keys, threshold, domain = self.orderers, self.threshold, b"seal"
            if by_administrators:
                keys, threshold, domain = self.administrators, self.administrator_threshold, b"administrator seal"
            signers = [keys[i] for i in range(64) if bits >> i & 1]
            require(len(signers) >= threshold, "too few have signed a seal")
            for key in signers:
                require(signed(key, domain, self.network, header.id, r.take(64)), "wrong signature in a seal")
            require(not r.b, "a seal is too long")
        recovery = by_administrators and header.closing and header.producer in self.administrators
        require(header.producer in self.orderers or recovery, "a block is by somebody who is no orderer")
        require(seal or self.threshold == 1, "a seal is missing")


def key_of(peer_id: str) -> bytes:
    """The public key in a peer ID, which is base58."""
    n = 0
    for c in peer_id:
        n = n * 58 + "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz".index(c)
    return n.to_bytes(38, "big")[6:]


def verify(genesis: bytes, proof: bytes) -> dict[str, object]:
    rules, r, last_height, first = Rules(genesis), Reader(proof), 0, 1
    require(r.take(1) == b"\1", "it has another version")
    changes: list[tuple[int, bytes]] = []  # the height and the payload of each closing block
    for _ in range(number(r.take(4))):
        closing = Reader(r.sized())
        header, signature = signed_header(closing)
        tx = Tx(closing.take(118 + number(closing.b[50:54])))
        rules.check(header, signature, closing.b)
        require(header.closing and header.height > last_height, "a closing block is out of order")
        require(header.tx_count == 1 and header.tx_root == sha256(b"\0", tx.id), "a closing block has another transaction")
        require(signed(tx.sender, b"transaction", rules.network, tx.signed, tx.signature), "wrong signature of a change's sender")
        if not rules.amendable:
            first = header.height  # the history begins with the first header of version 3
        rules.change(tx.payload)
        last_height = header.height
        changes.append((header.height, tx.payload))
    head = Reader(r.sized())
    header, signature = signed_header(head)
    rules.check(header, signature, head.b)
    require(header.height > last_height, "the head is below a closing block")
    below, path = r.sized(), r.path()
    block = header
    if below:
        block = Header(below)
        require(header.history and first <= block.height < header.height, "the head does not prove the block")
        require(included(block.id, block.height - first, header.height - first, path, header.history), "the block is not in the history")
    else:
        require(not path, "an inclusion proof is too long")
    index, path = number(r.take(4)), r.path()
    tx = Tx(r.b)
    require(included(tx.id, index, block.tx_count, path, block.tx_root), "the transaction is not in the block")
    require(signed(tx.sender, b"transaction", rules.network, tx.signed, tx.signature), "wrong signature of the sender")
    then = Rules(genesis)
    for height, change in changes:
        if height < block.height:
            then.change(change)
    require(tx.kind != 0 or then.may_write(tx.sender), "the sender is not a writer")
    return {"tx": tx.id.hex(), "kind": tx.kind, "sender": tx.sender.hex(), "payload": tx.payload.hex(), "height": block.height,
            "block": block.id.hex(), "time": block.time, "head": header.id.hex()}


def main() -> None:
    with open(sys.argv[1], "rb") as f:
        genesis = f.read()
    with open(sys.argv[2]) as f:
        text = f.read()
    if "-----BEGIN GRAPEVINE RESULT PROOF-----" in text:
        sys.exit("this is a result proof: use docs/spec/verifier with --result-proof")
    if text.lstrip("\ufeff \t\r\n").startswith("{"):  # the answer of the API
        fields = json.loads(text, object_pairs_hook=list)
        text = dict(fields).get("proof")
        require(text, "the file has no proof")
        require(len(fields) == 1, "the file has other fields than the proof, which this script does not check")
    else:
        _, *proofs = text.split("-----BEGIN GRAPEVINE PROOF-----")
        require(proofs, "the file has no proof")
        require(len(proofs) == 1, "the file has several proofs")
        text = proofs[0].split("-----END GRAPEVINE PROOF-----")[0]
    print(json.dumps(verify(genesis, base64.b64decode("".join(text.replace(">", "").split()), validate=True))))


if __name__ == "__main__":
    main()
