"""The chain that the messages of a recording carry (blocks.md, catch-up.md)."""

from collections import Counter
from collections.abc import Iterator, Sequence

import erasure
from binary import Reader, little, require, split, within
from chain import Chain
from formats import Block, Header, Transaction, sealed_block, unpad
from rules import Rules
from wire import Fields, Message, indexes


def announced(f: Fields) -> Header:
    r = Reader(f["header"])
    header = Header(r)
    r.end()
    return header


def prefill(f: Fields) -> dict[int, Transaction]:
    places, txs = indexes(f["prefill_indexes"]), Reader(f["prefill"]).repeat(Transaction)
    require(len(places) == len(txs), "the prefill has not one transaction for each index")
    return dict(zip(places, txs, strict=True))


def loose_transactions(messages: Sequence[Message]) -> list[Transaction]:
    return [tx for m in messages if m.type in ("Txs", "FetchReply") for tx in Reader(m.fields["txs"]).repeat(Transaction)]


def caught_up(messages: Sequence[Message]) -> Iterator[Block]:
    requests = {(m.receiver, m.fields["request_id"]): m.fields for m in messages if m.type == "GetRange"}
    for (server, request_id), request in requests.items():
        item, height = b"", request["from"]
        for f in (m.fields for m in messages if m.type == "Chunk" and (m.sender, m.fields["request_id"]) == (server, request_id)):
            if not f["size"]:
                require(not f["data"], "a chunk has data and no size")
                continue
            require(f["height"] == height <= request["to"] and f["offset"] == len(item), "a chunk is out of order")
            item += f["data"]
            require(len(item) <= f["size"], "a chunk extends beyond its item")
            if len(item) == f["size"]:
                yield sealed_block(item)
                item, height = b"", height + 1


def from_shards(h: Header, messages: Sequence[Message]) -> list[Transaction]:
    g, leaves = erasure.geometry(h.body_size, h.symbols), dict[int, bytes]()
    for f in (m.fields for m in messages if m.type == "Shards"):
        if f["block"] == little(h.id[:8]) and f["body"]:
            leaves.update(enumerate(split(f["data"], g.per_leaf * g.symbol_size), f["first"]))
    require(all(leaf < (g.k + g.m) // g.per_leaf for leaf in leaves), "a leaf does not exist")
    return unpad(h, erasure.decode(g, leaves))


def from_list(h: Header, f: Fields, loose: Sequence[Transaction]) -> list[Transaction]:
    known = {h.short_id(tx): tx for tx in [*loose, *prefill(f).values()]}
    ids = split(f["id_list"][: 6 * h.count], 6)
    require(set(ids) <= known.keys(), "the recording lacks a transaction")
    return [known[short] for short in ids]


def rebuild(genesis: Rules, messages: Sequence[Message]) -> tuple[Chain, Counter[str]]:
    """The verified chain, and how many of its blocks came in each way."""
    found = {block.header.height: (block, "by catch-up") for block in caught_up(messages)}
    seals = {m.fields["block"]: m.fields["seal"] for m in messages if m.type == "Seal"}
    loose = loose_transactions(messages)
    for f in (m.fields for m in messages if m.type == "Announce"):
        h = announced(f)
        if h.height not in found:
            with within(f"block {h.height}"):
                txs, way = (from_list(h, f, loose), "compact") if f["id_list"] else (from_shards(h, messages), "in shards")
            found[h.height] = Block(h, txs, seals.get(h.id, b"")), way
    chain = Chain(genesis, genesis.network)
    for height in sorted(found):
        chain.append(found[height][0])
    return chain, Counter(way for _, way in found.values())
