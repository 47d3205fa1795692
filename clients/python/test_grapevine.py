"""Tests against the network and the faulty proxies that TestClients in cmd/peer starts, and describes in GRAPEVINE_TEST."""

import itertools
import json
import os
import secrets
import unittest

import grapevine
from grapevine import Client, Cursor

ENV = json.loads(os.environ["GRAPEVINE_TEST"])
KEY = grapevine.load_key(ENV["key_files"][0])


def client(*names: str, patience: float = 60) -> Client:
    """Returns a client of the named proxies. The name "good" is a peer itself."""
    return Client([ENV["plain"] if name == "good" else f"{ENV['proxy']}/{name}" for name in names], key=KEY, patience=patience)


def unique() -> bytes:
    return secrets.token_hex(8).encode() + b" +&\xff"


def payloads(prefix: bytes) -> list[bytes]:
    """Returns all committed payloads with a prefix."""
    c = client("good")
    found, end = [], c.height()
    for batch in c.txs(prefix=prefix):
        found += [e.payload for e in batch.entries]
        if batch.next.height > end:
            break
    return found


class ClientTest(unittest.TestCase):
    def test_results_and_own_writes_at_a_secured_peer(self) -> None:
        c, key = Client([ENV["secured"]], key=KEY, token={ENV["secured"]: ENV["token"]}, ca_file=ENV["ca_file"]), unique()
        for value, old in [(b"open", b""), (b"shut", b"open"), (b"open", b"shut")]:
            receipt = c.submit(key + b"=" + value)
            self.assertEqual(receipt.result, grapevine.Result(0, "set", old))
            answer = c.query("/get", key)
            self.assertEqual(answer.data, value)
            self.assertGreaterEqual(answer.height, receipt.height)
        with self.assertRaises(grapevine.Refused) as refused:
            c.submit(b"odd")
        self.assertEqual((refused.exception.code, refused.exception.check.code), ("rejected", 7))

    def test_failed_query_reaches_no_other_peer(self) -> None:
        with self.assertRaisesRegex(grapevine.Error, "Query panics"):
            client("query-panics", "good").query("/get")

    def test_query_asks_for_the_height_of_the_last_write(self) -> None:
        c = client("echo-height")
        self.assertEqual(c.submit(unique()).height, int(c.query("/get").log))

    def test_credentials(self) -> None:
        for options, words in [({"ca_file": ENV["ca_file"]}, "token"), ({"token": ENV["token"]}, "certificate")]:
            with self.assertRaisesRegex(grapevine.Error, words):
                Client(["https://" + ENV["secured"]], patience=3600, **options).height()
        with self.assertRaisesRegex(grapevine.Error, "clear text"):
            Client(["http://peer.invalid"], token="secret")

    def test_token_of_one_peer_does_not_reach_another(self) -> None:
        peer = ENV["secured"]
        for ca_file, words in [
            (ENV["both_cas"], "pose as"), ({peer: ENV["other_ca"]}, "self.signed"), ({"misspelt": ENV["ca_file"]}, "not among the peers"),
        ]:  # fmt: skip
            with self.assertRaisesRegex(grapevine.Error, words):
                Client([peer], token={peer: ENV["token"]}, ca_file=ca_file).height()
        Client([peer], token={peer: ENV["token"]}, ca_file={peer: ENV["both_cas"]}).height()
        Client([peer], token=ENV["token"], ca_file=ENV["both_cas"]).height()

    def test_key_files(self) -> None:
        for path in ENV["key_files"]:
            self.assertEqual(Client([ENV["plain"]], key=grapevine.load_key(path)).sign(b"")[2:34].hex(), ENV["sender"])

    def test_committed_once_despite_faults(self) -> None:
        for fault in ["down", "loses-answer", "swallows", "busy", "halted", "no-result", "no-peer", "no-verdict"]:
            with self.subTest(fault):
                payload = unique()
                self.assertIsNotNone(client(fault, "good").submit(payload).result)
                self.assertEqual(payloads(payload), [payload])

    def test_outcomes(self) -> None:
        for faults, want in [
            (["busy"], grapevine.Refused), (["halted", "halted"], grapevine.Refused), (["expired"], grapevine.Expired),
            (["loses-answer", "halted"], grapevine.Unknown), (["undetermined"], grapevine.Unknown), (["no-result"], grapevine.NoResult),
            (["no-result", "swallows"], grapevine.NoResult), (["down"], grapevine.Error),
            (["loses-answer", "no-verdict"], grapevine.Unknown), (["no-peer"], grapevine.Error),
        ]:  # fmt: skip
            with self.subTest(faults), self.assertRaises(want) as raised:
                client(*faults, patience=0.1).submit(unique())
            self.assertIs(type(raised.exception), want)

    def test_timeout_covers_the_signing(self) -> None:
        with self.assertRaisesRegex(grapevine.Error, "the timeout has passed"):
            client("down", patience=5).submit(unique(), timeout=0.1)

    def test_empty_payload(self) -> None:
        c = client("good")
        r = c.submit(b"")
        self.assertEqual(next(c.txs(Cursor(r.height, r.index))).entries[0].payload, b"")

    def test_unknown_outcome_is_settled_later(self) -> None:
        payload = unique()
        tx = client("good").sign(payload)
        with self.assertRaises(grapevine.Error):
            client("swallows").commit(tx, timeout=0.2)
        with self.assertRaises(grapevine.Unknown) as unknown:
            client("loses-answer", patience=0).commit(tx)
        self.assertEqual(client("good").commit(unknown.exception.tx), client("good").commit(tx))
        self.assertEqual(payloads(payload), [payload])

    def test_one_network(self) -> None:
        for c in [client("good", "foreign"), client("foreign", "good"), Client([ENV["plain"]], network="00" * 32)]:
            with self.assertRaisesRegex(grapevine.Error, "one network"):
                c.height()

    def test_streams_have_no_gap_or_repeat(self) -> None:
        prefix = unique()
        receipts = [client("good").submit(prefix + bytes([i])) for i in range(4)]
        for faults in [("pruned", "one-line"), ("one-line", "down"), ("pruned", "silent", "good")]:
            start = Cursor(receipts[0].height, receipts[0].index + 1)
            entries = (e for b in client(*faults).txs(start, prefix=prefix, senders=[ENV["sender"]]) for e in b.entries)
            got = [(e.id, e.height, e.index) for e in itertools.islice(entries, 3)]
            self.assertEqual(got, [(r.id, r.height, r.index) for r in receipts[1:]])
        blocks = list(itertools.islice(client("pruned", "one-line").blocks(), 3))
        self.assertEqual([b.header["height"] for b in blocks], [1, 2, 3])
        self.assertEqual((blocks[0].header["txs"], blocks[0].entries), (1, []))  # a change of the rules
        for stream in [client("pruned", "pruned").txs(), client("pruned").blocks()]:
            with self.assertRaises(grapevine.Pruned):
                next(stream)
        with self.assertRaisesRegex(grapevine.Error, "another chain"):
            list(itertools.islice(client("forked").txs(), 2))


if __name__ == "__main__":
    unittest.main()
