import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, normalize, posix, sep } from 'node:path';
import test, { type ExecutionContext } from 'ava';

/** The layers of the product, lowest first. A folder may import only from the folders before it. */
const LAYERS = [
  'lib/util',
  'lib/raft',
  'config',
  'lib/protocol',
  'lib/auth',
  'lib/storage',
  'lib/transport',
  'lib/kv',
  'lib/machine',
  'lib/diagnostics',
  'lib/client',
  'lib/server',
  'lib/tools',
  'streams',
  'lib/sim',
  'lib/gateway',
  'lib/cli',
  'lib/testing',
];

/** The layers of lib/client, lowest first. Every file belongs to one of them. */
const CLIENT_LAYERS = [
  'common/',
  'time/',
  'platform/',
  'connections/',
  'requests/',
  'calls/',
  'features/feeds/',
  'features/watch/',
  'features/leases/',
  'features/locks/',
  'features/queues/',
  'features/channels/',
  'client.ts',
];

/** The layers of lib/server, lowest first. Every file belongs to one of them. */
const SERVER_LAYERS = [
  'common/',
  'turns/',
  'disk/',
  'access/',
  'observability/',
  'context.ts',
  'peers/',
  'snapshots/',
  'health/',
  'space/',
  'channels/',
  'requests/',
  'admission/',
  'reads/',
  'parked/',
  'queues/',
  'events/',
  'service/',
  'http/',
  'worker/',
  'startup/',
  'embed/',
];

/** The layers of lib/kv, lowest first. Every file belongs to one of them. */
const KV_LAYERS = [
  'engine/',
  'stored-errors.ts',
  'owners.ts',
  'time/',
  'keys/',
  'sessions/',
  ...[
    ...['labels.ts', 'job.ts', 'queue.ts', 'tables/', 'result-replies.ts', 'rule-types.ts'],
    ...['store.ts', 'groups/', 'retention/', 'runs/', 'repeat/', 'publish/', 'dead-letters/'],
    ...['settle/', 'take/', 'listing/', 'cleanup/', 'settings.ts', 'rules.ts', 'dry-run.ts'],
    ...['reads.ts', 'writes.ts', 'hooks.ts'],
  ].map((layer) => `queues/${layer}`),
  'database/',
  'stored-entries/',
  'operations/',
  'apply/',
  'space/',
  'state-machine.ts',
  'snapshot-support.ts',
  'lmdb/',
  'open.ts',
];

/** The folders that each folder may import from, besides itself. */
const ALLOWED_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  ...Object.fromEntries(LAYERS.map((folder, index) => [folder, LAYERS.slice(0, index)])),
  // An application's tests should not load the command line.
  'lib/testing': LAYERS.slice(0, LAYERS.indexOf('lib/sim')),
  // The gateway is an ordinary client. Its place in the list keeps nodes from loading it.
  'lib/gateway': ['lib/util', 'lib/protocol', 'lib/client'],
  // No other layer may load the adapters, because their peer dependencies are optional.
  'lib/bull-board': ['lib/util', 'lib/protocol', 'lib/client'],
  'lib/socket-io': ['lib/util', 'lib/protocol', 'lib/client'],
  // The dashboard runs in the browser.
  'lib/dashboard': ['lib/protocol', 'lib/util'],
  // Examples import the package by its name, so that users can copy them.
  examples: [],
  bench: LAYERS,
  test: [...LAYERS, 'lib/dashboard', 'lib/bull-board', 'lib/socket-io', 'examples', 'bench'],
};

/** The folders that may import each package. Tests, examples and benchmarks may import any. */
const PACKAGE_FOLDERS: Readonly<Record<string, readonly string[]>> = {
  rxjs: ['streams'],
  // The benchmark's raw-protocol driver bypasses the client library on purpose.
  zeromq: ['lib/transport', 'lib/client', 'lib/cli/bench'],
  lmdb: ['lib/kv/lmdb'],
  'fs-native-extensions': ['lib/storage'],
  msgpackr: ['lib/protocol/msgpack'],
  nconf: ['config'],
  '@exodus/bytes': ['lib/util'],
  commander: ['lib/cli'],
  which: ['lib/cli'],
  filesize: ['lib/util'],
  'fastest-levenshtein': ['lib/util'],
  'pretty-ms': ['lib/dashboard'],
  pino: ['lib/cli'],
  'prom-client': ['lib/server/http'],
  'socket.io-adapter': ['lib/socket-io'],
  '@bull-board/api': ['lib/bull-board'],
  'lit-html': ['lib/dashboard'],
};

