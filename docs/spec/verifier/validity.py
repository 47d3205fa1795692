"""Valid and final blocks, by the rules at their height (validity.md)."""

from binary import ZERO, Reader, ceil_div, require
from erasure import symbol_size
from formats import CONFIGURATION, MARKER, MAX_HEIGHT, MIB, Block, Header, Transaction, signers
from hashes import merkle_root, sha256
from keys import verify
from rules import Rules, apply_change


def check_transaction(rules: Rules, tx: Transaction, height: int) -> None:
    verify("transaction", rules.network, tx.raw[:-64], tx.sender, tx.signature)
    if tx.kind == CONFIGURATION:
        require(len(tx.raw) <= MIB and tx.expiry == MAX_HEIGHT, "invalid size or expiry of a configuration transaction")
        return
    require(len(tx.raw) <= rules.max_tx_bytes, "a transaction exceeds max_tx_bytes")
    require(height <= tx.expiry, "a transaction has expired")
    require(tx.expiry <= height + rules.max_lifetime, "an expiry exceeds max_lifetime")
    if tx.kind == MARKER:
        has_markers = rules.bft or rules.idle_interval_ms or rules.app_genesis
        require(not tx.payload and has_markers and tx.sender in rules.orderers, "invalid marker")
    else:
        require(not rules.write_access or tx.sender in rules.writers, "a sender is not a writer")


def check_header(rules: Rules, h: Header, seal: bytes) -> None:
    require(h.version == (3 if h.closing else rules.header_version), "wrong header version")
    require(h.network == rules.network, "wrong network ID")
    require(h.rules_number == rules.number, "wrong rules number")
    require(1 <= h.height <= MAX_HEIGHT and h.time > 0, "the height or the time is out of range")
    require(1 <= h.count <= (1 if h.closing else rules.max_block_txs), "the transaction count is out of range")
    require(118 * h.count <= h.body_size <= (MIB if h.closing else rules.max_body_bytes), "the body size is out of range")
    require(h.coding == (rules.coding and h.body_size > 8192), "wrong coding")
    if h.coding:
        s = symbol_size(h.body_size)
        require(6 * h.count <= h.list_size <= 10 * h.count, "the list size is out of range")
        require(ceil_div(h.body_size, s) <= h.symbols <= 2 * (h.body_size // s) + 1, "the symbols are out of range")
    else:
        require((h.shard_root, h.symbols, h.list_size) == (ZERO, 0, 0), "an uncoded header has fields of the code")
    recovery = h.closing and rules.header_version == 3 and h.producer in rules.administrators and seal[1:2] == b"\2"
    require(h.producer in rules.orderers or recovery, "the producer is not an orderer")
    verify("header", rules.network, h.raw, h.producer, h.signature)


def check_final(rules: Rules, h: Header, seal: bytes) -> None:
    if not seal:
        require(rules.orderer_threshold == 1 and h.producer in rules.orderers, "the block needs a seal")
        return
    r = Reader(seal)
    r.version(1)
    kind = r.uint(1)
    require(kind in (1, 2), f"unknown kind of seal {kind}")
    domain, keys, threshold = (
        ("seal", rules.orderers, rules.orderer_threshold)
        if kind == 1
        else ("administrator seal", rules.administrators, rules.administrator_threshold)
    )
    signed = signers(r.uint(8), keys)
    require(len(signed) >= threshold, "the seal has too few signatures")
    for key in signed:
        verify(domain, rules.network, h.id, key, r.take(64))
    r.end()


def check_commitments(block: Block) -> None:
    h = block.header
    if h.coding:
        require(h.list_size == len(block.id_list()), "wrong list size")
        require(h.symbols * symbol_size(h.body_size) == len(block.padded_body()), "wrong number of symbols")
        require(h.list_hash == block.code(body=False).root, "wrong list hash")
        require(h.shard_root == block.code(body=True).root, "wrong shard root")
    else:
        require(h.list_hash == sha256(b"grapevine short list 1\0", block.id_list()), "wrong list hash")


def check_block(rules: Rules, block: Block) -> Rules:
    """Check that a block is valid by itself and final, and give the rules after it."""
    h, ids = block.header, [tx.id for tx in block.txs]
    check_header(rules, h, block.seal)
    check_final(rules, h, block.seal)
    require(len(ids) == h.count and sum(len(tx.raw) for tx in block.txs) == h.body_size, "wrong size of the body")
    require(merkle_root(ids) == h.tx_root, "wrong transaction root")
    require(len(set(ids)) == len(ids), "a transaction occurs twice")
    for tx in block.txs:
        check_transaction(rules, tx, h.height)
    require(any(tx.kind == CONFIGURATION for tx in block.txs) == h.closing, "wrong closing flag")
    check_commitments(block)
    return apply_change(rules, block.txs[0].payload, h.time) if h.closing else rules
