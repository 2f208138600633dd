import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync } from 'node:fs';
import { join } from 'node:path';
import test from 'ava';
import { testOnLinux } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { WriteCounts } from './checks/host-writes.ts';
import { checkHostEntry, checkResults } from './checks/hosts.ts';
import { NodeProcesses } from './hosts/node-processes.ts';
import { describeWarning } from './hosts/warnings.ts';

const CALM = { at: 1000, job: 10 };
const FAILURE = { level: 'info', event: 'host.error', task: 'lock', reason: 'it failed' };
const DELIVERY = { level: 'info', event: 'host.job' };

test('a lost lock is a finding only if the attempt began in a calm phase', (t) => {
  const lost = { ...FAILURE, code: 'LEASE_EXPIRED' };
  t.is(checkHostEntry({ ...lost, startedAt: 1000 }, CALM), 'lock: LEASE_EXPIRED: it failed');
  t.is(checkHostEntry({ ...lost, startedAt: 999 }, CALM), null);
  t.is(checkHostEntry({ ...lost, startedAt: 1000 }, null), null);
});

test('an error of a host that no outage explains is a finding in every phase', (t) => {
  const entry = { ...FAILURE, code: 'ERR_ASSERTION', startedAt: 0 };
  for (const calm of [CALM, null])
    t.is(checkHostEntry(entry, calm), 'lock: ERR_ASSERTION: it failed');
});

test('a process warning is a finding unless it reports an outage that a fault explains', (t) => {
  const check = (message: string, now: number, calm: typeof CALM | null) =>
    checkHostEntry({ ...FAILURE, ...describeWarning(new Error(message), now) }, calm);
  const stall = 'the wait for locks/a/ has been failing for 5 s, and keeps trying: no answer';
  t.is(check(`${stall} (UNREACHABLE, rejected)`, 6000, null), null);
  t.is(check(`${stall} (UNREACHABLE, rejected)`, 5999, CALM), null);
  t.not(check(`${stall} (UNREACHABLE, rejected)`, 6000, CALM), null);
  t.not(check(`${stall} (INVALID, rejected)`, 6000, null), null);
  t.not(check('Possible EventEmitter memory leak detected', 6000, null), null);
});

test('a second delivery is a finding only if the job was published in a calm phase', (t) => {
  const again = { ...DELIVERY, number: 10, attempt: 2 };
  t.is(checkHostEntry(again, CALM), 'job 10 was delivered 2 times in a calm phase');
  t.is(checkHostEntry({ ...again, attempt: 1 }, CALM), null);
  t.is(checkHostEntry({ ...again, number: 9 }, CALM), null);
  t.is(checkHostEntry(again, null), null);
});

test('the audit of the hosts finds missing, repeated and late results', (t) => {
  const toEntries = (counts: object) =>
    Object.entries(counts).map(([number, value]) => ({ key: `results/${number}`, value }));
  t.deepEqual(checkResults(toEntries({ 5: 1, 6: 1 }), 5, 7), []);
  t.deepEqual(checkResults(toEntries({ 4: 1, 6: 2 }), 5, 7), [
    'the result of job 5 was counted 0 times',
    'the result of job 6 was counted 2 times',
    'results/4 belongs to no pending job',
  ]);
});

test('a lost or repeated write of a sharing process is a finding', async (t) => {
  const writes = new WriteCounts();
  t.deepEqual(
    [writes.record('a', 1), writes.record('a', 2), writes.record('b', 1)],
    [null, null, null],
  );
  t.is(writes.record('a', 2), 'an increment of a from 2 gave 2');
  t.is(writes.record('b', 3), 'an increment of b from 1 gave 3');
  const stored = [
    { key: 'a', value: 3 },
    { key: 'b', value: 2 },
  ];
  t.deepEqual(await writes.audit(async () => stored), ['b is 2, but 3 was acknowledged']);
});

testOnLinux('a node process is reported and killed if it outlives its host', async (t) => {
  const [host, node] = [spawn('sleep', ['60']), spawn('sleep', ['60'])];
  t.teardown(() => void [host, node].map((child) => child.kill()));
  const findings: string[] = [];
  let now = 0;
  const processes = new NodeProcesses({ fail: (check) => findings.push(check) }, () => now);
  processes.add(1, Number(host.pid), Number(node.pid));
  now = 10_000;
  processes.check();
  t.is(processes.childOf(Number(host.pid)), Number(node.pid));
  host.kill();
  await once(host, 'exit');
  t.deepEqual(findings, []);
  now = 20_000;
  processes.check();
  t.deepEqual(findings, ['orphaned node']);
  t.deepEqual(await once(node, 'exit'), [null, 'SIGKILL']);
});

testOnLinux('two node processes are reported only if both have opened one log', (t) => {
  const directory = join(temporaryDirectory(t), 'wal');
  mkdirSync(directory);
  const log = openSync(join(directory, 'segment'), 'w');
  const findings: string[] = [];
  const processes = new NodeProcesses({ fail: (check) => findings.push(check) });
  t.teardown(() => processes.killAll());
  const start = (id: number, output: number | 'ignore'): void => {
    const { pid } = spawn('sleep', ['60'], { stdio: ['ignore', output, 'ignore'] });
    processes.add(id, process.pid, Number(pid));
    processes.check();
  };
  start(1, log);
  start(1, 'ignore');
  start(2, log);
  t.deepEqual(findings, []);
  start(1, log);
  closeSync(log);
  t.deepEqual(findings, ['two nodes']);
});
