// Each scenario asserts what must hold on any chain, and returns what must be the same as on anvil.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { promisify } from "node:util";
import { JsonRpcProvider, Wallet, id } from "ethers";
import { createWalletClient, erc20Abi, getAddress, http, parseEther, publicActions } from "viem";
import { privateKeyToAccount } from "viem/accounts";
import { createNonceManager, jsonRpc } from "viem/nonce";
import { start, until } from "./processes.mjs";

const run = promisify(execFile);
const json = (file) => JSON.parse(readFileSync(file));
const upTo = (length) => Array.from({ length }, (_, index) => BigInt(index + 1));
const { abi, bytecode } = json("out/Deploy.sol/Counter.json");

function connect(url, key, { nonceManager, batch } = {}) {
  const account = privateKeyToAccount(key, { nonceManager });
  return createWalletClient({ account, transport: http(url, { batch }) }).extend(publicActions);
}

/** Waits for a transaction's success. Returns the parts of its receipt that do not depend on blocks and fees. */
async function outcome(client, hash) {
  await until(`the receipt of ${hash}`, () => client.request({ method: "eth_getTransactionReceipt", params: [hash] }));
  const { status, from, to, contractAddress, gasUsed, logs } = await client.waitForTransactionReceipt({ hash });
  assert.equal(status, "success");
  return { from, to, contractAddress, gasUsed, logs: logs.map((log) => [log.address, log.topics, log.data]) };
}

const outcomes = (client, hashes) => Promise.all(hashes.map((hash) => outcome(client, hash)));

/** A client with ether. Its key follows from the test's name, so addresses are the same on all chains. */
async function user(t, chain, options) {
  const key = id(t.name);
  const [rich, client] = [connect(chain.url, chain.key), connect(chain.url, key, options)];
  await outcome(rich, await rich.sendTransaction({ to: client.account.address, value: parseEther("10") }));
  return { client, key };
}

async function deployCounter(client) {
  const { contractAddress } = await outcome(client, await client.deployContract({ abi, bytecode: bytecode.object }));
  const address = getAddress(contractAddress);
  return {
    address,
    add: (value) => client.writeContract({ address, abi, functionName: "add", args: [value] }),
    less: (value) => ({ address, abi, functionName: "less", args: [value] }),
  };
}

async function ignition(t, chain) {
  const { client, key } = await user(t, chain);
  const env = { ...process.env, CHAIN_URL: chain.url, CHAIN_KEY: key };
  const args = ["ignition", "deploy", "ignition/modules/Gold.js", "--network=chain", "--deployment-id", chain.name];
  await run("hardhat", args, { env, signal: t.signal });

  const address = json(`ignition/deployments/${chain.name}/deployed_addresses.json`)["Gold#Token"];
  const balance = { address, abi: erc20Abi, functionName: "balanceOf", args: [client.account.address] };
  assert.equal(await client.readContract(balance), 975n);
  const logs = await client.getLogs({ address, fromBlock: 0n });
  return outcomes(client, logs.map((log) => log.transactionHash));
}

async function forge(t, chain) {
  const { client, key } = await user(t, chain);
  const other = connect(chain.url, chain.key);
  const args = ["script", "script/Deploy.sol:Deploy", "--broadcast", "--rpc-url", chain.url, "--private-key", key];
  let running = true;
  async function disturb() {
    while (running) await outcome(other, await other.sendTransaction({ to: other.account.address }));
  }
  await Promise.all([run("forge", args, { signal: t.signal }).finally(() => (running = false)), disturb()]);

  const { transactions, receipts } = json(`broadcast/Deploy.sol/${await client.getChainId()}/run-latest.json`);
  const [{ transactionType, contractAddress }] = transactions;
  assert.equal(transactionType, "CREATE2");
  assert.equal(await client.readContract({ address: contractAddress, abi, functionName: "total" }), 15n);
  const sent = await Promise.all(receipts.map((it) => client.getTransaction({ hash: it.transactionHash })));
  return outcomes(client, sent.sort((a, b) => a.nonce - b.nonce).map((it) => it.hash));
}

