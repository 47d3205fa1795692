"""The peers of a client: requests, and failover between them."""

from __future__ import annotations

import http.client
import ipaddress
import json
import ssl
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

Json = dict[str, Any]

TURN = 3  # seconds for which a peer may make no progress before another one is tried
ANSWER_TIMEOUT = 5  # seconds of silence, beyond what a request asks the peer to wait
HEARTBEAT_TIMEOUT = 30  # seconds; a stream has a heartbeat every 20


class Error(Exception):
    """A call has failed. Unless a subclass says otherwise, it has had no effect."""


class Pruned(Error):
    """No peer has the next block of a stream any more."""


class PeerError(Error):
    """The failure of one peer. `final`: a retry will not cure it. `arrived`: the peer may have carried the request out."""

    def __init__(self, message: str, *, final: bool = False, arrived: bool = False, pause: float = 0) -> None:
        super().__init__(message)
        self.final, self.arrived, self.pause = final, arrived, pause


class Silence(PeerError):
    """A peer has sent nothing for too long."""


class Peer:
    """The API of one peer."""

    def __init__(self, address: str, token: str | None, tls: ssl.SSLContext | None, allow_cleartext: bool) -> None:
        has_scheme = "://" in address
        self.url = urllib.parse.urlsplit(address if has_scheme else "//" + address)
        if not self.url.hostname or self.url.username or self.url.scheme not in ("", "http", "https"):
            raise Error(f"address {address.rpartition('@')[2]!r}: want host:port or a URL, without a user name")
        needs_tls = bool(token) and not allow_cleartext and not _is_loopback(self.url.hostname)
        if self.url.scheme == "http" and needs_tls:
            raise Error(f"{address} has no TLS, so the token would cross the network in clear text: use https://")
        uses_tls = self.url.scheme == "https" if has_scheme else needs_tls or tls is not None
        self.address, self.tls = address, (tls or ssl.create_default_context()) if uses_tls else None
        self.headers = {"Content-Type": "application/json", **({"Authorization": f"Bearer {token}"} if token else {})}
        self.checked = False  # it has shown the right network, and has not failed since

    @contextmanager
    def open(self, path: str, body: Json | None, timeout: float) -> Iterator[http.client.HTTPResponse]:
        """Sends a request, and turns all failures into PeerError, also those of reading the answer."""
        connection = (
            http.client.HTTPSConnection(self.url.netloc, timeout=timeout, context=self.tls)
            if self.tls
            else http.client.HTTPConnection(self.url.netloc, timeout=timeout)
        )
        connected = False
        try:
            connection.connect()
            connected = True
            data = None if body is None else json.dumps(body).encode()
            connection.request("POST" if data else "GET", self.url.path.rstrip("/") + path, data, self.headers)
            with connection.getresponse() as response:
                if response.status != 200:
                    raise self._refusal(response)
                yield response
        except TimeoutError as error:
            raise Silence(f"{self.address} has not answered within {timeout:.3g} s", arrived=connected) from error
        except (OSError, http.client.HTTPException, ValueError) as error:
            final = isinstance(error, ssl.SSLCertVerificationError)
            raise PeerError(f"{self.address}: {error}", final=final, arrived=connected) from error
        finally:
            connection.close()

    def _refusal(self, response: http.client.HTTPResponse) -> Error:
        try:
            answer = json.load(response)
            message = answer["message"]
            if answer.get("code") == "aborted":  # a query that has failed in one replica would harm the others too
                return Error(f"{self.address}: {message}")
        except (ValueError, LookupError, TypeError):  # the answer of a proxy
            message = f"HTTP {response.status} {response.reason}"
        final, pause = response.status < 500 and response.status not in (408, 429), response.getheader("Retry-After", "")
        return PeerError(
            f"{self.address}: {message}", final=final, arrived=not final, pause=int(pause) if pause.isdecimal() else 0
        )

    def ask(self, path: str, body: Json | None = None, timeout: float = ANSWER_TIMEOUT) -> Json:
        with self.open(path, body, timeout) as response:
            answer: Json = json.load(response)
            return answer

    def ask_for(self, field: str, path: str, body: Json | None, timeout: float) -> Json:
        """Is like ask, but fails if the answer lacks a field, as that of another service at the peer's address does."""
        answer = self.ask(path, body, timeout)
        if not isinstance(answer, dict) or not answer.get(field):
            raise PeerError(f"{self.address} has answered without {field}: want the address of a peer's API", arrived=True)
        return answer

    def status(self, timeout: float = ANSWER_TIMEOUT) -> Json:
        return self.ask_for("genesis_id", "/v1/status", None, timeout)

    def lines(self, path: str, timeout: float) -> Iterator[Json]:
        """Yields the messages of a stream, which always ends with an error."""
        with self.open(path, None, timeout) as response:
            for line in response:
                if line.strip():
                    message = json.loads(line)
                    if "code" in message:
                        final = message["code"] in ("not_found", "failed_precondition")
                        raise PeerError(f"{self.address}: {message['message']}", final=final)
                    yield message
        raise PeerError(f"{self.address} has closed the stream")


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


