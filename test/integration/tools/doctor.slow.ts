import {
  chmodSync,
  chownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { bootstrapConfiguration } from '../../../lib/raft/membership/quorum.ts';
import { MemoryDisk } from '../../../lib/sim/env/disk-memory.ts';
import { openDataDirectory } from '../../../lib/storage/data-dir/data-directory.ts';
import type { Disk, DiskFile } from '../../../lib/storage/fs/disk.ts';
import { readOnlyDisk, realDisk } from '../../../lib/storage/fs/node-disk.ts';
import { inspectWal } from '../../../lib/storage/wal/recover.ts';
import { ownerChecksum, segmentName } from '../../../lib/storage/wal/segment.ts';
import { SegmentFiles } from '../../../lib/storage/wal/segment-files.ts';
import { checkDirectory } from '../../../lib/tools/doctor/check-directory.ts';
import { checkPermissions, checkRecordings } from '../../../lib/tools/doctor/check-files.ts';
import { checkInodes, checkSpaceFor } from '../../../lib/tools/doctor/check-space.ts';
import type { Finding } from '../../../lib/tools/doctor/finding.ts';
import { findLostIdentity, readLog } from '../../../lib/tools/doctor/read-log.ts';
import { CleanupStack } from '../../../lib/util/cleanup-stack.ts';
import { fingerprint } from '../../support/fingerprint.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { OPTIONS, SECOND } from '../../unit/storage/wal-corruption.ts';
import { entries, hard, openLog, seededRandom, write } from '../../unit/storage/wal-fixture.ts';
import { CORRUPTION_CASES, changeFile } from './corruption-cases.ts';
import {
  copyTemplate,
  EXPECTED,
  LAST,
  membersOf,
  NODE,
  runDoctor,
  tryStart,
} from './node-directory.ts';

for (const [name, { template = 'closed', damage, findings, last = LAST }] of Object.entries(
  CORRUPTION_CASES,
)) {
  test(`doctor and log agree with a starting node on ${name}`, async (t) => {
    const root = await copyTemplate(t, template);
    damage(root);
    const found = (await runDoctor(root)).filter(({ level }) => level !== 'ok');
    t.is(found.length, findings.length, JSON.stringify(found));
    for (const [level, part, says, code = null] of findings) {
      const isReported = found.some(
        (finding) =>
          finding.part === part && finding.level === level && finding.says.includes(says),
      );
      t.true(isReported, `${part}: ${says} in ${JSON.stringify(found)}`);
      t.true(found.some((finding) => finding.level === level && finding.code === code));
    }
    const fatal = found.find(({ level }) => level === 'refuses');
    if (fatal?.part !== 'identity') t.is(await readLogError(root), logMessage(fatal));
    const error = await tryStart(root, last);
    t.deepEqual([fatal?.code, fatal?.says], [error?.code, error?.message]);
  });
}

/** Returns the error that `raftmq log` would report, or null if the log is intact or missing. */
async function readLogError(root: string): Promise<string | null> {
  const log = await readLog(join(root, 'wal'));
  await log?.close();
  return log?.error?.message ?? null;
}

function logMessage(fatal: Finding | undefined): string | null {
  return fatal?.part === 'log' ? fatal.says : null;
}

test('doctor reports the metadata of a snapshot', async (t) => {
  const finding = (await runDoctor(await copyTemplate(t, 'compacted'))).find(
    ({ part }) => part === 'snapshots',
  );
  t.regex(
    finding?.says ?? '',
    /\.snapshot: created locally, entry 16 of term 1, rev 16, \d+ bytes verified, voters 1, 2, 3.* \(entry 3\)$/,
  );
});

test('doctor warns about a node that is not in the configuration, and rejects one from another cluster', async (t) => {
  const root = await copyTemplate(t, 'closed');
  const checkWith = (ids: number[], name = 'test') =>
    runDoctor(root, { ...EXPECTED, cluster: { name, nodes: membersOf(ids) } });
  const warnings = (await checkWith([4, 5])).filter(({ level }) => level === 'warning');
  t.regex(warnings[0]?.says ?? '', /lists nodes 4, 5 but not node 1/);
  const foreign = (await checkWith([1, 2, 3], 'prod')).filter(({ level }) => level === 'refuses');
  t.deepEqual(
    foreign.map(({ part, code }) => [part, code]),
    [['identity', 'FOREIGN']],
  );
  const withoutConfig = await runDoctor(root, { ...EXPECTED, cluster: null });
  t.true(withoutConfig.every(({ level }) => level === 'ok' || level === 'note'));
});

test('doctor accepts a joined node that the configuration lacks, and rejects a removed one', async (t) => {
  const root = await copyTemplate(t, 'closed');
  const check = async (change: object, cluster: typeof EXPECTED.cluster) => {
    const directory = await openDataDirectory(root, NODE);
    await directory.change(change);
    await directory.close();
    const findings = await runDoctor(root, { ...EXPECTED, cluster });
    return findings.filter(({ level }) => level === 'warning' || level === 'refuses');
  };
  const listens = { peer: 'tcp://h:1', client: 'tcp://h:2', events: 'tcp://h:3' };
  t.deepEqual(await check({ listens }, { name: 'test', nodes: membersOf([4, 5]) }), []);
  t.like(await check({ removed: 9 }, null), [{ code: 'REMOVED' }]);
});

test('doctor reports a disk without free inodes, unless it does not count them', (t) => {
  const root = temporaryDirectory(t);
  const check = (files: number, ffree: number, isNew = true) => [
    ...checkInodes(root, isNew, () => ({ ...statfsSync(root), files, ffree })),
  ];
  t.like(check(9, 0), [{ level: 'refuses', code: 'FULL' }]);
  t.like(check(9, 0, false), [{ level: 'warning' }]);
  t.deepEqual([check(9, 1), check(0, 0)], [[], []]);
});

test('doctor reports a disk as fatal if a file that the node needs to start does not fit', (t) => {
  const root = temporaryDirectory(t);
  const stat = () => ({ ...statfsSync(root), bsize: 1 << 20, frsize: 4096, bavail: 2, bfree: 2 });
  t.deepEqual([...checkSpaceFor(root, 'its log', 8192, stat)], []);
  t.like([...checkSpaceFor(root, 'its log', 8193, stat)], [{ level: 'refuses', code: 'FULL' }]);
});

test('doctor reports a read-only file system as fatal', (t) => {
  const [found, ...others] = checkPermissions(temporaryDirectory(t), () => {
    throw Object.assign(new Error('read-only'), { code: 'EROFS' });
  });
  t.deepEqual([found?.level, others], ['refuses', []]);
  t.regex(found?.says ?? '', /mounted read-only.*writable volume/);
});

test('doctor reports a file system as fatal if writes fail although its files look writable', (t) => {
  for (const [code, expected] of [
    ['EROFS', 'IO'],
    ['EIO', 'IO'],
    ['EDQUOT', 'FULL'],
  ] as const) {
    const failWrite = () => Object.assign(new Error(code), { code });
    const [found] = checkPermissions(temporaryDirectory(t), () => {}, failWrite);
    t.like(found, { level: 'refuses', code: expected });
  }
});

test('doctor skips the database if the node starts during the check', async (t) => {
  const root = await copyTemplate(t, 'closed');
  const parts: string[] = [];
  for await (const { part } of checkDirectory(root, EXPECTED)) {
    parts.push(part);
    if (part !== 'space') continue;
    const directory = await openDataDirectory(root, NODE);
    t.teardown(() => directory.close());
  }
  t.deepEqual(parts, ['rights', 'lock', 'identity', 'log', 'space']);
});

test('doctor agrees with a starting node on randomly corrupted files', async (t) => {
  const random = seededRandom(7);
  const verdicts = new Map<string, number>();
  for (let round = 0; round < 30; round += 1) {
    const root = await copyTemplate(t, random() < 0.5 ? 'closed' : 'killed');
    // data.mdb is excluded: LMDB can crash on a corrupt file that the shutdown marker declares
    // clean.
    const names = ['identity.json', 'lock', 'db/stamp.json', 'db/shutdown-marker'].concat(
      readdirSync(join(root, 'wal')).flatMap((name) => [`wal/${name}`, `wal/${name}`]),
    );
    const name = names[Math.floor(random() * names.length)] as string;
    changeFile(join(root, name), (bytes) => {
      const used = Math.max(1, bytes.length);
      for (let i = 0; i < 1 + random() * 40; i += 1) {
        bytes[Math.floor(random() * used)] = Math.floor(random() * 256);
      }
    });
    const fatal = (await runDoctor(root)).find(({ level }) => level === 'refuses');
    const error = await tryStart(root);
    t.deepEqual([fatal?.code, fatal?.says], [error?.code, error?.message], name);
    const verdict = error?.code ?? 'starts';
    verdicts.set(verdict, (verdicts.get(verdict) ?? 0) + 1);
  }
  t.true((verdicts.get('starts') ?? 0) > 3 && (verdicts.get('CORRUPT') ?? 0) > 5);
});

const isRoot = process.getuid?.() === 0;
const testAsRoot = testIf(isRoot, 'root');
const testAsUser = testIf(!isRoot, 'a user other than root');

testAsRoot('doctor warns about files that another user owns', async (t) => {
  const root = await copyTemplate(t, 'closed');
  chownSync(join(root, 'wal', SECOND), 12_345, 12_345);
  const [found] = (await runDoctor(root)).filter(({ level }) => level === 'warning');
  t.regex(found?.says ?? '', /000000000002\.wal: owned by a different user .* use chown/);
});

testAsUser('doctor reports an unwritable segment as fatal, like a starting node', async (t) => {
  const root = await copyTemplate(t, 'closed');
  chmodSync(join(root, 'wal', SECOND), 0o400);
  const before = fingerprint(root);
  const fatal = (await runDoctor(root)).find(({ level }) => level === 'refuses');
  t.regex(
    fatal?.says ?? '',
    /cannot open .*000000000002\.wal.*give this user read and write permission/,
  );
  t.is(fingerprint(root), before);
  t.is((await tryStart(root))?.code, 'IO');
});

testAsUser(
  'inaccessible recordings are only a warning, because the node starts without them',
  async (t) => {
    const root = await copyTemplate(t, 'closed');
    const flight = join(root, 'flight');
    mkdirSync(flight);
    writeFileSync(join(flight, '0000000001.flight'), '');
    for (const path of [join(flight, '0000000001.flight'), flight]) {
      chmodSync(path, 0);
      t.is(await tryStart(root), null);
      const levels: string[] = [];
      const warnings: string[] = [];
      for await (const { level, says } of checkDirectory(root, EXPECTED)) {
        levels.push(level);
        if (level === 'warning') warnings.push(says);
      }
      t.false(levels.includes('refuses'));
      t.deepEqual([warnings.length, warnings[0]?.startsWith(`cannot open ${path}: `)], [1, true]);
      chmodSync(path, 0o700);
    }
  },
);

test('doctor ignores a recording that the node removes during the check', (t) => {
  const root = temporaryDirectory(t);
  mkdirSync(join(root, 'flight'));
  symlinkSync(join(root, 'gone'), join(root, 'flight', '0000000001.flight'));
  t.deepEqual(
    [...checkRecordings(root)].map(({ level }) => level),
    ['ok'],
  );
});

test.serial('doctor checks the database without a temporary directory', async (t) => {
  const root = await copyTemplate(t, 'closed');
  process.env['TMPDIR'] = '/no/where';
  const found = await runDoctor(root);
  delete process.env['TMPDIR'];
  t.like(
    found.find(({ part }) => part === 'database'),
    { level: 'ok' },
  );
});

/**
 * Wraps a disk so that `appendEntries` runs just before a reader searches past the end of the log.
 */
function withConcurrentWrites(disk: Disk, appendEntries: () => Promise<void>): Disk {
  return {
    ...disk,
    path: disk.path,
    list: () => disk.list(),
    open: async (name) => {
      const file = await disk.open(name);
      let sizeCalls = 0;
      return {
        name,
        // The first call checks the header, and the second precedes the search for a torn tail.
        size: async () => {
          sizeCalls += 1;
          if (sizeCalls === 2) await appendEntries();
          return file.size();
        },
        read: (position, length) => file.read(position, length),
        close: () => file.close(),
      } as DiskFile;
    },
  };
}

test('concurrent writes look like corruption to inspectWal, but readLog retries and reports no error', async (t) => {
  const directory = await openDataDirectory(join(temporaryDirectory(t), '1'), NODE);
  t.teardown(() => directory.close());
  const owner = { ...NODE, incarnation: directory.incarnation };
  for (const writeRounds of [1, 3, 100]) {
    const disk = new MemoryDisk();
    const { store } = await openLog(disk, { segmentBytes: 1 << 20, owner });
    let index = 1;
    let roundsLeft = writeRounds;
    const appendEntries = async (): Promise<void> => {
      for (let i = 0; i < 2 && roundsLeft > 0; i += 1) {
        await store.commit([write(entries(index, 1, 'x'), hard(1))]);
        index += 1;
      }
      roundsLeft -= 1;
    };
    const observedDisk = withConcurrentWrites(disk, appendEntries);
    const singlePass = await inspectWal(new SegmentFiles(observedDisk, ownerChecksum(owner)), []);
    t.regex(singlePass.error?.message ?? '', /no intact batch, although .* was written after it/);
    roundsLeft = writeRounds;
    const retried = await readLog(directory.walPath, observedDisk);
    t.deepEqual([retried?.error, retried?.torn], [null, null]);
    t.true((retried?.scan?.entryIndex.last.index ?? 0) >= 2, `${writeRounds}`);
    await store.close();
  }
});

test('readLog does not report corruption when a node starts during the read', async (t) => {
  const root = await copyTemplate(t, 'killed');
  const directory = await openDataDirectory(root, NODE);
  await directory.close();
  const owner = { ...NODE, incarnation: directory.incarnation };
  const path = join(root, 'wal');
  // This looks like a preallocated segment, which a starting node removes.
  writeFileSync(join(path, segmentName(4)), '');
  const running = new CleanupStack();
  t.teardown(() => running.close());
  const disk = readOnlyDisk(path);
  const observedDisk: Disk = {
    ...disk,
    open: async (name) => {
      if (name === segmentName(4)) {
        running.add(await openDataDirectory(root, NODE));
        running.add((await openLog(realDisk(path), { ...OPTIONS, owner })).store);
      }
      return disk.open(name);
    },
  };
  const found = await readLog(path, observedDisk);
  await found?.close();
  t.deepEqual([found?.error, found?.holder], [null, `${process.pid}`]);
  t.is(found?.scan?.entryIndex.last.index, LAST);
});

test('doctor reconstructs a lost identity file from the log', async (t) => {
  const root = join(temporaryDirectory(t), '1');
  const directory = await openDataDirectory(root, NODE);
  const { incarnation } = directory;
  const { store } = await openLog(realDisk(directory.walPath), { owner: { ...NODE, incarnation } });
  // The leader records the incarnation of each member that has connected to it.
  const members = NODE.members.map((member) => ({
    ...member,
    incarnation: member.id === 1 ? incarnation : 7,
  }));
  const payload = encodeConfiguration(bootstrapConfiguration(members));
  await store.commit([write([makeEntry(1, 1, 'config', payload)], hard(1))]);
  await store.close();
  await directory.close();
  const file = join(root, 'identity.json');
  const original = JSON.parse(readFileSync(file, 'utf8'));
  rmSync(file);

  t.is(await findLostIdentity(root, ['another']), null);
  const text = await findLostIdentity(root, ['another', 'test']);
  t.deepEqual(JSON.parse(text ?? ''), original);
  const reported: Finding[] = [];
  for await (const found of checkDirectory(root, EXPECTED)) {
    if (found.part === 'identity') reported.push(found);
  }
  t.deepEqual(
    reported.map(({ level }) => level),
    ['refuses', 'note'],
  );
  t.true(reported[1]?.says.endsWith(`identity.json should contain: ${text}`));

  writeFileSync(file, text ?? '');
  const reopened = await openDataDirectory(root, NODE);
  t.is(reopened.incarnation, incarnation);
  await reopened.close();
});
