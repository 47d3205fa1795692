#!/usr/bin/env python3
"""Keeps a SQLite database exactly in step with the key-value store of examples/kvstore."""

import argparse
import os
import re
import sqlite3
import sys
from contextlib import closing

import grapevine

SCHEMA = """
PRAGMA journal_mode = WAL; -- so that readers do not block the mirror
CREATE TABLE IF NOT EXISTS store (key TEXT PRIMARY KEY, value TEXT NOT NULL, writes INTEGER NOT NULL);
CREATE TABLE IF NOT EXISTS progress (id INTEGER PRIMARY KEY, height INTEGER NOT NULL, checkpoint TEXT NOT NULL);
INSERT OR IGNORE INTO progress VALUES (1, 0, '');
"""

WRITE = """
INSERT INTO store VALUES (CAST(? AS TEXT), CAST(? AS TEXT), 1)
ON CONFLICT (key) DO UPDATE SET value = excluded.value, writes = writes + 1
"""

# The store splits payloads with Go's strings.Fields. Unlike Python, that takes no character from 1c to 1f for a space.
WORD = re.compile(r"[\S\x1c-\x1f]+")


def words_of(payload: bytes) -> list[bytes]:
    """Splits a payload exactly as the application does, even if it is not UTF-8."""
    text = payload.decode(errors="surrogateescape")
    return [word.encode(errors="surrogateescape") for word in WORD.findall(text)]


def apply(db: sqlite3.Connection, entry: grapevine.Entry) -> None:
    """Applies a successful transaction. The application has already compared the old value of a cas."""
    match words_of(entry.payload):
        case [b"set", key, value] | [b"cas", key, _, value]:
            db.execute(WRITE, (key, value))
        case _:
            sys.exit(f"transaction {entry.id} is neither set nor cas: do the peers run another application than kvstore?")


def mirror(client: grapevine.Client, db: sqlite3.Connection, to: int | None) -> None:
    (checkpoint,) = db.execute("SELECT checkpoint FROM progress").fetchone()

    for batch in client.txs(checkpoint, successful=True, to=to):
        with db:  # one transaction: a crash keeps both the rows and the checkpoint, or neither
            advanced = db.execute(
                "UPDATE progress SET height = ?, checkpoint = ? WHERE checkpoint = ?",
                (batch.next.height - 1, batch.checkpoint, checkpoint),
            )
            if advanced.rowcount != 1:
                sys.exit("another mirror is writing to this database: run only one")

            for entry in batch.entries:
                apply(db, entry)
        checkpoint = batch.checkpoint


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, epilog="GRAPEVINE_TOKEN and GRAPEVINE_TLS_CA apply as they do to peer.")
    parser.add_argument("database", help="file of the database, which is created if necessary")
    parser.add_argument("--api", default=os.environ.get("GRAPEVINE_API", "127.0.0.1:9700"), help="addresses of peers, with commas")
    parser.add_argument("--to", type=int, help="exit after the block at this height")
    args = parser.parse_args()

    try:
        token = os.environ.get("GRAPEVINE_TOKEN")
        client = grapevine.Client(args.api.split(","), token=token, ca_file=os.environ.get("GRAPEVINE_TLS_CA"))
        with closing(sqlite3.connect(args.database)) as db:
            db.executescript(SCHEMA)
            mirror(client, db, args.to)
    except grapevine.OtherChain as error:
        sys.exit(f"{error}\n{args.database} mirrors another chain: check --api, or begin again with a new database")
    except sqlite3.Error as error:
        sys.exit(f"{args.database}: {error}")
    except (grapevine.Error, OSError) as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
