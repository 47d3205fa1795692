"""Faults, and the reading of binary formats (README.md, "Conventions")."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from itertools import pairwise
from typing import Any, TypeVar

T = TypeVar("T")
ZERO = bytes(32)


class Fault(Exception):
    """The input breaks a rule of the specification."""


def require(condition: object, fault: str) -> None:
    if not condition:
        raise Fault(fault)


@contextmanager
def within(place: str) -> Iterator[None]:
    """Name the place in any fault."""
    try:
        yield
    except Fault as fault:
        raise Fault(f"{place}: {fault}") from None


def require_ascending(items: Sequence[Any], name: str) -> None:
    require(all(a < b for a, b in pairwise(items)), f"the {name} do not ascend")


def split(data: bytes, size: int) -> list[bytes]:
    require(len(data) % size == 0, f"{len(data)} bytes are not a multiple of {size}")
    return [data[i : i + size] for i in range(0, len(data), size)]


def ceil_div(a: int, b: int) -> int:
    return -(-a // b)


def big(data: bytes) -> int:
    return int.from_bytes(data, "big")


def little(data: bytes) -> int:
    return int.from_bytes(data, "little")


def uvarint(value: int) -> bytes:
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + uvarint(value >> 7)


class Reader:
    """A position in a byte string."""

    def __init__(self, data: bytes) -> None:
        self.data = data
        self.at = 0

    def left(self) -> int:
        return len(self.data) - self.at

    def take(self, size: int) -> bytes:
        require(size <= self.left(), "truncated input")
        self.at += size
        return self.data[self.at - size : self.at]

    def rest(self) -> bytes:
        return self.take(self.left())

    def uint(self, size: int) -> int:
        return big(self.take(size))

    def sized(self, prefix: int) -> bytes:
        return self.take(self.uint(prefix))

    def version(self, known: int) -> None:
        version = self.uint(1)
        require(version == known, f"unknown version {version}")

    def uvarint(self, shortest: bool = True) -> int:
        value = 0
        for shift in range(0, 64, 7):
            byte = self.uint(1)
            value |= (byte & 127) << shift
            if byte < 128:
                require(byte or not shift or not shortest, "a uvarint is not in its shortest form")
                require(value < 2**64, "a uvarint exceeds 64 bits")
                return value
        raise Fault("a uvarint exceeds 64 bits")

    def repeat(self, item: Callable[["Reader"], T]) -> list[T]:
        """Read items up to the end."""
        items = []
        while self.left():
            items.append(item(self))
        return items

    def end(self) -> None:
        require(not self.left(), "trailing bytes")


def text(data: bytes) -> str:
    try:
        return data.decode()
    except UnicodeDecodeError:
        raise Fault("a text is not UTF-8") from None
