// Opens the console in Chromium, and checks what must hold for every page.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { chromium } from "playwright-core";
import { origin } from "./cluster.mjs";

export const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--no-proxy-server"] });

async function serveFrom(folder, page) {
  const policy = (await fetch(`${origin}/ui/`)).headers.get("content-security-policy");
  await page.route(`${origin}/ui/**`, (route) => {
    const name = new URL(route.request().url()).pathname.slice("/ui/".length) || "index.html";
    const headers = { "content-security-policy": policy };
    if (name !== "console.js") return route.fulfill({ path: join(folder, name), headers });
    const read = (file) => readFileSync(join(folder, file), "utf8");
    const scripts = read("../mod.rs").match(/(?<=^ {4}")[\w.]+\.js/gm);
    return route.fulfill({ body: scripts.map(read).join("\n"), contentType: "text/javascript", headers });
  });
}

/**
 * Runs `steps` on a new page, which must only read, only from its node, and log no error.
 * `prepare` runs before the page loads; `mayFail` allows requests that fail.
 */
export async function withConsole({ hash = "", prepare, mayFail = false, ...options }, steps) {
  // Chromium has no option to trust the CA of a test.
  const page = await browser.newPage({ viewport: { width: 1280, height: 900 }, ignoreHTTPSErrors: true, ...options });
  const faults = [];
  page.setDefaultTimeout(15_000);
  page.on("pageerror", (error) => faults.push(String(error)));
  // Chromium logs each violation of the content security policy as an error.
  page.on("console", (message) => {
    const isExpected = mayFail && message.text().startsWith("Failed to load resource");
    if (message.type() === "error" && !isExpected) faults.push(message.text());
  });
  page.on("request", (request) => {
    const isOwn = request.url().startsWith(`${origin}/`) && request.method() === "GET";
    if (!isOwn) faults.push(`${request.method()} ${request.url()}`);
  });
  try {
    if (process.env.CONSOLE_FILES) await serveFrom(process.env.CONSOLE_FILES, page);
    await prepare?.(page);
    await page.goto(`${origin}/ui/${hash}`);
    await steps(page);
    assert.deepEqual(faults, []);
  } finally {
    await page.close();
  }
}

/** Waits until an element that `selector` names shows `text`. */
export const sees = (page, selector, text) => page.locator(selector).filter({ hasText: text }).first().waitFor();

/** The cells that are cut off at the side of their card or of the window, or have no visible title. */
export const hiddenColumns = (page) =>
  page.locator(".scroll tbody td:visible:not(.remark *)").evaluateAll((cells) => {
    const right = (element) => element.getBoundingClientRect().right;
    const isCut = (cell) => right(cell) > Math.min(innerWidth, right(cell.closest(".scroll"))) + 1;
    const hasTitle = (cell) =>
      cell.closest("table").tHead.checkVisibility() || getComputedStyle(cell, "::before").content !== "none";
    return cells.filter((it) => isCut(it) || !hasTitle(it)).map((it) => it.textContent);
  });

/** The heat map's colour in the corner of its first cell. */
export const firstCellColour = (page) =>
  page.locator("#map").evaluate((canvas) => canvas.getContext("2d").getImageData(1, 1, 1, 1).data.join());
