"""The recorded exchange (README.md): every message is decoded, and checked against the rebuilt chain."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Any

from binary import Fault, little, require, require_ascending, split, within
from chain import Chain
from formats import MAX_HEIGHT, Block
from genesis import read_genesis
from hashes import siphash
from keys import key_of, verify
from members import Members
from rebuild import announced, loose_transactions, prefill, rebuild
from rules import Rules
from validity import check_final, check_header
from votes import check_vote
from wire import Fields, Message, lane, open_envelope, runs, unframe


def read_stream(network: bytes, stream: Any) -> list[Message]:
    envelope, largest = lane(network, stream["protocol"])
    sender, receiver = key_of(stream["from"]), key_of(stream["to"])
    messages = [Message(sender, receiver, *open_envelope(envelope, m)) for m in unframe(bytes.fromhex(stream["bytes"]), largest)]
    types = [m.type for m in messages]
    require(types == stream["messages"], f"the types are {types}")
    require("/shards" not in stream["protocol"] or set(types) == {"Shards"}, "a shard lane has other messages")
    if envelope == "Control":
        handshake = ["Hello", "Begin"] if sender < receiver else ["Hello"]
        require(types[: len(handshake)] == handshake == [t for t in types if t in ("Hello", "Begin")], "wrong handshake")
    return messages


class Recording:
    def __init__(self, chain: Chain, messages: Sequence[Message]) -> None:
        self.chain, self.network = chain, chain.rules.network
        self.members = Members(self.network, messages)
        self.loose = loose_transactions(messages)
        for tx in self.loose:
            verify("transaction", self.network, tx.raw[:-64], tx.sender, tx.signature)

    def block(self, prefix: bytes) -> tuple[Block, Rules]:
        for block, rules in self.chain.blocks.values():
            if block.header.id.startswith(prefix):
                return block, rules
        raise Fault(f"unknown block {prefix.hex()}")

    def check_announce(self, f: Fields) -> None:
        h = announced(f)
        block, rules = self.block(h.id)
        check_header(rules, h, b"")
        sharded = h.coding and not f["id_list"]
        require(f["id_list"] == (b"" if sharded else block.id_list()), "wrong ID list")
        require(f["merkle_cap"] == (block.code(body=True).cap() if sharded else b""), "wrong Merkle cap")
        require(all(not sharded and i < h.count and block.txs[i].id == tx.id for i, tx in prefill(f).items()), "wrong prefill")

    def check_shards(self, f: Fields) -> None:
        block, rules = self.block(f["block"].to_bytes(8, "little"))
        code, first, count = block.code(f["body"]), f["first"], f["leaves"]
        require(f["block_extension"] == (little(block.header.id[8:16]) if rules.bft else 0), "wrong block_extension")
        require(f["data"] == b"".join(code.leaves[first : first + count]), "wrong leaves")
        require(len(f["proof"]) % 32 == 0 and code.proof(first, count, f["body"]).startswith(f["proof"]), "wrong proof")

    def check_hashes(self, f: Fields) -> None:
        hashes = [little(word) for word in split(f["hashes"], 8)]
        require_ascending(hashes, "hashes")
        require(all(f.get("low", 0) <= word <= f.get("high", 2**64) for word in hashes), "a hash is out of range")
        ids = self.chain.tx_ids | {tx.id for tx in self.loose}
        require(not hashes or set(hashes) <= {siphash(f["salt0"], f["salt1"], i) for i in ids}, "a hash is no transaction's")

    def check(self, m: Message) -> None:
        f = m.fields
        match m.type:
            case "Hello":
                require(f["genesis"] == self.network and 1 <= f["version_low"] <= f["version_high"], "wrong network or versions")
            case "Check" | "Digest" | "RangeSums" | "Delta" | "Tags":
                self.members.check(m)
            case "Announce":
                self.check_announce(f)
            case "Shards":
                self.check_shards(f)
            case "ShardsAck" | "BlockComplete":
                block, _ = self.block(f["block"].to_bytes(8, "little"))
                leaves = runs(f["outstanding"]) if m.type == "BlockComplete" else [f["first"]]
                require(all(leaf < len(block.code(f.get("body", True)).leaves) for leaf in leaves), "a leaf does not exist")
            case "Seal":
                block, rules = self.block(f["block"])
                require((f["block"], f["height"]) == (block.header.id, block.header.height) and f["seal"], "wrong block")
                check_final(rules, block.header, f["seal"])
            case "Ordering":
                check_vote(self.chain, m.sender, f["bytes"])
            case "Inventory" | "Want":
                self.check_hashes(f)
            case "Txs":
                require(f["pushed"] or not f["orderers"], "an answer names orderers")
                require_ascending([little(word) for word in split(f["orderers"], 8)], "orderers")
            case "Pull":
                for block_id in split(f["known"], 32):
                    self.block(block_id)
            case "GetRange":
                require(1 <= f["from"] <= f["to"] <= MAX_HEIGHT and not f["snapshot"] and not f["tx_ids"], "no range of blocks")
            case "Begin" | "Keepalive" | "Tip" | "Chunk":
                pass  # They have only claims, or were checked when the chain was rebuilt.
            case _:
                raise Fault("this program has no check for the type")


def check_exchange(exchange: Any) -> Iterator[str]:
    require(exchange["version"] == 1, "unknown version of the recording")
    genesis = read_genesis(exchange["genesis"].encode())
    messages = []
    for stream in exchange["streams"]:
        with within(f"{stream['protocol']} from {stream['from']}"):
            messages += read_stream(genesis.network, stream)
    chain, ways = rebuild(genesis, messages)
    require(chain.tip.hex() == exchange["tip"], "the rebuilt chain has another tip")
    yield f"exchange: rebuilt {chain.height} blocks: " + ", ".join(f"{n} {way}" for way, n in ways.items())
    recording = Recording(chain, messages)
    for number, m in enumerate(messages):
        with within(f"message {number}, {m.type}"):
            recording.check(m)
    types, members = Counter(m.type for m in messages), recording.members
    yield f"exchange: {len(messages)} messages: " + ", ".join(f"{n} {name}" for name, n in sorted(types.items()))
    yield f"exchange: {len(members.records)} records, {len(members.sets)} tag sets, {members.beats} heartbeats"
