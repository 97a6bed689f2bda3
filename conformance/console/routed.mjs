// Checks on answers that a healthy cluster of this size does not give: the browser gets changed copies.
import assert from "node:assert/strict";
import { sees, withConsole } from "./browser.mjs";
import { addresses, origin, overview } from "./cluster.mjs";

const answer = (page, path, json) => page.route(`${origin}${path}`, (route) => route.fulfill({ json }));

export async function hostileTextStaysText() {
  const text = "<img src=x onerror=alert(1)> \x1b[31m \u202e `<b>bold</b>`";
  const shown = "<img src=x onerror=alert(1)> \\u{1b}[31m \\u{202e}";
  const cluster = await overview();
  cluster.problems = [{ critical: true, text, advice: text, groups: [1] }];
  cluster.notices = [{ critical: false, text, advice: text, groups: [] }];
  cluster.waiting = [{ text, blocked: true, groups: 2 }];
  cluster.evacuations = [{ node: 3, groups: 2 }];
  cluster.events = [{ age_seconds: 1, node: 1, kind: text, text, groups: [1] }];
  const node = { ...cluster.nodes[2], state: "down", reason: text, zone: text, version: text };
  cluster.nodes.splice(2, 1, { ...node, addr: text }, { ...node, id: 4, addr: `user@${addresses[2]}/path` });
  const group = await (await fetch(`${origin}/v1/cluster/groups/1`)).json();
  Object.assign(group, { problems: cluster.problems, notices: cluster.notices });
  Object.assign(group, { service: text, replicas: [{ node: 1, role: text, state: text, reason: text }] });

  async function prepare(page) {
    await answer(page, "/v1/cluster", cluster);
    await answer(page, "/v1/cluster/groups/1", group);
  }
  await withConsole({ prepare, mayFail: true }, async (page) => {
    async function showsAsText(...selectors) {
      for (const selector of selectors) await sees(page, selector, shown);
      assert.equal(await page.locator("img, b").count(), 0);
    }
    await showsAsText("#problems .badge", "#problems p", "#nodes .name", "#nodes .prose", "#events");
    await showsAsText("#problems li.unknown", "#repairs");
    await sees(page, "#repairs", /Node 3 is dead.*Blocked/);
    await page.locator("#problems a").click();
    await showsAsText("#group-facts", "#members", "#group-problems", "#group-events");
    await page.route(`${origin}/v1/cluster`, (route) => route.fulfill({ status: 503, json: { error: text } }));
    await showsAsText("#outage");
    const links = await page.locator("#outage a").evaluateAll((all) => all.map((it) => it.href));
    assert.deepEqual(links, [`http://${addresses[1]}/ui/#group=1`]);
  });
}

export async function tenantsAreFound() {
  const cluster = await overview();
  const load = { connections: 3, watches: 0, requests_per_second: 0 };
  const usage = { data: { bytes: 1024, leases: 0 }, total: { ...load, connections: 9 }, peak: load };
  const tenant = { state: "serving", health: "ok", causes: [], limits: { quota_bytes: 2048, connections: 4 }, usage };
  cluster.tenants = cluster.groups.map(({ id }) => ({ ...tenant, group: id, name: `team-${id}` })).reverse();
  Object.assign(cluster.tenants[0], { name: "<b>full</b>", causes: ["tenant_no_space"] });
  await withConsole({ prepare: (page) => answer(page, "/v1/cluster", cluster) }, async (page) => {
    await sees(page, "#tenants-found", "50 of 1,000 tenants");
    await sees(page, "#tenants tbody tr:first-child", /<b>full<\/b>.*NOSPACE/);
    await page.getByLabel("Search tenants").fill("team-7");
    await page.getByRole("table", { name: "Tenants" }).getByRole("link", { name: "team-7", exact: true }).click();
    await sees(page, "#usage", /team-7ok.*1 KiB of 2 KiB.*3 of 4/);
  });
}

