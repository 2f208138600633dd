import { Readable } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import { openDatabase } from '../../../lib/kv/open.ts';
import type { SnapshottableKvStateMachine } from '../../../lib/kv/snapshot-support.ts';
import { openKvStateMachine } from '../../../lib/kv/state-machine.ts';
import { type Entry, makeEntry } from '../../../lib/raft/log/entry.ts';
import { encodeConfiguration } from '../../../lib/raft/membership/codec.ts';
import { votersOnly } from '../../../lib/raft/membership/quorum.ts';
import { MemoryTables } from '../../../lib/sim/env/tables-memory.ts';
import { expandApplied, type StateMachine } from '../../../lib/storage/state-machine.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import {
  createMemoryStateMachine,
  decodeAsClient,
  entriesAfter,
  LIMITS,
  put,
  txn,
} from '../../unit/kv/state-machine-fixture.ts';

const STORED = new Map([1, 2].map((key) => [key, 'shard']));
const expect = { value: new Map([...STORED].reverse()) };
const COMPARISONS = [
  { op: 'cas', key: 'a', expect, value: STORED },
  txn([{ key: 'a', expect }], []),
];

function configurationEntry(index: number, version: number, history = 7): Entry {
  const payload = encodeConfiguration({ ...votersOnly([1]), version, history });
  return makeEntry(index, 1, 'config', payload);
}

const VERSION_3 = [
  configurationEntry(1, 3),
  ...entriesAfter(1, [put('a', STORED), ...COMPARISONS]),
];
const LOG = [...VERSION_3, configurationEntry(5, 4), ...entriesAfter(5, COMPARISONS)];
const RESULTS = [false, false, true, true];

/** Applies entries in one batch and returns the results of their comparisons. */
function compare(machine: StateMachine, entries: readonly Entry[]): readonly unknown[] {
  return expandApplied(machine.apply(entries))
    .map(({ reply }) => decodeAsClient(reply))
    .flatMap((reply) => reply['swapped'] ?? reply['succeeded'] ?? []);
}

async function open(directory: string): Promise<SnapshottableKvStateMachine> {
  return (await openDatabase({ directory, lastLogIndex: LOG.length, limits: LIMITS })).machine;
}

/** Replaces the state of `target` with a snapshot taken after the first `count` entries. */
async function installAt(
  t: ExecutionContext,
  target: SnapshottableKvStateMachine,
  count: number,
): Promise<void> {
  const source = await open(temporaryDirectory(t));
  source.apply(LOG.slice(0, count));
  const chunks: Uint8Array[] = [];
  await source.copy(async (bytes) => void chunks.push(Buffer.from(bytes)));
  await source.close();
  await target.install(Readable.from(chunks));
}

test('comparisons change at the entry that enables version 4, within one batch', (t) => {
  t.deepEqual(compare(createMemoryStateMachine(), LOG), RESULTS);
});

test('comparisons give the same results after a restart at any log position', async (t) => {
  const directory = temporaryDirectory(t);
  const results: unknown[] = [];
  for (const entry of LOG) {
    const machine = await open(directory);
    results.push(...compare(machine, [entry]));
    await machine.close();
  }
  t.deepEqual(results, RESULTS);
});

test('an installed snapshot determines the rules, whatever the node had applied', async (t) => {
  const machine = await open(temporaryDirectory(t));
  await installAt(t, machine, 5);
  t.deepEqual(compare(machine, LOG.slice(5)), [true, true]);
  await installAt(t, machine, 2);
  t.deepEqual(compare(machine, LOG.slice(2)), RESULTS);
  await machine.close();
});

test('a restored version 3 database changes rules at the first entry of version 4', (t) => {
  const machine = createMemoryStateMachine();
  machine.apply(VERSION_3);
  const before = entriesAfter(4, COMPARISONS);
  const after = [configurationEntry(7, 4, 8), ...entriesAfter(7, COMPARISONS)];
  t.deepEqual(compare(machine, [...before, ...after]), RESULTS);
});

test('the database stores no version row before version 4', (t) => {
  const tables = new MemoryTables();
  const machine = openKvStateMachine(tables, LIMITS);
  const rows = (): string[] => [...machine.context.meta.keys(null, null)].map(String);
  machine.apply(VERSION_3);
  t.deepEqual(rows(), ['state']);
  machine.apply(LOG.slice(VERSION_3.length));
  t.deepEqual(rows(), ['state', 'version', 'version4Rev']);
});
