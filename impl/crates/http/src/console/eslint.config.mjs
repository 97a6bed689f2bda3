// For .ci/lint-console, which copies the page's scripts to files/, the test's to test/, and conformance/ethereum.
import js from "@eslint/js";
import globals from "globals";

const parsesHtml = ["innerHTML", "outerHTML", "insertAdjacentHTML"];

export default [
  js.configs.recommended,
  {
    files: ["files/*.js"],
    languageOptions: { sourceType: "script", globals: globals.browser },
    rules: {
      "no-restricted-properties": ["error", ...parsesHtml.map((property) => ({ property, message: "Use dom.js." }))],
    },
  },
  // Some of the test's functions run in the page.
  { files: ["test/*.mjs"], languageOptions: { globals: { ...globals.node, ...globals.browser } } },
  { files: ["ethereum/**/*.{js,mjs}"], languageOptions: { globals: globals.node } },
];
