/**
 * Bundles the declarations that tsc has written to dist/declarations, into one file beside each entry
 * point. The types that entry points share go to dist/types, so that each class is declared once.
 */
import { readFileSync, rmSync } from 'node:fs';
import { dirname, relative } from 'node:path/posix';
import { build } from 'rolldown';
import { dts } from 'rolldown-plugin-dts';

const { exports } = JSON.parse(readFileSync('package.json', 'utf8'));
const paths = Object.values(exports).flatMap(({ types }) => (types ? relative('dist', types) : []));

const [CLIENT, NODE] = ['lib/client/client', 'streams/index'];

/**
 * Imports the entry points whose types another one uses. TypeScript can name an inferred type, such
 * as `Queue`, only through a public module that is part of the user's program.
 */
function importEntryPoints({ isEntry, fileName }) {
  if (!isEntry || fileName.startsWith(CLIENT)) return '';
  const used = fileName.startsWith('lib/testing/') ? [CLIENT, NODE] : [CLIENT];
  return used.map((path) => `import '${relative(dirname(fileName), path)}.js';`).join('\n');
}

rmSync('dist/types', { recursive: true, force: true });
await build({
  input: Object.fromEntries(
    paths.map((it) => [it.replace(/\.d\.ts$/, ''), `dist/declarations/${it}`]),
  ),
  external: (specifier) => /^[\w@]/.test(specifier) && !specifier.startsWith('dist/'),
  tsconfig: false,
  checks: { pluginTimings: false },
  plugins: [dts({ dtsOnly: true, tsconfig: false, generator: 'oxc' })],
  output: {
    dir: 'dist',
    chunkFileNames: 'types/[name].js',
    minifyInternalExports: false,
    postBanner: importEntryPoints,
  },
});
