// Uses the console of a cluster with TLS, operators and tenants; `run` starts it. The last test kills a node.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { after, test } from "node:test";
import { browser, firstCellColour, hiddenColumns, sees, withConsole } from "./browser.mjs";
import { authorization, origin, overview, roadstead, signal, until, untilNodesAreUp } from "./cluster.mjs";

const PASSWORD = "grün/ß:1";
const LONG_NAME = `billing-${"x".repeat(55)}`;

function put(tenant, value) {
  const [cert, key] = ["client.pem", "client-key.pem"].map((it) => readFileSync(`${tenant}/${it}`));
  return new Promise((resolve, reject) => {
    const call = request(`${origin}/v3/kv/put`, { method: "POST", cert, key }, (it) => resolve(it.resume()));
    call.on("error", reject).end(JSON.stringify({ key: btoa("k"), value: btoa(value) }));
  });
}

const tenant = async (name) => (await overview()).tenants.find((it) => it.name === name);
const asOperator = (options, steps) => withConsole({ extraHTTPHeaders: { authorization }, ...options }, steps);

await untilNodesAreUp();
writeFileSync("password", PASSWORD);
await roadstead("operator", "add", "ada", "--new-password-file", "password");
await roadstead("tenant", "create", "acme", "--quota", "1MiB", "--out", "acme");
for (const name of ["acme-test", "paused", LONG_NAME]) await roadstead("tenant", "create", name, "--out", name);
await roadstead("tenant", "suspend", "paused");
await roadstead("group", "add", "900", "--members", "3", "--consensus-protocol", "raft");
await until("acme is full", async () => (await put("acme", "v".repeat(4e5))).statusCode === 429);
await until("the nodes report that", async () => (await overview()).groups.some((it) => it.no_space));
await until("all groups are ok", async () => (await overview()).groups.every((it) => it.health === "ok"));
after(() => browser.close());

test("a wrong password gets a message, and the right one lasts until the operator logs out", () =>
  withConsole({ hash: "#group=900", mayFail: true }, async (page) => {
    async function logIn(name, password) {
      await page.getByLabel("Name").fill(name);
      await page.getByLabel("Password").pressSequentially(password);
      await page.keyboard.press("Enter");
    }
    // With a Basic challenge, a browser with a window would ask by itself.
    await page.getByLabel("Password").waitFor();
    const [refusal] = await Promise.all([page.waitForResponse("**/v1/cluster"), page.reload()]);
    assert.match(await refusal.headerValue("www-authenticate"), /^Bearer/);
    for (const [name, password] of [["ada", "wrong"], ["nobody", PASSWORD]]) {
      await logIn(name, password);
      await sees(page, "#login-result", "Wrong name or password");
    }
    assert.equal(await page.locator("#group:visible, #overview:visible, #outage:visible").count(), 0);
    await logIn("ada", PASSWORD);
    await sees(page, "#members", "leader");
    await page.reload();
    await sees(page, "#members", "leader");
    await page.getByRole("button", { name: "Log out" }).click();
    await page.getByRole("button", { name: "Log out" }).waitFor({ state: "hidden" });
    await logIn("", process.env.ROADSTEAD_TOKEN);
    await sees(page, "#members", "leader");
  }));

test("a failed login is not retried, and a revoked one hides the data", () =>
  withConsole({ mayFail: true, prepare: (page) => page.clock.install() }, async (page) => {
    await roadstead("operator", "add", "bob", "--new-password-file", "password");
    await page.getByLabel("Name").fill("bob");
    await page.getByLabel("Password").fill(PASSWORD);
    await page.getByRole("button", { name: "Log in" }).click();
    await sees(page, "#tenants", "acme");
    await roadstead("operator", "remove", "bob");
    await sees(page, "#login-result", "not an operator");
    assert.ok(await page.locator("#overview").isHidden());
    await page.evaluate(() => (window.fetch = () => (window.hasAsked = true)));
    await page.clock.runFor(10_000);
    assert.equal(await page.evaluate(() => window.hasAsked), undefined);
  }));

test("a full or suspended tenant is not shown as healthy", () =>
  asOperator({}, async (page) => {
    await sees(page, "#verdict p", /^Groups: 1 full, 1 suspended, \d ok\.$/);
    await page.getByLabel("Search groups").fill("900");
    const healthy = await firstCellColour(page);
    for (const [name, state, advice] of [
      ["acme", "full", "set acme --quota"],
      ["paused", "suspended", "resume paused"],
    ]) {
      await page.getByRole("link", { name: `1 ${state}` }).click();
      await sees(page, "#found", /^1 of/);
      assert.notEqual(await firstCellColour(page), healthy);
      await sees(page, "#groups tr:has(.restricted)", new RegExp(`^${name} .*${state}`));
      await sees(page, "#tenants tr:has(.restricted)", `${name}${state}`);
      await page.locator("#groups a").click();
      await sees(page, "#group-health", new RegExp(`^${state} .* rejects`));
      await sees(page, "#group-problems", `roadstead tenant ${advice}`);
      await page.goBack();
    }
  }));

test("the search of groups finds tenants by name", () =>
  asOperator({}, async (page) => {
    const find = page.getByLabel("Search groups");
    for (const [query, found] of Object.entries({ ACM: /^2 of/, "acme ok": /^1 of/, "900 paused": /^2 of/ })) {
      await find.fill(query);
      await sees(page, "#found", found);
    }
    await find.fill("zed");
    await sees(page, "#found", "matches no tenant");
    await find.fill("acme-test");
    await find.press("Enter");
    await sees(page, "#group-title", /^acme-test /);
  }));

test("no column is out of sight at any width", () =>
  asOperator({}, async (page) => {
    const { group } = await tenant(LONG_NAME);
    for (const [hash, shown] of [["#rows=30", "#groups"], [`#group=${group}`, "#usage"]]) {
      await page.goto(`${origin}/ui/${hash}`);
      await sees(page, shown, "billing");
      for (const width of [320, 1600, 1100, 768, 390]) {
        await page.setViewportSize({ width, height: 800 });
        await until(`all columns fit into ${width} pixels`, async () => (await hiddenColumns(page)).length === 0, 5);
        if (width === 1600) assert.ok(await page.locator(`${shown} thead`).isVisible());
      }
    }
  }));

test("an unreachable group has no figures, and no advice to delete it", () =>
  asOperator({ hash: "#group=900" }, async (page) => {
    await sees(page, "#group-facts", /Keys0Size/);
    signal(3, "SIGKILL");
    await sees(page, "#group-facts", /Term\?Leader\?Commit index\?Lag\?Keys\?Size\?/);
    await sees(page, "#group-problems", /Start the nodes that are down/);
    assert.doesNotMatch(await page.locator("#group-problems").textContent(), /delete|remove/);
    await sees(page, "#members tbody", /Node 3voterdown\?\?\?\?/);
    await page.goto(`${origin}/ui/#find=900&colour=lag`);
    await sees(page, "#groups tbody", /unavailableold\?3\?\?\?\?/);
    await sees(page, "#legend", "no data");
    // The other groups have a member on that node, too.
    await page.getByLabel("Search groups").fill("acme-test");
    await sees(page, '#groups [data-title="Lag"]', "?");
  }));
