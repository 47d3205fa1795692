"""Makes the calls that internal/test/clientsuite requests.

Requests and replies are lines of JSON, whose fields its driver_test.go describes.
"""

import base64
import contextlib
import ctypes
import json
import logging
import os
import pickle
import signal
import sys
import threading
import time
import traceback
from collections.abc import Generator
from datetime import datetime
from typing import Any

import grapevine

Json = dict[str, Any]

clients: dict[str, grapevine.Client] = {}
streams: dict[str, Generator[Any, None, None]] = {}
output = threading.Lock()
list_threads: dict[str, int] = {}  # by client: the thread of its last submit_all


def receipt_of(r: grapevine.Receipt) -> Json:
    return {"id": r.id, "height": r.height, "value": r.result and r.result.log}


def add_slack(peer: Any, slack: float) -> None:
    send = peer._open
    peer._open = lambda path, body, timeout, deadline: send(path, body, timeout + slack, deadline)


def read(client: grapevine.Client, r: Json) -> Json:
    options = r["options"]
    for name in {"since", "until"} & options.keys():
        options[name] = datetime.fromisoformat(options[name])

    got: Json = {"payloads": [], "warnings": 0}

    def count_warning(_record: logging.LogRecord) -> bool:
        got["warnings"] += 1
        return False

    logging.getLogger("grapevine").filters = [count_warning]
    for batch in client.txs(r["checkpoint"], **options):
        got["payloads"] += [e.payload.decode() + (f"({e.result.code} {e.result.log})" if e.result else "") for e in batch.entries]
        got["value"] = batch.checkpoint
    return got


def submit_all(client: grapevine.Client, payloads: list[str], timeout: float | None) -> Json:
    try:
        outcomes = client.submit_all(payloads, timeout=timeout)
    except (grapevine.Incomplete, KeyboardInterrupt) as error:
        outcomes = error.outcomes
    return {"each": [failure_of(o) if isinstance(o, Exception) else {"outcome": "ok", **receipt_of(o)} for o in outcomes]}


class Subclass(grapevine.Client):
    """Encodes dictionaries, and appends a suffix to all payloads."""

    def sign(self, payload: Any, *, timeout: float | None = None) -> Any:
        if isinstance(payload, dict):
            payload = payload["text"]
        elif isinstance(payload, bytearray):
            payload = payload.decode()
        tx = super().sign(payload.encode(errors="ignore") + b" signed", timeout=timeout)
        return bytearray(tx)  # commit takes that too


def submit_as(client: grapevine.Client, kind: str, payload: str) -> Json:
    if kind == "list":
        return receipt_of(client.submit_all([payload])[0])
    values: Json = {
        "text": payload,
        "text that is no UTF-8": payload + "\udc80",
        "buffer": bytearray(payload.encode()),
        "object": {"text": payload},
    }
    return receipt_of(client.submit(values[kind]))


def skip(seconds: float) -> None:
    clock = time.monotonic
    time.monotonic = lambda: clock() + seconds


def upload_times() -> Json:
    uplink = grapevine._peers._Uplink()
    with contextlib.suppress(TimeoutError), uplink.upload(50_000), uplink.upload(50_000):
        raise TimeoutError

    times = []
    for size in 0, 50_000, 50_000:
        with uplink.upload(size) as seconds:
            times.append(f"{seconds:g}")
    return {"value": " ".join(times)}


def in_child(client: Any, r: Json) -> Json:
    """Submits in a child that is forked at the worst moment: while another thread holds all that a call can hold."""
    peers = client._peers
    locks = [peers.lock, peers.window._lock, peers.current.queue.changed, client._status._lock, client._sharing[peers.current]._lock]
    locks.append(peers.current.uplink._lock)
    held, forked = threading.Event(), threading.Event()

    def hold() -> None:
        with contextlib.ExitStack() as stack:
            for lock in locks:
                stack.enter_context(lock)
            held.set()
            forked.wait()

    threading.Thread(target=hold).start()
    held.wait()
    reader, writer = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            signal.alarm(int(r["seconds"]))  # it ends a child that hangs
            os.write(writer, json.dumps(outcome({**r, "call": "submit"})).encode())
        finally:
            os._exit(0)

    forked.set()
    os.close(writer)
    os.waitpid(child, 0)
    with open(reader) as pipe:
        return json.loads(pipe.read() or '{"outcome": "no end"}')


