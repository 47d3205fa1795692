"""The rules of a chain, and their changes (validity.md)."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from binary import Fault, Reader, big, require, require_ascending
from formats import MIB, signature_list
from keys import verify

MINUTE = 60 * 10**9
LISTS = ("members", "excluded", "orderers", "administrators", "writers")  # of the actions 0x01 to 0x0a
VALUES = {
    0x41: "admission",
    0x42: "orderer_threshold",
    0x43: "administrator_threshold",
    0x44: "max_tx_bytes",
    0x45: "max_body_bytes",
    0x46: "max_block_txs",
    0x47: "max_lifetime",
    0x48: "header_version",
    0x49: "bft",
    0x4A: "write_access",
    0x4B: "idle_interval_ms",
    0x4C: "skipping",
    0x4D: "max_block_gas",
    0x4E: "min_block_interval_ms",
}
ALLOWED = {0x41: (0, 1), 0x48: (3,), 0x49: (1,), 0x4A: (0, 1), 0x4C: (1, 2), 0x4D: range(2**63), 0x4E: range(10_001)}
RENEW = 0x81


@dataclass(frozen=True)
class Rules:
    network: bytes
    coding: int
    header_version: int
    bft: int
    orderers: frozenset[bytes]
    orderer_threshold: int
    administrators: frozenset[bytes]
    administrator_threshold: int
    admission: int
    members: frozenset[bytes]
    write_access: int
    writers: frozenset[bytes]
    max_tx_bytes: int
    max_body_bytes: int
    max_block_txs: int
    max_lifetime: int
    app_genesis: str
    skipping: int
    idle_interval_ms: int
    max_block_gas: int
    min_block_interval_ms: int
    number: int = 0
    excluded: frozenset[bytes] = frozenset()
    lives: Mapping[bytes, tuple[int, int]] = field(default_factory=dict)  # the life, and the time of its block


def quorum(n: int) -> int:
    return (n + (n - 1) // 3) // 2 + 1


def is_idle_interval(ms: int) -> bool:
    return ms == 0 or 100 <= ms <= 86_400_000


def check_ranges(rules: Rules, longest_lifetime: int) -> None:
    for name, keys, threshold in (
        ("orderers", rules.orderers, rules.orderer_threshold),
        ("administrators", rules.administrators, rules.administrator_threshold),
    ):
        require(len(keys) <= 64 and len(keys) // 2 < threshold <= len(keys), f"{threshold} of {len(keys)} {name}")
    require(not rules.bft or rules.orderer_threshold == quorum(len(rules.orderers)), "the threshold is not the quorum")
    require(len(rules.writers) <= 10_000, "too many writers")
    require(not rules.orderers & rules.excluded, "an orderer is excluded")
    require(119 <= rules.max_tx_bytes <= MIB, "max_tx_bytes is out of range")
    require(rules.max_tx_bytes <= rules.max_body_bytes <= 32 * MIB, "max_body_bytes is out of range")
    require(1 <= rules.max_block_txs <= 100_000, "max_block_txs is out of range")
    require(10 <= rules.max_lifetime <= longest_lifetime, "max_lifetime is out of range")


def check_administrators(rules: Rules, domain: str, content: bytes, signatures: Mapping[bytes, bytes]) -> None:
    require(signatures.keys() <= rules.administrators, "a signer is not an administrator")
    require(len(signatures) >= rules.administrator_threshold, "too few administrators have signed")
    for key, signature in signatures.items():
        verify(domain, rules.network, content, key, signature)


def read_step(r: Reader) -> tuple[int, bytes]:
    action = r.uint(1)
    if 0x01 <= action <= 0x0A:
        return action, r.take(32)
    if action in VALUES:
        return action, r.take(8)
    if action == RENEW:
        return action, r.take(40)
    raise Fault(f"unknown action {action:#04x}: a later version may define it")


def apply_step(rules: Rules, action: int, operand: bytes) -> Rules:
    require(action != RENEW, "a renewal has other steps")
    update: dict[str, Any]
    if action in VALUES:
        value = big(operand)
        require(value in ALLOWED.get(action, range(2**31 + 1)), f"{VALUES[action]} cannot be {value}")
        require(action != 0x49 or not rules.bft, "the rules are BFT already")
        require(action != 0x4B or is_idle_interval(value), "idle_interval_ms is out of range")
        update = {VALUES[action]: value}
    else:
        name, adds = LISTS[(action - 1) // 2], action % 2 == 1
        keys = getattr(rules, name)
        require((operand in keys) != adds, f"the {name} {'have' if adds else 'lack'} the key of a step")
        update = {name: keys ^ {operand}}
    return replace(rules, **update)


def renew(rules: Rules, key: bytes, life: int, time: int) -> Rules:
    require(rules.header_version == 3 and not rules.bft and rules.orderer_threshold > 1, "a renewal without Raft")
    require(key in rules.orderers, "the renewed key is not an orderer")
    old_life, renewed = rules.lives.get(key, (0, -MINUTE))
    require(old_life + MINUTE <= life <= time + MINUTE, "the life is out of range")
    require(time >= renewed + MINUTE, "the last renewal is too recent")
    return replace(rules, lives={**rules.lives, key: (life, time)})


def apply_change(rules: Rules, signed_change: bytes, time: int) -> Rules:
    """The rules after a closing block with this change and time."""
    outer = Reader(signed_change)
    change, signatures = outer.sized(4), signature_list(outer)
    r = Reader(change)
    r.version(1)
    require(r.uint(4) == rules.number, "the change names other rules")
    steps = r.repeat(read_step)
    require(steps, "the change has no steps")
    require_ascending(steps, "steps")
    actions = [action for action, _ in steps]
    if actions == [RENEW]:
        key, life = steps[0][1][:32], big(steps[0][1][32:])
        require(list(signatures) == [key], "a renewal is not signed by its key alone")
        verify("configuration change", rules.network, change, key, signatures[key])
        return renew(rules, key, life, time)
    check_administrators(rules, "configuration change", change, signatures)
    require((0x48 in actions) == (rules.header_version < 3), "the upgrade is missing or repeated")
    new = replace(rules, number=rules.number + 1)
    for action, operand in steps:
        new = apply_step(new, action, operand)
    if new.bft and 0x42 not in actions:
        new = replace(new, orderer_threshold=quorum(len(new.orderers)))
    check_ranges(new, new.max_lifetime if new.max_lifetime == rules.max_lifetime else 100_000)
    return new