export async function silenceIsNotZero() {
  const cluster = await overview();
  const load = { connections: 3, watches: 0, requests_per_second: 0 };
  const usage = { data: null, total: load, peak: load };
  const tenant = { state: "serving", health: "ok", causes: [], limits: {}, usage };
  const group = { health: "ok", leader: 3, members: [1, 2, 3], partial: true };
  Object.assign(cluster, { health: "degraded", groups: [{ ...group, id: 1, reads_per_second: 20 }] });
  cluster.nodes[2].state = "unknown";
  await withConsole({ prepare: (page) => answer(page, "/v1/cluster", cluster) }, async (page) => {
    await sees(page, "#verdict p", "some members have not responded");
    await sees(page, "#totals", "Writes/s?Reads/s≥ 20");
    await sees(page, "#groups tbody", /1, 2, 3\?≥ 20\?\?\?$/);
    cluster.groups[0].no_space = true;
    await sees(page, "#verdict p", "Groups: 1 full.");
    cluster.groups = [{ ...group, id: 1, tenant: "acme" }];
    cluster.tenants = [{ ...tenant, name: "acme", group: 1 }];
    await sees(page, "#tenants tbody", /^acmeunknownserving\?\?\?≥ 3\?$/);
    await sees(page, "#verdict p", "Groups: 1 unknown.");
    cluster.groups = [];
    await sees(page, "#verdict p", "The nodes that have responded have no groups.");
  });
}

/** Notes when the frame with the first groups has been painted, counted from the start of the navigation. */
export function timeFirstView() {
  window.firstView = new Promise((resolve) => {
    const painted = () => requestAnimationFrame(() => setTimeout(() => resolve(performance.now())));
    const observer = new MutationObserver(() => document.querySelector("#groups a") && painted());
    observer.observe(document, { childList: true, subtree: true });
  });
}

export async function firstViewIsFast(t) {
  const cluster = await overview();
  cluster.groups = Array.from({ length: 10_000 }, (_, at) => ({ ...cluster.groups[at % 1000], id: at + 1 }));
  let devTools;
  async function prepare(page) {
    await answer(page, "/v1/cluster", cluster);
    await page.addInitScript(timeFirstView);
    devTools = await page.context().newCDPSession(page);
    await devTools.send("Performance.enable", { timeDomain: "threadTicks" });
  }
  await withConsole({ prepare }, async (page) => {
    const elapsed = Math.round(await page.evaluate(() => window.firstView));
    // The limit is on the page's processor time: the time that passes depends on what else the machine runs.
    const { metrics } = await devTools.send("Performance.getMetrics");
    const busy = Math.round(metrics.find((it) => it.name === "TaskDuration").value * 1e3);
    await sees(page, "#found", "10,000 groups");
    t.diagnostic(`first view after ${elapsed} ms, with ${busy} ms of processor time`);
    assert.ok(busy > 0 && busy < 1_000, `the first view took ${busy} ms of processor time`);
  });
}

export async function pollsSparingly() {
  async function prepare(page) {
    await page.clock.install();
    // Counted in the page, where the count is exact as soon as the clock has moved.
    await page.addInitScript(() => {
      const { fetch } = window;
      window.asked = 0;
      window.fetch = (...words) => (++window.asked && window.hangs ? new Promise(() => {}) : fetch(...words));
    });
  }
  await withConsole({ prepare }, async (page) => {
    const setHidden = (value) => {
      Object.defineProperty(document, "hidden", { value, configurable: true });
      document.dispatchEvent(new Event("visibilitychange"));
      return window.asked;
    };
    await sees(page, "#verdict", "is healthy");
    const before = await page.evaluate(setHidden, true);
    await page.clock.runFor(9_000);
    assert.equal(await page.evaluate(() => window.asked), before, "a hidden tab asks nothing");
    await page.evaluate(() => (window.hangs = true));
    await page.evaluate(setHidden, false);
    await page.clock.runFor(100);
    await page.evaluate(setHidden, false);
    await page.clock.runFor(9_000);
    assert.equal(await page.evaluate(() => window.asked), before + 1, "one request at a time");
    await sees(page, "#outage", "has not responded recently");
  });
}
