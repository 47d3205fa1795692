// CommonJS, since only require finds the tools through NODE_PATH.
const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  js.configs.recommended,
  { languageOptions: { globals: globals.browser } },
  { files: ["**/*.test.js", "**/*.mjs", "**/*.cjs"], languageOptions: { globals: globals.node } },
  { files: ["web/files/tx.js"], rules: { "no-control-regex": "off" } }, // it looks for control characters
];