/** The Raft core must be deterministic, so it may not use clocks, randomness, I/O or promises. */
const NONDETERMINISTIC =
  /\b(Date|performance|process|Promise|async|await|setTimeout|setInterval|setImmediate|queueMicrotask|console)\b|Math\.random|from 'node:/;

type Source = {
  readonly path: string;
  readonly folder: string;
  readonly text: string;
  /** The text without comments. */
  readonly code: string;
  /** The import specifiers, as written. */
  readonly imports: readonly string[];
};

const SOURCES: readonly Source[] = ['config', 'lib', 'streams', 'test', 'examples', 'bench']
  .flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((path) => join(folder, path)),
  )
  .map((path) => path.split(sep).join('/'))
  .filter((path) => path.endsWith('.ts'))
  .map((path) => {
    const text = readFileSync(path, 'utf8');
    const code = text.replace(/\/\*[\s\S]*?\*\/|(?<=^|\s)\/\/.*$/gm, '');
    const imports = [...code.matchAll(/(?:from|import)\s*\(?\s*'([^']+)'/g)].map(
      ([, target]) => target ?? '',
    );
    return { path, folder: folderOf(path), text, code, imports };
  });

function folderOf(path: string): string {
  const [top = '', second = ''] = path.split('/');
  return top === 'lib' ? `${top}/${second}` : top;
}

/** Fails with the list of all violations, so that one run shows everything to fix. */
function assertNoViolations(
  t: ExecutionContext,
  findViolations: (source: Source) => readonly string[],
): void {
  t.true(SOURCES.length > 50, 'the sources are found');
  t.deepEqual(
    SOURCES.flatMap((source) =>
      findViolations(source).map((violation) => `${source.path}: ${violation}`),
    ),
    [],
  );
}

