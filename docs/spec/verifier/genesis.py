"""The genesis file (formats.md, "Genesis")."""

import json
import re
from collections.abc import Iterator
from typing import Any

from binary import Fault, require, text
from formats import MIB
from hashes import sha256
from keys import key_of
from rules import Rules, check_ranges, quorum

LIMITS = {"max_tx_bytes": 65_536, "max_body_bytes": 4 * MIB, "max_block_txs": 10_000, "max_lifetime": 10_000}
SCHEMA = {
    "version": int,
    "chain_id": str,
    "ordering": {"type": str, "orderer": str, "orderers": list, "threshold": int},
    "administrators": {"keys": list, "threshold": int},
    "admission": {"type": str, "peers": list},
    "writers": list,
    "coding": int,
    "limits": dict.fromkeys(LIMITS, int),
}


def unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    require(len(dict(pairs)) == len(pairs), "a key occurs twice")
    return dict(pairs)


def flatten(value: Any, schema: Any, path: str) -> Iterator[tuple[str, Any]]:
    """Check the types, and give every dotted key with its value or its zero value."""
    if isinstance(schema, dict):
        require(isinstance(value, dict) and value.keys() <= schema.keys(), f"unknown keys in {path or 'the file'}")
        for key, inner in schema.items():
            yield from flatten(value.get(key, {} if isinstance(inner, dict) else inner()), inner, f"{path}.{key}".lstrip("."))
        return
    require(type(value) is schema, f"{path} has the wrong type")
    if schema is list:
        keys = frozenset(map(key_of, value))
        require(len(keys) == len(value), f"{path} has a key twice")
        value = keys
    yield path, value


def read_genesis(data: bytes) -> Rules:
    require(len(data) <= MIB, "the genesis exceeds 1 MiB")
    try:
        document = json.loads(text(data), object_pairs_hook=unique)
    except ValueError as error:
        raise Fault(f"the genesis is not JSON: {error}") from None
    g = dict(flatten(document, SCHEMA, ""))
    version, kind, orderers, threshold = g["version"], g["ordering.type"], g["ordering.orderers"], g["ordering.threshold"]
    require(version in (1, 2, 3), f"unknown version {version}")
    require(re.fullmatch("[a-z0-9][a-z0-9._-]{0,62}", g["chain_id"]), "invalid chain_id")
    if kind == "solo":
        require(not orderers and not threshold, "a single orderer has a list or a threshold")
        orderers, threshold = frozenset([key_of(g["ordering.orderer"])]), 1
    else:
        n = len(orderers)
        require(kind in ("bft", "raft") and version >= 2 and n >= 2 and not g["ordering.orderer"], "invalid ordering")
        threshold = threshold or (quorum(n) if kind == "bft" else 2 if n == 3 else (n + 3) // 2)
    administrators = g["administrators.keys"], g["administrators.threshold"]
    if version == 1:
        require(not any(administrators), "version 1 has no administrators")
        administrators = orderers, 1
    require((g["admission.type"], bool(g["admission.peers"])) in (("open", False), ("list", True)), "invalid admission")
    require(g["writers"] if version == 3 else "writers" not in document, "only version 3 has writers, and it needs one")
    require(g["coding"] in (0, 1), "unknown coding")
    limits: dict[str, Any] = {name: g[f"limits.{name}"] or default for name, default in LIMITS.items()}
    rules = Rules(
        network=sha256(data),
        coding=g["coding"],
        header_version=3 if version >= 2 else 1 + g["coding"],
        bft=kind == "bft",
        orderers=orderers,
        orderer_threshold=threshold,
        administrators=administrators[0],
        administrator_threshold=administrators[1],
        admission=g["admission.type"] == "list",
        members=g["admission.peers"],
        write_access=version == 3,
        writers=g["writers"],
        **limits,
    )
    check_ranges(rules, 10_000_000 if version == 1 else 100_000)
    return rules
