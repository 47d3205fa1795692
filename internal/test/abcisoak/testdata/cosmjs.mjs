// Uses a chain through CosmJS, as a wallet does. TestSoakCosmosClients installs the packages beside a copy of this file.

// @ts-expect-error -- the linter does not have the package
import { DirectSecp256k1Wallet } from "@cosmjs/proto-signing";
// @ts-expect-error -- the linter does not have the package
import { GasPrice, SigningStargateClient, StargateClient } from "@cosmjs/stargate";

/**
 * @param {string} what
 * @param {unknown} got
 * @param {unknown} want
 */
function expect(what, got, want) {
	if (got !== want) throw new Error(`${what} is ${got}, want ${want}`);
}

/**
 * Sends tokens through each peer, and reads the transfer at the next one.
 * @param {{urls: string[], chainID: string, key: number[], to: string, denom: string}} chain
 * @returns {Promise<void>}
 */
export async function check({ urls, chainID, key, to, denom }) {
	const wallet = await DirectSecp256k1Wallet.fromKey(Uint8Array.from(key));
	const [{ address }] = await wallet.getAccounts();
	const options = { gasPrice: GasPrice.fromString(`0${denom}`), broadcastPollIntervalMs: 100 };
	for (const [i, url] of urls.entries()) {
		const sender = await SigningStargateClient.connectWithSigner(url, wallet, options);
		const before = await sender.getBalance(to, denom);
		const sent = await sender.sendTokens(address, to, [{ denom, amount: "7" }], 2); // simulates, and doubles the gas
		expect("the code", sent.code, 0);

		const reader = await StargateClient.connect(urls[(i + 1) % urls.length]);
		while ((await reader.getHeight()) < sent.height) await new Promise(resolve => setTimeout(resolve, 20));
		const tx = await reader.getTx(sent.transactionHash);
		expect("the height", tx.height, sent.height);
		expect("the gas", tx.gasUsed > 0n && tx.gasUsed === sent.gasUsed, true);
		expect("whether there is a transfer event", tx.events.some((/** @type {{type: string}} */ e) => e.type === "transfer"), true);
		const block = await reader.getBlock(tx.height);
		expect("the chain", block.header.chainId, chainID);
		expect("the block's transaction", String(block.txs[tx.txIndex]), String(tx.tx));
		expect("the first block", (await reader.getBlock(1)).header.height, 1);
		expect("the balance", Number((await reader.getBalance(to, denom)).amount), Number(before.amount) + 7);
		expect("an unknown transaction", await reader.getTx("0".repeat(64)), null);
	}
}
