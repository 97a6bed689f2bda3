#!/usr/bin/env node
// As much of solc's command line as forge needs, on top of npm's compiler.
import { text } from "node:stream/consumers";
import solc from "solc";

if (process.argv.includes("--version")) console.log(`Version: ${solc.version()}`);
else console.log(solc.compile(await text(process.stdin)));
