// Uses the console as an operator would; `run` starts it. The tests that kill nodes come last.
import assert from "node:assert/strict";
import { randomInt } from "node:crypto";
import { after, test } from "node:test";
import { browser, firstCellColour, sees, withConsole } from "./browser.mjs";
import { GROUPS, addGroups, addresses, load, overview, signal, until } from "./cluster.mjs";
import { firstViewIsFast, hostileTextStaysText, pollsSparingly, silenceIsNotZero, tenantsAreFound } from "./routed.mjs";

await addGroups();
after(() => browser.close());

test("a healthy cluster is shown as healthy", () =>
  withConsole({}, async (page) => {
    await sees(page, "#verdict", "The cluster is healthy");
    await sees(page, "#legend", "1,000 ok");
    await sees(page, "#events", "elected");
    assert.deepEqual(await page.locator("#nodes .badge").allTextContents(), ["up", "up", "up"]);
    await sees(page, "#nodes tr", /Node 2.*free of/);
    await page.locator("#map").hover({ position: { x: 3, y: 3 } });
    await sees(page, "#map-tip", /Group 1ok/);
  }));

test("the keyboard searches, moves in the map, opens a group and returns", () =>
  withConsole({}, async (page) => {
    const press = async (...keys) => {
      for (const key of keys) await page.keyboard.press(key);
    };
    await sees(page, "#found", "1,000 groups");
    await press("/");
    await page.keyboard.type("500..599 node:2 ok");
    await sees(page, "#found", "100 of 1,000 groups");
    await press("Tab", "Tab", "Tab", "End", "ArrowLeft");
    await sees(page, "#map-tip", "Group 598");
    await sees(page, "#map-spoken", "Group 598; ok");
    await press("Enter");
    await sees(page, "#group-facts", /Raft.*Term/);
    assert.ok(page.url().endsWith("&group=598"));
    await press("Escape");
    await sees(page, "#map-tip", "Group 598");
    await press("Home", "ArrowRight", "Tab", "Tab");
    await sees(page, ":focus", "Group 500");
    // A poll must not take the focus away.
    await page.waitForResponse("**/v1/cluster");
    await page.waitForResponse("**/v1/cluster");
    await sees(page, ":focus", "Group 500");
  }));

test("going back returns to the place in the list", () =>
  withConsole({}, async (page) => {
    await page.getByLabel("Search groups").fill("100..");
    await page.getByLabel("Sort").selectOption("Id");
    for (let clicks = 0; clicks < 3; clicks++) await page.getByRole("button", { name: "Show more" }).click();
    const link = page.locator("#groups").getByRole("link", { name: "Group 160" });
    const allGroups = () => page.getByRole("link", { name: "All groups" }).click();
    for (const goBack of [() => page.goBack(), allGroups, () => page.keyboard.press("Escape")]) {
      await link.scrollIntoViewIfNeeded();
      const { y } = await link.boundingBox();
      await link.click();
      await sees(page, "#members", "leader");
      await goBack();
      await sees(page, "a:focus", "Group 160");
      assert.equal((await link.boundingBox()).y, y);
    }
  }));

test("links and reloads keep the order and the colour", () =>
  withConsole({ hash: "#sort=constructor&colour=none&rows=-1" }, async (page) => {
    async function hasChoices(found) {
      await sees(page, "#found", found);
      assert.deepEqual([await page.inputValue("#order"), await page.inputValue("#colour")], ["leader", "size"]);
    }
    async function follow(selector) {
      const href = await page.locator(selector).first().evaluate((it) => it.href);
      await page.goto("about:blank");
      await page.goto(href);
    }
    await sees(page, "#groups tr:last-child", "Group 5");
    await page.getByLabel("Sort").selectOption("Leader");
    await page.getByLabel("Colour").selectOption("Size");
    await page.reload();
    await hasChoices(/^1,000 groups/);
    await follow('#nodes a[href*="leader%3A2"]');
    await hasChoices(/^\d+ of/);
    await follow("#groups a");
    await page.getByRole("link", { name: "All groups" }).click();
    await hasChoices(/^\d+ of/);
    await follow(".brand");
    await hasChoices(/^1,000 groups/);
  }));

test("the theme follows the system, and a choice is remembered", () =>
  withConsole({ colorScheme: "dark" }, async (page) => {
    await sees(page, "#found", "1,000 groups");
    const dark = await firstCellColour(page);
    await page.getByRole("button", { name: "Light theme" }).click();
    assert.notEqual(await firstCellColour(page), dark);
    await page.reload();
    await page.getByRole("button", { name: "Dark theme" }).waitFor();
  }));

