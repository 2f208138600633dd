import { setImmediate as nextTask } from 'node:timers/promises';
import test from 'ava';
import { clientError } from '../../../lib/client/common/request.ts';
import type { Operation, ReplyFields } from '../../../lib/sim/history/operation.ts';
import { Prng } from '../../../lib/sim/prng.ts';
import type { KvRequest } from '../../sim/history/kv-request.ts';
import { computeCapacity } from './capacity.ts';
import { checkLevels, checkMemoryGrowth } from './checks/levels.ts';
import { LockHolders } from './checks/lock-holders.ts';
import {
  checkElection,
  checkExit,
  checkLogEntry,
  isFullDiskOutput,
  parseLogLine,
} from './checks/logs.ts';
import { checkRegisters } from './checks/registers.ts';
import { findDifference } from './checks/replicas.ts';
import { Sequence } from './checks/sequence.ts';
import { Starvation } from './checks/starvation.ts';
import { parseCpuTicks, subtractTicks } from './cpu-ticks.ts';
import { Load, settleAll } from './load.ts';
import { Requests } from './requests.ts';
import { findLongestDelay, parseDelays, type Sample } from './sampler.ts';
import { formatRow } from './table.ts';

const TIMED = { checksTiming: true };
const STEADY: Sample = {
  ms: 5000,
  operations: 15_000,
  failed: 0,
  elections: 0,
  cpuMs: 3000,
  p99Ms: 20,
  delayMs: 25,
  memoryMib: 150,
  files: 90,
  threads: 16,
  diskMib: 120,
};

function calmPhase(
  minutes: number,
  at: (minute: number) => Partial<Sample> = () => ({}),
): Sample[] {
  return Array.from({ length: minutes * 12 }, (_, i) => ({ ...STEADY, ...at(i / 12) }));
}

for (const [figure, perMinute, name] of [
  ['memoryMib', 9, /^memory/],
  ['files', 2, /^file descriptors/],
  ['threads', 0.25, /^threads/],
  ['diskMib', 14, /^disk use/],
  ['cpuMs', 150, /^CPU time/],
  ['p99Ms', 10, /^p99/],
] as const) {
  test(`the level check reports ${figure} that keeps rising in a calm phase`, (t) => {
    const phase = calmPhase(24, (minute) => ({ [figure]: STEADY[figure] + perMinute * minute }));
    const problems = checkLevels([phase], TIMED);
    t.is(problems?.length, 1);
    t.regex(problems?.[0] ?? '', name);
    const isTiming = figure === 'cpuMs' || figure === 'p99Ms';
    t.is(checkLevels([phase], { checksTiming: false })?.length, isTiming ? 0 : 1);
  });
}

test('the level check reports growth that only shows across restarts', (t) => {
  const later = calmPhase(1, () => ({ diskMib: 1500 }));
  t.regex(String(checkLevels([calmPhase(3), later], TIMED)), /^disk use .* since the first calm/);
});

test('the level check accepts warm-up, sawtooth patterns and outliers', (t) => {
  const random = new Prng(1);
  const noisy = (minute: number): Partial<Sample> => ({
    memoryMib: Math.min(60 + 100 * minute, 150) + random.between(0, 60),
    diskMib: Math.min(150 * minute, 120) + 64 * (minute % 1),
    cpuMs: 3000 * random.between(0.8, 1.2),
    p99Ms: random.happens(0.1) ? 500 : 20,
  });
  for (const minutes of [3, 24]) {
    const first = calmPhase(minutes, noisy);
    t.deepEqual(checkLevels([first], TIMED), []);
    t.deepEqual(checkLevels([first, calmPhase(minutes / 2, noisy)], TIMED), []);
  }
});

test('the level check gives no verdict on a run that is too short', (t) => {
  t.is(checkLevels([calmPhase(1)], TIMED), null);
});

test('the check of a stalled client reports a node that grows by more than is planned', (t) => {
  t.is(checkMemoryGrowth(150, 400), null);
  t.regex(String(checkMemoryGrowth(150, 900)), /grew from 150 to 900 MiB/);
});

