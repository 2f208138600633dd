import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { ENTRY_POINTS } from './entry-points.ts';

const load = (path: string): Promise<Record<string, unknown>> => import(pathToFileURL(path).href);

const EXPORTED_NAME =
  /(?<=^export \{[^}]*)\b\w+(?=\s*[,}])|(?<=^export (?:async )?(?:function|class|const) )\w+/gm;

test('each entry point has the exports that tsc gave it, under their own names', async (t) => {
  for (const entryPoint of ENTRY_POINTS) {
    const exports = await load(`dist/${entryPoint}`);
    const compiled = readFileSync(`dist/unbundled/${entryPoint}`, 'utf8');
    const names = compiled.match(EXPORTED_NAME) ?? [];
    t.true(names.length > 0);
    for (const name of names) t.true(name in exports, `${entryPoint} exports ${name}`);
    for (const value of Object.values(exports)) {
      if (typeof value === 'function') t.notRegex(value.name, /\$/);
    }
  }
});

test('entry points and internal modules share their classes', async (t) => {
  const paths = ['lib/client/client', 'streams/index', 'lib/util/errors'];
  const modules = await Promise.all(paths.map((path) => load(`dist/${path}.js`)));
  t.is(typeof modules[0]?.['ConfigError'], 'function');
  t.is(new Set(modules.map((exports) => exports['ConfigError'])).size, 1);
});

test('no class has been renamed, because errors and stack traces show its name', (t) => {
  const chunks = readdirSync('dist/chunks').filter((name) => name.endsWith('.js'));
  const code = chunks.map((name) => readFileSync(`dist/chunks/${name}`, 'utf8')).join('');
  t.regex(code, /\bRaftmqError = class/);
  t.deepEqual(code.match(/\w+\$\d+ = class|class \w+\$\d+/g), null);
});

/** Returns the libraries that a module in dist/ loads before it runs. */
function listLibraries(path: string): ReadonlySet<string> {
  const [files, libraries] = [new Set([path]), new Set<string>()];
  for (const file of files) {
    const code = readFileSync(file, 'utf8');
    if (code.includes('function loadLmdb(')) libraries.add('lmdb');
    for (const [, name = ''] of code.matchAll(/^import (?:.* from )?['"](.*)['"];$/gm)) {
      if (name.startsWith('.')) files.add(join(dirname(file), name));
      else libraries.add(name);
    }
  }
  return libraries;
}

test('sharing a chunk makes no client, no gateway and no request of a command load the database', (t) => {
  t.true(listLibraries('dist/streams/startup/run-node.js').has('lmdb'));
  const commands = ['request', 'queues', 'lock', 'work', 'health', 'secret', 'gateway'];
  const entryPoints = ['client/client', 'gateway/index', 'socket-io/index', 'bull-board/index'];
  for (const path of [...entryPoints, ...commands.map((name) => `cli/commands/${name}`)]) {
    t.false(listLibraries(`dist/lib/${path}.js`).has('lmdb'), path);
  }
  t.false(listLibraries('dist/lib/cli/commands/secret.js').has('zeromq'));
});

test('no entry point imports an addon that would abort a terminated worker thread', (t) => {
  for (const entryPoint of ENTRY_POINTS) {
    const libraries = listLibraries(`dist/${entryPoint}`);
    t.false(libraries.has('lmdb') || libraries.has('zeromq'), entryPoint);
  }
});
