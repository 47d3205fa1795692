"""The peers of a client: requests, and failover between them."""

from __future__ import annotations

import contextlib
import copy
import http.client
import io
import ipaddress
import json
import math
import socket
import ssl
import threading
import time
import urllib.parse
import urllib.request
from base64 import b64encode
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

from ._window import Slot, Window

Json = dict[str, Any]
_T = TypeVar("_T")

TURN = 3  # seconds for which a peer may make no progress before another one is tried
ANSWER_TIMEOUT = 5  # seconds of silence, beyond what a request asks the peer to wait
HEARTBEAT_TIMEOUT = 30  # seconds; a stream has a heartbeat every 20
UPLOAD_RATE = 50_000  # bytes per second at which a request gets time for its upload; the system's buffers hide its progress
MAX_REQUESTS = 32  # at one peer at a time; each takes a connection, and a peer allows 64 from one address
# The codes of errors that a peer sends only before it carries a submission out. An HTTP status proves nothing: a proxy also sends 403,
# 404 or 405 in place of an answer that it has lost or withheld.
_REFUSAL_CODES = ("invalid_argument", "not_found", "permission_denied", "resource_exhausted", "unauthenticated", "unimplemented")

_STATUS_SHAPE = {"genesis_id": "", "chain_id": "", "height": 0, "base": 0, "ready": False, "limits": {"max_lifetime": 0}}


class Error(Exception):
    """A call has failed. Unless a subclass says otherwise, it has had no effect. `id` is that of the transaction, if there is one."""

    id: str | None = None

    def __reduce__(self) -> tuple[Any, ...]:
        """Lets pickle rebuild the subclasses whose constructors do not take the message."""
        return _rebuild, (type(self), self.args), vars(self)


def _rebuild(kind: type[Error], args: tuple[Any, ...]) -> Error:
    return kind.__new__(kind, *args)


class Pruned(Error):
    """No peer has the next block of a stream any more."""


class OtherChain(Error):
    """What a stream has read so far is from another network, or from a branch that the peers have abandoned."""


class PeerError(Error):
    """The failure of one peer. `final`: a retry will not cure it. `no_effect`: the request had no connection, or a peer has refused it."""

    def __init__(self, message: str, *, final: bool = False, no_effect: bool = False, pause: float = 0) -> None:
        super().__init__(message)
        self.final, self.no_effect, self.pause = final, no_effect, pause


class Silence(PeerError):
    """A peer has sent nothing for too long."""


class Overloaded(PeerError):
    """A peer has refused a transaction for lack of capacity."""


class Executing(PeerError):
    """A peer's application has not reached a committed transaction yet."""


def _fits(value: Any, shape: Any) -> bool:
    """Reports whether a value has the fields of an example, with the same types. The first element of a list stands for all."""
    if type(value) is not type(shape):
        return False
    if isinstance(shape, list):
        return all(_fits(element, shape[0]) for element in value)
    return not isinstance(shape, dict) or all(_fits(value.get(field), example) for field, example in shape.items())


def _until(deadline: float, seconds: float) -> float:
    """Returns so many seconds, or those up to a deadline."""
    if (seconds := min(seconds, deadline - time.monotonic())) <= 0:
        raise TimeoutError
    return seconds


class _TimedReader(io.RawIOBase):
    """Reads from a socket up to a deadline. The socket's own timeout would begin anew with each byte."""

    def __init__(self, sock: socket.socket, timeout: float, deadline: float) -> None:
        self.sock, self.raw, self.timeout, self.deadline = sock, sock.makefile("rb", buffering=0), timeout, deadline

    def makefile(self, _mode: str) -> io.BufferedReader:
        """Lets it stand for the socket of an HTTPResponse."""
        return io.BufferedReader(self)

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int | None:
        self.sock.settimeout(_until(self.deadline, self.timeout))
        return self.raw.readinto(buffer)

    def close(self) -> None:
        self.raw.close()
        super().close()