/** Creates operations that do not overlap. A null reply is an unknown outcome. */
function sequential(
  ...calls: readonly (readonly [KvRequest, ReplyFields | null])[]
): Operation<KvRequest>[] {
  return calls.map(([request, reply], id) => ({
    id,
    client: id,
    ask: { key: 'k', ...request },
    calledAt: 2 * id,
    returnedAt: reply && 2 * id + 1,
    answer: reply ? { kind: 'ok', reply } : { kind: 'unknown' },
  }));
}

test('the register check reports a stale read, a lost write and a wrong swap', (t) => {
  const put = (value: number) => [{ op: 'put', value }, {}] as const;
  const cas: KvRequest = { op: 'cas', expect: { value: 1 }, value: 3 };
  for (const history of [
    sequential(put(1), put(2), [{ op: 'get' }, { value: 1 }]),
    sequential(put(1), [{ op: 'delete' }, { deleted: false }]),
    sequential(put(2), [cas, { swapped: true }]),
  ]) {
    t.regex(
      String(checkRegisters(history)),
      /the history of k is not linearizable:\n.*k put value/,
    );
  }
});

test('the register check lets a write with an unknown outcome take effect late', (t) => {
  const get = (reply: ReplyFields) => [{ op: 'get' }, reply] as const;
  const history = sequential([{ op: 'put', value: 1 }, null], get({}), get({ value: 1 }));
  t.is(checkRegisters(history), null);
});

test('a read that misses a revision seen before it started is reported', async (t) => {
  const requests = new Requests();
  const concurrent = requests.read(() => nextTask({ at: 4 }));
  await requests.write(async () => ({ rev: 5 }));
  await t.notThrowsAsync(concurrent);
  const message = /saw rev 4, but rev 5 was seen/;
  await t.throwsAsync(
    requests.read(async () => ({ at: 4 })),
    { message },
  );
  await t.throwsAsync(
    requests.write(async () => ({ rev: 4 })),
    { message },
  );
});

test('the watch check reports a gap and a duplicate', (t) => {
  const sequence = new Sequence(1);
  t.deepEqual(
    [2, 4, 4, 5].map((number) => sequence.next(number)),
    [null, 'delivered 4 after 2', 'delivered 4 after 4', null],
  );
});

test('the lock check reports two holders and a fence that does not increase', (t) => {
  const holders = new LockHolders();
  const holder = (fence: number) => ({
    key: `k${fence}`,
    fence,
    state: 'holding' as 'holding' | 'lost',
  });
  const second = holder(7);
  t.is(holders.acquire(holder(5)), null);
  t.is(holders.acquire({ ...holder(6), state: 'lost' }), null);
  t.is(holders.acquire(second), 'k7 and k5 hold the same lock');
  second.state = 'lost';
  t.is(holders.acquire(holder(6)), 'fence 6 followed fence 7');
});

test('the replica check reports a different field and a missing key', (t) => {
  const entry = { key: 'a', value: Buffer.of(1), rev: 2, created: 1, version: 2 };
  const compare = (...entries: (typeof entry)[]) =>
    findDifference({ id: 1, entries: [entry] }, { id: 2, entries });
  t.is(compare({ ...entry }), null);
  t.regex(String(compare({ ...entry, version: 1 })), /node 2 has .*"version":1/);
  t.regex(String(compare({ ...entry, value: Buffer.of(2) })), /node 2 has/);
  t.regex(String(compare()), /node 2 has "no further key"/);
});

test('the log check reports errors, unexpected warnings and other output', (t) => {
  const isReported = (line: string, expected: readonly string[]): boolean =>
    checkLogEntry(parseLogLine(line), new Set(expected)) !== null;
  t.false(isReported('{"level":"info","event":"role"}', []));
  t.false(isReported('{"level":"warn","event":"peer.down"}', ['peer.down']));
  t.true(isReported('{"level":"warn","event":"peer.down"}', []));
  t.true(isReported('{"level":"error","event":"alarm"}', ['alarm']));
  t.true(isReported('Segmentation fault', []));
});

