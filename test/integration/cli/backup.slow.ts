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
import { dirname, join } from 'node:path';
import test from 'ava';
import { formatProgress } from '../../../lib/cli/progress.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { NEWEST_VERSION, PREVIOUS_VERSION } from '../../../lib/raft/membership/cluster-version.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { openDataDirectory } from '../../../lib/storage/data-dir/data-directory.ts';
import { BackupFile } from '../../../lib/tools/backup/backup-file.ts';
import { fingerprint } from '../../support/fingerprint.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { write } from '../../unit/storage/wal-fixture.ts';
import { type FakeNode, fakeCluster } from '../client/fake-node.ts';
import { recoverDirectory } from '../tools/node-directory.ts';
import {
  backUp,
  CONFIGURATION,
  createOldNode,
  expectedState,
  LAST_INDEX,
  newCluster,
  OLD_NODE,
  recoverNode,
  SNAPSHOT_INDEX,
} from './backup-fixture.ts';
import { command } from './command.ts';
import { raftmqWithFileLimit } from './process.ts';

test('restoring a backup gives every node of the new cluster the same state', async (t) => {
  const root = await createOldNode(t);
  const before = fingerprint(root);
  const out = await backUp(t, root);
  t.is(fingerprint(root), before);

  const { file, data } = newCluster(t, [1, 2]);
  const restore = ['restore', '--in', out, '--config', file];
  const { code, stderr, lines } = await command(...restore).finish();
  t.deepEqual([code, stderr, lines.length], [0, '', 3]);
  t.regex(`${lines[2]}`, /^To start the cluster, run: .*start .*--config=/);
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
  t.regex(doctor.stdout, /identity +node 1 of cluster "new", .*, cluster version 11/);
  const pinned = await command('doctor', join(data, '1'), '--clusterVersion', '10').finish();
  t.is(pinned.code, 1);
  t.regex(
    pinned.stdout,
    /refuses +identity .*version 11, but this node supports at most version 10/,
  );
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
  const root = await createOldNode(t, true, [1]);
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
  test(`a backup of a stopped member with ${condition} fails, and recover saves its whole log`, async (t) => {
    const root = await createOldNode(t, takesSnapshot);
    const out = join(temporaryDirectory(t), 'backup');
    const refused = await command('backup', root, '--out', out).finish();
    t.deepEqual([refused.code, readdirSync(dirname(out))], [1, []]);
    t.regex(refused.stderr, /Start a majority of the members/);
    t.is(refused.stderr.includes('--as-is'), takesSnapshot);
    const rescued = temporaryDirectory(t);
    const advice = /raftmq (recover .* NEW_DIR), and back up NEW_DIR/.exec(refused.stderr)?.[1];
    const argv = `${advice} --yes`.replace('NEW_NAME', 'rescued').replace('NEW_DIR', rescued);
    t.like(await command(...argv.split(' ')).finish(), { code: 0 });
    t.like(await command('backup', rescued, '--out', out).finish(), { code: 0, stderr: '' });
    const { file, data } = newCluster(t, [1]);
    await command('restore', '--in', out, '--config', file).finish();
    t.deepEqual(await recoverNode(data, 1, [1]), expectedState(LAST_INDEX, [1]));
  });

  test(`a backup of a stopped sole voter with ${condition} contains its whole log`, async (t) => {
    const root = await createOldNode(t, takesSnapshot, [1]);
    const before = fingerprint(root);
    const out = join(temporaryDirectory(t), 'backup');
    t.like(await command('backup', root, '--out', out).finish(), { code: 0, stderr: '' });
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
    const root = await createOldNode(t, true, [1]);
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

test('nodes that are restored at different cluster versions get different origins', async (t) => {
  const backup = await backUp(t, await createOldNode(t));
  const restore = async (version: number): Promise<number> => {
    const { file, data } = newCluster(t, [1]);
    await command('restore', backup, '--config', file, '--clusterVersion', `${version}`).finish();
    return JSON.parse(readFileSync(join(data, '1', 'identity.json'), 'utf8')).origin;
  };
  const previous = await restore(PREVIOUS_VERSION);
  t.not(await restore(NEWEST_VERSION), previous);
  t.is(await restore(6), previous, 'a lower setting counts as the previous version');
});

test('restore and recover reject data of a later cluster version than their setting', async (t) => {
  const newest = newCluster(t, [1]);
  await command(
    'restore',
    await backUp(t, await createOldNode(t)),
    '--config',
    newest.file,
  ).finish();
  const [root, backup] = [join(newest.data, '1'), join(newest.data, 'backup')];
  await command('backup', root, '--out', backup).finish();
  const { file, data } = newCluster(t, [1]);
  for (const argv of [
    ['restore', backup],
    ['recover', root, '--yes'],
  ]) {
    const flags = ['--config', file, '--cluster', 'third', '--clusterVersion', '10'];
    const { code, stderr } = await command(...argv, ...flags).finish();
    t.is(code, 1);
    t.regex(stderr, /requires cluster version 11, but this node supports at most version 10/);
    t.false(existsSync(data));
  }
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
