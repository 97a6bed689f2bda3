// Deploys the contract and transfers tokens with ethers: node token.mjs URL KEY-FILE
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { ContractFactory, JsonRpcProvider, Wallet } from "ethers";

const [url, keyFile] = process.argv.slice(2);
// By default, ethers caches a nonce for 250 ms, which is longer than a transaction takes here.
const provider = new JsonRpcProvider(url, undefined, { cacheTimeout: -1 });
const alice = new Wallet(readFileSync(keyFile, "utf8").trim(), provider);
const bob = Wallet.createRandom();
const { abi, bytecode } = JSON.parse(readFileSync(new URL("Token.json", import.meta.url)));

const token = await new ContractFactory(abi, bytecode, alice).deploy("Gold", 1000);
await token.waitForDeployment();
const receipt = await (await token.transfer(bob, 25)).wait();

assert.equal(await token.name(), "Gold");
assert.equal(await token.balanceOf(bob), 25n);
assert.equal((await receipt.getTransaction()).from, alice.address);
assert.ok(Math.abs((await receipt.getBlock()).date - Date.now()) < 60_000);
const events = await token.queryFilter(token.filters.Transfer(null, bob), receipt.blockNumber - 1);
assert.deepEqual(events.map((event) => event.args.value), [25n]);
await assert.rejects(token.transfer(bob, 976), { reason: "balance too low" });
await assert.rejects(token.transfer(bob, 1, { nonce: 0 }), { code: "NONCE_EXPIRED" });
console.log(`${bob.address} has 25 of ${token.target}, since block ${receipt.blockNumber}`);
