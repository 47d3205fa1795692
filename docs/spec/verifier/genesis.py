"""The genesis file (formats.md, "Genesis")."""

import json
import re
from collections.abc import Iterator
from typing import Any

from binary import Fault, require, text
from formats import MIB
from hashes import sha256
from keys import key_of
from rules import Rules, check_ranges, is_idle_interval, quorum

LIMITS = {"max_tx_bytes": 65_536, "max_body_bytes": 4 * MIB, "max_block_txs": 10_000, "max_lifetime": 10_000}
SKIPPING = ("", "prefix", "none")  # by their values in a change
SCHEMA = {
    "version": int,
    "chain_id": str,
    "ordering": {"type": str, "orderer": str, "orderers": list, "threshold": int},
    "administrators": {"keys": list, "threshold": int},
    "admission": {"type": str, "peers": list},
    "writers": list,
    "coding": int,
    "limits": dict.fromkeys(LIMITS, int),
    "app_genesis": str,
    "skipping": str,
    "idle_interval_ms": int,
    "max_block_gas": int,
    "min_block_interval_ms": int,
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
    require(version in (1, 2, 3, 4, 5), f"unknown version {version}")
    name = g["chain_id"].lower() if g["app_genesis"] and g["chain_id"].isascii() else g["chain_id"]
    require(re.fullmatch("[a-z0-9][a-z0-9._-]{0,62}", name), "invalid chain_id")
    needs_4 = g["app_genesis"] or g["skipping"] or g["idle_interval_ms"]
    needs_5 = g["max_block_gas"] or g["min_block_interval_ms"] or g["skipping"] == "none"
    require(version in ((5,) if needs_5 else (4,) if needs_4 else (1, 2, 3)), "wrong version for these keys")
    require(0 <= g["min_block_interval_ms"] <= 10_000, "min_block_interval_ms is out of range")
    require(0 <= g["max_block_gas"] < 2**63, "max_block_gas is out of range")
    require(re.fullmatch("|[0-9a-f]{64}", g["app_genesis"]) and g["skipping"] in SKIPPING, "invalid app_genesis or skipping")
    require(is_idle_interval(g["idle_interval_ms"]), "idle_interval_ms is out of range")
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
    write_access = "writers" in document
    require(version >= 3 and g["writers"] if write_access else version != 3, "writers need version 3 or later, and version 3 needs one")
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
        write_access=write_access,
        writers=g["writers"],
        app_genesis=g["app_genesis"],
        skipping=SKIPPING.index(g["skipping"]),
        idle_interval_ms=g["idle_interval_ms"],
        max_block_gas=g["max_block_gas"],
        min_block_interval_ms=g["min_block_interval_ms"],
        **limits,
    )
    check_ranges(rules, 10_000_000 if version == 1 else 100_000)
    return rules