test('each folder imports only from lower layers', (t) => {
  assertNoViolations(t, ({ path, folder, imports }) =>
    imports
      .filter((target) => target.startsWith('.'))
      .map((target) => normalize(join(dirname(path), target)))
      // Benchmarks share the networks and the models of the tests.
      .filter((target) => folder !== 'bench' || !/^test\/(e2e\/conditions|sim)\//.test(target))
      .map(folderOf)
      .filter((to) => to !== folder && !ALLOWED_IMPORTS[folder]?.includes(to))
      .map((to) => `${folder} may not import ${to}`),
  );
});

for (const [part, layers] of [
  ['client', CLIENT_LAYERS],
  ['server', SERVER_LAYERS],
  ['kv', KV_LAYERS],
] as const) {
  const findLayer = (path: string): number =>
    layers.findIndex((layer) => path.startsWith(`lib/${part}/${layer}`));

  test(`each file of the ${part} is in a layer, and imports from no higher one`, (t) => {
    assertNoViolations(t, ({ path, folder, imports }) => {
      if (folder !== `lib/${part}`) return [];
      const layer = findLayer(path);
      if (layer === -1) return [`move the file into one of the layers of the ${part}`];
      return imports
        .map((target) => posix.join(posix.dirname(path), target))
        .filter((target) => findLayer(target) > layer)
        .map((target) => `${layers[layer]} may not import ${target}`);
    });
  });
}

test('only one file of the client knows the cluster versions', (t) => {
  assertNoViolations(t, ({ path, folder, imports }) =>
    folder === 'lib/client' &&
    !path.endsWith('/version-check.ts') &&
    imports.some((target) => target.endsWith('/cluster-version.ts'))
      ? ['rely on the check in requests/version-check.ts, instead of adding a fallback']
      : [],
  );
});

test('in lib/kv, only the rules for stored entries know the cluster versions', (t) => {
  assertNoViolations(t, ({ path, folder, imports }) =>
    folder === 'lib/kv' &&
    !path.startsWith('lib/kv/stored-entries/') &&
    imports.some((target) => target.endsWith('/cluster-version.ts'))
      ? ['add a rule to lib/kv/stored-entries']
      : [],
  );
});

/** Returns one cycle for each back edge that a depth-first search of the graph finds. */
function findCycles(graph: ReadonlyMap<string, readonly string[]>): readonly (readonly string[])[] {
  const cycles: string[][] = [];
  const visited = new Set<string>();
  const visit = (node: string, ancestors: readonly string[]): void => {
    const start = ancestors.indexOf(node);
    if (start !== -1) cycles.push([...ancestors.slice(start), node]);
    if (visited.has(node)) return;
    visited.add(node);
    for (const next of graph.get(node) ?? []) visit(next, [...ancestors, node]);
  };
  for (const node of graph.keys()) visit(node, []);
  return cycles;
}

test('findCycles reports a cycle but not a shared dependency', (t) => {
  const diamond = { a: ['b', 'c'], b: ['d'], c: ['d'] };
  t.deepEqual(findCycles(new Map(Object.entries(diamond))), []);
  t.deepEqual(findCycles(new Map(Object.entries({ ...diamond, d: ['b'] }))), [['b', 'd', 'b']]);
});

// Biome's noImportCycles rule skips type-only imports by default, so this test covers them.
test('modules have no import cycles, including type-only and dynamic imports', (t) => {
  const graph = new Map(
    SOURCES.map(({ path, imports }) => {
      const relative = imports.filter((target) => target.startsWith('.'));
      return [path, relative.map((target) => posix.join(posix.dirname(path), target))] as const;
    }),
  );
  t.deepEqual(
    findCycles(graph).map((cycle) => cycle.join(' -> ')),
    [],
  );
});

test('each dependency is imported only by its designated folders', (t) => {
  assertNoViolations(t, ({ path, folder, imports }) => {
    if (['test', 'examples', 'bench'].includes(folder)) return [];
    return Object.entries(PACKAGE_FOLDERS)
      .filter(([name, folders]) => {
        const used = imports.some((target) => target === name || target.startsWith(`${name}/`));
        return used && !folders.some((allowed) => path.startsWith(`${allowed}/`));
      })
      .map(([name, folders]) => `${name} may be imported only in ${folders.join(' and ')}`);
  });
});

test('the Raft core uses no clock, randomness, I/O or promises', (t) => {
  assertNoViolations(t, ({ folder, code }) => {
    const found = folder === 'lib/raft' ? NONDETERMINISTIC.exec(code) : null;
    return found === null ? [] : [`uses ${found[0]}`];
  });
});

test('no file consists only of re-exports', (t) => {
  assertNoViolations(t, ({ path, code }) => {
    // A public entry point exists to re-export.
    if (path === 'streams/index.ts') return [];
    const own = code.replace(/^(?:import|export\s+(?:type\s+)?(?:\*|\{))[^;]*;/gm, '').trim();
    return own === '' ? ['a barrel: import from where it is declared'] : [];
  });
});

/** The stopping rule for growth: a change that needs more must first remove as much. */
const LIB_LINES_MAX = 128_000;

test('lib stays within its budget of lines', (t) => {
  const lines = SOURCES.filter(({ path }) => path.startsWith('lib/'))
    .map(({ text }) => text.split('\n').length - 1)
    .reduce((sum, count) => sum + count);
  t.true(lines <= LIB_LINES_MAX, `lib has ${lines} lines, and may have ${LIB_LINES_MAX}`);
});

test('files are named in kebab-case', (t) => {
  assertNoViolations(t, ({ path }) =>
    /^(?:[a-z\d]+(?:[-.][a-z\d]+)*\/)*[a-z\d]+(?:[-.][a-z\d]+)*\.ts$/.test(path)
      ? []
      : ['the name is not in kebab-case'],
  );
});

const LEFTOVERS: readonly (readonly [RegExp, string])[] = [
  [/\b(?:TODO|FIXME|XXX|HACK)\b/, 'unfinished work'],
  [/@ts-(?:ignore|nocheck|expect-error)/, 'a suppressed type error'],
  [/\btest(?:\.\w+)?\.(?:only|skip)\(/, 'a test that keeps tests from running'],
  [
    /\bcatch\s*(?:\([^)]*\)\s*)?\{\s*\}/,
    'an empty catch block; add a comment that explains why it is safe',
  ],
  [/(?<![\w.])\/(?:home|root|Users|work)\/\w/, 'a host-specific path'],
];

test('sources contain no leftover markers, suppressions or local paths', (t) => {
  assertNoViolations(t, ({ path, text }) => {
    // Only `testIf` may skip a test, because it names the missing prerequisite.
    if (path === 'test/architecture.test.ts' || path === 'test/support/prerequisite.ts') return [];
    return LEFTOVERS.filter(([pattern]) => pattern.test(text)).map(([, reason]) => reason);
  });
});
