"""Bounds the transactions that a client's calls have open."""

from __future__ import annotations

import math
import threading
import time
from collections import OrderedDict
from collections.abc import Iterable

# In bytes of transactions:
_MAX_WINDOW = 16 << 20  # more than a peer admits at once, so that the window delays nothing on long links
_MIN_WINDOW = 256 << 10  # what a client keeps offering to busy peers
_MIN_COST = 1 << 10  # what a smaller transaction counts for


class Slot:
    """The place of one call in a window."""

    def __init__(self, sizes: Iterable[int]) -> None:
        self.cost = sum(max(size, _MIN_COST) for size in sizes)
        self.has_room = False
        self.has_progressed = False
        self.since = time.monotonic()  # when its wait began
        self.woken = threading.Event()  # it is set at the end of that wait

    def wait(self, deadline: float) -> None:
        self.woken.wait(min(deadline - time.monotonic(), threading.TIMEOUT_MAX))


class Window:
    """Calls without room wait, and send nothing.

    A call that busy peers refuse gives its room up, and the window shrinks to what is still open. It grows by what is committed, and
    has its full size again once no call waits. So retries follow the commits, however many calls there are.
    """

    def __init__(self, patience: float) -> None:
        self.progress_at = -math.inf  # when a transaction last succeeded
        self._patience = patience
        self._lock = threading.Lock()  # guards all below
        self._limit = _MAX_WINDOW
        self._used = 0
        self._refused: OrderedDict[Slot, None] = OrderedDict()  # they go first, since they are signed and can expire
        self._fresh: OrderedDict[Slot, None] = OrderedDict()

    def enter(self, slot: Slot, deadline: float) -> None:
        """Waits until the slot has room, or is to give up. In any case the caller must call leave."""
        with self._lock:
            if not self._refused and not self._fresh:
                self._limit = _MAX_WINDOW
            self._fresh[slot] = None
            self._admit()
        slot.wait(deadline)

    def leave(self, slot: Slot) -> None:
        """Ends a call."""
        with self._lock:
            is_last_refused = slot in self._refused and len(self._refused) == 1
            if is_last_refused:  # otherwise only a commit would end the others' wait
                self._limit = _MAX_WINDOW

            self._fresh.pop(slot, None)
            self._refused.pop(slot, None)
            self._release(slot)

            if slot.has_progressed:
                self._limit = min(self._limit + slot.cost, _MAX_WINDOW)
            self._admit()

    def progress(self, slot: Slot) -> None:
        """Notes the success of one of a call's transactions."""
        slot.has_progressed = True
        self.progress_at = time.monotonic()

    def back_off(self, slot: Slot, since: float, deadline: float) -> None:
        """Lets a call that has been refused since some time wait for room again, unless the window is at its minimum.

        The deadline or the patience may end the wait first.
        """
        with self._lock:
            if self._used - slot.cost < _MIN_WINDOW:
                return
            self._release(slot)
            self._limit = self._used
            slot.since = since
            slot.woken.clear()
            self._refused[slot] = None

        while not slot.has_room:
            end = min(deadline, self._patience_end(slot))
            if time.monotonic() >= end:
                return
            slot.wait(end)

    def dismiss_overdue(self) -> None:
        """Ends the calls that have waited for a whole patience without any success, once another has exhausted its patience.

        Otherwise each windowful of them would spend a patience of its own on the same outage.
        """
        with self._lock:
            while self._fresh:
                slot = next(iter(self._fresh))
                if time.monotonic() < self._patience_end(slot):
                    return
                del self._fresh[slot]
                slot.woken.set()

    def _patience_end(self, slot: Slot) -> float:
        return max(slot.since, self.progress_at) + self._patience

    def _release(self, slot: Slot) -> None:
        if slot.has_room:
            slot.has_room = False
            self._used -= slot.cost

    def _admit(self) -> None:
        for line in (self._refused, self._fresh):
            while line and self._used < self._limit:
                slot, _ = line.popitem(last=False)
                slot.has_room = True
                self._used += slot.cost
                slot.woken.set()
