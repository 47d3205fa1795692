"""The membership messages of a recording (membership.md).

Names, fingerprints and checksums are recomputed from the records and tag sets in the recording.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import product
from typing import TypeVar

from binary import Reader, big, require, require_ascending, split, text
from hashes import sha256, siphash
from keys import verify
from wire import Fields, Message

CONTROL = re.compile("[\x00-\x1f\x7f-\x9f]")


class Signed:
    """What records and tag sets have in common."""

    def __init__(self, r: Reader, network: bytes, version: int, domain: str) -> None:
        r.version(version)
        self.key, self.incarnation, self.version = r.take(32), r.uint(8), r.uint(8)
        require(self.version, "version 0")
        self.hash = sha256(r.data)
        verify(domain, network, r.data[:-64], self.key, r.data[-64:])


class Record(Signed):
    def __init__(self, data: bytes, network: bytes) -> None:
        r = Reader(data)
        super().__init__(r, network, 2, "member record")
        require(r.uint(1) <= 3 and len(data) <= 2560, "unknown flags, or too large a record")
        self.anchor = r.take(32)
        r.take(8 + 8 + 32 + 8 + 8)  # base, tip and pool: claims
        require(len(text(r.sized(1)).encode()) <= 64 and len(text(r.sized(1)).encode()) <= 128, "too long a text")
        addresses = [text(r.sized(1)) for _ in range(r.uint(1))]
        require(len(addresses) <= 8 and all(1 <= len(a.encode()) <= 128 for a in addresses), "invalid addresses")
        last = r.uint(8)
        self.events = [(r.sized(1), r.sized(2)) for _ in range(r.uint(1))]
        sizes = [len(name + payload) for name, payload in self.events]
        require(len(sizes) <= min(8, last) and sum(sizes) <= 1024 and max(sizes, default=0) <= 512, "too many event bytes")
        require(all(1 <= len(name) <= 64 and not CONTROL.search(text(name)) for name, _ in self.events), "invalid event name")
        require(r.left() == 64, "wrong size of a record")

    def has_beat(self, salt: int, name: int, index: int, link: bytes) -> bool:
        if (salt | 1) * big(sha256(self.anchor, self.key)[:8]) % 2**64 >> 40 != name or not 1 <= index <= 1024:
            return False
        for i in range(index, 0, -1):
            link = sha256(b"grapevine beat 2\0", self.anchor[:24], i.to_bytes(4, "big"), link)[:8]
        return link == self.anchor[24:]


class TagSet(Signed):
    def __init__(self, data: bytes, network: bytes) -> None:
        r = Reader(data)
        super().__init__(r, network, 1, "member tags")
        tags = [(r.sized(1), r.sized(1)) for _ in range(r.uint(1))]
        require_ascending([key for key, _ in tags], "tags")
        require(len(tags) <= 32 and sum(len(key + value) for key, value in tags) <= 1024, "too many tags")
        require(all(re.fullmatch(b"[a-z0-9._-]{1,32}", k) and not CONTROL.search(text(v)) for k, v in tags), "invalid tag")
        require(r.left() == 64, "wrong size of a tag set")


S = TypeVar("S", bound=Signed)


def sip(salt: int, data: bytes, bits: int) -> int:
    return siphash(salt, 0, data) & (1 << bits) - 1


def views(items: Sequence[S]) -> Iterator[list[S]]:
    """Every choice of at most one item for each owner. The recording does not tell which one a sender had."""
    for choice in product(*([None, *(i for i in items if i.key == key)] for key in {i.key for i in items})):
        yield [item for item in choice if item is not None]


def check_entries(data: bytes, items: Sequence[Signed]) -> None:
    r = Reader(data)
    salt = r.uint(8)
    entries = r.repeat(lambda r: (r.uint(3), r.uvarint(), r.uint(2)))
    require_ascending([entry[0] for entry in entries], "names")
    known = set()
    for item in items:
        fingerprint = sip(salt, item.hash, 16)
        if isinstance(item, TagSet):
            fingerprint = sip(salt, item.incarnation.to_bytes(8, "big") + bytes(24), 8) << 8 | fingerprint & 255
        known.add((sip(salt, item.key, 24), item.version, fingerprint))
    require(set(entries) <= known, "an entry matches nothing in the recording")


def check_sums(data: bytes, items: Sequence[Signed]) -> None:
    salt, sums = big(data[:8]), [big(word) for word in split(data[8:], 4)]
    require(len(sums).bit_count() == 1 and len(sums) not in (2, 4), "wrong number of ranges")
    for view in views(items):
        got = [0] * len(sums)
        for item in view:
            at = sip(salt, item.key, 24) * len(sums) >> 24
            got[at] = (got[at] + sip(salt, item.hash, 32)) % 2**32
        if got == sums:
            return
    require(False, "the checksums match nothing in the recording")


def sized_items(data: bytes) -> list[bytes]:
    return Reader(data).repeat(lambda r: r.take(r.uvarint()))


class Members:
    def __init__(self, network: bytes, messages: Sequence[Message]) -> None:
        self.records = [Record(d, network) for m in messages if m.type == "Delta" for d in sized_items(m.fields["records"])]
        self.sets = [TagSet(d, network) for m in messages if m.type == "Tags" for d in sized_items(m.fields["sets"])]
        self.keys = {m.sender for m in messages}
        self.beats = 0

    def check_beats(self, data: bytes) -> None:
        r = Reader(data)
        salt = r.uint(8)
        entries = r.repeat(lambda r: (r.uint(3), r.uvarint(), r.take(8), r.uint(1)))
        require(entries, "a heartbeat list has only its salt")
        require_ascending([entry[0] for entry in entries], "chain names")
        for name, index, link, _ in entries:
            require(any(record.has_beat(salt, name, index, link) for record in self.records), "invalid heartbeat")
        self.beats += len(entries)

    def check_sum(self, f: Fields) -> None:
        sums = (
            b"".join((sum(big(record.hash[i : i + 8]) for record in view) % 2**64).to_bytes(8, "big") for i in (0, 8))
            for view in views(self.records)
            if len(view) == f["count"]
        )
        require(f["sum"] in sums, "the checksum matches nothing in the recording")

    def check(self, m: Message) -> None:
        f, items = m.fields, self.sets if m.type == "Tags" else self.records
        if m.type == "Check":
            self.check_sum(f)
        if f.get("beats"):
            self.check_beats(f["beats"])
        if f.get("entries"):
            check_entries(f["entries"], items)
        if f.get("sums"):
            check_sums(f["sums"], items)
        require(len(f.get("ranges", b"")).bit_count() <= 1, "the size of the ranges is no power of two")
        if f.get("want"):
            salt, names = big(f["want"][:8]), [big(name) for name in split(f["want"][8:], 3)]
            require_ascending(names, "names")
            require(names and set(names) <= {sip(salt, key, 24) for key in self.keys}, "a wanted name is no member's")
        if m.type == "Tags":
            forms = f["sums"], f["ranges"], not f["ranges"] and (f["entries"] or f["want"] or f["sets"])
            require(sum(map(bool, forms)) == 1, "the message has none of the three forms")
