"""Frames and messages (transport.md). The schemas are read from the tables of the specification."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from binary import Fault, Reader, little, require, text, within

SPEC = Path(__file__).resolve().parent.parent
FULL_FRAME = 65_532
WIRE_TYPES = {"bool": 0, "uint32": 0, "uint64": 0, "int64": 0, "fixed64": 1, "sfixed64": 1, "fixed32": 5}  # otherwise 2
BOUNDS = {"bool": 1, "uint32": 2**32 - 1}

Fields = dict[str, Any]


@dataclass(frozen=True)
class Field:
    name: str
    type: str
    cap: int


def number(cell: str) -> int:
    power = re.fullmatch(r"2\^(\d+) \u2212 1", cell)
    return (1 << int(power[1])) - 1 if power else int(cell.replace(",", ""))


@cache
def schemas() -> dict[str, dict[int, Field]]:
    found = {}
    for page in SPEC.glob("*.md"):
        for name, section in re.findall(r"^### `(\w+)`\n(.*?)(?=^#|\Z)", page.read_text("utf-8"), re.MULTILINE | re.DOTALL):
            rows = re.findall(r"^\| (\d+) \| `(\w+)` \| ([\w ]+) \|([^|]*)\|", section, re.MULTILINE)
            found[name] = {
                int(no): Field(field, kind, number(cap.strip()) if cap.strip() else BOUNDS.get(kind, 2**64))
                for no, field, kind, cap in rows
            }
    return found


def lane(network: bytes, protocol: str) -> tuple[str, int]:
    """The envelope and the largest message of a lane."""
    prefix = f"/grapevine/{network.hex()[:16]}/"
    suffix = re.sub("^shards[0-7]/", "shards0/", protocol.removeprefix(prefix))
    row = re.search(
        rf"^\| `{re.escape(suffix)}`[^|]*\| \[`(\w+)`[^|]*\| ([\d,]+)", (SPEC / "transport.md").read_text("utf-8"), re.MULTILINE
    )
    if not row or not protocol.startswith(prefix):
        raise Fault(f"unknown protocol {protocol}")
    return row[1], number(row[2])


def unframe(stream: bytes, largest: int) -> Iterator[bytes]:
    r = Reader(stream)
    while r.left():
        message, more = b"", 1
        while more:
            more, size = divmod(r.uint(4), 2**31)
            require(size == FULL_FRAME if more else 1 <= size <= FULL_FRAME, f"a frame of {size} bytes")
            require(len(message) + size <= largest, "the message is too large for its lane")
            message += r.take(size)
        yield message


def read_value(r: Reader, field: Field, wire_type: int) -> Any:
    require(wire_type == WIRE_TYPES.get(field.type, 2), f"wrong wire type of {field.name}")
    value = little(r.take(8 if wire_type == 1 else 4)) if wire_type in (1, 5) else r.uvarint(shortest=False)
    require(value <= field.cap, f"{field.name} exceeds its cap")
    if wire_type != 2:
        return value - (value >> 63 << 64) if field.type in ("int64", "sfixed64") else value
    data = r.take(value)
    if field.type in schemas():
        return zero_values(field.type) | present(field.type, data)
    return text(data) if field.type == "string" else data


def zero_values(name: str) -> Fields:
    return {f.name: 0 if f.type in WIRE_TYPES else "" if f.type == "string" else b"" for f in schemas()[name].values()}


def present(name: str, data: bytes) -> Fields:
    r, schema = Reader(data), schemas()[name]
    fields: Fields = {}
    with within(name):
        while r.left():
            no, wire_type = divmod(r.uvarint(shortest=False), 8)
            require(no in schema and schema[no].name not in fields, f"field {no} is unknown or repeated")
            fields[schema[no].name] = read_value(r, schema[no], wire_type)
    return fields


def open_envelope(envelope: str, data: bytes) -> tuple[str, Fields]:
    """The type and the fields of a message. Evidence and Ordering have the one field "bytes"."""
    fields = present(envelope, data)
    require(len(fields) == 1, "an envelope has not exactly one field")
    [(name, value)] = fields.items()
    if name == "membership":
        return open_envelope("Message", value)
    kind = next(f.type for f in schemas()[envelope].values() if f.name == name)
    return (name.capitalize(), {"bytes": value}) if kind == "bytes" else (kind, value)


def indexes(data: bytes) -> list[int]:
    found: list[int] = []
    for gap in Reader(data).repeat(Reader.uvarint):
        require(gap or not found, "the indexes do not ascend")
        found.append(gap + (found[-1] if found else 0))
    return found


def runs(data: bytes) -> list[int]:
    found: list[int] = []
    pairs = Reader(data).repeat(lambda r: (r.uvarint(), r.uvarint()))
    for gap, count in pairs:
        start = gap + (found[-1] + 1 if found else 0)
        require(count and (gap or not found) and start + count <= 65_536 and len(pairs) <= 1024, "invalid runs")
        found += range(start, start + count)
    return found


@dataclass(frozen=True)
class Message:
    sender: bytes
    receiver: bytes
    type: str
    fields: Fields
