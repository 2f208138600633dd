/**
 * Loads the standalone build of msgpackr on demand. Bundlers follow this `require`, whereas an
 * `import` would make every unbundled process parse a large file that it never uses.
 */
exports.load = (): unknown => require('msgpackr/index-no-eval');