async function burst(t, chain) {
  const { client } = await user(t, chain, { nonceManager: createNonceManager({ source: jsonRpc() }) });
  const counter = await deployCounter(client);
  // The first addition costs more gas, and any of the burst could be the first.
  await outcome(client, await counter.add(1000n));
  const receipts = await outcomes(client, await Promise.all(upTo(30).map(counter.add)));
  assert.equal(await client.readContract(counter.less(1000n)), 465n);
  return receipts;
}

async function reads(t, chain) {
  const { client } = await user(t, chain, { batch: true });
  const counter = await deployCounter(client);
  await outcome(client, await counter.add(1001n));
  const batch = await Promise.all(upTo(1000).map((value) => client.readContract(counter.less(value))));
  assert.deepEqual(batch, upTo(1000).reverse());

  const multicallAddress = "0xcA11bde05977b3631167028862bE2a173976CA11";
  const answers = await client.multicall({ multicallAddress, contracts: [...upTo(100), 2000n].map(counter.less) });
  assert.deepEqual(answers.map((it) => it.result ?? it.error.cause.reason), [...batch.slice(0, 100), "too much"]);
  return client.readContract(counter.less(2000n)).catch((error) => error.shortMessage);
}

async function confirmations(t, chain) {
  const provider = new JsonRpcProvider(chain.url);
  t.after(() => provider.destroy());
  const wallet = new Wallet((await user(t, chain)).key, provider);
  const receipt = await (await wallet.sendTransaction({ to: wallet.address })).wait(3);
  assert.ok((await receipt.confirmations()) >= 3);
  // The type differs: where the base fee is 0, ethers sends type 0.
  return [receipt.status, receipt.gasUsed];
}

/** ethers caches a nonce for 250 ms, so some of these payments are the same transaction. */
async function equalPayments(t, chain) {
  const provider = new JsonRpcProvider(chain.url);
  t.after(() => provider.destroy());
  const { client, key } = await user(t, chain);
  const [wallet, to] = [new Wallet(key, provider), Wallet.createRandom().address];
  const confirmed = [];
  for (let payment = 0; payment < 12; payment++) {
    const sent = await wallet.sendTransaction({ to, value: 1 }).catch((error) => assert.equal(error.code, "NONCE_EXPIRED"));
    if (sent) confirmed.push(await outcome(client, sent.hash));
  }
  assert.equal(await client.getBalance({ address: to }), BigInt(confirmed.length));

  const nonce = confirmed.length;
  const signed = await wallet.signTransaction(await wallet.populateTransaction({ to, nonce }));
  await outcome(client, (await provider.broadcastTransaction(signed)).hash);
  const again = provider.send("eth_sendRawTransaction", [signed]);
  return again.then(assert.fail, (error) => error.code);
}

async function events(t, chain) {
  const { client } = await user(t, chain);
  const counter = await deployCounter(client);
  const add = async (value) => outcome(client, await counter.add(value));
  const listeners = [chain.url, chain.url.replace("http", "ws")].flatMap((url) => [
    { name: `ethers at ${url}`, lines: start(t, "node", "listen.mjs", url, counter.address) },
    { name: `web3.py at ${url}`, lines: start(t, "python3", "listen.py", url, counter.address) },
  ]);
  // ethers does not say when its filter exists, so zeros are sent until everybody has seen one.
  await until("the listeners' first event", async () => {
    await add(0n);
    return listeners.every(({ lines }) => lines().includes("0"));
  });

  const values = upTo(20);
  const receipts = [];
  for (const value of values) {
    const [receipt] = await Promise.all([add(value), value === 10n && chain.killLeader()]);
    receipts.push(receipt);
  }
  for (const { name, lines } of listeners) {
    await until(`the last event of ${name}`, () => lines().includes(`${values.at(-1)}`));
    const seen = lines().slice(lines().findIndex((line) => line !== "0"));
    assert.deepEqual({ name, seen }, { name, seen: values.map(String) });
  }
  return receipts;
}

export const scenarios = [
  ["Hardhat Ignition deploys a token behind a proxy", ignition],
  ["forge script deploys with a salt while somebody else sends", forge],
  ["viem sends 30 transactions at once", burst],
  ["viem reads with a batch of 1,000 calls, and with multicall", reads],
  ["ethers gets three confirmations on an idle chain", confirmations],
  ["ethers has each confirmed payment paid, and gets an error for a duplicate", equalPayments],
  // The last one, since the member stays dead.
  ["ethers and web3.py get each event once and in order while the leader is killed", events],
];