def call(r: Json) -> Json:
    name, payload, timeout = r["client"], r["payload"].encode(), r["timeout"] or None
    match r["call"]:
        case "new":
            options = r["options"]
            key, ca_file = grapevine.load_key(options.pop("key")), options.pop("ca", None)
            client_class = Subclass if r["subclass"] else grapevine.Client
            clients[name] = client_class(r["peers"], key=key, ca_file=ca_file, **options)
            for peer in clients[name]._peers.all:
                add_slack(peer, r["slack"])
        case "height":
            return {"height": clients[name].height(timeout=timeout)}
        case "get":
            return {"value": json.dumps(clients[name].get(r["path"], timeout=timeout))}
        case "sign":
            return {"tx": base64.b64encode(clients[name].sign(payload, timeout=timeout)).decode()}
        case "submit":
            return receipt_of(clients[name].submit(payload, timeout=timeout))
        case "submit-as":
            return submit_as(clients[name], r["kind"], r["payload"])
        case "commit":
            return receipt_of(clients[name].commit(base64.b64decode(r["tx"]), timeout=timeout))
        case "skip":
            skip(r["seconds"])
        case "upload-times":
            return upload_times()
        case "fork":
            return in_child(clients[name], r)
        case "cancel":  # as Ctrl-C does in the main thread
            ctypes.pythonapi.PyThreadState_SetAsyncExc(ctypes.c_ulong(list_threads[name]), ctypes.py_object(KeyboardInterrupt))
        case "submit-all":
            list_threads[name] = threading.get_ident()
            return submit_all(clients[name], r["payloads"], timeout)
        case "query":
            answer = clients[name].query(r["path"], payload, timeout=timeout)
            return {"value": answer.data.decode(), "height": answer.height}
        case "txs":
            prefix: Any = {"": payload, "buffer": bytearray(payload), "null": None}[r["prefix"]]
            streams[name] = clients[name].txs(grapevine.Cursor(**r["from"]), prefix=prefix, senders=r["senders"])
        case "read":
            return read(clients[name], r)
        case "blocks":
            streams[name] = clients[name].blocks(r["from"]["height"])
        case "next":
            item = next(streams[name])
            height = item.header["height"] if isinstance(item, grapevine.Block) else item.next.height - 1
            return {"height": height, "payloads": [e.payload.decode() for e in item.entries]}
        case "close" if name in streams:
            streams[name].close()
    return {}


def outcome(request: Json) -> Json:
    try:
        return {"outcome": "ok", **call(request)}
    except grapevine.Error as raised:
        return failure_of(raised)


def failure_of(raised: Exception) -> Json:
    error = pickle.loads(pickle.dumps(raised))  # as a pool of processes hands it to its caller
    details = {"id": error.id, "code": getattr(error, "code", None), "tx": base64.b64encode(getattr(error, "tx", b"")).decode()}
    details["check"] = getattr(getattr(error, "check", None), "code", None)
    details["height"] = getattr(getattr(error, "receipt", None), "height", None)
    kind = next(c.__name__ for c in type(error).__mro__ if c.__name__ in grapevine.__all__)
    return {"outcome": kind, "error": str(error), **details}


def reply(request: Json) -> None:
    try:
        answer = outcome(request)
    except TypeError as error:
        answer = {"outcome": "TypeError", "error": str(error)}
    except Exception:
        answer = {"outcome": traceback.format_exc()}
    with output:
        print(json.dumps({"number": request["number"], **answer}), flush=True)


def serve() -> None:
    for line in sys.stdin:
        threading.Thread(target=reply, args=[json.loads(line)]).start()
    os._exit(0)


server = threading.Thread(target=serve)
server.start()
# The main thread returns, since a client must work after that too. These releases then start no more threads.
if (3, 12) <= sys.version_info < (3, 12, 3):
    server.join()