test("the address of a group that does not exist says so", () =>
  withConsole({ hash: "#group=4711", mayFail: true }, async (page) => {
    await sees(page, "#group-health", "not found");
    await sees(page, "#group-problems", "No node has group 4711");
  }));

test("names and error texts stay text", hostileTextStaysText);
test("one of 1,000 tenants is found by its name", tenantsAreFound);
test("what a silent node has not reported is not shown as zero or as healthy", silenceIsNotZero);
test("the first view of 10,000 groups takes less than a second of work", firstViewIsFast);
test("the page asks one request at a time, and none while hidden", pollsSparingly);

test("a group under load is found without its id", (t) =>
  withConsole({}, async (page) => {
    // Not the first, which is on top without any load.
    const group = randomInt(2, GROUPS + 1);
    await page.getByLabel("Colour").selectOption("Rate");
    await page.getByLabel("Sort").selectOption("Highest rate");
    const idle = await firstCellColour(page);
    load(t, { group, rate: 200 });
    await until("the first cell shows load", async () => (await firstCellColour(page)) !== idle);
    await page.locator("#map").click({ position: { x: 3, y: 3 } });
    await sees(page, "#members", "leader");
    assert.equal(await page.locator("#group-title").textContent(), `Group ${group}`);
    await sees(page, "#rate-plot", /Writes[1-9]\d/);
    await sees(page, "#latency-plot", /Latency[\d.]+ m?s/);
    await page.getByRole("link", { name: "All groups" }).click();
    await sees(page, "#totals a", new RegExp(`^${group}$`));
  }));

test("the README's picture", { skip: !process.env.SCREENSHOT }, (t) =>
  withConsole({ viewport: { width: 1280, height: 830 } }, async (page) => {
    load(t, { group: 301, groups: 90, rate: 45 });
    load(t, { group: 707, rate: 130 });
    await page.getByLabel("Colour").selectOption("Rate");
    await sees(page, "#totals a", "707");
    for (let polls = 0; polls < 3; polls++) await page.waitForResponse("**/v1/cluster");
    await sees(page, "#verdict", "is healthy");
    await page.screenshot({ path: process.env.SCREENSHOT });
  }));

/** One of the hundreds of groups that node 3 has led. */
let orphan;

test("a killed node and its groups change within five seconds", (t) =>
  withConsole({}, async (page) => {
    await sees(page, "#legend", "1,000 ok");
    orphan = (await overview()).groups.findLast((it) => it.leader === 3).id;
    const healthy = await firstCellColour(page);
    // Right after a poll, when the next one is furthest away.
    await page.waitForResponse("**/v1/cluster");
    const killedAt = performance.now();
    signal(3, "SIGKILL");
    await sees(page, "#nodes tr", /Node 3down.*data \d+ s old/);
    await sees(page, "#legend li", /^0 ok/);
    await sees(page, "#problems", /Node 3 at .* is down.*Start the node/);
    assert.notEqual(await firstCellColour(page), healthy);
    const seconds = (performance.now() - killedAt) / 1e3;
    t.diagnostic(`shown after ${seconds.toFixed(1)} s`);
    assert.ok(seconds < 5, `it took ${seconds} s`);
    await sees(page, "#legend", "1,000 degraded");
    await page.locator("#groups a").first().click();
    await sees(page, "#members tr", /Node 3.*down/);
  }));

test("a group's page lists its elections, also one of hundreds that a dead node has won", () =>
  withConsole({ hash: `#group=${orphan}` }, (page) =>
    sees(page, "#group-events", /^Node [12] was elected in term \d.*Node 3 was elected in term \d/),
  ));

test("old data is shown as old while the serving node hangs, and after it dies", () =>
  withConsole({ mayFail: true }, async (page) => {
    await sees(page, "#found", "1,000 groups");
    signal(1, "SIGSTOP");
    try {
      await sees(page, "#outage", /has not responded recently.*The data below is \d+ s old/s);
    } finally {
      signal(1, "SIGCONT");
    }
    await page.locator("#outage").waitFor({ state: "hidden" });
    signal(1, "SIGKILL");
    await sees(page, "#outage", /Node 1, which serves this page, does not respond.*The data below is \d+ s old/s);
    await sees(page, ".is-old #verdict", / (was|were) /);
    await sees(page, ".is-old #found", "1,000 groups");
    assert.equal(await page.locator("#outage a").first().getAttribute("href"), `http://${addresses[1]}/ui/`);
  }));
