// Starts chains for a test `t`. Each has a key with ether; `follower()` gives a URL, and a way to kill the leader.
import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { readFileSync } from "node:fs";
import { createServer } from "node:net";
import { createTestClient, http } from "viem";
import { start, until } from "./processes.mjs";

const read = (file) => readFileSync(file, "utf8").trim();

export async function anvil(t) {
  // Without empty blocks nothing would get a second confirmation.
  const lines = start(t, "anvil", "--port=0", "--hardfork=osaka", "--block-time=1", "--mixed-mining");
  const find = (pattern) => lines().join("\n").match(pattern)?.[1];
  const url = `http://${await until("anvil", () => find(/Listening on (\S+)/))}`;
  const [, address, code] = read("multicall3.toml").match(/"(0xcA11\w+)"\]\s+code = """([^"]+)/);
  const client = createTestClient({ mode: "anvil", transport: http(url) });
  await client.setCode({ address, bytecode: `0x${code.replace(/\s/g, "")}` });
  return { name: "anvil", key: find(/\(0\) (0x\w{64})/), follower: () => ({ url, killLeader() {} }) };
}

function isFree(port) {
  return new Promise((resolve) => {
    const server = createServer().on("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });
}

export async function roadstead(t, protocol) {
  const port = await until("four free ports in a row", async () => {
    const first = randomInt(28_000, 28_996);
    return (await Promise.all([0, 1, 2, 3].map((offset) => isFree(first + offset)))).every(Boolean) && first;
  });
  const options = ["--service=contract", "--groups=1", `--protocol=${protocol}`, `--dir=${protocol}`, `--port=${port}`];
  const lines = start(t, process.env.ROADSTEAD, "dev", ...options);
  await until("the cluster", () => lines().some((line) => line.startsWith("ready")));

  const group = (node) => `http://127.0.0.1:${port + node - 1}/v1/groups/1`;
  const leader = (node) => until("a leader", async () => (await (await fetch(group(node))).json()).leader);
  return {
    name: protocol,
    key: read(`${protocol}/alice.key`),
    async follower() {
      const node = (await leader(1)) === 3 ? 2 : 3;
      async function killLeader() {
        const victim = await leader(node);
        assert.notEqual(victim, node, "the follower has become the leader");
        process.kill(Number(read(`${protocol}/n${victim}/pid`)), "SIGKILL");
      }
      return { url: `${group(node)}/eth`, killLeader };
    },
  };
}
