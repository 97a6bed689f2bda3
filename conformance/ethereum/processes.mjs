import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";

/** Returns the first true value of `condition`, within a minute. */
export async function until(what, condition) {
  for (const deadline = Date.now() + 60_000; Date.now() < deadline; await setTimeout(200)) {
    const value = await condition();
    if (value) return value;
  }
  assert.fail(`waited a minute for ${what}`);
}

/** Starts a program that must run until the test `t` ends. Returns a function that gives its lines so far. */
export function start(t, program, ...args) {
  const child = spawn(program, args);
  const exited = once(child, "exit");
  const lines = [];
  let errors = "";
  createInterface(child.stdout).on("line", (line) => lines.push(line));
  child.stderr.on("data", (text) => (errors += text));
  t.after(() => {
    child.kill();
    return exited;
  });
  return () => {
    assert.equal(child.exitCode ?? child.signalCode, null, `${child.spawnargs.join(" ")} has ended: ${errors}`);
    return lines;
  };
}