class _Queue:
    """Limits the number of running requests. If one meets silence, those that wait fail too, so that they do not take a timeout each."""

    def __init__(self) -> None:
        self.changed = threading.Condition()
        self.running = 0
        self.silence: Silence | None = None  # the last one

    @contextlib.contextmanager
    def turn(self, deadline: float) -> Iterator[None]:
        with self.changed:
            seen, wait = self.silence, None if deadline == math.inf else deadline - time.monotonic()
            if not self.changed.wait_for(lambda: self.running < MAX_REQUESTS or self.silence is not seen, wait):
                raise PeerError("the request has waited for those of other threads", no_effect=True)
            if self.silence is not seen:
                raise PeerError(str(self.silence), no_effect=True)
            self.running += 1
        try:
            yield
        except Silence as silence:
            if time.monotonic() < deadline:  # else the caller's timeout was short
                with self.changed:
                    self.silence = silence
                    self.changed.notify_all()
            raise
        finally:
            with self.changed:
                self.running -= 1
                self.changed.notify()


class _Uplink:
    """Decides how long uploads may take. They share one link, so those that have timed out together would otherwise do so again."""

    def __init__(self) -> None:
        self._lock = threading.Lock()  # guards all below
        self._running = 0  # bytes
        self._backlog = 0  # the most bytes that were running at a timeout, until the last running upload succeeds

    @contextlib.contextmanager
    def upload(self, size: int) -> Iterator[float]:
        """Yields the seconds that an upload may take."""
        if not size:
            yield 0
            return

        with self._lock:
            self._running += size
            seconds = max(size, self._backlog) / UPLOAD_RATE
        try:
            yield seconds
            with self._lock:
                is_last = self._running == size
                if is_last:
                    self._backlog = 0
        except TimeoutError:
            with self._lock:
                self._backlog = max(self._backlog, self._running)
            raise
        finally:
            with self._lock:
                self._running -= size


class _StatusRequest:
    """A request that several calls await. It has no outcome if the call that made it has ended first."""

    def __init__(self) -> None:
        self.done = threading.Event()
        self.outcome: Json | PeerError | None = None


