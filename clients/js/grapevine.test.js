// Tests against the network and the faulty proxies that TestClients in cmd/peer starts, and describes in GRAPEVINE_TEST.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { Client, Expired, importKey, NoResult, Pruned, Refused, Unknown } from "grapevine-client";

const env = JSON.parse(process.env.GRAPEVINE_TEST);
const key = await importKey(readFileSync(env.key_files[0], "utf8"));
const ca = readFileSync(env.ca_file, "utf8");

/** Returns a client of the named proxies. The name "good" is a peer itself. */
const client = (names, patience) => new Client(names.map((name) => (name === "good" ? env.plain : `${env.proxy}/${name}`)), { key, patience });
const unique = () => `${crypto.randomUUID()} +&é`;
const text = (bytes) => new TextDecoder().decode(bytes);

/** Returns all committed payloads with a prefix. */
async function payloads(prefix) {
  const c = client(["good"]), end = await c.height(), found = [];
  for await (const { entries, next } of c.txs(undefined, { prefix })) {
    found.push(...entries.map((e) => text(e.payload)));
    if (next.height > end) return found;
  }
}

/** Returns the first items that a function finds in the messages of a stream. */
async function take(count, stream, items) {
  const found = [];
  for await (const message of stream) if (found.push(...items(message)) >= count) return found;
}

test("results and own writes at a secured peer", async () => {
  const c = new Client([env.secured], { key, token: { [env.secured]: env.token }, ca }), name = unique();
  for (const [value, old] of [["open", ""], ["shut", "open"], ["open", "shut"]]) {
    const { result, height } = await c.submit(`${name}=${value}`);
    assert.deepEqual([result.code, result.log, text(result.data)], [0, "set", old]);
    const answer = await c.query("/get", name);
    assert.equal(text(answer.data), value);
    assert.ok(answer.height >= height);
  }
  await assert.rejects(c.submit("odd"), (error) => error instanceof Refused && error.code === "rejected" && error.check.code === 7);
  assert.equal((await take(1, c.blocks(), (b) => [b]))[0].header.height, 1);
});

test("a failed query reaches no other peer", async () => {
  await assert.rejects(client(["query-panics", "good"]).query("/get"), /Query panics/);
});

test("a query asks for the height of the last write", async () => {
  const c = client(["echo-height"]);
  assert.equal((await c.submit(unique())).height, Number((await c.query("/get")).log));
});

test("credentials", async () => {
  await assert.rejects(new Client([env.secured], { ca, patience: Infinity }).height(), /token/);
  await assert.rejects(new Client([`https://${env.secured}`], { token: env.token, patience: Infinity }).height(), /certificate/);
  assert.throws(() => new Client(["http://peer.invalid"], { token: "secret" }), /clear text/);
  await assert.rejects(client(["good"]).get("v1/status"), /slash/);
});

test("the token of one peer does not reach another", async () => {
  const peers = [env.secured], token = { [env.secured]: env.token }, other = readFileSync(env.other_ca, "utf8"), both = readFileSync(env.both_cas);
  await assert.rejects(async () => new Client(peers, { token, ca: both }).height(), /pose as/);
  await assert.rejects(async () => new Client(peers, { token, ca: { [env.secured]: other } }).height(), /self.signed/);
  assert.throws(() => new Client(peers, { token, ca: { misspelt: ca } }), /not among the peers/);
  await new Client(peers, { token, ca: { [env.secured]: both } }).height();
  await new Client(peers, { token: env.token, ca: both }).height();
});

test("key files", async () => {
  for (const path of env.key_files) {
    const tx = await new Client([env.plain], { key: await importKey(readFileSync(path, "utf8")) }).sign("");
    assert.equal(Buffer.from(tx.subarray(2, 34)).toString("hex"), env.sender);
  }
});

test("committed once despite faults", async () => {
  for (const fault of ["down", "loses-answer", "swallows", "busy", "halted", "no-result", "no-peer", "no-verdict"]) {
    const payload = unique();
    assert.ok((await client([fault, "good"]).submit(payload)).result, fault);
    assert.deepEqual(await payloads(payload), [payload], fault);
  }
});

test("outcomes", async () => {
  for (const [faults, want] of [
    [["busy"], Refused], [["halted", "halted"], Refused], [["expired"], Expired], [["loses-answer", "halted"], Unknown],
    [["undetermined"], Unknown], [["no-result"], NoResult], [["no-result", "swallows"], NoResult], [["down"], Error],
    [["loses-answer", "no-verdict"], Unknown], [["no-peer"], Error],
  ]) {
    await assert.rejects(client(faults, 100).submit(unique()), (error) => error.constructor === want, String(faults));
  }
});

test("an unknown outcome is settled later", async () => {
  const payload = unique(), tx = await client(["good"]).sign(payload);
  await assert.rejects(client(["swallows"]).commit(tx, { signal: AbortSignal.timeout(200) }));
  const unknown = await client(["loses-answer"], 0).commit(tx).catch((error) => error);
  assert.ok(unknown instanceof Unknown);
  assert.deepEqual(await client(["good"]).commit(unknown.tx), await client(["good"]).commit(tx));
  assert.deepEqual(await payloads(payload), [payload]);
});

test("one network", async () => {
  for (const c of [client(["good", "foreign"]), client(["foreign", "good"]), new Client([env.plain], { network: "00".repeat(32) })]) {
    await assert.rejects(c.height(), /one network/);
  }
});

test("streams have no gap or repeat", async () => {
  const prefix = unique(), receipts = [], place = ({ id, height, index }) => [id, height, index];
  for (let i = 0; i < 4; i++) receipts.push(await client(["good"]).submit(prefix + i));
  for (const faults of [["pruned", "one-line"], ["one-line", "down"], ["pruned", "silent", "good"]]) {
    const stream = client(faults).txs({ height: receipts[0].height, index: receipts[0].index + 1 }, { prefix, senders: [env.sender] });
    assert.deepEqual(await take(3, stream, (batch) => batch.entries.map(place)), receipts.slice(1).map(place));
  }
  const blocks = await take(3, client(["pruned", "one-line"]).blocks(), (b) => [b]);
  assert.deepEqual(blocks.map((b) => b.header.height), [1, 2, 3]);
  assert.deepEqual([blocks[0].header.txs, blocks[0].entries], [1, []]); // a change of the rules
  await assert.rejects(client(["pruned", "pruned"]).txs().next(), Pruned);
  await assert.rejects(client(["pruned"]).blocks().next(), Pruned);
  await assert.rejects(take(2, client(["forked"]).txs(), (b) => [b]), /another chain/);
  await assert.rejects(client(["good"]).blocks(1e9, { signal: AbortSignal.timeout(50) }).next(), { name: "TimeoutError" });
});
