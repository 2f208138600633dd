/**
 * Builds a CommonJS copy of the entry points in dist/commonjs, for loaders such as Jest that cannot
 * `require` an ES module. Node.js itself loads the ES modules through the `module-sync` condition.
 */
import { execSync } from 'node:child_process';
import { appendFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path/posix';

const OUTPUT = 'dist/commonjs';

/** Returns the path from a file in the copy to its original. */
const pathToOriginal = (file) => relative(dirname(join(OUTPUT, file)), join('dist', file));

rmSync(OUTPUT, { recursive: true, force: true });
execSync('tsc -p tsconfig.commonjs.json', { stdio: 'inherit' });
writeFileSync(`${OUTPUT}/package.json`, '{ "type": "commonjs" }\n');
// The ES module loads a private instance of msgpackr, which needs the module cache of Node.js.
writeFileSync(
  `${OUTPUT}/lib/protocol/msgpack/msgpackr.js`,
  "exports.msgpackr = require('msgpackr/index-no-eval');\n",
);

// A module finds the package's other files relative to the location of its original.
for (const entry of readdirSync(OUTPUT, { recursive: true, encoding: 'utf8' })) {
  const file = entry.replaceAll('\\', '/');
  const code = file.endsWith('.js') ? readFileSync(join(OUTPUT, file), 'utf8') : '';
  if (!code.includes('import.meta')) continue;
  const toUrl = "require('node:url').pathToFileURL";
  const url = `new URL('${pathToOriginal(file)}', ${toUrl}(__filename)).href`;
  const meta = `{ url: ${url}, resolve: (name) => ${toUrl}(require.resolve(name)).href }`;
  const declared = code.replace('"use strict";', `$& const importMeta = ${meta};`);
  writeFileSync(join(OUTPUT, file), declared.replaceAll('import.meta', 'importMeta'));
}

for (const source of JSON.parse(readFileSync('tsconfig.commonjs.json', 'utf8')).files) {
  const file = source.replace(/\.ts$/, '.js');
  // A file tracer such as @vercel/nft may follow a `require` to this copy, although Node.js loads the
  // original. The function is never called, but makes the tracer keep both.
  appendFileSync(
    join(OUTPUT, file),
    `function resolveOriginal() { return require.resolve('${pathToOriginal(file)}'); }\n`,
  );
  // With a second set of declarations, a `Client` from an ES module would not be a `Client` here.
  writeFileSync(
    join(OUTPUT, source.replace(/\.ts$/, '.d.ts')),
    '// @ts-ignore: Only the types come from the ES module, which `module: node16` would reject.\n' +
      `export * from '${pathToOriginal(file)}';\n`,
  );
}
