// Runs every scenario on anvil, and then on each protocol that the arguments name.
import assert from "node:assert/strict";
import { test } from "node:test";
import { anvil, roadstead } from "./chains.mjs";
import { scenarios } from "./scenarios.mjs";

const onAnvil = new Map();

for (const name of ["anvil", ...process.argv.slice(2)]) {
  test(name, async (t) => {
    const chain = await (name === "anvil" ? anvil(t) : roadstead(t, name));
    for (const [title, scenario] of scenarios) {
      await t.test(title, { timeout: 120_000 }, async (t) => {
        const outcome = await scenario(t, { ...chain, ...(await chain.follower()) });
        if (name === "anvil") onAnvil.set(title, outcome);
        else assert.deepEqual(outcome, onAnvil.get(title));
      });
    }
  });
}
