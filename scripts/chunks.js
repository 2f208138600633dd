/**
 * Divides the product's modules into chunks. Modules share a chunk if the same programs import them,
 * so a program loads few files, and little that it does not use.
 */
import { dirname, join } from 'node:path/posix';

const commands = (...names) => names.map((name) => `lib/cli/commands/${name}.js`);

/** Small modules that would each take a file, or make the gateway load the addons of a node. */
const SMALL = [
  'lib/protocol/client/field-spec.js',
  'lib/protocol/client/int64.js',
  'lib/util/mounts.js',
];

/** The modules with which the most common programs start. */
const COMMON = {
  api: ['streams/index.js', ...SMALL],
  child: ['streams/embed/node-main.js'],
  cli: ['lib/cli/run-command.js'],
  client: ['lib/client/client.js'],
  // Most other commands need the last three modules, which would each take a file or load the database.
  request: [
    ...commands('request'),
    ...['exit-codes', 'hide-from-git', 'processes'].map((it) => `lib/cli/${it}.js`),
  ],
  node: ['streams/embed/run-embedded.js', 'streams/startup/run-member.js', ...SMALL],
  // These read a node's files, and would otherwise load the whole node and RxJS with its storage.
  tools: commands('doctor', 'log', 'restore'),
  // `raftmq health` needs a part of the simulator's modules, and one more of a node's.
  // So does the gateway, which must not load the database.
  sim: ['lib/sim/index.js', 'lib/server/disk/space-warnings.js', 'lib/util/mounts.js'],
};

/**
 * These programs divide the modules that remain. Some combine commands that need the same chunks
 * of `COMMON`, to save files. A module that no program imports gets a chunk of its own.
 */
const OTHERS = {
  bench: [...commands('bench'), 'lib/cli/bench/driver-main.js'],
  board: ['lib/bull-board/index.js'],
  calls: [
    ...commands('client', 'events', 'keys', 'lock', 'publish', 'queues', 'send'),
    ...commands('subscribe', 'watch'),
    'lib/cli/shell/shell.js',
  ],
  cluster: ['lib/testing/cluster-main.js'],
  dashboard: ['lib/server/http/dashboard/server.js'],
  files: commands('backup', 'recover', 'replay'),
  gateway: commands('gateway'),
  health: commands('health'),
  help: commands('help-settings'),
  http: ['lib/gateway/index.js'],
  io: ['lib/socket-io/index.js'],
  launch: commands('node', 'start'),
  machine: ['streams/embed/replica.js'],
  testing: ['lib/testing/index.js'],
  thread: ['streams/worker/service-main.js'],
  tokens: commands('tokens'),
  work: commands('work'),
};

const STATIC_IMPORT = /^(?:import|export) (?:.* from )?['"](\.[^'"]+)['"];$/gm;

/** Returns `roots` and all modules that they import statically. */
export function findImported(readModule, roots) {
  const found = new Set(roots);
  for (const path of found) {
    const code = readModule(path);
    if (code === undefined) throw new Error(`cannot bundle ${path}, because it has no source`);
    for (const [, specifier] of code.matchAll(STATIC_IMPORT)) {
      found.add(join(dirname(path), specifier));
    }
  }
  return found;
}

/** Maps each module to the names of the programs that import it. */
function findImporters(readModule, programs) {
  const importers = new Map();
  for (const [program, roots] of Object.entries(programs)) {
    for (const path of findImported(readModule, roots)) {
      importers.set(path, [...(importers.get(path) ?? []), program]);
    }
  }
  return importers;
}

/**
 * Returns rolldown's groups, one for each combination of programs that imports some modules.
 *
 * @param toModule converts rolldown's ID of a module to its path in dist/.
 * @param tiers the tables of programs. A module belongs to the first table that imports it.
 */
export function createGroups(readModule, toModule, tiers = [COMMON, OTHERS]) {
  const names = new Map();
  const priorities = new Map();
  for (const [tier, programs] of tiers.entries()) {
    for (const [path, importers] of findImporters(readModule, programs)) {
      const name = names.getOrInsert(path, importers.join('-'));
      // A group also claims what its modules import, so the most widely shared ones must choose first.
      priorities.getOrInsert(name, (tiers.length - tier) * 100 + importers.length);
    }
  }
  return [...priorities].map(([name, priority]) => ({
    name,
    // A main module runs when it is loaded, so it must not share a chunk with one that others import.
    test: (id) => names.get(toModule(id)) === name && !id.endsWith('main.js'),
    priority,
  }));
}