class Peer:
    """The API of one peer. The timeout of a request is for each silence, and its deadline is a value of time.monotonic."""

    def __init__(self, address: str, token: str | None, tls: ssl.SSLContext | None, allow_cleartext: bool) -> None:
        has_scheme = "://" in address
        self.url = urllib.parse.urlsplit(address if has_scheme else "//" + address)
        if not self.url.hostname or self.url.username or self.url.scheme not in ("", "http", "https"):
            raise Error(f"address {address.rpartition('@')[2]!r}: want host:port or a URL, without a user name")
        is_remote = not _is_loopback(self.url.hostname)
        needs_tls = bool(token) and not allow_cleartext and is_remote
        if self.url.scheme == "http" and needs_tls:
            raise Error(f"{address} has no TLS, so the token would cross the network in clear text: use https://")
        if self.url.scheme == "http" and tls:
            raise Error(f"{address} has no TLS, but there is a CA: use https://")
        uses_tls = self.url.scheme == "https" if has_scheme else needs_tls or tls is not None
        self.address, self.tls = address, (tls or ssl.create_default_context()) if uses_tls else None
        self.proxy = _proxy_of(self.url.netloc) if uses_tls and is_remote else None
        self.headers = {"Content-Type": "application/json", **({"Authorization": f"Bearer {token}"} if token else {})}
        self.checked = False  # it has shown the right network, and has not failed since
        self.network = ""  # the client's, once this peer has been compared with it
        self.has_prompt_refusals = False  # it knows that field and ids; releases up to 0.7.0 refuse a request that has them
        self.queue = _Queue()
        self.uplink = _Uplink()

    def _connection(self, timeout: float) -> http.client.HTTPConnection:
        if not self.tls:
            return http.client.HTTPConnection(self.url.netloc, timeout=timeout)
        if not self.proxy:
            return http.client.HTTPSConnection(self.url.netloc, timeout=timeout, context=self.tls)
        connection = http.client.HTTPSConnection(self.proxy.hostname or "", self.proxy.port or 80, timeout=timeout, context=self.tls)
        user = urllib.parse.unquote_to_bytes(f"{self.proxy.username}:{self.proxy.password or ''}")
        headers = {"Proxy-Authorization": f"Basic {b64encode(user).decode()}"} if self.proxy.username else {}
        connection.set_tunnel(self.url.hostname or "", self.url.port or 443, headers)
        return connection

    @contextlib.contextmanager
    def _open(self, path: str, body: Json | None, timeout: float, deadline: float) -> Iterator[http.client.HTTPResponse]:
        """Sends a request, and turns all failures into PeerError, also those of reading the answer."""
        method, data = ("GET", None) if body is None else ("POST", json.dumps(body).encode())
        size = len(data or b"")
        connected = False
        via = f" through the proxy {self.proxy.hostname} of HTTPS_PROXY" if self.proxy else ""
        try:
            with self.uplink.upload(size) as upload, contextlib.closing(self._connection(_until(deadline, timeout))) as connection:
                connection.connect()
                connection.sock.settimeout(_until(deadline, timeout + upload))
                connected = True
                with contextlib.suppress(ConnectionError, ssl.SSLEOFError):  # a server may refuse a request before it has read it
                    connection.request(method, self.url.path.rstrip("/") + path, data, self.headers)
                reader: Any = _TimedReader(connection.sock, timeout + upload, deadline)
                with http.client.HTTPResponse(reader, method=method) as response:
                    response.begin()
                    yield response
        except TimeoutError as error:
            raise Silence(f"{self.address}{via} has not answered in time", no_effect=not connected) from error
        except (OSError, http.client.HTTPException, ValueError) as error:
            if isinstance(error, ssl.SSLError) and not connected and error.reason in ("WRONG_VERSION_NUMBER", "RECORD_LAYER_FAILURE"):
                raise PeerError(f"{self.address} does not use TLS: use http://", final=True, no_effect=True) from error
            final = isinstance(error, ssl.SSLCertVerificationError)
            raise PeerError(f"{self.address}{via}: {error}", final=final, no_effect=not connected) from error

    def _check_head(self, response: http.client.HTTPResponse, *, any_network: bool = False, is_stream: bool = False) -> None:
        """Raises an error for a refusal, and for the answer of another network."""
        if (network := response.getheader("Grapevine-Network")) and network != self.network and not any_network:
            raise self.in_other_network("a network", network)
        if (status := response.status) == 200:
            return
        try:
            answer = json.load(response)
            code, message = answer.get("code"), answer.get("message") or f"HTTP {status} {json.dumps(answer):.500}"
        except (ValueError, AttributeError):  # the answer of a proxy
            code, message = None, f"HTTP {status} {response.reason}"
        if is_stream and "unknown query parameter" in str(message):
            message = f"its software is older than this client, so upgrade it or ask another peer: {message}"
        if code == "aborted":  # a query that has failed in one replica would harm the others too
            raise Error(f"{self.address}: {message}")
        # A peer's status 429 means a request that is too large, or invalid credentials. For a stream it means that too many are open.
        final = not is_stream if code == "resource_exhausted" else status < 500 and status not in (408, 429)
        pause = response.getheader("Retry-After", "")
        no_effect = code in _REFUSAL_CODES
        raise PeerError(f"{self.address}: {message}", final=final, no_effect=no_effect, pause=int(pause) if pause.isdecimal() else 0)

    def in_other_network(self, name: str, genesis: str) -> PeerError:
        """Returns the error for an answer of another network, which commits nothing that is signed for this one."""
        text = f"{self.address} is in {name} with genesis {genesis:.8}, not {self.network:.8}: give only peers of one network"
        return PeerError(text, final=True, no_effect=True)

    def unreadable(self) -> PeerError:
        """Returns the error for a damaged answer, or that of another service."""
        return PeerError(f"{self.address} has sent an answer that is damaged or no peer's: want the address of a peer's API")

    def _parse(self, text: bytes) -> Json:
        with contextlib.suppress(ValueError):
            if isinstance(message := json.loads(text), dict):
                return message
        raise self.unreadable()

    def ask(
        self, path: str, shape: Json, deadline: float, body: Json | None = None, timeout: float = ANSWER_TIMEOUT, any_network: bool = False
    ) -> Json:
        """Returns an answer that fits a shape."""
        with self.queue.turn(deadline), self._open(path, body, timeout, deadline) as response:
            self._check_head(response, any_network=any_network)
            if not _fits(answer := self._parse(response.read()), shape):
                raise self.unreadable()
            return answer

    def status(self, deadline: float, timeout: float = ANSWER_TIMEOUT) -> Json:
        return self.ask("/v1/status", _STATUS_SHAPE, deadline, timeout=timeout, any_network=True)

    def lines(self, path: str, shape: Json, timeout: float) -> Iterator[Json]:
        """Yields the messages of a stream, and then raises an error. The caller stops at a message that marks the end."""
        with self._open(path, None, timeout, math.inf) as response:
            self._check_head(response, is_stream=True)
            for message in (self._parse(line) for line in response if line.strip()):
                if "code" in message:
                    final = message["code"] in ("not_found", "failed_precondition")
                    raise PeerError(f"{self.address}: {message.get('message')}", final=final)
                if not _fits(message, shape):
                    raise self.unreadable()
                yield message
        raise PeerError(f"{self.address} has closed the stream")


