import { Readable } from 'node:stream';
import { setImmediate } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { openDatabase } from '../../../lib/kv/open.ts';
import type { SnapshottableKvStateMachine as Database } from '../../../lib/kv/snapshot-support.ts';
import { makeEntry } from '../../../lib/raft/log/entry.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import type { StateMachine } from '../../../lib/storage/state-machine.ts';
import { runLength } from '../../support/run-length.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import {
  apply,
  createMemoryStateMachine,
  LIMITS,
  put,
} from '../../unit/kv/state-machine-fixture.ts';

/** Tests of the copies of the database file: snapshots, and defragmentation. */

const ROUNDS = runLength(2, 6);
/** These lengths cover inline values, and values that end around the last byte of a page. */
const LENGTHS = [0, 7, 900, 1990, 4040, 4044, 4048, 8140, 30_000];

async function open(t: ExecutionContext, directory = temporaryDirectory(t)): Promise<Database> {
  const { machine, notes } = await openDatabase({ directory, lastLogIndex: 1e6, limits: LIMITS });
  t.deepEqual(notes, []);
  return machine;
}

function enable(machine: StateMachine, version: number): void {
  const configuration = encodeConfiguration({ ...votersOnly([1]), version });
  machine.apply([makeEntry(machine.applied + 1, 1, 'config', configuration)]);
}

/** Applies a batch of puts and deletes that depends only on `round`. */
function write(machine: StateMachine, round: number): void {
  const requests = Array.from({ length: 200 }, (_, i) => {
    const key = `key/${(round * 131 + i * 7) % 900}`;
    const length = LENGTHS[i % 5 === 0 ? (i + round) % LENGTHS.length : i % 3] as number;
    return i % 11 === 0 ? { op: 'delete', key } : put(key, `${round}`.padEnd(length));
  });
  apply(machine, ...requests);
}

async function snapshotOf(machine: Database): Promise<Buffer> {
  const chunks: Buffer[] = [];
  await machine.copy(async (bytes) => void chunks.push(Buffer.from(bytes)));
  return Buffer.concat(chunks);
}

for (const version of [3, 4, 5]) {
  test(`a snapshot at cluster version ${version} restores the state and accepts writes`, async (t) => {
    const [source, restored] = [await open(t), await open(t)];
    enable(source, version);
    for (let round = 0; round < ROUNDS; round += 1) write(source, round);
    await restored.install(Readable.from([await snapshotOf(source)]));
    t.is(restored.digest(), source.digest());
    for (const machine of [source, restored]) write(machine, ROUNDS);
    await source.install(Readable.from([await snapshotOf(restored)]));
    t.is(restored.digest(), source.digest());
    await Promise.all([source.close(), restored.close()]);
  });
}

test('a defragmentation keeps the writes that arrive while it copies the file', async (t) => {
  const directory = temporaryDirectory(t);
  const [machine, reference] = [await open(t, directory), createMemoryStateMachine()];
  let round = 0;
  const writeBoth = (): void => {
    for (const each of [machine, reference]) write(each, round);
    round += 1;
  };
  while (round < 10) writeBoth();
  let roundsDuringCopy = 0;
  let result: boolean | undefined;
  void machine.managedStorage?.defragment().then((isDone) => (result = isDone));
  while (result === undefined) {
    const isCopying = (machine.managedStorage?.usage?.copyBytes ?? 0) > 0;
    if (isCopying && roundsDuringCopy++ < runLength(4, 20)) writeBoth();
    await setImmediate();
  }
  t.true(result && round > 12, `${round} rounds`);
  writeBoth();
  await machine.close();
  const reopened = await open(t, directory);
  t.is(reopened.digest(), reference.digest());
  await reopened.close();
});
