/**
 * Builds a CommonJS copy of the client library in dist/commonjs, for loaders such as Jest that cannot
 * `require` an ES module. Node.js itself loads the ES module through the `module-sync` condition.
 */
import { execSync } from 'node:child_process';
import { rmSync, writeFileSync } from 'node:fs';

const OUTPUT = 'dist/commonjs';

rmSync(OUTPUT, { recursive: true, force: true });
execSync('tsc -p tsconfig.commonjs.json', { stdio: 'inherit' });
writeFileSync(`${OUTPUT}/package.json`, '{ "type": "commonjs" }\n');
// The ES module needs `import.meta` to load its private instance of msgpackr.
writeFileSync(
  `${OUTPUT}/lib/protocol/msgpack/msgpackr.js`,
  "exports.msgpackr = require('msgpackr/index-no-eval');\n",
);
