import { randomBytes } from 'node:crypto';
import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { dirname, join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { formatProgress } from '../../../lib/cli/progress.ts';
import { SnapshottableKvStateMachine } from '../../../lib/kv/snapshot-support.ts';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { NEWEST_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import { openDataDirectory } from '../../../lib/storage/data-dir/data-directory.ts';
import { toInitialMembers } from '../../../lib/storage/data-dir/identity.ts';
import { BackupFile } from '../../../lib/tools/backup/backup-file.ts';
import { CleanupStack } from '../../../lib/util/cleanup-stack.ts';
import { fingerprint } from '../../support/fingerprint.ts';
import { generatedEntries } from '../../support/generated-log.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { type FakeNode, fakeCluster } from '../client/fake-node.ts';
import { createMemoryStateMachine } from '../kv/state-machine-fixture.ts';
import { hard, write } from '../storage/wal-fixture.ts';
import { recoverDirectory } from '../tools/node-directory.ts';
import { command } from './command.ts';
import { raftmqWithFileLimit } from './process.ts';

/** A backup of a stopped node probes the other members, so nothing may listen on their ports. */
const PORTS = Array.from({ length: 24 }, () => createServer().listen(0)).map((server) => {
  const { port } = server.address() as AddressInfo;
  server.close();
  return port;
});
const OLD_NODE = { cluster: 'old', node: 1, members: initialMembers([1, 2, 3]) };
/** The index of the entry that enabled cluster version 2 in the old cluster. */
const VERSION_ENTRY_INDEX = 17;
const CONFIGURATION = { ...bootstrapConfiguration(OLD_NODE.members), version: 2 };
const SNAPSHOT_INDEX = 60;
const LAST_INDEX = 100;

function initialMembers(ids: readonly number[]) {
  return toInitialMembers(ids.map(addressOf));
}

function addressOf(id: number) {
  const endpoint = (offset: number): string => `tcp://127.0.0.1:${PORTS[3 * id + offset]}`;
  return { id, peer: endpoint(0), client: endpoint(1), events: endpoint(2) };
}

/** A request with an incompressible value. */
const LARGE_REQUEST = encodeRequest(1, 'put', { key: 'large', value: randomBytes(200_000) });

/** Returns the committed entries of the old cluster. */
function committedEntries(from: number, to: number) {
  return generatedEntries(from, to).map((entry) => {
    if (entry.index === 1) return makeEntry(1, 1, 'command', LARGE_REQUEST);
    if (entry.index !== VERSION_ENTRY_INDEX) return entry;
    return makeEntry(VERSION_ENTRY_INDEX, 1, 'config', encodeConfiguration(CONFIGURATION));
  });
}

/**
 * Creates a node of the old cluster that has stored and applied all entries, optionally with a
 * snapshot.
 */
async function createOldNode(t: ExecutionContext, takesSnapshot = true): Promise<string> {
  const root = join(temporaryDirectory(t), 'data', '1');
  const resources = new CleanupStack();
  const directory = resources.add(await openDataDirectory(root, OLD_NODE));
  const owner = { ...OLD_NODE, incarnation: directory.incarnation };
  const { log, stateMachine, snapshots } = await recoverDirectory(directory, owner);
  resources.add(log.store);
  resources.add(stateMachine);
  await log.store.commit([write([], hard(1))]);
  for (let first = 1; first <= LAST_INDEX; first += 20) {
    const entries = committedEntries(first, first + 19);
    await log.store.commit([write(entries)]);
    stateMachine.apply(entries);
    if (takesSnapshot && first + 19 === SNAPSHOT_INDEX) {
      await snapshots.create(() => ({ index: VERSION_ENTRY_INDEX, configuration: CONFIGURATION }));
    }
  }
  await resources.close();
  return root;
}

/** Writes the configuration of a new cluster with its own data directory. */
function newCluster(t: ExecutionContext, ids: readonly number[], cluster = 'new') {
  const directory = temporaryDirectory(t);
  const file = join(directory, 'config.json');
  const data = join(directory, 'data');
  const nodes = ids.map(addressOf);
  writeFileSync(file, JSON.stringify({ cluster, nodes, data }));
  return { file, data };
}

/** Opens a node of the new cluster and returns the state that it recovers. */
async function recoverNode(data: string, node: number, voters: readonly number[]) {
  const root = join(data, `${node}`);
  const resources = new CleanupStack();
  const identity = { cluster: 'new', node, members: initialMembers(voters) };
  const directory = resources.add(await openDataDirectory(root, identity));
  const owner = { ...identity, incarnation: directory.incarnation };
  const { log, stateMachine, snapshot } = await recoverDirectory(directory, owner);
  resources.add(log.store);
  resources.add(stateMachine);
  const digest = stateMachine instanceof SnapshottableKvStateMachine ? stateMachine.digest() : '';
  await resources.close();
  const { configuration, configurationIndex } = snapshot ?? {};
  const { voters: recoveredVoters, version } = configuration ?? {};
  return { last: log.last.index, voters: recoveredVoters, version, configurationIndex, digest };
}

/** Returns the expected state: the keys as of entry `last`, and the newest cluster version. */
function expectedState(last: number, voters: readonly number[]) {
  const machine = createMemoryStateMachine();
  machine.apply(committedEntries(1, last));
  return {
    version: NEWEST_VERSION,
    last,
    configurationIndex: last,
    digest: machine.digest(),
    voters,
  };
}

async function backUp(t: ExecutionContext, root: string): Promise<string> {
  const out = join(temporaryDirectory(t), 'backup');
  const { code, stdout, stderr } = await command('backup', root, '--out', out, '--as-is').finish();
  t.deepEqual([code, stderr], [0, '']);
  t.regex(stdout, /backup: cluster "old" as of entry 60 of term 1, rev \d+, \d+ bytes/);
  return out;
}

test('restoring a backup gives every node of the new cluster the same state', async (t) => {
  const root = await createOldNode(t);
  const before = fingerprint(root);
  const out = await backUp(t, root);
  t.is(fingerprint(root), before);

  const { file, data } = newCluster(t, [1, 2]);
  const restore = ['restore', '--in', out, '--config', file];
  const withOlderVersion = await command(...restore, '--clusterVersion', '1').finish();
  t.is(withOlderVersion.code, 1);
  t.regex(
    withOlderVersion.stderr,
    /requires cluster version 2, but this node supports at most version 1/,
  );
  t.false(existsSync(data));

  const { code, stderr, lines } = await command(...restore).finish();
  t.deepEqual([code, stderr, lines.length], [0, '', 2]);
  for (const id of [1, 2]) {
    t.deepEqual(await recoverNode(data, id, [1, 2]), expectedState(SNAPSHOT_INDEX, [1, 2]));
  }
  const [first, second] = [1, 2].map((id) => {
    return JSON.parse(readFileSync(join(data, `${id}`, 'identity.json'), 'utf8')).origin;
  });
  t.truthy(first);
  t.is(first, second, 'nodes restored from the same backup have the same origin');
});

test('recover creates a single-node cluster with --yes, and only prints the plan without it', async (t) => {
  const root = await createOldNode(t);
  const before = fingerprint(root);
  const { file, data } = newCluster(t, [1]);
  const dryRun = await command('recover', root, '--config', file).finish();
  t.deepEqual([dryRun.code, dryRun.stderr], [0, '']);
  t.regex(dryRun.stdout, /the snapshot at entry 60 and the log, up to entry 100 of term 1/);
  t.regex(dryRun.stdout, /May be lost: .*\n.*\n.*\nNothing was changed/);
  t.false(existsSync(data));

  const recovery = await command('recover', root, '--config', file, '--yes').finish();
  t.deepEqual([recovery.code, recovery.stderr], [0, '']);
  t.is(fingerprint(root), before);
  t.deepEqual(readdirSync(data), ['1']);

  const doctor = await command('doctor', join(data, '1')).finish();
  t.regex(doctor.stdout, /identity +node 1 of cluster "new", .*, cluster version 4/);
  const pinned = await command('doctor', join(data, '1'), '--clusterVersion', '1').finish();
  t.is(pinned.code, 1);
  t.regex(pinned.stdout, /refuses +identity .*version 4, but this node supports at most version 1/);
  t.deepEqual(await recoverNode(data, 1, [1]), expectedState(LAST_INDEX, [1]));
});

for (const [condition, damage] of [
  ['is damaged', corruptSnapshot],
  ['was never taken', null],
] as const) {
  test(`recover uses the complete log of a node whose snapshot ${condition}`, async (t) => {
    const root = await createOldNode(t, damage !== null);
    damage?.(root);
    const { file, data } = newCluster(t, [1]);
    const recover = ['recover', root, '--yes', '--config', file];
    const withOlderVersion = await command(...recover, '--clusterVersion', '1').finish();
    t.is(withOlderVersion.code, 1);
    t.regex(
      withOlderVersion.stderr,
      /requires cluster version 2, but this node supports at most version 1/,
    );
    const recovery = await command(...recover).finish();
    t.deepEqual([recovery.code, recovery.stderr], [0, '']);
    t.regex(recovery.stdout, /the complete log, up to entry 100/);
    t.deepEqual(await recoverNode(data, 1, [1]), expectedState(LAST_INDEX, [1]));
  });
}

/** Flips one bit in the content of the node's snapshot. */
function corruptSnapshot(root: string): void {
  const directory = join(root, 'snapshots');
  flipBit(join(directory, readdirSync(directory)[0] as string), 5000);
}

function flipBit(path: string, at: number): void {
  const bytes = readFileSync(path);
  bytes[at] = (bytes[at] as number) ^ 1;
  writeFileSync(path, bytes);
}

test('backup, restore and recover report invalid input and change no files', async (t) => {
  const root = await createOldNode(t);
  const out = await backUp(t, root);
  const folder = dirname(out);
  const damaged = join(folder, 'corrupt');
  writeFileSync(damaged, readFileSync(out));
  flipBit(damaged, 100);
  const { file, data } = newCluster(t, [1, 2]);
  const sameNameCluster = newCluster(t, [1, 2], 'old');
  const nonEmptyCluster = newCluster(t, [1, 2]);
  mkdirSync(join(nonEmptyCluster.data, '2', 'wal'), { recursive: true });
  const unrelatedCluster = newCluster(t, [7]);
  const before = [dirname(root), folder, dirname(file), dirname(nonEmptyCluster.file)].map(
    fingerprint,
  );
  const nowhere = join(folder, 'no', 'where');
  for (const [argv, code, message] of [
    [['backup', root, '--out', out], 1, /already exists/],
    [['backup', root, '--out', nowhere], 1, /no such file or directory.*; correct the path/],
    [['restore', '--in', nowhere, '--config', file], 1, /no such file.*; correct the path/],
    [['restore', '--in', damaged, '--config', file], 1, /corrupt is damaged: use another copy/],
    [['restore', '--in', file, '--config', file], 1, /has no snapshot footer; specify a file/],
    [['restore', '--in', out, '--config', sameNameCluster.file], 1, /needs a different name/],
    [
      ['restore', '--in', out, '--config', nonEmptyCluster.file],
      1,
      /is not empty .*: specify an empty directory/,
    ],
    [['recover', root, '--config', unrelatedCluster.file], 2, /node 1 is not in the configuration/],
    [['recover', root, '--yes', '--config', sameNameCluster.file], 1, /needs a different name/],
  ] as const) {
    const result = await command(...argv).finish();
    t.is(result.code, code, argv.join(' '));
    t.regex(result.stderr, message, argv.join(' '));
  }
  t.deepEqual(
    [dirname(root), folder, dirname(file), dirname(nonEmptyCluster.file)].map(fingerprint),
    before,
  );
  t.false(existsSync(data));
});

test('restore creates either all data directories or none', async (t) => {
  const out = await backUp(t, await createOldNode(t));
  const { file, data } = newCluster(t, [1, 2, 3]);
  mkdirSync(join(data, '3'), { recursive: true });
  const obstacle = join(data, '2');
  for (const [createObstacle, message] of [
    [() => writeFileSync(obstacle, ''), /2 is not a directory/],
    [() => symlinkSync(join(data, 'nowhere'), obstacle), /cannot create .*2/],
  ] as const) {
    createObstacle();
    const before = readdirSync(data, { recursive: true });
    const result = await command('restore', '--in', out, '--config', file).finish();
    t.deepEqual([result.code, result.stdout], [1, '']);
    t.regex(result.stderr, message);
    t.deepEqual(readdirSync(data, { recursive: true }), before);
    rmSync(obstacle);
  }
  t.is((await command('restore', '--in', out, '--config', file).finish()).code, 0);
});

test('recover rejects a running node, and backup needs its configuration or --as-is', async (t) => {
  const root = await createOldNode(t);
  const directory = await openDataDirectory(root, OLD_NODE);
  const recover = ['recover', root, '--yes', '--config', newCluster(t, [1]).file];
  const [otherNode] = (await fakeCluster(1)) as [FakeNode];
  t.teardown(() => otherNode.close());

  const out = join(temporaryDirectory(t), 'backup');
  const backup = ['backup', root, '--out', out, '--timeout', '50'];
  for (const [argv, code, message] of [
    [recover, 1, /a node is running in/],
    [
      [...backup, '--config', newCluster(t, [7]).file],
      2,
      /cannot request a snapshot .* or use --as-is/,
    ],
    [[...backup, '--config', newCluster(t, [1]).file], 2, /the configuration is for cluster "new"/],
    [
      [...backup.slice(0, -2), '--endpoints', otherNode.endpoint],
      2,
      /belongs to node 1 of cluster "fake"/,
    ],
    [[...backup, '--as-is'], 0, /^$/],
  ] as const) {
    const result = await command(...argv).finish();
    t.is(result.code, code, argv.join(' '));
    t.regex(result.stderr, message, argv.join(' '));
  }
  await directory.close();
});

test('backup, restore and recover fail and clean up when the disk is full', async (t) => {
  const root = await createOldNode(t);
  const out = await backUp(t, root);
  const { file } = newCluster(t, [1]);
  const folders = [dirname(dirname(root)), dirname(out), dirname(file)];
  const before = folders.map(fingerprint);
  for (const argv of [
    ['backup', root, '--out', join(dirname(out), 'x')],
    ['restore', '--in', out, '--config', file],
    ['recover', root, '--yes', '--config', file],
  ]) {
    const { code, stderr } = await raftmqWithFileLimit(t, ...argv).finish();
    t.is(code, 1, `${argv.join(' ')}: ${stderr}`);
    t.regex(stderr, /too large/, argv.join(' '));
    t.notRegex(stderr, /a bug in raftmq/, argv.join(' '));
    t.deepEqual(folders.map(fingerprint), before, argv.join(' '));
  }
});

for (const [condition, takesSnapshot] of [
  ['an older snapshot', true],
  ['no snapshot', false],
] as const) {
  test(`a backup of a stopped node with ${condition} contains its whole log`, async (t) => {
    const root = await createOldNode(t, takesSnapshot);
    const before = fingerprint(root);
    const out = join(temporaryDirectory(t), 'backup');
    const { code, stderr } = await command('backup', root, '--out', out).finish();
    t.is(code, 0, stderr);
    t.regex(stderr, /warning: no member of the cluster is running/);
    t.is(fingerprint(root), before);
    t.deepEqual(readdirSync(dirname(out)), ['backup']);
    t.is(statSync(out).mode & 0o777, 0o600);
    const { file, data } = newCluster(t, [1]);
    await command('restore', '--in', out, '--config', file).finish();
    t.deepEqual(await recoverNode(data, 1, [1]), expectedState(LAST_INDEX, [1]));
  });
}

for (const [condition, change, message] of [
  ['was removed', { removed: 90 }, /was removed from its cluster at entry 90/],
  ['has writes for a custom state machine', { machine: 'custom' }, /only the node can apply/],
] as const) {
  test(`a backup of a stopped node that ${condition} needs --as-is`, async (t) => {
    const root = await createOldNode(t);
    const directory = await openDataDirectory(root, OLD_NODE);
    await directory.change(change);
    await directory.close();
    const out = join(temporaryDirectory(t), 'backup');
    const { code, stderr } = await command('backup', root, '--out', out).finish();
    t.deepEqual([code, readdirSync(dirname(out))], [1, []]);
    t.regex(stderr, message);
    await backUp(t, root);
  });
}

test('a backup removes the work of killed runs, but not that of a running one', async (t) => {
  const folder = temporaryDirectory(t);
  using running = await BackupFile.create(join(folder, 'monday'));
  const killed = join(folder, '.raftmq-backup-killed');
  cpSync(running.workDirectory, killed, { recursive: true });
  using _next = await BackupFile.create(join(folder, 'monday'));
  t.deepEqual([existsSync(killed), existsSync(running.workDirectory)], [false, true]);
});

test('a backup does not replace a file that was created while it ran', async (t) => {
  const out = join(temporaryDirectory(t), 'backup');
  using file = await BackupFile.create(out);
  const snapshot = { index: 1, term: 1, rev: 0, configuration: CONFIGURATION };
  await file.write(async () => ({ cluster: 'old', snapshot, isReceived: false }));
  writeFileSync(out, 'good');
  await t.throwsAsync(file.publish(), { message: /already exists/ });
  t.is(readFileSync(out, 'utf8'), 'good');
  t.throws(() => file.checkSpace(2 ** 60), { code: 'FULL' });
});

test('a backup over the network is current, and fails when the cluster has no quorum', async (t) => {
  const cluster = await startInProcessCluster(t, 3);
  const { nodes, data } = cluster.config;
  const client = cluster.client();
  await client.put('large', randomBytes(300_000));
  await cluster.stop(3);
  const { rev } = await client.put('day', 'Friday');
  const folder = temporaryDirectory(t);
  const backUpTo = (name: string, ...argv: string[]) =>
    command('backup', '--out', join(folder, name), '--json', ...argv).finish();
  const all = ['--endpoints', nodes.map((node) => node.client).join(',')];
  for (const [i, argv] of [all, [join(data, '1')], [join(data, '3')]].entries()) {
    const { code, stdout, stderr } = await backUpTo(`${i}`, ...argv);
    t.is(code, 0, stderr);
    t.like(JSON.parse(stdout), { rev });
  }
  const restore = ['restore', '--in', join(folder, '0'), '--config', newCluster(t, [1]).file];
  t.like(JSON.parse((await command(...restore, '--json').finish()).stdout), { rev });

  await cluster.stop(2);
  for (const argv of [all, [join(data, '3')]]) {
    const { code, stderr } = await backUpTo('stale', ...argv, '--timeout', '300');
    t.is(code, 1);
    t.regex(stderr, /cannot download a backup/);
  }
  t.deepEqual(readdirSync(folder).sort(), ['0', '1', '2']);
});

test('a backup over the network says that an older node cannot serve it', async (t) => {
  const [node] = (await fakeCluster(1)) as [FakeNode];
  t.teardown(() => node.close());
  const out = join(temporaryDirectory(t), 'backup');
  const { code, stderr } = await command(
    'backup',
    '--out',
    out,
    '--endpoints',
    node.endpoint,
  ).finish();
  t.is(code, 1);
  t.regex(stderr, /node 1 runs an older release that cannot send backups over the network/);
});

/** Returns a copy of each distinct set of files that `data` passes through while `work` runs. */
async function recordStates(t: ExecutionContext, data: string, work: Promise<unknown>) {
  const copies = new Map<string, string>();
  let isDone = false;
  const finished = work.finally(() => {
    isDone = true;
  });
  for (; !isDone; await new Promise(setImmediate)) {
    try {
      const names = readdirSync(data, { recursive: true }).sort().join();
      if (names === '' || copies.has(names)) continue;
      const copy = temporaryDirectory(t);
      cpSync(data, copy, { recursive: true });
      copies.set(names, copy);
    } catch (error) {
      // The directory does not exist yet, or the thread pool has just renamed a file.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  await finished;
  return [...copies.values()];
}

for (const name of ['restore', 'recover'] as const) {
  test(`${name}, interrupted at any step, leaves directories that it completes and nodes refuse`, async (t) => {
    const source = await createOldNode(t);
    const ids = name === 'restore' ? [1, 2] : [1];
    const { file, data } = newCluster(t, ids);
    const input = name === 'restore' ? ['--in', await backUp(t, source)] : [source, '--yes'];
    const argv = [name, ...input, '--config', file];
    const states = await recordStates(t, data, command(...argv).finish());
    const unfinished = states.filter((state) => !existsSync(join(state, '1', 'restore.json')));
    t.true(unfinished.length >= 5, `${unfinished.length} states`);
    const expected = expectedState(name === 'restore' ? SNAPSHOT_INDEX : LAST_INDEX, ids);
    for (const [i, state] of unfinished.entries()) {
      for (const node of ids) {
        const identity = { cluster: 'new', node, members: initialMembers(ids) };
        const start = openDataDirectory(join(state, `${node}`), identity);
        await t.throwsAsync(start, { code: 'CORRUPT', message: /was interrupted/ });
      }
      // Completing a directory is slow, so only the first, the last and some others are completed.
      if (i % 6 !== 0 && i !== unfinished.length - 1) continue;
      t.regex((await command('doctor', state).finish()).stdout, /refuses .* was interrupted/);
      t.like(await command(...argv, '--data', state).finish(), { code: 0, stderr: '' });
      t.deepEqual(await recoverNode(state, ids.length, ids), expected);
    }
  });
}

test('restore completes the last directory of a run, but never replaces one that a node has used', async (t) => {
  const { file, data } = newCluster(t, [1, 2]);
  const argv = ['restore', '--in', await backUp(t, await createOldNode(t)), '--config', file];
  await command(...argv).finish();
  t.regex((await command(...argv).finish()).stderr, /not empty \(it contains a completed restore/);
  await recoverNode(data, 1, [1, 2]);
  const used = fingerprint(join(data, '1'));
  rmSync(join(data, '2', 'restore.json'));
  writeFileSync(join(data, '2', 'restore.incomplete'), '');
  t.is((await command(...argv).finish()).code, 0);
  t.is(fingerprint(join(data, '1')), used);
  t.deepEqual(await recoverNode(data, 2, [1, 2]), expectedState(SNAPSHOT_INDEX, [1, 2]));
});

test('the identity that doctor suggests for a restored node includes its origin', async (t) => {
  const root = await createOldNode(t);
  const identity = join(root, 'identity.json');
  const { incarnation } = JSON.parse(readFileSync(identity, 'utf8'));
  const directory = await openDataDirectory(root, OLD_NODE);
  const { log, stateMachine } = await recoverDirectory(directory, { ...OLD_NODE, incarnation });
  const members = CONFIGURATION.members.map((member) => ({ ...member, incarnation }));
  const payload = encodeConfiguration({ ...CONFIGURATION, members });
  await log.store.commit([write([makeEntry(LAST_INDEX + 1, 1, 'config', payload)])]);
  for (const resource of [stateMachine, log.store, directory]) await resource.close();
  rmSync(identity);
  writeFileSync(join(root, 'restore.json'), '{"origin":1234}');
  t.regex((await command('doctor', root).finish()).stdout, /should contain: .*"origin":1234/);
});

test('a progress line shows a percentage only if the total is known', (t) => {
  const stage = { label: 'copying', total: 4 << 20, unit: 'bytes', done: 1 << 20 };
  t.is(formatProgress(stage, 3500), 'copying: 25% (1.0 MiB of 4.0 MiB), 3 s');
  t.is(formatProgress({ ...stage, total: 0, unit: 'turns', done: 7 }, 0), 'copying: 7 turns, 0 s');
});