class Peers:
    """The peers of one network, and what they have reported."""

    def __init__(self, peers: list[Peer], network: str | None, patience: float) -> None:
        self.all, self.network, self.patience = peers, network, patience
        self.current = peers[0]  # operations begin there
        self.chosen = len(peers) == 1
        self.has_app = False
        self.height = 0  # the highest that a peer has reported
        self.floor = 0  # the highest height of this client's commits and answers
        self.lock = threading.Lock()  # for changes that depend on the old value

    def record(self, peer: Peer, status: Json) -> Json:
        """Notes a peer's status, or raises an error if it is that of another network."""
        with self.lock:
            self.network = self.network or status["genesis_id"]
            peer.checked = status["genesis_id"] == self.network
            if not peer.checked:
                raise PeerError(
                    f"{peer.address} is in the network {status['chain_id']} with genesis {status['genesis_id']:.8}, "
                    f"not {self.network:.8}: give only peers of one network",
                    final=True,
                )
            self.has_app = self.has_app or bool(status.get("app"))
            self.height = max(self.height, status["height"])
        return status

    def status(self, peer: Peer) -> Json:
        return self.record(peer, peer.status())

    def reached(self, height: int) -> None:
        with self.lock:
            self.height, self.floor = max(self.height, height), max(self.floor, height)

    def survey(self) -> list[tuple[Peer, Json]]:
        """Returns the statuses of the peers that answer."""

        def ask(peer: Peer) -> Json | None:
            try:
                return peer.status(TURN)
            except PeerError:
                return None

        with ThreadPoolExecutor(len(self.all)) as pool:
            return [(peer, status) for peer, status in zip(self.all, pool.map(ask, self.all), strict=True) if status]

    def choose(self) -> Peer:
        """Returns the peer to begin with. At first it compares the networks of all, and prefers one that is ready."""
        if not self.chosen and (statuses := [(peer, self.record(peer, status)) for peer, status in self.survey()]):
            self.current, _ = max(statuses, key=lambda s: (True, 0) if s[1]["ready"] else (False, s[1]["height"]))
            self.chosen = True
        return self.current


class Tour:
    """The course of one operation over the peers."""

    def __init__(self, peers: Peers, timeout: float | None = None) -> None:
        self.deadline = time.monotonic() + (float("inf") if timeout is None else timeout)
        self.peers, self.peer = peers, peers.choose()
        self.progress()

    def progress(self) -> None:
        """Forgets all failures, and renews the patience."""
        self.errors: dict[Peer, PeerError] = {}
        self.tried: set[Peer] = set()
        self.since: float | None = None
        self.pause = 0.025

    def remaining(self) -> float:
        if (remaining := self.deadline - time.monotonic()) <= 0:
            raise Error("\n".join(["the timeout has passed", *map(str, self.errors.values())]))
        return remaining

    def do(self, call: Callable[[Peer], Json]) -> Json:
        """Calls a function with one peer after another, until it succeeds or the tour is over."""
        while True:
            self.remaining()
            try:
                if not self.peer.checked:
                    self.peers.status(self.peer)
                return call(self.peer)
            except PeerError as error:
                self.fail(error)

    def fail(self, error: PeerError) -> None:
        """Moves to the next peer, after a pause if all have failed. Raises an error if the tour is over."""
        self.peer.checked = False
        self.errors[self.peer] = error
        self.tried.add(self.peer)
        self.since = self.since or time.monotonic()
        if len(self.tried) == len(self.peers.all):
            self.tried = {peer for peer, e in self.errors.items() if e.final}
            pauses = [e.pause for e in self.errors.values() if not e.final]
            patience = self.since + self.peers.patience - time.monotonic()
            if not pauses or patience <= 0:
                pruned = all("no longer held" in str(e) for e in self.errors.values())
                raise (Pruned if pruned else Error)("\n".join(map(str, self.errors.values())))
            self.pause = min(2 * self.pause, 1)
            time.sleep(min(max(self.pause, min(pauses)), patience, self.remaining()))
        self.rotate()

    def rotate(self) -> None:
        self.move_on([p for p in self.peers.all if p not in self.tried])

    def move_on(self, fitting: list[Peer]) -> None:
        """Moves to the next of these peers, if there is one."""
        at = self.peers.all.index(self.peer) + 1
        peer = next((p for p in self.peers.all[at:] + self.peers.all[:at] if p in fitting), self.peer)
        if self.peers.current is self.peer:
            self.peers.current = peer
        self.peer = peer
