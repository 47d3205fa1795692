"""Peer IDs and signatures (formats.md)."""

import hashlib
from functools import cache

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from binary import Fault, big, little, require

ALPHABET = "123456789ABCDEFGHJKLMNPQRSTUVWXYZabcdefghijkmnopqrstuvwxyz"
PREFIX = bytes.fromhex("002408011220")
P = 2**255 - 19
L = 2**252 + 27742317777372353535851937790883648493
D = -121665 * pow(121666, -1, P) % P
BASE = bytes.fromhex("58" + "66" * 31)

Point = tuple[int, int, int, int]  # extended coordinates


def peer_id(key: bytes) -> str:
    number = big(PREFIX + key)
    return "1" + "".join(ALPHABET[number // 58**i % 58] for i in reversed(range(51)))


def key_of(name: object) -> bytes:
    if not isinstance(name, str) or not set(name) <= set(ALPHABET):
        raise Fault(f"{name!r} is not a peer ID")
    number: int = sum(ALPHABET.index(c) * 58**i for i, c in enumerate(reversed(name)))
    key = (number % 2**256).to_bytes(32, "big")
    require(peer_id(key) == name, f"{name!r} is not a peer ID")
    return key


def decompress(encoded: bytes) -> Point | None:
    y = little(encoded) % 2**255 % P
    square = (y * y - 1) * pow(D * y * y + 1, -1, P) % P
    x = pow(square, (P + 3) // 8, P)
    if x * x % P != square:
        x = x * pow(2, (P - 1) // 4, P) % P
    if x * x % P != square:
        return None
    if x & 1 != encoded[31] >> 7:
        x = -x % P
    return x, y, 1, x * y % P


def add(p: Point, q: Point) -> Point:
    a, b = (p[1] - p[0]) * (q[1] - q[0]) % P, (p[1] + p[0]) * (q[1] + q[0]) % P
    c, d = 2 * D * p[3] * q[3] % P, 2 * p[2] * q[2] % P
    e, f, g, h = b - a, d - c, d + c, b + a
    return e * f % P, g * h % P, f * g % P, e * h % P


def multiply(scalar: int, point: Point) -> Point:
    total = (0, 1, 1, 0)
    for bit in f"{scalar:b}":
        total = add(total, total)
        if bit == "1":
            total = add(total, point)
    return total


def small_order(point: Point) -> bool:
    x, y, z, _ = multiply(8, point)
    return x == 0 and y == z


@cache
def key_point(key: bytes) -> Point | None:
    point = decompress(key)
    return None if point is None or small_order(point) else point


@cache
def valid(key: bytes, signature: bytes, message: bytes) -> bool:
    a, s = key_point(key), little(signature[32:])
    if a is None or len(signature) != 64 or s >= L:
        return False
    try:
        # The equation without the factor 8 implies the one with it, so only a refusal needs the slow check.
        Ed25519PublicKey.from_public_bytes(key).verify(signature, message)
    except InvalidSignature:
        r, base = decompress(signature[:32]), key_point(BASE)
        k = little(hashlib.sha512(signature[:32] + key + message).digest()) % L
        return r is not None and base is not None and small_order(add(multiply(L - s, base), add(r, multiply(k, a))))
    return True


def verify(domain: str, network: bytes, content: bytes, key: bytes, signature: bytes) -> None:
    message = f"grapevine {domain} 1\0".encode() + network + content
    require(valid(key, signature, message), f"invalid {domain} signature")