def _proxy_of(host: str) -> urllib.parse.SplitResult | None:
    """Returns the proxy that HTTPS_PROXY and NO_PROXY select."""
    address = urllib.request.getproxies().get("https")
    if not address or urllib.request.proxy_bypass(host):
        return None
    proxy = urllib.parse.urlsplit(address if "://" in address else "http://" + address)
    if proxy.scheme != "http":
        raise Error(f"HTTPS_PROXY begins with {proxy.scheme}://: want http://, or add {host} to NO_PROXY")
    return proxy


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
        self.window = Window(patience)
        self.asking: dict[Peer, _StatusRequest] = {}  # the running requests of Tour.shared_status

    def forget_calls(self) -> None:
        """Replaces all that running calls may hold, and keeps what the peers have reported."""
        self.lock = threading.Lock()
        self.window = Window(self.patience)
        self.asking = {}
        for peer in self.all:
            peer.queue = _Queue()
            peer.uplink = _Uplink()

    def record(self, peer: Peer, status: Json) -> Json:
        """Notes a peer's status, or raises an error if it is that of another network."""
        with self.lock:
            self.network = self.network or status["genesis_id"]
            peer.network, peer.checked = self.network, status["genesis_id"] == self.network
            if not peer.checked:
                raise peer.in_other_network(f"the network {status['chain_id']}", status["genesis_id"])
            peer.has_prompt_refusals = bool(status.get("prompt_refusals"))
            self.has_app = self.has_app or bool(status.get("app"))
            self.height = max(self.height, status["height"])
        return status

    def reached(self, height: int) -> None:
        with self.lock:
            self.height, self.floor = max(self.height, height), max(self.floor, height)

    def survey(self, deadline: float) -> list[tuple[Peer, Json]]:
        """Returns the statuses of the peers that answer."""
        statuses: dict[Peer, Json] = {}

        def ask(peer: Peer) -> None:
            with contextlib.suppress(PeerError):
                statuses[peer] = peer.status(deadline, TURN)

        threads = []  # not a ThreadPoolExecutor, which refuses all work once the main thread has returned
        for peer in self.all:
            thread = threading.Thread(target=ask, args=[peer], daemon=True)
            try:
                thread.start()
                threads.append(thread)
            except RuntimeError:  # Python 3.12.0 to 3.12.2 then refuse threads too
                ask(peer)
        for thread in threads:
            thread.join()
        return [(peer, statuses[peer]) for peer in self.all if peer in statuses]

    def choose(self, deadline: float) -> Peer:
        """Returns the peer to begin with. At first it compares the networks of all, and prefers one that is ready."""
        if not self.chosen and (statuses := [(peer, self.record(peer, status)) for peer, status in self.survey(deadline)]):
            self.current, _ = max(statuses, key=lambda s: (True, 0) if s[1]["ready"] else (False, s[1]["height"]))
            self.chosen = True
        return self.current


def _failure(messages: list[str]) -> Error:
    """Returns the error of an operation at which every peer has failed."""
    text = "\n".join(messages)
    if all("no longer held" in message for message in messages):
        return Pruned(text)
    if all("has another chain" in message for message in messages):
        return OtherChain(text)
    return Error(text)


