#!/usr/bin/env python3
"""An audit log whose entries can be proven to a third party. README.md shows how to use it."""

import argparse
import base64
import fcntl
import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import grapevine


def prefix_of(log: str) -> bytes:
    """Returns the bytes with which each payload of a log begins. The entry's text follows them."""
    if not re.fullmatch(r"[\w.-]{1,40}", log):
        sys.exit(f"--log {log!r}: want up to 40 letters, digits, dots and dashes")
    return f"audit/{log}/".encode()


def show(**fields: object) -> None:
    """Prints a line of JSON, in which no entry can imitate another one."""
    print(json.dumps(fields), flush=True)


def store(path: Path, content: bytes) -> None:
    """Replaces a file atomically and durably."""
    with open(path.with_suffix(".new"), "wb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    os.replace(file.name, path)
    directory = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)


@contextmanager
def locked(outbox: Path) -> Iterator[None]:
    """Excludes other processes, since two of them could both sign an expired entry again."""
    outbox.mkdir(parents=True, exist_ok=True)
    with open(outbox / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def deliver(client: grapevine.Client, path: Path, timeout: float) -> None:
    """Commits the transaction in a file, and deletes the file. A crash at any point neither loses nor repeats the entry."""
    while True:
        tx = path.read_bytes()
        try:
            receipt = client.commit(tx, timeout=timeout)
        except grapevine.NoResult as error:  # the log needs no application
            receipt = error.receipt
        except grapevine.Expired:  # only now may the payload be signed again
            store(path, client.sign(tx[54:-64]))
            continue
        show(id=receipt.id, height=receipt.height)
        path.unlink()
        return


def append(client: grapevine.Client, args: argparse.Namespace) -> None:
    """Delivers what earlier runs have left in the outbox, and then the new entry if there is one."""
    with locked(args.outbox):
        paths = sorted(args.outbox.glob("*.tx"))
        new = args.outbox / f"{int(paths[-1].stem) + 1 if paths else time.time_ns():020}.tx"
        if args.text is not None:
            store(new, client.sign(prefix_of(args.log) + args.text.encode()))
            paths.append(new)
        for path in paths:
            try:
                deliver(client, path, args.timeout)
            except grapevine.Error as error:
                if isinstance(error, grapevine.Refused) and path == new:  # no earlier run has sent it
                    path.unlink()
                    raise
                sys.exit(f"{error}\n{path} and later entries stay in the outbox: run append without a text to deliver them")


def list_entries(client: grapevine.Client, args: argparse.Namespace) -> None:
    prefix, end = prefix_of(args.log), client.height()
    if end < args.start and not args.follow:
        return
    for batch in client.txs(grapevine.Cursor(args.start), senders=args.writer, prefix=prefix):
        for e in batch.entries:
            show(id=e.id, height=e.height, time=e.time, sender=e.sender, text=e.payload[len(prefix) :].decode(errors="replace"))
        if batch.next.height > end and not args.follow:
            return


def prove(client: grapevine.Client, args: argparse.Namespace) -> None:
    if not re.fullmatch(r"[0-9a-f]{8,64}", args.id):
        sys.exit(f"ID {args.id!r}: want it as append and list print it")
    show(**client.get(f"/v1/txs/{args.id}/proof"))


def verify(args: argparse.Namespace) -> None:
    """Lets peer verify the signatures and hashes, and then checks that the transaction is an entry of this log."""
    command = ["peer", "proof", "verify", "--genesis", args.genesis, "-o", "json", "--", args.file]
    verified = subprocess.run(command, stdout=subprocess.PIPE, check=False)
    if verified.returncode != 0:
        sys.exit(verified.returncode)
    proof, prefix = json.loads(verified.stdout), prefix_of(args.log)
    tx = proof["tx"]
    payload = base64.b64decode(tx["payload"] or "")
    if tx["kind"] != 0 or not payload.startswith(prefix):
        sys.exit(f"the proof is valid, but its transaction is no entry of the log {args.log}")
    if args.writer and tx["sender"] not in args.writer:
        sys.exit(f"the proof is valid, but the sender {tx['sender']} is no --writer")
    text = payload[len(prefix) :].decode(errors="replace")
    show(id=tx["id"], height=proof["height"], time=proof["time"], sender=tx["sender"], text=text)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, epilog="GRAPEVINE_TOKEN and GRAPEVINE_TLS_CA apply as they do to peer.")
    parser.add_argument("--api", default=os.environ.get("GRAPEVINE_API", "127.0.0.1:9700"), help="addresses of peers, with commas")
    parser.add_argument("--log", default="main", help="name of the log")
    commands = parser.add_subparsers(dest="command", required=True)
    appending = commands.add_parser("append", help="add an entry, exactly once")
    appending.add_argument("text", nargs="?", help="none: only deliver the outbox")
    appending.add_argument("--key", default="client.key", help="file from peer key new --file")
    appending.add_argument("--outbox", type=Path, default=Path("outbox"), help="directory for entries that are not committed yet")
    appending.add_argument("--timeout", type=float, default=60, help="seconds to wait for each entry")
    listing = commands.add_parser("list", help="print the entries")
    listing.add_argument("--from", dest="start", type=int, default=1, help="height of the first block")
    listing.add_argument("--follow", action="store_true", help="continue with new entries")
    commands.add_parser("prove", help="print the proof of an entry").add_argument("id")
    verifying = commands.add_parser("verify", help="verify a proof without a network, and print its entry")
    verifying.add_argument("file")
    verifying.add_argument("--genesis", default="genesis.json", help="genesis file of the network")
    for command in (listing, verifying):
        command.add_argument("--writer", action="append", default=[], help="accept only this sender, in hexadecimal; may be repeated")
    return parser.parse_args()


def main() -> None:
    args = parse_arguments()
    if args.command == "verify":
        verify(args)
        return
    client = grapevine.Client(
        args.api.split(","),
        key=grapevine.load_key(args.key) if args.command == "append" else None,
        token=os.environ.get("GRAPEVINE_TOKEN"),
        ca_file=os.environ.get("GRAPEVINE_TLS_CA"),
    )
    {"append": append, "list": list_entries, "prove": prove}[args.command](client, args)


if __name__ == "__main__":
    try:
        main()
    except (grapevine.Error, OSError) as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit(130)
