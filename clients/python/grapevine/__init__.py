"""Client of a Grapevine network. docs/clients.md is the manual.

It uses one peer at a time, and moves on when that peer fails or lags behind. Every retry sends the same signed bytes,
which the chain commits at most once. Peers need release 0.4.0 or later.
"""

from __future__ import annotations

import base64
import contextlib
import copy
import logging
import math
import os
import re
import secrets
import ssl
import struct
import time
import urllib.parse
import weakref
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from ._peers import (
    ANSWER_TIMEOUT,
    HEARTBEAT_TIMEOUT,
    TURN,
    Error,
    Executing,
    Json,
    OtherChain,
    Overloaded,
    Peer,
    PeerError,
    Peers,
    Pruned,
    Silence,
    Tour,
)
from ._sharing import SharedStatus, Sharing, Submission, send
from ._window import Slot

__all__ = [
    "Answer", "Batch", "Block", "Client", "Cursor", "Entry", "Error", "Expired", "Incomplete", "NoResult", "OtherChain", "Pruned",
    "Receipt", "Refused", "Result", "Unknown", "load_key",
]  # fmt: skip

_PEERS_OWN = ("halted", "not_admitted", "undetermined")  # refusals that another peer may not share
_OVERLOADS = ("busy", "pool_full", "sender_full")  # refusals that the commits of other transactions cure
_MAX_REQUEST = 4 << 20  # bytes above which a peer gives no verdict on a transaction, but refuses the request; no network allows as much
# The limits of a group, which is what submit_all sends in one request. A larger transaction is a group of its own.
_GROUP_TXS = 1000
_GROUP_BYTES = 512 << 10
_TX_OVERHEAD = 118  # bytes beside the payload
_NOT_SENT = "the payload was not sent, since an earlier one has failed"
_CHECKPOINT = re.compile(r"([0-9]+)(?:\.([0-9]+))?(?:@([0-9a-f]{16})(?::([0-9a-f]{64}))?)?")  # HEIGHT.INDEX@NETWORK:BLOCK

# The fields of answers without which they count as damaged.
_TX_SHAPE = {"id": "", "sender": "", "payload": "", "kind": 0}
_BATCH_SHAPE = {"height": 0, "time": "", "block_id": "", "txs": [{"index": 0, "tx": _TX_SHAPE}]}
_BLOCK_SHAPE = {"header": {"height": 0, "time": "", "id": "", "parent": ""}, "body": {"transactions": [_TX_SHAPE]}}
_ANSWER_SHAPE = {"height": 0, "code": 0, "log": "", "data": ""}


class Refused(Error):
    """No peer has taken the transaction in this call. `check` is the result of the application, if that has refused it."""

    def __init__(self, code: str, reason: str, check: Result | None) -> None:
        super().__init__(f"the transaction was refused: {reason}")
        self.code, self.reason, self.check = code, reason, check


class Expired(Error):
    """No block has the transaction, and none ever will. Its payload may be signed again."""


class Unknown(Error):
    """The transaction may be committed, now or later. Do not sign its payload again: call commit(error.tx)."""

    def __init__(self, tx: bytes, cause: Exception) -> None:
        super().__init__(f"the outcome is unknown, so commit the same transaction again: {cause}")
        self.tx = tx


class NoResult(Error):
    """The transaction is committed, as `receipt` shows, but no peer has returned the application's result."""

    def __init__(self, receipt: Receipt, cause: Exception) -> None:
        super().__init__(f"the transaction is in block {receipt.height}, but its result is unknown: {cause}")
        self.receipt = receipt


class Incomplete(Error):
    """submit_all has failed for some payloads, and others may be committed. `outcomes` has what submit would return or raise for each."""

    def __init__(self, outcomes: list[Receipt | Exception]) -> None:
        first = next(i for i, outcome in enumerate(outcomes) if isinstance(outcome, Exception))
        super().__init__(f"the first failure among {len(outcomes)} payloads is at index {first}: {outcomes[first]}")
        self.outcomes = outcomes


@dataclass(frozen=True)
class Result:
    """What the application has returned. Code 0 means success."""

    code: int
    log: str
    data: bytes
    truncated: bool = False


