// Prints the milliseconds from the start of the navigation until the console shows its groups, in five new pages.
import { setTimeout as pause } from "node:timers/promises";
import { browser, withConsole } from "./browser.mjs";
import { timeFirstView } from "./routed.mjs";

const times = [];
while (times.length < 5) {
  await withConsole({ prepare: (page) => page.addInitScript(timeFirstView) }, async (page) => {
    times.push(Math.round(await page.evaluate(() => window.firstView)));
  });
  // A node reuses a survey for a second.
  await pause(1_000);
}
await browser.close();
console.log(`the console's first view: ${times.join(", ")} ms`);
