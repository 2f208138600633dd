import { spawnSync } from 'node:child_process';
import { existsSync, globSync, readdirSync, readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import test from 'ava';
import { ENTRY_POINTS } from './entry-points.ts';

type Package = {
  readonly name: string;
  readonly version: string;
  readonly bin: Readonly<Record<string, string>>;
  readonly exports: object;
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

test('every file that package.json refers to is built', (t) => {
  const listFiles = (target: object | string): readonly string[] =>
    typeof target === 'string' ? [target] : Object.values(target).flatMap(listFiles);
  const named = listFiles([manifest.bin, manifest.exports]);
  t.true(named.length > 4);
  for (const file of named) t.true(existsSync(file), file);
});

test('package.json pins the exact lmdb version whose page layout is parsed', (t) => {
  // Before changing this version, check lib/kv/lmdb against the new version's mdb.c.
  const parsedVersion = '3.5.12';
  t.is(manifest.dependencies['lmdb'], parsedVersion);
  t.is(locked['node_modules/lmdb']?.version, parsedVersion);
  t.is(read('node_modules/lmdb/package.json').version, parsedVersion);
});

test('the CommonJS copy of each entry point has the same exports as the original', async (t) => {
  const require = createRequire(import.meta.url);
  for (const path of ENTRY_POINTS) {
    const names = Object.keys(require(resolve('dist/commonjs', path)));
    t.deepEqual(names.sort(), Object.keys(await import(resolve('dist', path))));
  }
});

test('the CommonJS copy loads where `require` cannot load an ES module, as in Jest', (t) => {
  const files = globSync('dist/commonjs/**/*.js').map((path) => resolve(path));
  const program = 'for (const file of process.argv.slice(1)) require(file)';
  const args = ['--no-require-module', '-e', program, ...files];
  t.like(spawnSync(process.execPath, args, { encoding: 'utf8' }), { status: 0, stderr: '' });
});

test('a bundle that contains a library has its license', (t) => {
  const libraries = {
    'dist/chunks': '@exodus/bytes',
    'dist/commonjs': '@exodus/bytes',
    'dist/dashboard': 'lit-html',
  };
  for (const [folder, name] of Object.entries(libraries)) {
    const code = globSync(`${folder}/**/*.js`).map((path) => readFileSync(path, 'utf8'));
    t.true(new RegExp(`contains code of ${name} [^*]+Copyright`).test(code.join('')), folder);
  }
});

test('the binary starts with a shebang line', (t) => {
  t.true(readFileSync('dist/lib/cli/main.js', 'utf8').startsWith('#!/usr/bin/env node\n'));
});

test('every npm script that runs the binary uses an existing command', async (t) => {
  const { COMMANDS } = await import('../../../lib/cli/commands.ts');
  const names = Object.values(manifest.scripts).flatMap((script) =>
    [...script.matchAll(/main\.js (\S+)/g)].map(([, name]) => name),
  );
  t.true(names.length > 3);
  for (const name of names)
    t.true(
      COMMANDS.some((command) => command.name === name),
      name,
    );
});

test('npm scripts use exec, so that signals reach the process', (t) => {
  const running = Object.entries(manifest.scripts).filter(
    ([name, script]) => / dist\//.test(script) && name !== 'prepare',
  );
  t.true(running.length > 4);
  for (const [name, script] of running) t.regex(script, /^exec node [^&;|]+$/, name);
});

test('the lock file lists the native packages of every platform, so that npm ci works on all', (t) => {
  for (const [path, { optionalDependencies = {} }] of Object.entries(locked)) {
    for (const name of Object.keys(optionalDependencies)) {
      const paths = [`${path}/node_modules/${name}`, `node_modules/${name}`];
      t.true(
        paths.some((candidate) => locked[candidate]),
        `${name} of ${path}`,
      );
    }
  }
});

test('the lock file contains no registry URLs', (t) => {
  const recorded = Object.entries(locked).filter(([, { resolved }]) => resolved !== undefined);
  const workspace = ['node_modules/raftmq-api-tools', { resolved: 'scripts/api', link: true }];
  t.deepEqual(recorded, [workspace]);
  t.is(locked['']?.version, manifest.version);
});

test('the single-file RxJS bundle, which speeds up node startup, exists', (t) => {
  t.true(existsSync('node_modules/rxjs/dist/bundles/rxjs.umd.js'));
});

test('raftmq/node exports what is needed to embed a node or write a state machine', async (t) => {
  const node = await import('../../../streams/index.ts');
  const needed = [
    'runNode',
    'createConfig',
    'SILENT',
    'decodeRequest',
    'payloadOf',
    'errorReply',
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

test('the checkers and other sources that the page about testing names exist', (t) => {
  const page = readFileSync('docs/internals/testing.md', 'utf8');
  const paths = page.match(/(?<=`)(?:lib|test)\/[\w./-]+\.ts(?=`)/g) ?? [];
  t.true(paths.length > 30);
  for (const path of paths) t.true(existsSync(path), path);
});

test('links in the documentation point to existing pages and headings', (t) => {
  /** GitHub numbers the anchors of headings that repeat. */
  const numberRepeats = (slug: string, index: number, all: readonly string[]): string => {
    const count = all.slice(0, index).filter((earlier) => earlier === slug).length;
    return count === 0 ? slug : `${slug}-${count}`;
  };
  const slugs = (page: string): readonly string[] =>
    [...readFileSync(page, 'utf8').matchAll(/^#+ (.*)$/gm)]
      .map(([, heading = '']) =>
        heading
          .toLowerCase()
          .replace(/[^\p{L}\p{N} _-]/gu, '')
          .replaceAll(' ', '-'),
      )
      .map(numberRepeats);
  const slugsByPage = new Map<string, readonly string[]>();
  const pages = readdirSync('docs', { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .map((name) => `docs/${name}`);
  const broken: string[] = [];
  for (const page of ['README.md', 'CHANGELOG.md', 'SECURITY.md', 'examples/README.md', ...pages]) {
    for (const [, link = ''] of readFileSync(page, 'utf8').matchAll(/\]\((?!\w+:)([^)\s]+)\)/g)) {
      const [file = '', heading] = link.split('#');
      const target = file === '' ? page : join(dirname(page), file);
      if (heading !== undefined && existsSync(target) && !slugsByPage.has(target)) {
        slugsByPage.set(target, slugs(target));
      }
      const hasHeading = heading === undefined || slugsByPage.get(target)?.includes(heading);
      if (!existsSync(target) || !hasHeading) broken.push(`${page} links to ${link}`);
    }
  }
  t.deepEqual(broken, []);
});