@dataclass(frozen=True)
class Receipt:
    """The place of a committed transaction. `result` is None if the peers have no application."""

    id: str
    height: int
    index: int
    result: Result | None


@dataclass(frozen=True)
class Answer:
    """The application's answer to a query, and the height that it reflects."""

    code: int
    log: str
    data: bytes
    height: int


@dataclass(frozen=True)
class Cursor:
    """A place in any chain. The default is the beginning. To continue a stream later, store a checkpoint instead."""

    height: int = 1
    index: int = 0


@dataclass(frozen=True)
class Entry:
    """A committed payload. A stream continues after it at Cursor(height, index + 1)."""

    height: int
    index: int
    time: str
    id: str
    sender: str
    payload: bytes
    result: Result | None = None  # if the stream has results


@dataclass(frozen=True)
class Batch:
    """The matches of one block, or none if it only reports progress, and the cursor after them."""

    entries: list[Entry]
    next: Cursor
    checkpoint: str = field(default="", compare=False)  # the same place, with the network and the last block read


@dataclass(frozen=True)
class Block:
    """A block's header as the API has it, and its payloads."""

    header: Json
    entries: list[Entry]


def load_key(path: str | os.PathLike[str]) -> Ed25519PrivateKey:
    """Reads a key file: 64 hexadecimal digits as `peer` writes them, or Ed25519 in PEM or OpenSSH form."""
    text = Path(path).read_bytes()
    key: object
    try:
        if b"OPENSSH PRIVATE KEY" in text:
            key = serialization.load_ssh_private_key(text, None)
        elif b"PRIVATE KEY" in text:
            key = serialization.load_pem_private_key(text, None)
        else:
            key = Ed25519PrivateKey.from_private_bytes(bytes.fromhex(text.decode("utf-8-sig")))
    except (TypeError, ValueError):
        key = None
    if not isinstance(key, Ed25519PrivateKey):
        raise Error(f"{path}: want an Ed25519 key without a passphrase: create one with peer key new --file FILE")
    return key


def _trusting(ca_file: str | os.PathLike[str]) -> ssl.SSLContext:
    if not ca_file:
        raise Error("ca_file is empty: want the name of a PEM file, or leave it out to trust the system's certificates")
    try:
        return ssl.create_default_context(cafile=ca_file)
    except ssl.SSLError as error:
        raise Error(f"{ca_file}: want the peer's certificate or that of its issuer, in PEM: {error}") from error


