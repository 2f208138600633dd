import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import test from 'ava';

type Package = {
  readonly name: string;
  readonly version: string;
  readonly bin: Readonly<Record<string, string>>;
  readonly exports: Readonly<Record<string, string | Readonly<Record<string, string>>>>;
  readonly scripts: Readonly<Record<string, string>>;
  readonly dependencies: Readonly<Record<string, string>>;
};

type Locked = {
  readonly version: string;
  readonly resolved?: string;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
};

const read = (file: string) => JSON.parse(readFileSync(file, 'utf8'));
const manifest: Package = read('package.json');
const locked: Readonly<Record<string, Locked>> = read('package-lock.json').packages;

test('every file that the package names is built', (t) => {
  const named = [manifest.bin, ...Object.values(manifest.exports)].flatMap((target) =>
    typeof target === 'string' ? [target] : Object.values(target),
  );
  t.true(named.length > 4);
  for (const file of named) t.true(existsSync(file), file);
});

test('package.json pins the exact lmdb version whose page layout is parsed', (t) => {
  // Before changing this version, check lib/store/database against the mdb.c of the new one.
  const parsedVersion = '3.5.9';
  t.is(manifest.dependencies['lmdb'], parsedVersion);
  t.is(locked['node_modules/lmdb']?.version, parsedVersion);
  t.is(read('node_modules/lmdb/package.json').version, parsedVersion);
});

test('the binary says what runs it', (t) => {
  t.true(readFileSync('dist/lib/cli/main.js', 'utf8').startsWith('#!/usr/bin/env node\n'));
});

test('every script that runs the binary names a command of it', async (t) => {
  const { COMMANDS } = await import('../../../lib/cli/commands.ts');
  const names = Object.values(manifest.scripts).flatMap((script) =>
    [...script.matchAll(/main\.js (\S+)/g)].map(([, name]) => name),
  );
  t.true(names.length > 4);
  for (const name of names)
    t.true(
      COMMANDS.some((command) => command.name === name),
      name,
    );
});

test('a signal that npm gets reaches the program: no shell stays between them', (t) => {
  const running = Object.entries(manifest.scripts).filter(
    ([name, script]) => / dist\//.test(script) && name !== 'prepare',
  );
  t.true(running.length > 4);
  for (const [name, script] of running) t.regex(script, /^exec node [^&;|]+$/, name);
});

test('the lock file holds the native packages of every platform, or npm ci fails on some', (t) => {
  for (const [path, { optionalDependencies = {} }] of Object.entries(locked)) {
    for (const name of Object.keys(optionalDependencies)) {
      const places = [`${path}/node_modules/${name}`, `node_modules/${name}`];
      t.true(
        places.some((place) => locked[place]),
        `${name} of ${path}`,
      );
    }
  }
});

test('the lock file records no download addresses: each registry has its own', (t) => {
  const recorded = Object.entries(locked).filter(([, { resolved }]) => resolved !== undefined);
  t.deepEqual(recorded, []);
  t.is(locked['']?.version, manifest.version);
});

test('an addon whose newest release ends Node 20 comes in the version that was tried', (t) => {
  t.regex(manifest.dependencies['fs-native-extensions'] ?? '', /^\d/);
});

test('a node finds RxJS in one file, and starts sooner by a tenth of a second', (t) => {
  t.true(existsSync('node_modules/rxjs/dist/bundles/rxjs.umd.js'));
});

test('who runs a node, or simulates a state machine, finds in one place what that takes', async (t) => {
  const node = await import('../../../streams/index.ts');
  const needed = [
    'runNode',
    'configured',
    'SILENT',
    'decodeRequest',
    'payloadOf',
    'refuse',
    'unpack',
  ];
  for (const name of needed) t.true(name in node, name);
  t.throws(() => node.createConfig({ 'raft.heartbeat': 'often' }), {
    instanceOf: node.ConfigError,
  });
  t.is(node.createConfig({ cluster: 'mine', 'raft.heartbeat': 40 }).raft.heartbeat, 40);
  t.is(node.createConfig({ access: { keys: 'keys' } }).access.keys, 'keys');
  t.throws(() => node.createConfig({ 'acces.keys': 'keys' }), {
    message: /did you mean access.keys/,
  });
});

test('links of the manual lead to pages and headings that are there', (t) => {
  const slugs = (page: string): readonly string[] =>
    [...readFileSync(page, 'utf8').matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
      heading
        .toLowerCase()
        .replace(/[^\p{L}\p{N} _-]/gu, '')
        .replaceAll(' ', '-'),
    );
  const pages = readdirSync('docs').flatMap((name) => (name.endsWith('.md') ? `docs/${name}` : []));
  for (const page of ['README.md', 'CHANGELOG.md', 'examples/README.md', ...pages]) {
    for (const [, link = ''] of readFileSync(page, 'utf8').matchAll(/\]\((?!\w+:)([^)\s]+)\)/g)) {
      const [file = '', heading] = link.split('#');
      const target = file === '' ? page : join(dirname(page), file);
      const isThere = heading === undefined || slugs(target).includes(heading);
      t.true(existsSync(target) && isThere, `${page} leads to ${link}`);
    }
  }
});
