"""The Reed-Solomon code and the shard trees (blocks.md, "Erasure coding")."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache, lru_cache

from binary import ZERO, ceil_div, require, split
from hashes import sha256

BASIS = (0x0001, 0xACCA, 0x3C0E, 0x163E, 0xC582, 0xED2E, 0x914C, 0x4012,
         0x6C98, 0x10D8, 0x6A72, 0xB900, 0xFDB8, 0xFB34, 0xFF38, 0x991E)  # fmt: skip
ORDER = 65535


@dataclass(frozen=True)
class Geometry:
    symbol_size: int
    per_leaf: int
    k: int
    m: int


def symbol_size(size: int) -> int:
    s = 128
    while size > 16384 * s:
        s *= 2
    return s


def geometry(size: int, symbols: int = 0) -> Geometry:
    """The geometry of a list, or with the header's symbols that of a body."""
    s = symbol_size(size)
    per_leaf = max(1024 // s, 1)
    k = ceil_div(symbols or ceil_div(size, s), per_leaf) * per_leaf
    n = 1 << (k + ceil_div(k, 3) - 1).bit_length()
    return Geometry(s, per_leaf, k, 1 << (n - k).bit_length() - 1)


@cache
def tables() -> tuple[list[int], list[int]]:
    """Logarithms and powers to the base x, for numbers in the Cantor basis."""
    phi = [0]
    for beta in BASIS:
        phi += [element ^ beta for element in phi]
    number = {element: a for a, element in enumerate(phi)}
    log, power, element = [0] * 65536, [], 1
    for i in range(ORDER):
        log[number[element]] = i
        power.append(number[element])
        element = element << 1 ^ (0x1002D if element >> 15 else 0)
    return log, power * 2


def divide(a: int, b: int) -> int:
    log, power = tables()
    return power[log[a] + ORDER - log[b]]


def add_multiple(total: Sequence[int], factor: int, row: Sequence[int]) -> list[int]:
    log, power = tables()
    shift = log[factor]
    return [t ^ power[log[x] + shift] if x and factor else t for t, x in zip(total, row, strict=True)]


def to_numbers(symbol: bytes) -> list[int]:
    return [group[c] | group[32 + c] << 8 for group in split(symbol, 64) for c in range(32)]


def to_symbol(numbers: Sequence[int]) -> bytes:
    return bytes(x >> shift & 255 for i in range(0, len(numbers), 32) for shift in (0, 8) for x in numbers[i : i + 32])


def coefficient(g: Geometry, i: int, j: int) -> int:
    return divide((g.m + i) // g.m, (g.m + i) ^ j)


def parity(g: Geometry, data: Mapping[int, list[int]], j: int) -> list[int]:
    total = [0] * (g.symbol_size // 2)
    for i, numbers in data.items():
        total = add_multiple(total, coefficient(g, i, j), numbers)
    return total


def decode(g: Geometry, leaves: Mapping[int, bytes]) -> bytes:
    """Recover the data from any k symbols, by Gaussian elimination."""
    known = {
        number * g.per_leaf + i: to_numbers(symbol)
        for number, leaf in leaves.items()
        for i, symbol in enumerate(split(leaf, g.symbol_size))
    }
    require(len(known) >= g.k, f"{len(known)} of {g.k} symbols have arrived")
    data = {i: numbers for i, numbers in known.items() if i < g.k}
    missing = [i for i in range(g.k) if i not in data]
    rows = [
        [coefficient(g, i, j) for i in missing] + add_multiple(known[g.k + j], 1, parity(g, data, j))
        for j in [n - g.k for n in known if n >= g.k][: len(missing)]
    ]
    for c in range(len(rows)):  # No pivot is zero: every square part of a Cauchy matrix is regular.
        pivot = add_multiple([0] * len(rows[c]), divide(1, rows[c][c]), rows[c])
        rows = [pivot if r == c else add_multiple(row, row[c], pivot) for r, row in enumerate(rows)]
    data |= {i: row[len(missing) :] for i, row in zip(missing, rows, strict=True)}
    return b"".join(to_symbol(data[i]) for i in range(g.k))


def levels(nodes: list[bytes]) -> list[list[bytes]]:
    if len(nodes) == 1:
        return [nodes]
    pairs = zip(nodes[::2], [*nodes[1::2], ZERO], strict=False)
    return [nodes, *levels([sha256(b"\1", left, right) for left, right in pairs])]


class Code:
    """All leaves of a part, and their two trees."""

    def __init__(self, g: Geometry, part: bytes) -> None:
        part = part.ljust(g.k * g.symbol_size, b"\0")
        data = dict(enumerate(map(to_numbers, split(part, g.symbol_size))))
        self.geometry = g
        self.leaves = split(part + b"".join(to_symbol(parity(g, data, j)) for j in range(g.m)), g.per_leaf * g.symbol_size)
        self.data_leaves = g.k // g.per_leaf
        count = len(self.leaves).to_bytes(4, "big")
        hashes = [sha256(b"\0", i.to_bytes(4, "big"), count, leaf) for i, leaf in enumerate(self.leaves)]
        self.trees = levels(hashes[: self.data_leaves]), levels(hashes[self.data_leaves :])
        self.root = sha256(b"grapevine shards 1\0", self.trees[0][-1][0], self.trees[1][-1][0])

    def cap(self) -> bytes:
        return b"".join(b"".join(next(level for level in tree if len(level) <= 6)) for tree in self.trees)

    def proof(self, first: int, count: int, body: bool) -> bytes:
        """The complete proof of a span."""
        side = int(first >= self.data_leaves)
        tree, at, start = self.trees[side], first - side * self.data_leaves, (count - 1).bit_length()
        require(count and at % 2**start == 0 and count == min(2**start, len(tree[0]) - at), "the leaves are no span")
        proof = b""
        for v in range(start, len(tree)):
            sibling = at >> v ^ 1
            if sibling < len(tree[v]) and not (body and len(tree[v]) <= 6):
                proof += tree[v][sibling]
        return proof if body else proof + self.trees[1 - side][-1][0]


@lru_cache(maxsize=16)
def encode(g: Geometry, part: bytes) -> Code:
    return Code(g, part)