class Client:
    """A client of a network. Threads may share it, and a forked process may go on using it.

    peers: the addresses of the peers' APIs, host:port or URLs, in the order of preference.
    key: signs transactions.
    network: the ID of the genesis. By default that of the peers, which must agree.
    token: a bearer token for all peers, or one for each address.
    ca_file: a PEM file with the certificates to trust instead of the system's, for all peers, or one for each address.
    patience: for how many seconds a call or a stream continues while no peer answers, or all are busy. With busy peers it counts from
        the last success of any submission of this client.
    allow_cleartext: allows a token without TLS to a host that is not loopback.

    The timeout of a call is in seconds. It covers all but the resolution of host names.
    """

    def __init__(
        self,
        peers: Sequence[str],
        *,
        key: Ed25519PrivateKey | None = None,
        network: str | None = None,
        token: str | Mapping[str, str] | None = None,
        ca_file: str | os.PathLike[str] | Mapping[str, str | os.PathLike[str]] | None = None,
        patience: float = 60,
        allow_cleartext: bool = False,
    ) -> None:
        if isinstance(peers, str) or not peers:
            raise Error('peers: want a list of addresses, such as ["127.0.0.1:9700"]')
        tokens = token if isinstance(token, Mapping) else dict.fromkeys(peers, token or "")
        if not all(t.isascii() and t.isprintable() for t in tokens.values()):
            raise Error("the token has a line break or characters that are not ASCII: want it as peer token create has printed it")
        for name, option in [("token", token), ("ca_file", ca_file)]:
            if isinstance(option, Mapping) and not set(option) <= set(peers):
                raise Error(f"{name} has an address that is not among the peers: spell it in the same way")
        if isinstance(ca_file, Mapping):
            tls = {address: _trusting(path) for address, path in ca_file.items()}
        else:
            tls = dict.fromkeys(peers, _trusting(ca_file)) if ca_file is not None else {}
            # A self-signed certificate or an operator's own CA can claim any name.
            if ca_file and isinstance(token, Mapping) and tls[peers[0]].cert_store_stats()["x509"] > 1:
                raise Error(
                    f"{ca_file} has several certificates, so one peer could pose as another and get its token: "
                    "give ca_file for each address, as token is"
                )
        self._peers = Peers([Peer(a, tokens.get(a), tls.get(a), allow_cleartext) for a in peers], network, patience)
        self._key = key
        self._begin_sharing()
        _clients[id(self)] = self

    def _begin_sharing(self) -> None:
        self._slots: dict[bytes, Slot] = {}  # those that submit hands to commit, which a subclass may wrap
        self._status = SharedStatus(self._peers)
        self._sharing = {peer: Sharing(peer) for peer in self._peers.all}

    def height(self, *, timeout: float | None = None) -> int:
        """Asks a peer for the height of the chain. It is never lower than one that a peer has reported before."""
        tour = Tour(self._peers, timeout)
        tour.do(tour.status)
        return self._peers.height

    def get(self, path: str, *, timeout: float | None = None) -> Json:
        """Returns the answer of any endpoint, such as /v1/txs/ID/proof, from the first peer that has one."""
        tour = Tour(self._peers, timeout)
        return tour.do(lambda peer: peer.ask(path, {}, tour.deadline))

    def sign(self, payload: bytes | str, *, timeout: float | None = None) -> bytes:
        """Returns a transaction with a random nonce, which expires after nearly the network's max_lifetime."""
        return self._sign_all([_encoded(payload)], timeout)[0]

    def _sign_all(self, payloads: list[bytes], timeout: float | None) -> list[bytes]:
        """The transactions get one expiry, so a peer that is behind takes all or none."""
        if self._key is None:
            raise Error("signing: the client has no key: give it one from load_key or Ed25519PrivateKey.generate")
        status = self._status.get(timeout)
        lifetime = status["limits"]["max_lifetime"]
        expiry = self._peers.height + lifetime - min(lifetime // 10, 2000)
        sender = self._key.public_key().public_bytes(serialization.Encoding.Raw, serialization.PublicFormat.Raw)
        domain = b"grapevine transaction 1\0" + bytes.fromhex(status["genesis_id"])
        unsigned = [struct.pack(">BB32s8sQI", 1, 0, sender, secrets.token_bytes(8), expiry, len(p)) + p for p in payloads]
        return [fields + self._key.sign(domain + fields) for fields in unsigned]

    def submit(self, payload: bytes | str, *, timeout: float | None = None) -> Receipt:
        """Signs a payload and commits it. Text is encoded as UTF-8. Concurrent calls share requests, and have no order."""
        size = _TX_OVERHEAD + _size_of(payload)
        deadline = _deadline(timeout)
        with self._slot([size], deadline) as slot:  # first, so that the wait costs no lifetime
            tx = self.sign(payload, timeout=_timeout(deadline))
            key = bytes(tx) if isinstance(tx, (bytes, bytearray, memoryview)) else b""  # as commit reads it; a subclass may return more
            try:
                self._slots[key] = slot
                return self.commit(tx, timeout=_timeout(deadline))
            finally:
                self._slots.pop(key, None)

    def commit(self, tx: bytes, *, timeout: float | None = None) -> Receipt:
        """Submits a signed transaction, and waits until it is committed and executed, or has expired.

        It may be called any number of times, by any client. A refusal says nothing about earlier calls.
        """
        deadline = _deadline(timeout)
        held = self._slots.get(bytes(tx))
        if held:
            return self._commit(tx, held, deadline)
        with self._slot([len(tx)], deadline) as slot:
            return self._commit(tx, slot, deadline)

    @contextlib.contextmanager
    def _slot(self, sizes: list[int], deadline: float) -> Iterator[Slot]:
        """Waits until the client has room for transactions of some sizes."""
        window, slot = self._peers.window, Slot(sizes)
        try:
            window.enter(slot, deadline)
            if not slot.has_room:
                cause = "the timeout has passed" if time.monotonic() >= deadline else "the client's earlier calls have failed"
                raise Error(f"it was not sent, since {cause}")
            yield slot
        finally:
            window.leave(slot)

    def _commit(self, tx: bytes, slot: Slot, deadline: float) -> Receipt:
        tour, commit = Tour(self._peers, deadline - time.monotonic(), slot), _Commit(tx)
        [outcome] = _commit_in_order(tour, [commit], lambda peer, _, deadline: [self._sharing[peer].submit(commit, deadline)])
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    def submit_all(self, payloads: Iterable[bytes | str], *, timeout: float | None = None) -> list[Receipt]:
        """Signs payloads and commits them in their order.

        It sends up to 1,000 at once, and waits for their commit before it sends the next group. A failure does not stop the rest
        of its group, but all later groups, and the call then raises Incomplete. If KeyboardInterrupt or SystemExit ends the call,
        that exception gets the attribute `outcomes` of Incomplete.
        """
        if isinstance(payloads, (str, bytes)):
            raise TypeError("want a list of payloads: use submit for a single one")
        encoded = [_encoded(payload) for payload in payloads]
        deadline = _deadline(timeout)

        progress = _ListProgress(len(encoded))
        try:
            for group in _groups(encoded):
                latest = self._submit_group(group, deadline, progress)
                if any(isinstance(outcome, Exception) for outcome in latest):
                    break
            outcomes = progress.outcomes(Error(_NOT_SENT))
        except Exception as error:
            outcomes = progress.outcomes(error)
        except BaseException as interruption:  # it keeps its class, so that `except Exception` does not swallow it
            vars(interruption)["outcomes"] = progress.outcomes(Error("the call was interrupted"))
            raise

        receipts = [outcome for outcome in outcomes if isinstance(outcome, Receipt)]
        if len(receipts) < len(outcomes):
            raise Incomplete(outcomes)
        return receipts

    def _submit_group(self, payloads: list[bytes], deadline: float, progress: _ListProgress) -> list[Receipt | Exception]:
        """Returns the outcome of each payload, and records it too."""
        with self._slot([_TX_OVERHEAD + len(payload) for payload in payloads], deadline) as slot:
            commits = [_Commit(tx) for tx in self._sign_all(payloads, deadline - time.monotonic())]
            tour = Tour(self._peers, deadline - time.monotonic(), slot)

            progress.entries += commits
            outcomes = _commit_in_order(tour, commits, send)
            progress.entries[-len(commits) :] = outcomes  # which frees the signed transactions
            return outcomes

    def query(self, path: str = "", data: bytes | str = b"", *, min_height: int = 0, timeout: float | None = None) -> Answer:
        """Reads the application's state. The answer reflects min_height, and this client's commits and earlier answers."""
        height = max(min_height, self._peers.floor)
        request = {"path": path, "data": base64.b64encode(_encoded(data)).decode(), "min_height": height, "wait": TURN * 10**9}
        tour = Tour(self._peers, timeout)
        answer = tour.do(lambda peer: peer.ask("/v1/query", _ANSWER_SHAPE, tour.deadline, request, TURN + ANSWER_TIMEOUT))
        self._peers.reached(answer["height"])
        return Answer(answer["code"], answer["log"], base64.b64decode(answer["data"]), answer["height"])

    def txs(
        self,
        start: Cursor | str | None = None,
        *,
        senders: Sequence[str] = (),
        prefix: bytes | str = b"",
        results: bool = False,
        successful: bool = False,
        since: datetime | str | None = None,
        until: datetime | str | None = None,
        to: int | None = None,
    ) -> Iterator[Batch]:
        """Yields the payloads that match, without gaps or repeats, for ever or up to an end.

        start: a cursor, or the checkpoint of a batch. One from another chain raises OtherChain.
        senders: keys or peer IDs.
        results: waits until each block is executed, and sets Entry.result. Otherwise failed transactions look like all others.
        successful: selects the transactions whose result has the code 0. It implies results.
        since, until: select the blocks with since <= time < until. Text is in RFC 3339, and a naive datetime is local.
        to: the height of the last block.
        """
        place = _Place.of(start)
        results = results or successful

        # Older peers refuse parameters that they do not know, so only those in use are sent.
        options = {"since": _time_text(since), "until": _time_text(until), "to": to}
        filters: Json = {name: value for name, value in options.items() if value is not None}
        filters.update(sender=senders, prefix=_bytes_of(prefix))
        if results:
            filters["successful" if successful else "results"] = "true"

        def path(_height: int) -> str:
            return f"/v1/txs?{place.query()}&{urllib.parse.urlencode(filters, doseq=True)}"

        def place_of(batch: Json, _height: int) -> tuple[int, bool]:
            codes = [(t.get("result") or {}).get("code") for t in batch["txs"]]
            lacks_results = results and None in codes
            has_failures = successful and any(codes)
            is_past_end = to is not None and batch["height"] > to
            return batch["height"], batch["block_id"] != "" and not (lacks_results or has_failures or is_past_end)

        for batch in self._follow(place, path, _BATCH_SHAPE, place_of, results=results):
            place = _Place(batch["height"] + 1, block=batch["block_id"])
            entries = [_entry(batch, t["index"], t["tx"], _result(t)) for t in batch["txs"]]
            yield Batch(entries, Cursor(place.height), f"{place.height}@{self._peers.network:.16}:{place.block}")

    def blocks(self, start: int = 1) -> Iterator[Block]:
        """Yields every block from a height on, for ever, without gaps or repeats."""
        parent = None
        path = "/v1/blocks?txs=full&from={}".format
        place = _Place(max(start, 1))
        for block in self._follow(place, path, _BLOCK_SHAPE, lambda b, h: (b["header"]["height"], b["header"]["height"] == h)):
            header = block["header"]
            if parent not in (None, header["parent"]):
                raise OtherChain(f"block {header['height']} does not follow the block before it: the peers have different chains")
            parent = header["id"]
            yield Block(header, [_entry(header, i, t) for i, t in enumerate(block["body"]["transactions"]) if t["kind"] == 0])

    def _follow(
        self,
        start: _Place,
        path: Callable[[int], str],
        shape: Json,
        place_of: Callable[[Json, int], tuple[int, bool]],
        *,
        results: bool = False,
    ) -> Iterator[Json]:
        """Yields the messages of a stream up to its end, and continues it at other peers.

        place_of returns a message's height, and whether it continues the requested stream at the given one.
        """
        tour, peers = Tour(self._peers), self._peers
        start.check(tour.do(tour.status)["genesis_id"], peers.height)

        def reach(status: Json) -> int:
            """Returns the height of the last block that a peer could send now."""
            source = status.get("app") if results else status
            return int(source["height"]) if source else 0

        height = start.height
        while True:
            opened = time.monotonic()
            try:
                for message in tour.peer.lines(path(height), shape, TURN if len(peers.all) > 1 else HEARTBEAT_TIMEOUT):
                    reached, continues = place_of(message, height)
                    if reached >= height:  # else it is a heartbeat
                        if not continues:
                            text = f"has not sent the requested stream at block {height}: does a proxy drop the URL's parameters?"
                            raise PeerError(f"{tour.peer.address} {text}", final=True)
                        height = reached + 1
                        tour.progress()
                        yield message
                    if message.get("end"):
                        return
            except Silence:  # the chain is idle, or the peer is cut off
                tour.progress()
                statuses = peers.survey(math.inf)
                ahead = [p for p, s in statuses if s["genesis_id"] == peers.network and s["base"] <= height <= reach(s)]
                tour.move_on(ahead)  # in turn, since a peer that is ahead may refuse the stream
            except PeerError as error:
                if time.monotonic() - opened > TURN and not error.final:  # the peer has worked, though the chain was idle
                    tour.progress()
                tour.fail(error)
            tour.do(tour.status)


_clients: weakref.WeakValueDictionary[int, Client] = weakref.WeakValueDictionary()  # by their identities


def _after_fork() -> None:
    """A child inherits the locks, places and shared requests of its parent's calls, but not the threads that would end them."""
    for client in list(_clients.values()):
        client._peers.forget_calls()
        client._begin_sharing()


if hasattr(os, "register_at_fork"):  # Windows has no fork
    os.register_at_fork(after_in_child=_after_fork)


@dataclass(frozen=True)
class _Place:
    """A cursor with what is known of its chain."""

    height: int
    index: int = 0
    network: str = ""  # the first digits of its ID
    block: str = ""  # the ID of the last block of which anything was read

    @staticmethod
    def of(start: Cursor | str | None) -> _Place:
        if not start:
            return _Place(1)
        if not isinstance(start, str):
            return _Place(max(start.height, 1), start.index)

        match = _CHECKPOINT.fullmatch(start.strip())
        if not match:
            raise Error(f"checkpoint {start!r:.120}: want a whole checkpoint of a stream")
        height, index, network, block = match.groups("")
        return _Place(max(int(height), 1), int(index or 0), network, block)

    def query(self) -> str:
        name = "block_id" if self.index and self.block else "parent"
        return f"from={self.height}&index={self.index}&{name}={self.block}"

    def check(self, network: str, tip: int) -> None:
        """Refuses another network, and warns if the place is beyond the chain."""
        if not network.startswith(self.network):
            raise OtherChain(f"the peers have another chain: their genesis is {network:.16}, and the checkpoint's is {self.network}")

        last_read = self.height if self.index else self.height - 1
        if last_read > tip:
            logging.getLogger("grapevine").warning(
                "the cursor is at block %d, but the chain ends at %d: the stream skips everything below the cursor. "
                "Is the peer behind, or is the cursor from another chain?",
                self.height,
                tip,
            )


class _Commit(Submission):
    """The state of one transaction in one call."""

    def __init__(self, tx: bytes) -> None:
        super().__init__(tx)
        self.receipt: Receipt | None = None
        self.refusal: Refused | None = None  # the last one
        self.outcome: Receipt | Exception | None = None  # None until the commit has ended
        if len(tx) > _MAX_REQUEST:
            self.fail(Refused("too_large", f"it is too large: {len(tx)} bytes, want at most the network's max_tx_bytes", None))

    def end(self, cause: Exception) -> Receipt | Exception:
        """Returns the outcome. An open commit fails with a cause that others may share."""
        return self.outcome or self.fail(copy.copy(cause) if isinstance(cause, Error) else cause)  # each gets its own ID

    def fail(self, cause: Exception) -> Exception:
        """Ends the commit, with an error that tells the program what is safe."""
        error: Exception
        if isinstance(cause, Expired):
            error = cause
        elif self.receipt:
            error = NoResult(self.receipt, cause)
        elif self.in_doubt:
            error = Unknown(self.tx, cause)
        else:
            error = self.refusal or cause

        if error is not cause:
            error.__cause__ = cause
        if isinstance(error, Error):
            error.id = self.id
        self.outcome = error
        return error

    def record(self, verdict: Json, tour: Tour) -> PeerError | None:
        """Notes a verdict. Returns the peer's failure, unless the commit has ended or the transaction is pending."""
        if verdict["status"] == "refused":
            return self._refused(verdict, tour.peer)
        if self.receipt and not verdict["height"]:
            return PeerError(f"{tour.peer.address} does not have the block yet")
        return self._committed(verdict, tour) if verdict["status"] == "committed" else None

    def _refused(self, verdict: Json, peer: Peer) -> PeerError | None:
        self.refusal = Refused(verdict["code"], verdict["reason"], _result(verdict))
        if verdict["code"] == "expired" and not self.receipt:
            self.fail(Expired(f"the transaction has expired: {verdict['reason']}"))
        elif not (verdict["retry"] or self.in_doubt or verdict["code"] in _PEERS_OWN):
            self.fail(self.refusal)

        kind = Overloaded if verdict["code"] in _OVERLOADS else PeerError
        return None if self.outcome else kind(f"{peer.address}: {verdict['reason']}", final=not verdict["retry"])

    def _committed(self, verdict: Json, tour: Tour) -> PeerError | None:
        if verdict["height"]:  # 0: the wait has ended just before the block was synced
            self.receipt = Receipt(self.id, verdict["height"], verdict["index"], _result(verdict))
            tour.peers.reached(verdict["height"])
            if self.receipt.result or not tour.peers.has_app:
                self.outcome = self.receipt
                if tour.slot:
                    tour.peers.window.progress(tour.slot)
                return None
        final = bool(verdict["height"]) and verdict["execution"] != "pending"
        kind = PeerError if final else Executing
        return kind(f"{tour.peer.address} does not have the result", final=final)


class _ListProgress:
    """What is known of a list's payloads. It is true at every moment, since a signal's handler can raise an exception anywhere."""

    def __init__(self, length: int) -> None:
        self.length = length
        self.entries: list[Receipt | Exception | _Commit] = []  # for the payloads that may have been sent

    def outcomes(self, cause: Exception) -> list[Receipt | Exception]:
        """Returns an outcome for each payload. The cause ends the open commits, and is the error of the first payload after them."""
        known = [entry.end(cause) if isinstance(entry, _Commit) else entry for entry in self.entries]
        not_sent = [Error(_NOT_SENT)] * (self.length - len(known))
        return [*known, cause, *not_sent][: self.length]


def _commit_in_order(
    tour: Tour, commits: list[_Commit], request: Callable[[Peer, list[_Commit], float], list[Json]]
) -> list[Receipt | Exception]:
    """Sends transactions until each has an outcome.

    A retry also has those that are pending. Otherwise the next peer could commit the later ones first.
    """

    def unsettled() -> list[_Commit]:
        return [commit for commit in commits if commit.outcome is None]

    def ask(peer: Peer) -> list[Json]:
        verdicts = request(peer, unsettled(), tour.deadline)
        # A peer of release 0.4.0 names no network in its answers, and calls the transactions of other networks expired.
        if any(verdict["code"] == "expired" for verdict in verdicts):
            tour.status(peer)
        return verdicts

    try:
        while sent := unsettled():
            recorded = [commit.record(verdict, tour) for commit, verdict in zip(sent, tour.do(ask), strict=True)]
            failures = [failure for failure in recorded if failure]
            if len(failures) < len(sent):
                tour.progress()

            has_pending = len(failures) < len(unsettled())
            if has_pending:
                tour.rotate()  # the peer may be cut off from the orderers
                time.sleep(0.05)
            elif failures:
                tour.fail(next((failure for failure in failures if not failure.final), failures[0]))
    except Exception as error:
        return [commit.end(error) for commit in commits]
    return [commit.outcome for commit in commits if commit.outcome is not None]


def _deadline(timeout: float | None) -> float:
    return time.monotonic() + (math.inf if timeout is None else timeout)


def _timeout(deadline: float) -> float | None:
    return None if deadline == math.inf else deadline - time.monotonic()


def _groups(payloads: list[bytes]) -> Iterator[list[bytes]]:
    group: list[bytes] = []
    total = 0
    for payload in payloads:
        size = _TX_OVERHEAD + len(payload)
        is_full = len(group) == _GROUP_TXS or total + size > _GROUP_BYTES
        if group and is_full:
            yield group
            group, total = [], 0
        group.append(payload)
        total += size
    if group:
        yield group


def _encoded(value: bytes | str) -> bytes:
    """Returns text as UTF-8, and a copy of any buffer."""
    if isinstance(value, str):
        return value.encode()
    try:
        return bytes(memoryview(value))
    except TypeError:
        raise TypeError(f"cannot send {value!r:.40}: want bytes or str") from None


def _size_of(payload: bytes | str) -> int:
    """Returns 0 for a payload that only the method sign of a subclass can encode."""
    try:
        return len(_encoded(payload))
    except (TypeError, ValueError):
        return 0


def _bytes_of(value: object) -> bytes:
    """Returns bytes, the only type that urlencode sends unchanged. It turns None into the text "None", and a bytearray into numbers."""
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise TypeError(f"the prefix is {value!r:.40}: want bytes, or leave it out to get all payloads")


def _time_text(moment: datetime | str | None) -> str | None:
    return moment.astimezone().isoformat() if isinstance(moment, datetime) else moment


def _result(verdict: Json) -> Result | None:
    r = verdict.get("result")
    return Result(r["code"], r["log"], base64.b64decode(r["data"]), r["truncated"]) if r else None


def _entry(block: Json, index: int, tx: Json, result: Result | None = None) -> Entry:
    return Entry(block["height"], index, block["time"], tx["id"], tx["sender"], base64.b64decode(tx["payload"]), result)
