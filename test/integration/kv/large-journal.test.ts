import fs, { cpSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { setTimeout } from 'node:timers/promises';
import test from 'ava';
import { openDatabase } from '../../../lib/kv/open.ts';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { makeEntries } from '../../../lib/raft/log/entry.ts';
import type { StateMachine } from '../../../lib/storage/state-machine.ts';
import { runLength } from '../../support/run-length.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { createMemoryStateMachine, LIMITS } from '../../unit/kv/state-machine-fixture.ts';

/** Tests of the database on disk with a journal that is flushed ahead of a snapshot. */

const KEYS = 5000;
const MIB = 1 << 20;

const openIn = async (directory: string, memtableBytes = 256 * MIB) => {
  const options = { directory, lastLogIndex: 2 ** 40, limits: LIMITS, memtableBytes };
  return (await openDatabase(options)).machine;
};

/** Applies the entries up to `last` of a fixed log, which overwrites its keys with 1 kB values. */
function applyUpTo(machine: Pick<StateMachine, 'applied' | 'apply'>, last: number): void {
  while (machine.applied < last) {
    const first = machine.applied + 1;
    const puts = Array.from({ length: Math.min(500, last - machine.applied) }, (_, i) => {
      const index = first + i;
      const key = `k${(index * 7919) % KEYS}`;
      if (index % 17 === 0) return { payload: encodeRequest(1, 'delete', { key }) };
      return { payload: encodeRequest(1, 'put', { key, value: `${index}`.padEnd(1000) }) };
    });
    machine.apply(makeEntries(first, 1, 'command', puts));
  }
}

function digestAt(index: number): string {
  const machine = createMemoryStateMachine();
  applyUpTo(machine, index);
  return machine.digest();
}

for (const memtableBytes of runLength([18 * MIB], [256 * MIB, 18 * MIB, 1])) {
  test.serial(
    `a snapshot and a crash during writes keep the state, with a memtable of ${memtableBytes} bytes`,
    async (t) => {
      const root = temporaryDirectory(t);
      const machine = await openIn(join(root, 'source'), memtableBytes);
      applyUpTo(machine, 19_000);
      const chunks: Buffer[] = [];
      const copying = machine.copy(async (bytes) => void chunks.push(Buffer.from(bytes)));
      for (let step = 0; step < 4; step += 1) {
        applyUpTo(machine, machine.applied + 1100);
        await setTimeout(0);
      }
      cpSync(join(root, 'source'), join(root, 'killed'), { recursive: true });
      const { index } = (await copying).applied;
      t.true(index > 19_000, 'the snapshot includes the writes that arrived during its flush');

      const restored = await openIn(join(root, 'restored'));
      await restored.install(Readable.from(chunks));
      t.deepEqual([restored.applied, restored.digest()], [index, digestAt(index)]);
      const killed = await openIn(join(root, 'killed'));
      t.true(killed.applied > 18_000);
      applyUpTo(killed, machine.applied);
      t.deepEqual([killed.digest(), machine.digest()], Array(2).fill(digestAt(machine.applied)));
      await Promise.all([machine, restored, killed].map((each) => each.close()));
    },
  );
}

test.serial(
  'a failed background sync stops writes, and the next start rebuilds the file',
  async (t) => {
    const directory = temporaryDirectory(t);
    const machine = await openIn(directory);
    const { fdatasync } = fs;
    const setSync = (sync: (fd: number, done: fs.NoParamCallback) => void): void => {
      Object.assign(fs, { fdatasync: sync });
      syncBuiltinESMExports();
    };
    t.teardown(() => setSync(fdatasync));
    const { ino } = fs.statSync(join(directory, 'data.mdb'));
    const failure = Object.assign(new Error('i/o error'), { code: 'EIO' });
    setSync((fd, done) => (fs.fstatSync(fd).ino === ino ? done(failure) : fdatasync(fd, done)));
    const writeUntilFailure = async (): Promise<void> => {
      for (let i = 0; i < 100; i += 1) {
        applyUpTo(machine, machine.applied + 1100);
        await setTimeout(50);
      }
    };
    await t.throwsAsync(writeUntilFailure, { code: 'IO', message: /cannot sync .*data\.mdb/ });
    await machine.close();
    setSync(fdatasync);
    const reopened = await openIn(directory);
    t.is(reopened.applied, 0);
    await reopened.close();
  },
);
