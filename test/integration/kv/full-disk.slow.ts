import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openDatabase } from '../../../lib/kv/open.ts';
import { isNoSpaceError } from '../../../lib/storage/space/volume.ts';
import { smallDiskTest } from '../../e2e/small-disk.ts';
import { apply, LIMITS, request } from '../../unit/kv/state-machine-fixture.ts';
import { seededRandom } from '../../unit/storage/wal-fixture.ts';

const DISK_BYTES = 48 << 20;

smallDiskTest('LMDB stays intact if a disk that reports free space is full', async (t) => {
  const disk = mkdtempSync(join(tmpdir(), 'raftmq-full-'));
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${DISK_BYTES}`, 'none', disk]);
  t.teardown(() => {
    spawnSync('umount', ['-l', disk]);
    rmSync(disk, { recursive: true });
  });
  const [directory, filler] = [join(disk, 'db'), join(disk, 'filler')];
  const options = { directory, lastLogIndex: 1e9, limits: LIMITS, volume: { freeBytes: 2 ** 40 } };
  const { machine } = await openDatabase(options);
  const flush = async (): Promise<void> => machine.managedStorage?.flush();
  const random = seededRandom(1);
  const expected = new Map<string, string | undefined>();
  let failures = 0;
  for (let round = 0; round < 12; round += 1) {
    t.throws(() => writeFileSync(filler, Buffer.alloc(DISK_BYTES)), { code: 'ENOSPC' });
    for (let i = 0; i < 200; i += 1) {
      const key = `key/${Math.floor(random() * 150 * (round + 1))}`;
      const value = random() < 0.2 ? undefined : `${round}`.padEnd(random() ** 8 * 30_000, '.');
      apply(machine, value === undefined ? { op: 'delete', key } : { op: 'put', key, value });
      expected.set(key, value);
    }
    await flush().catch((error: unknown) => {
      if (!isNoSpaceError(error)) throw error;
      failures += 1;
    });
    rmSync(filler);
    if (round % 2 === 1) await flush();
  }
  t.true(failures >= 6, `only ${failures} flushes ran out of space`);
  await machine.close();

  // Opening the file verifies every page, and the list of free pages.
  const reopened = await openDatabase(options);
  t.deepEqual([reopened.notes, reopened.machine.applied], [[], machine.applied]);
  for (const [key, value] of expected) {
    const reply = reopened.machine.read(request({ op: 'get', key }));
    t.like(reply, value === undefined ? { found: false } : { found: true });
  }
  await reopened.machine.close();
});
