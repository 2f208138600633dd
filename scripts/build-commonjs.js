/**
 * Builds a CommonJS copy of the entry points in dist/commonjs for Jest, which can `require` an ES module
 * only with `--experimental-vm-modules`. Node.js loads the ES modules through the `module-sync` condition.
 * The copy contains the dependencies that are only ES modules, for the same reason.
 */
import { appendFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { dirname, join, relative } from 'node:path/posix';
import { build } from 'rolldown';
import { createGroups } from './chunks.js';
import { formatLicenses, isInLibrary, isInstalled, isOnlyModule } from './libraries.js';

const OUTPUT = 'dist/commonjs';
const { exports } = JSON.parse(readFileSync('package.json', 'utf8'));
const COPIES = new Set(Object.values(exports).flatMap((target) => target.require?.default ?? []));
const ENTRY_POINTS = [...COPIES].map((path) => relative(OUTPUT, path));
/** The ES module loads a private instance of msgpackr, which needs the module cache of Node.js. */
const MSGPACKR = 'lib/protocol/msgpack/msgpackr.js';
const MSGPACKR_COPY = "exports.msgpackr = require('msgpackr/index-no-eval');\n";
/** This module must run before any chunk, which may fail without it. */
const REFUSE_BUNDLE = 'streams/startup/refuse-bundle.js';
/** The programs by which the modules are divided into chunks (see chunks.js). */
const PROGRAMS = [
  { guard: [REFUSE_BUNDLE] },
  {
    client: ['lib/client/client.js'],
    // The gateway and the adapters share the last two with a node, whose addons they must not load.
    api: ['streams/index.js', 'lib/util/mounts.js', 'lib/protocol/typed-json/formats.js'],
  },
  {
    node: [
      'streams/startup/run-node.js',
      'streams/startup/run-member.js',
      'streams/embed/replica.js',
    ],
    sim: ['lib/sim/index.js'],
  },
];

/** Returns the path from a file in the copy to its original, or to another path in dist/. */
const pathToOriginal = (file, path = file) =>
  relative(dirname(join(OUTPUT, file)), join('dist', path));
const readCompiled = (path) => readFileSync(join('dist/unbundled', path), 'utf8');

/** A module finds the package's other files relative to the location of its original. */
const replaceImportMeta = (code, path) => code.replaceAll('import.meta', `importMetaOf('${path}')`);

function declareImportMeta(file) {
  const toUrl = "require('node:url').pathToFileURL";
  const url = `new URL('${pathToOriginal(file, '.')}/' + path, ${toUrl}(__filename)).href`;
  const meta = `{ url: ${url}, resolve: (name) => ${toUrl}(require.resolve(name)).href }`;
  return `function importMetaOf(path) { return ${meta}; }\n`;
}

function requireGuard({ fileName }) {
  const isGuarded = ENTRY_POINTS.includes(fileName) && /refuse-bundle/.test(readCompiled(fileName));
  return isGuarded ? `require('./${relative(dirname(fileName), REFUSE_BUNDLE)}');` : '';
}

function bundleCopy() {
  const plugin = {
    name: 'compiled-modules',
    resolveId(id, importer) {
      if (importer === undefined) return id;
      if (isInLibrary(importer)) return null;
      if (id.startsWith('.')) return join(dirname(importer), id);
      if (isInstalled(id) && !isOnlyModule(id)) return { id, external: true };
      return this.resolve(id, resolve('package.json'));
    },
    load(id) {
      if (isInLibrary(id)) return null;
      return id === MSGPACKR ? MSGPACKR_COPY : replaceImportMeta(readCompiled(id), id);
    },
  };
  // Tests pass values between the encoders of both copies.
  const inputs = [...ENTRY_POINTS, REFUSE_BUNDLE, 'lib/protocol/msgpack/encode.js'];
  return build({
    input: Object.fromEntries(inputs.map((path) => [path.replace(/\.js$/, ''), path])),
    platform: 'node',
    tsconfig: false,
    preserveEntrySignatures: 'strict',
    checks: { pluginTimings: false, ineffectiveDynamicImport: false },
    plugins: [plugin],
    output: {
      dir: OUTPUT,
      format: 'cjs',
      strict: true,
      esModule: true,
      dynamicImportInCjs: false,
      chunkFileNames: 'chunks/[name].js',
      codeSplitting: { groups: createGroups(readCompiled, (id) => id, PROGRAMS) },
      intro: requireGuard,
      postFooter: formatLicenses,
      keepNames: true,
      // Short local names save a fifth of the size. Stack traces keep their names and lines.
      minify: { mangle: true, compress: false, codegen: { removeWhitespace: false } },
      comments: false,
    },
  });
}

rmSync(OUTPUT, { recursive: true, force: true });
await bundleCopy();
writeFileSync(`${OUTPUT}/package.json`, '{ "type": "commonjs" }\n');

for (const entry of readdirSync(OUTPUT, { recursive: true, encoding: 'utf8' })) {
  const file = entry.replaceAll('\\', '/');
  if (!file.endsWith('.js')) continue;
  const code = readFileSync(join(OUTPUT, file), 'utf8');
  if (code.includes('importMetaOf'))
    appendFileSync(join(OUTPUT, file), `\n${declareImportMeta(file)}`);
}

for (const file of ENTRY_POINTS) {
  // A file tracer such as @vercel/nft may follow a `require` to this copy, although Node.js loads the
  // original. The function is never called, but makes the tracer keep both.
  appendFileSync(
    join(OUTPUT, file),
    `function resolveOriginal() { return require.resolve('${pathToOriginal(file)}'); }\n`,
  );
  // With a second set of declarations, a `Client` from an ES module would not be a `Client` here.
  writeFileSync(
    join(OUTPUT, file.replace(/\.js$/, '.d.ts')),
    '// @ts-ignore: Only the types come from the ES module, which `module: node16` would reject.\n' +
      `export * from '${pathToOriginal(file)}';\n`,
  );
}
