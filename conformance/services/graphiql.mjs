// Types into GraphiQL of a ledger group and waits for the answers: node graphiql.mjs BROWSER
import { chromium } from "playwright-core";

const browser = await chromium.launch({ executablePath: process.argv[2], args: ["--no-proxy-server"] });
const page = await browser.newPage({ viewport: { width: 1200, height: 600 } });
await page.route("https://unpkg.com/**", (route) => {
  const path = "node_modules" + new URL(route.request().url()).pathname.replace(/@[^/]+/, "");
  return route.fulfill({ path, headers: { "access-control-allow-origin": "*" } });
});
await page.goto("http://127.0.0.1:7400/v1/groups/1/graphql");

async function ask(query, expected) {
  await page.locator(".graphiql-query-editor .CodeMirror").click();
  await page.keyboard.press("Control+A");
  await page.keyboard.insertText(query);
  // GraphiQL parses what is typed a little later, and stores it then.
  await page.waitForFunction((typed) => localStorage["graphiql:query"] === typed, query);
  await page.getByRole("button", { name: "Execute query" }).click();
  await page.locator(".graphiql-response").getByText(expected).waitFor();
}

// The explorer needs the whole schema, which must pass the limits of queries.
await page.getByRole("button", { name: "Show Documentation Explorer" }).click();
await page.getByRole("link", { name: "Unspent" }).waitFor();
await ask("{\n  transactions(limit: 2) {\n    operation\n    data\n    metadata\n    outputs { amount }\n  }\n}", "Vasa");
if (process.env.SCREENSHOT) await page.screenshot({ path: process.env.SCREENSHOT });
await ask("subscription { transactions(after: 3) { metadata } }", "a gift");
await browser.close();
console.log("GraphiQL has answered a query and a subscription");
