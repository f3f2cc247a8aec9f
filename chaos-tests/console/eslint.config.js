const js = require("@eslint/js");
const globals = require("globals");

module.exports = [
  js.configs.recommended,
  { files: ["console/**"], languageOptions: { sourceType: "script", globals: globals.browser } },
  // The tests run some of their functions in the browser.
  { files: ["chaos-tests/**"], languageOptions: { sourceType: "commonjs", globals: { ...globals.node, ...globals.browser } } },
];