test('only the line that LMDB prints for a full disk is recognized as such', (t) => {
  const line = 'Write error: No space left on device position 8192, size 4096';
  t.true(isFullDiskOutput(parseLogLine(line)));
  t.false(isFullDiskOutput(parseLogLine(line.replace('No space left on device', 'I/O error'))));
  t.false(isFullDiskOutput(parseLogLine(`${line}Segmentation fault`)));
});

test('the election check reports a candidate', (t) => {
  const entry = { level: 'info', event: 'role', term: 3 };
  t.is(checkElection({ ...entry, role: 'follower' }), null);
  t.is(checkElection({ ...entry, role: 'candidate' }), 'started an election for term 3');
});

test('the exit check accepts only requested exits and those of removed nodes', (t) => {
  const exit = { code: 0, signal: null, requested: null };
  t.is(checkExit({ code: null, signal: 'SIGKILL', requested: 'SIGKILL' }, true), null);
  t.is(checkExit({ ...exit, requested: 'SIGTERM' }, true), null);
  t.is(checkExit(exit, false), null);
  t.is(checkExit(exit, true), 'exited by itself with code 0');
  t.is(checkExit({ ...exit, code: 1 }, false), 'exited by itself with code 1');
  t.is(
    checkExit({ ...exit, code: 1, requested: 'SIGTERM' }, true),
    'exited after SIGTERM with code 1',
  );
});

test('a failed request is a finding unless an outage is expected and explains it', async (t) => {
  const checks: string[] = [];
  const load = new Load({ fail: (check) => checks.push(check) });
  const fail = (code: 'TIMEOUT' | 'INTERNAL_ERROR'): Promise<never> =>
    Promise.reject(clientError('put', code, 'failed'));
  await load.run('tolerated', () => fail('TIMEOUT'));
  await load.run('bug', () => settleAll([fail('TIMEOUT'), fail('INTERNAL_ERROR')]));
  load.toleratesOutages = false;
  await load.run('calm', () => fail('TIMEOUT'));
  t.deepEqual(checks, ['bug', 'calm requests']);
});

test('a client starves if its own steps keep failing, whatever the others achieve', (t) => {
  const starvation = new Starvation();
  const [unlucky, other] = [{ name: 'locks' }, { name: 'locks' }];
  for (const client of [unlucky, other]) t.is(starvation.onFailure(client, 0, 10_000), null);
  starvation.onSuccess(other);
  t.is(starvation.onFailure(other, 11_000, 21_000), null);
  t.is(
    starvation.onFailure(unlucky, 11_000, 21_000),
    'a client of "locks" completed no step in 21 s',
  );
});

test('the capacity is the completed load, extrapolated to a computer without idle time', (t) => {
  const capacity = (completed: number, idle: number) =>
    computeCapacity(completed, { total: 100, idle, steal: 0 });
  t.deepEqual([capacity(0.4, 0), capacity(1, 75), capacity(0.5, 75)], [0.4, 4, 2]);
});

test('the longest event loop delay counts only the delays since the previous reading', (t) => {
  const read = (...counts: readonly number[]) =>
    parseDelays(
      ['0.01', '0.25', '+Inf']
        .map(
          (le, i) =>
            `raftmq_event_loop_delay_seconds_bucket{thread="raft",le="${le}"} ${counts[i]}`,
        )
        .join('\n'),
    );
  t.is(findLongestDelay(read(5, 5, 6), read(9, 9, 10)), 10);
  t.is(findLongestDelay(read(5, 5, 6), read(9, 10, 11)), 250);
});

test('a row shows the idle time and the steal time of its own interval', (t) => {
  const format = (before: string, after: string): string => {
    const ticks = subtractTicks(parseCpuTicks(after), parseCpuTicks(before));
    return formatRow({ ...STEADY, endMs: 0, phase: 'calm', ticks });
  };
  const before = 'cpu  100 0 10 900 5 0 1 2 0 0\ncpu0 50 0 5 450 3 0 1 1 0 0\n';
  const after = 'cpu  200 0 25 914 11 0 6 62 40 0\ncpu0 99 0 9 460 6 0 3 9 20 0\n';
  t.regex(format(before, after), /idle % 10, steal % 30$/);
  t.regex(format('', ''), /idle % -, steal % -$/);
});
