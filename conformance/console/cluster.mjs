// The three nodes that `run` has started.
import { execFile, spawn } from "node:child_process";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";

export const GROUPS = 1000;
export const addresses = process.env.ROADSTEAD_ENDPOINTS.split(",");
/** Of node 1, which serves the page. */
export const origin = `${process.env.ROADSTEAD_CACERT ? "https" : "http"}://${addresses[0]}`;
export const authorization = process.env.ROADSTEAD_TOKEN && `Bearer ${process.env.ROADSTEAD_TOKEN}`;

/** Returns what `condition` returns, once that is true. */
export async function until(what, condition, seconds = 30) {
  const deadline = performance.now() + seconds * 1e3;
  for (;;) {
    const result = await condition();
    if (result) return result;
    if (performance.now() > deadline) throw new Error(`not within ${seconds} s: ${what}`);
    await setTimeout(50);
  }
}

export const overview = async () =>
  (await fetch(`${origin}/v1/cluster`, { headers: authorization && { authorization } })).json();

export const roadstead = (...words) => promisify(execFile)(process.env.ROADSTEAD, [...words, "--timeout", "30"]);

export async function untilNodesAreUp() {
  const nodes = async () => (await overview().catch(() => ({}))).nodes?.filter((it) => it.state === "up");
  await until("three nodes are up", async () => (await nodes())?.length === 3);
}

export async function addGroups() {
  await untilNodesAreUp();
  await roadstead("group", "add", `1..${GROUPS}`, "--replicas", "3");
  // Requests show in the rates for a few seconds, and would change the order that the tests expect.
  const isIdle = (group) => !group.writes_per_second && !group.reads_per_second;
  const isWell = ({ health, groups }) => health === "ok" && groups.length === GROUPS && groups.every(isIdle);
  await until("all groups are ok and idle", async () => isWell(await overview()), 120);
}

/** Writes to `groups` groups from `group` on, until the test `t` ends. */
export function load(t, { group, groups = 1, rate }) {
  const options = Object.entries({ group, groups, rate, seconds: 300, warmup: 0, keys: 100 });
  const words = options.flatMap(([name, value]) => [`--${name}`, String(value)]);
  const bench = spawn(process.env.ROADSTEAD, ["bench", ...words], { stdio: ["ignore", "ignore", "inherit"] });
  t.after(() => bench.kill("SIGKILL"));
}

export const signal = (node, name) => process.kill(Number(process.env.NODE_PIDS.split(" ")[node - 1]), name);
