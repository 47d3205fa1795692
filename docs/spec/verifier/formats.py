"""Transactions, headers and blocks, and what a header commits to (formats.md)."""

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import groupby

import erasure
from binary import Reader, little, require, require_ascending, uvarint
from hashes import sha256, siphash

PAYLOAD, CONFIGURATION, MARKER = range(3)
MAX_HEIGHT = 2**53 - 1
MIB = 2**20


class Transaction:
    def __init__(self, r: Reader) -> None:
        start = r.at
        r.version(1)
        self.kind, self.sender, self.nonce, self.expiry = r.uint(1), r.take(32), r.uint(8), r.uint(8)
        self.payload, self.signature = r.sized(4), r.take(64)
        require(self.kind <= MARKER, f"unknown kind of transaction {self.kind}")
        self.raw = r.data[start : r.at]
        self.id = sha256(self.raw)


class Header:
    """A signed header."""

    def __init__(self, r: Reader) -> None:
        start = r.at
        self.version = r.uint(1)
        require(1 <= self.version <= 3, f"unknown header version {self.version}")
        self.network, self.rules_number, self.height, self.parent = r.take(32), r.uint(4), r.uint(8), r.take(32)
        self.time = int.from_bytes(r.take(8), "big", signed=True)
        self.count, self.body_size, self.tx_root, self.list_hash = r.uint(4), r.uint(4), r.take(32), r.take(32)
        self.coding, self.shard_root = r.uint(1), r.take(32)
        self.symbols, self.list_size = (r.uint(4), r.uint(4)) if self.version >= 2 else (0, 0)
        self.history_root, flags = (r.take(32), r.uint(1)) if self.version == 3 else (b"", 0)
        require(flags <= 1, f"unknown flags {flags}")
        self.closing = flags == 1
        self.producer = r.take(32)
        self.raw = r.data[start : r.at]
        self.id = sha256(self.raw)
        self.signature = r.take(64)

    def short_id(self, tx: Transaction) -> bytes:
        key = sha256(b"grapevine short key 1\0", self.parent, self.height.to_bytes(8, "big"), self.tx_root)
        return siphash(little(key[:8]), little(key[8:16]), tx.id).to_bytes(8, "little")[:6]


@dataclass(frozen=True)
class Block:
    header: Header
    txs: Sequence[Transaction]
    seal: bytes

    def id_list(self) -> bytes:
        ids = b"".join(map(self.header.short_id, self.txs))
        runs = groupby(len(tx.raw) for tx in self.txs if self.header.coding)
        return ids + b"".join(uvarint(len(list(run))) + uvarint(size) for size, run in runs)

    def padded_body(self) -> bytes:
        s, body = erasure.symbol_size(self.header.body_size), bytearray()
        for tx in self.txs:
            if len(body) % s + len(tx.raw) > s:
                body += bytes(-len(body) % s)
            body += tx.raw
        return bytes(body + bytes(-len(body) % s))

    def code(self, body: bool) -> erasure.Code:
        h = self.header
        if body:
            return erasure.encode(erasure.geometry(h.body_size, h.symbols), self.padded_body())
        return erasure.encode(erasure.geometry(h.list_size), self.id_list())


def sealed_block(data: bytes) -> Block:
    r = Reader(data)
    header = Header(r)
    return Block(header, Reader(r.take(header.body_size)).repeat(Transaction), r.rest())


def unpad(header: Header, padded: bytes) -> list[Transaction]:
    """The transactions of a padded body, without the ID list."""
    r, txs = Reader(padded), []
    for _ in range(header.count):
        if padded[r.at : r.at + 1] == b"\0":
            r.take(-r.at % erasure.symbol_size(header.body_size))
        txs.append(Transaction(r))
    return txs


def signature_list(r: Reader) -> dict[bytes, bytes]:
    entries = r.repeat(lambda r: (r.take(32), r.take(64)))
    require(len(entries) <= 64, "more than 64 signatures")
    require_ascending([bytes(32), *(key for key, _ in entries)], "signers")
    return dict(entries)


def signers(bits: int, keys: frozenset[bytes]) -> list[bytes]:
    require(bits >> len(keys) == 0, "a signer does not exist")
    return [key for i, key in enumerate(sorted(keys)) if bits >> i & 1]
