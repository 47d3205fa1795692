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
        self.doubts: set[object] = set()  # the attempts that are not proven to have had no effect
        self.is_acknowledged = False  # some peer has taken it, so its ID may do for a repetition

    @property
    def in_doubt(self) -> bool:
        return bool(self.doubts)


def send(peer: Peer, submissions: Sequence[Submission], deadline: float, prompt_refusals: bool = False) -> list[Json]:
    """Submits transactions to a peer, and returns a verdict for each submission.

    With prompt_refusals, the peer does not wait for commits if it refuses any transaction.
    """
    attempt = object()
    for submission in submissions:
        submission.doubts.add(attempt)  # beforehand, since a signal's handler can raise an exception anywhere
    try:
        verdicts: list[Json] = _post(peer, submissions, deadline, prompt_refusals)["verdicts"]
        if len(verdicts) != len(submissions) or not all(map(_is_verdict_on, verdicts, submissions)):
            raise peer.unreadable()
    except PeerError as error:
        if error.no_effect:
            for submission in submissions:
                submission.doubts.remove(attempt)
        raise

    for submission, verdict in zip(submissions, verdicts, strict=True):
        had_no_effect = verdict["status"] == "refused" and verdict["code"] != "undetermined" and not verdict.get("in_doubt")
        if had_no_effect:
            submission.doubts.remove(attempt)
        if verdict["status"] != "refused":
            submission.is_acknowledged = True
    return verdicts


def _post(peer: Peer, submissions: Sequence[Submission], deadline: float, prompt_refusals: bool) -> Json:
    """Sends the IDs of transactions if these may do, and otherwise their bytes."""

    def ask(body: Json) -> Json:
        wait = min(TURN, deadline - time.monotonic())
        body["wait"] = max(1, int(wait * 1e9))
        if prompt_refusals:
            body["prompt_refusals"] = True
        return peer.ask("/v1/txs", _VERDICTS_SHAPE, deadline, body, wait + ANSWER_TIMEOUT)

    may_use_ids = peer.has_prompt_refusals and all(s.is_acknowledged for s in submissions)
    if may_use_ids:
        try:
            return ask({"ids": [s.id for s in submissions]})
        except PeerError as error:
            if not error.final:
                raise
    return ask({"txs": [base64.b64encode(s.tx).decode() for s in submissions]})


def _is_verdict_on(verdict: Json, submission: Submission) -> bool:
    return bool(verdict["status"]) and verdict["id"] in ("", submission.id)


@dataclass
class _Call:
    """One call's part of a shared request. It ends with a verdict or an error."""

    deadline: float
    done: threading.Event = field(default_factory=threading.Event)
    verdict: Json = field(default_factory=dict)
    error: Exception | None = None


@dataclass(eq=False)
class _Request:
    """A request for several calls. A thread of its own sends it, so that it outlasts the timeout of any one of them."""

    is_acknowledged: bool  # as all its submissions are
    calls: dict[Submission, _Call] = field(default_factory=dict)
    size: int = 0
    is_sent: bool = False

    def may_take(self, submission: Submission) -> bool:
        # A peer of 0.6.0 may refuse the second copy in a request, and commit the first.
        is_repeated = any(other.id == submission.id for other in self.calls)
        return not is_repeated and self.size + len(submission.tx) <= _MAX_SHARED_BYTES


class Sharing:
    """The submissions to one peer."""

    def __init__(self, peer: Peer) -> None:
        self._peer = peer
        self._lock = threading.Lock()  # guards all below, and requests until they are sent
        self._running = 0
        self._gathering: dict[bool, _Request] = {}  # acknowledged calls gather apart, since their request needs only IDs

    def submit(self, submission: Submission, deadline: float) -> Json:
        """Returns the peer's verdict."""
        call = _Call(deadline)
        request = self._join(submission, call)
        if request:
            self._await(request, submission, call)
            # A proxy may have refused the request for its size. It or the application may also have failed on another call's payload.
            if not call.error and call.verdict["code"] != "app_unavailable":
                return call.verdict
            may_pass_alone = isinstance(call.error, PeerError) and call.error.final
            if call.error and not may_pass_alone:
                raise copy.copy(call.error)  # each call adds its own ID and traceback
        return self._counted([submission], deadline)[0]

    def _join(self, submission: Submission, call: _Call) -> _Request | None:
        """Adds a submission to the next request, unless it has to go alone."""
        size = len(submission.tx)
        with self._lock:
            request = self._gathering.get(submission.is_acknowledged)
            is_lone = not self._running and not request
            if is_lone or size > _MAX_SHARED_BYTES / 2:
                return None

            if not request or not request.may_take(submission):
                request = _Request(submission.is_acknowledged)
                timer = threading.Timer(min(max(self._running, 1) * _GATHER_STEP, _MAX_GATHER), self._run, [request])
                timer.daemon = True
                try:
                    timer.start()
                except RuntimeError:  # Python 3.12.0 to 3.12.2 refuse threads once the main thread has returned
                    return None
                self._gathering[request.is_acknowledged] = request

            request.calls[submission] = call
            request.size += size
            return request

    def _await(self, request: _Request, submission: Submission, call: _Call) -> None:
        """Waits for the answer to a call, or leaves its request."""
        try:
            if not call.done.wait(min(call.deadline - time.monotonic(), threading.TIMEOUT_MAX)):
                raise PeerError(f"{self._peer.address} has not answered in time")
        except BaseException:  # also that of a signal's handler
            with self._lock:
                if request.is_sent:
                    submission.doubts.add(request)
                else:
                    del request.calls[submission]
            raise

    def _run(self, request: _Request) -> None:
        with self._lock:
            request.is_sent = True
            if self._gathering.get(request.is_acknowledged) is request:
                del self._gathering[request.is_acknowledged]

        prompt_refusals = len(request.calls) > 1 and self._peer.has_prompt_refusals
        rest = self._answer(request.calls, prompt_refusals)
        self._answer(rest, prompt_refusals=False)  # no new call joins them, so no further refusal can end their wait

    def _answer(self, calls: dict[Submission, _Call], prompt_refusals: bool) -> dict[Submission, _Call]:
        """Makes one request, and ends its calls. Returns those for whose commit the peer has not waited, because of a refusal."""
        if not calls:
            return {}
        try:
            verdicts = self._counted(list(calls), max(call.deadline for call in calls.values()), prompt_refusals)
        except Exception as error:
            for call in calls.values():
                call.error = error
                call.done.set()
            return {}

        has_waited = not prompt_refusals or all(verdict["status"] != "refused" for verdict in verdicts)
        rest = {}
        for (submission, call), verdict in zip(calls.items(), verdicts, strict=True):
            if has_waited or verdict["status"] == "refused":
                call.verdict = verdict
                call.done.set()
            else:
                rest[submission] = call
        return rest

    def _counted(self, submissions: Sequence[Submission], deadline: float, prompt_refusals: bool = False) -> list[Json]:
        with self._lock:
            self._running += 1
        try:
            return send(self._peer, submissions, deadline, prompt_refusals)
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
        """Returns a new status. A call makes its own tour if the running request fails or is slow, so that its errors are its own."""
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
        return tour.do(tour.shared_status)
