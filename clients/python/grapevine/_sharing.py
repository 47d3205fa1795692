"""Puts concurrent submissions to one peer into common requests, which cost the network far less."""

from __future__ import annotations

import base64
import copy
import hashlib
import threading
import time
from collections.abc import Sequence
from dataclasses import dataclass, field

from ._peers import ANSWER_TIMEOUT, TURN, Json, Peer, PeerError, Peers, Tour

# A request gathers transactions for so many seconds for each request that is still unanswered. So a lone submission leaves at once, and
# few requests are open even if commits are slow. Waiting for an answer instead would miss a block.
_GATHER_STEP = 0.003
_MAX_GATHER = 0.1
# The default max_tx_bytes. A shared request so needs no more of a proxy or of a slow link than a single transaction may.
_MAX_SHARED_BYTES = 64 << 10
_STATUS_WAIT = 1  # seconds for which a call waits for the status that another one has requested

_VERDICTS_SHAPE = {"verdicts": [{"id": "", "status": "", "code": "", "reason": "", "retry": False, "height": 0, "index": 0}]}


class Submission:
    """A transaction that one call sends."""

    def __init__(self, tx: bytes) -> None:
        self.tx = tx
        self.id = hashlib.sha256(tx).hexdigest()
        self.in_doubt = False  # some attempt is not proven to have had no effect


def send(peer: Peer, submissions: Sequence[Submission], deadline: float) -> list[Json]:
    """Makes one request, and returns a verdict for each submission."""
    wait = min(TURN, deadline - time.monotonic())
    body = {"txs": [base64.b64encode(s.tx).decode() for s in submissions], "wait": max(1, int(wait * 1e9))}
    try:
        verdicts: list[Json] = peer.ask("/v1/txs", _VERDICTS_SHAPE, deadline, body, wait + ANSWER_TIMEOUT)["verdicts"]
        if len(verdicts) != len(submissions) or not all(map(_is_verdict_on, verdicts, submissions)):
            raise peer.unreadable()
    except Exception as error:
        if not (isinstance(error, PeerError) and error.no_effect):
            for submission in submissions:
                submission.in_doubt = True
        raise

    for submission, verdict in zip(submissions, verdicts, strict=True):
        if verdict["status"] != "refused" or verdict["code"] == "undetermined" or verdict.get("in_doubt"):
            submission.in_doubt = True
    return verdicts


def _is_verdict_on(verdict: Json, submission: Submission) -> bool:
    return bool(verdict["status"]) and verdict["id"] in ("", submission.id)


@dataclass
class _Request:
    """A request for several calls. A thread of its own sends it, so that it outlasts the timeout of any one of them."""

    deadlines: dict[Submission, float] = field(default_factory=dict)
    size: int = 0
    is_sent: bool = False
    done: threading.Event = field(default_factory=threading.Event)
    verdicts: dict[Submission, Json] = field(default_factory=dict)
    error: Exception | None = None

    def may_take(self, submission: Submission) -> bool:
        # A peer of 0.6.0 may refuse the second copy in a request, and commit the first.
        is_repeated = any(other.id == submission.id for other in self.deadlines)
        return not is_repeated and self.size + len(submission.tx) <= _MAX_SHARED_BYTES


class Sharing:
    """The submissions to one peer."""

    def __init__(self, peer: Peer) -> None:
        self._peer = peer
        self._lock = threading.Lock()  # guards all below, and requests until they are sent
        self._running = 0
        self._gathering: _Request | None = None

    def submit(self, submission: Submission, deadline: float) -> Json:
        """Returns the peer's verdict."""
        if request := self._join(submission, deadline):
            self._await(request, submission, deadline)
            # A proxy may have refused the request for its size. It or the application may also have failed on another call's payload.
            if not request.error and request.verdicts[submission]["code"] != "app_unavailable":
                return request.verdicts[submission]
            may_pass_alone = isinstance(request.error, PeerError) and request.error.final
            if request.error and not may_pass_alone:
                raise copy.copy(request.error)  # each call adds its own ID and traceback
        return self._counted([submission], deadline)[0]

    def _join(self, submission: Submission, deadline: float) -> _Request | None:
        """Adds a submission to the next request, unless it has to go alone."""
        size = len(submission.tx)
        with self._lock:
            request = self._gathering
            is_lone = not self._running and not request
            if is_lone or size > _MAX_SHARED_BYTES / 2:
                return None

            if not request or not request.may_take(submission):
                request = _Request()
                timer = threading.Timer(min(max(self._running, 1) * _GATHER_STEP, _MAX_GATHER), self._run, [request])
                timer.daemon = True
                try:
                    timer.start()
                except RuntimeError:  # Python 3.12.0 to 3.12.2 refuse threads once the main thread has returned
                    return None
                self._gathering = request

            request.deadlines[submission] = deadline
            request.size += size
            return request

    def _await(self, request: _Request, submission: Submission, deadline: float) -> None:
        """Waits for the end of a request, or leaves it."""
        try:
            if not request.done.wait(min(deadline - time.monotonic(), threading.TIMEOUT_MAX)):
                raise PeerError(f"{self._peer.address} has not answered in time")
        except BaseException:  # also that of a signal's handler
            with self._lock:
                if request.is_sent:
                    submission.in_doubt = True
                else:
                    del request.deadlines[submission]
            raise

    def _run(self, request: _Request) -> None:
        with self._lock:
            request.is_sent = True
            if self._gathering is request:
                self._gathering = None

        try:
            if submissions := list(request.deadlines):
                verdicts = self._counted(submissions, max(request.deadlines.values()))
                request.verdicts = dict(zip(submissions, verdicts, strict=True))
        except Exception as error:
            request.error = error
        request.done.set()

    def _counted(self, submissions: Sequence[Submission], deadline: float) -> list[Json]:
        with self._lock:
            self._running += 1
        try:
            return send(self._peer, submissions, deadline)
        finally:
            with self._lock:
                self._running -= 1


class SharedStatus:
    """Gets one status for all the calls that sign at the same time."""

    def __init__(self, peers: Peers) -> None:
        self._peers = peers
        self._lock = threading.Lock()  # guards _asking
        self._asking: threading.Event | None = None  # it is set when the running request ends
        self._status: Json | None = None  # None if the last request has failed

    def get(self, timeout: float | None) -> Json:
        """Returns a new status. A call asks by itself if the running request fails or is slow, so that its errors are its own."""
        start, own = time.monotonic(), threading.Event()
        with self._lock:
            self._asking = asking = self._asking or own
        if asking is own:
            return self._ask_for_all(own, timeout)

        has_ended = asking.wait(_STATUS_WAIT if timeout is None else min(_STATUS_WAIT, timeout / 2))
        if has_ended and (status := self._status):
            return status
        return self._ask(None if timeout is None else start + timeout - time.monotonic())

    def _ask_for_all(self, ended: threading.Event, timeout: float | None) -> Json:
        status = None
        try:
            status = self._ask(timeout)
            return status
        finally:
            with self._lock:
                self._status, self._asking = status, None
            ended.set()

    def _ask(self, timeout: float | None) -> Json:
        tour = Tour(self._peers, timeout)
        return tour.do(tour.status)