class Tour:
    """The course of one operation over the peers."""

    def __init__(self, peers: Peers, timeout: float | None = None, slot: Slot | None = None) -> None:
        self.slot = slot  # that of a call which commits transactions
        self.deadline = time.monotonic() + (math.inf if timeout is None else timeout)
        self.peers = peers
        # The survey waits for silent peers, so it gets only half of the time.
        self.peer = peers.choose((time.monotonic() + self.deadline) / 2)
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

    def status(self, peer: Peer) -> Json:
        return self.peers.record(peer, peer.status(self.deadline))

    def shared_status(self, peer: Peer) -> Json:
        """Is like status, but joins a running request. The failure of one shared submission would otherwise cause hundreds."""
        own = _StatusRequest()
        while True:
            running = self.peers.asking.setdefault(peer, own)
            if running is own:
                return self._ask_for_all(peer, own)

            running.done.wait(min(self.remaining(), threading.TIMEOUT_MAX))
            if isinstance(running.outcome, PeerError):
                raise copy.copy(running.outcome)
            if running.outcome:
                return running.outcome

    def _ask_for_all(self, peer: Peer, request: _StatusRequest) -> Json:
        try:
            request.outcome = self.status(peer)
            return request.outcome
        except PeerError as error:
            if time.monotonic() < self.deadline:  # else this call's timeout was short
                request.outcome = error
            raise
        finally:
            del self.peers.asking[peer]
            request.done.set()

    def do(self, call: Callable[[Peer], _T]) -> _T:
        """Calls a function with one peer after another, until it succeeds or the tour is over."""
        while True:
            self.remaining()
            try:
                if not self.peer.checked:
                    self.shared_status(self.peer)
                return call(self.peer)
            except PeerError as error:
                self.fail(error)

    def fail(self, error: PeerError) -> None:
        """Moves to the next peer, after a pause if all have failed. Raises an error if the tour is over."""
        awaits_capacity = self.slot is not None and (isinstance(error, (Overloaded, Executing)) or error.pause > 0)
        if not awaits_capacity:
            self.peer.checked = False
        self.errors[self.peer] = error
        self.tried.add(self.peer)
        self.since = self.since or time.monotonic()
        if awaits_capacity:  # the peer is healthy while the client's other calls succeed
            self.since = max(self.since, self.peers.window.progress_at)

        pauses = [e.pause for e in self.errors.values() if not e.final]
        patience = self.since + self.peers.patience - time.monotonic()
        have_all_failed = len(self.errors) == len(self.peers.all)
        if have_all_failed and patience <= 0:
            self.peers.window.dismiss_overdue()
        if have_all_failed and (not pauses or patience <= 0):
            raise _failure([str(e) for e in self.errors.values()])

        if len(self.tried) == len(self.peers.all):
            self.tried = {peer for peer, e in self.errors.items() if e.final}
            self.pause = min(2 * self.pause, 1)
            pause_end = time.monotonic() + min(max(self.pause, min(pauses)), patience, self.remaining())
            is_overloaded = any(isinstance(e, Overloaded) for e in self.errors.values())
            if self.slot and is_overloaded:
                self._back_off(self.slot, self.since)
            time.sleep(max(pause_end - time.monotonic(), 0))
        self.rotate()

    def _back_off(self, slot: Slot, since: float) -> None:
        self.peers.window.back_off(slot, since, self.deadline)
        if not slot.has_room:
            if time.monotonic() < self.deadline:  # else the call's own timeout has ended the wait
                self.peers.window.dismiss_overdue()
            raise _failure([str(e) for e in self.errors.values()])
        self.since = max(since, self.peers.window.progress_at)

    def rotate(self) -> None:
        self.move_on([p for p in self.peers.all if p not in self.tried])

    def move_on(self, fitting: list[Peer]) -> None:
        """Moves to the next of these peers, if there is one."""
        at = self.peers.all.index(self.peer) + 1
        peer = next((p for p in self.peers.all[at:] + self.peers.all[:at] if p in fitting), self.peer)
        if self.peers.current is self.peer:
            self.peers.current = peer
        self.peer = peer
