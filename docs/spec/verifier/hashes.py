"""SHA-256, Merkle trees, the history and SipHash (formats.md)."""

import hashlib
from collections.abc import Sequence
from dataclasses import dataclass

from binary import little, split

MASK = 2**64 - 1


def sha256(*parts: bytes) -> bytes:
    return hashlib.sha256(b"".join(parts)).digest()


@dataclass(frozen=True)
class History:
    """A tree of RFC 6962, of which only the peaks are kept."""

    size: int = 0
    peaks: tuple[bytes, ...] = ()

    def append(self, leaf: bytes) -> "History":
        peaks, node, size = list(self.peaks), sha256(b"\0", leaf), self.size
        while size & 1:
            node = sha256(b"\1", peaks.pop(), node)
            size >>= 1
        return History(self.size + 1, (*peaks, node))

    def root(self) -> bytes:
        if not self.peaks:
            return sha256()
        node = self.peaks[-1]
        for peak in reversed(self.peaks[:-1]):
            node = sha256(b"\1", peak, node)
        return node


def merkle_root(ids: Sequence[bytes]) -> bytes:
    tree = History()
    for leaf in ids:
        tree = tree.append(leaf)
    return tree.root()


def siphash(k0: int, k1: int, data: bytes) -> int:
    """SipHash-2-4."""
    v = [k0 ^ 0x736F6D6570736575, k1 ^ 0x646F72616E646F6D, k0 ^ 0x6C7967656E657261, k1 ^ 0x7465646279746573]

    def rotate(x: int, bits: int) -> int:
        return (x << bits | x >> 64 - bits) & MASK

    def rounds(count: int) -> None:
        for a, b, bits, turn in ((0, 1, 13, 32), (2, 3, 16, 0), (0, 3, 21, 0), (2, 1, 17, 32)) * count:
            total = (v[a] + v[b]) & MASK
            v[a], v[b] = rotate(total, turn), rotate(v[b], bits) ^ total

    for word in map(little, split(data + bytes(7 - len(data) % 8) + bytes([len(data) % 256]), 8)):
        v[3] ^= word
        rounds(2)
        v[0] ^= word
    v[2] ^= 0xFF
    rounds(4)
    return v[0] ^ v[1] ^ v[2] ^ v[3]
