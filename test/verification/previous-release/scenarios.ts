/**
 * Sequences of requests that the logs of cluster version 9 include, for outcomes that random requests
 * rarely reach. A change to this file changes those logs, as one to requests.ts does.
 */
import type { Prng } from '../../../lib/sim/prng.ts';
import type { Fields } from './replica.ts';
import { HOUR_MS } from './requests.ts';
import { LONG_TTL_MS } from './version-7.ts';

/** The log to which a scenario adds its entries. `write` and `read` return the reply. */
export type ScenarioLog = {
  readonly random: Prng;
  write(request: Fields): Fields;
  read(request: Fields): Fields;
  /** Records whether a leader would propose the request. */
  check(request: Fields): void;
  advanceClock(ms: number): void;
};

/** Three replies with this value exceed the 256 KiB of a session's reply cache. */
const LARGE_VALUE = 'x'.repeat(100_000);

export function runScenarios(log: ScenarioLog): void {
  // Release 0.8.0 cannot apply this write, so no leader may accept it before version 10.
  log.check({ op: 'get.logged', key: 'k/1' });
  log.write({ op: 'put', key: 'lasting', value: 1, ttl: LONG_TTL_MS });
  supersedeDeadLetter(log);
  reachLimits(log);
  completeJobs(log);
  delayByShutdowns(log);
  passLock(log);
  overtakeWrite(log);
  fillReplyCache(log);
}

/** Creates an empty queue, and returns a function that sends a write to it. */
function createQueue({ write }: ScenarioLog, queue: string, settings: Fields) {
  const send = (verb: string, fields: Fields = {}): Fields =>
    write({ op: `queue.${verb}`, queue, ...fields });
  send('delete');
  send('configure', settings);
  return send;
}

function grantLease({ write }: ScenarioLog): number {
  return write({ op: 'lease.grant', ttl: HOUR_MS })['lease'];
}

function supersedeDeadLetter(log: ScenarioLog): void {
  const send = createQueue(log, 'superseded', {});
  const { ids } = send('publish', { values: ['older'], key: 'key' });
  send('release', { claim: send('take', { lease: grantLease(log) })['claim'], ids, as: 'dead' });
  send('publish', { values: ['newer'], key: 'key' });
  send('retry');
}

function reachLimits(log: ScenarioLog): void {
  const [queue, lease] = ['limited', grantLease(log)];
  const send = createQueue(log, queue, { maxRunning: 2, rateLimit: { count: 3, period: 1000 } });
  const { ids } = send('publish', { values: [1, 2, 3, 4, 5] });
  send('promote', { ids: send('publish', { values: [6], delay: HOUR_MS })['ids'] });
  for (let i = 0; i < 3; i += 1) {
    const { claim } = send('take', { lease, limit: 5 });
    log.read({ op: 'queue.info', queue });
    if (claim) send('ack', { claim, ids });
    log.advanceClock(log.random.pick([0, 100, 1000]));
  }
}

function completeJobs(log: ScenarioLog): void {
  const [queue, lease] = ['completing', grantLease(log)];
  const send = createQueue(log, queue, { keepCompleted: { count: 3, age: 2000 } });
  const { ids } = send('publish', { values: [1, 2, 3, 4, 5] });
  const { claim } = send('take', { lease, limit: 5 });
  for (const job of ids) {
    const serial = log.random.integer(1, 2);
    send('progress', { claim, job, value: 'first', serial: 1 });
    send('progress', { claim, job, value: 'second', serial });
    log.read({ op: 'queue.result', queue, job, wait: 1000 });
    const results = [{ id: job, ...log.random.pick([{ value: job }, { error: 'no result' }]) }];
    send('ack', { claim, ids: [job], results, noRecord: log.random.happens(0.2) });
    log.read({ op: 'queue.result', queue, job });
  }
  log.read({ op: 'queue.jobs', queue, state: 'completed', offset: 1, reverse: true });
  send('trim', { keep: 2 });
  log.advanceClock(log.random.pick([500, 2500]));
  log.read({ op: 'queue.jobs', queue, state: 'completed' });
}

/** The second shutdown delays the first job, which then returns ahead of the second. */
function delayByShutdowns(log: ScenarioLog): void {
  const queue = 'shutdowns';
  const send = createQueue(log, queue, {});
  send('publish', { values: ['first'] });
  log.advanceClock(100);
  send('publish', { values: ['second'] });
  for (let i = 0; i < 2; i += 1) {
    const lease = grantLease(log);
    send('take', { lease });
    log.write({ op: 'lease.revoke', lease });
  }
  log.advanceClock(2500);
  log.read({ op: 'queue.jobs', queue, state: 'ready' });
}

function passLock({ random, write, read }: ScenarioLog): void {
  const prefix = 'passed/';
  const join = (value: string): Fields => {
    const { lease, rev } = write({ op: 'lock.join', prefix, value, ttl: 2000 });
    return { lease, rev, key: `${prefix}${lease}` };
  };
  const [holder, waiter] = [join('holder'), join('waiter')];
  const wait = ({ key, rev }: Fields): Fields =>
    read({ op: 'lock.wait', prefix, key, rev, to: 'passed0', wait: 1000 });
  wait(waiter);
  // This write detaches the key from its lease, so that only `deleteKey` removes it.
  if (random.happens(0.5)) write({ op: 'put', key: holder['key'], value: 'detached' });
  for (const { lease, key } of [holder, waiter]) {
    write({ op: 'lease.revoke', lease, deleteKey: key });
    wait(waiter);
  }
}

/** Sends a write before the one that it names in `behind`, and then again with the same seq. */
function overtakeWrite({ write }: ScenarioLog): void {
  const { session } = write({ op: 'session.open' });
  const second = { op: 'put', key: 'ordered', value: 2, session, seq: 2, behind: 1 };
  write(second);
  write({ op: 'put', key: 'ordered', value: 1, session, seq: 1 });
  write(second);
  write({ op: 'session.close', session });
}

/** Mixes small and large replies in a session, and repeats each write to see which ones it has kept. */
function fillReplyCache({ random, write }: ScenarioLog): void {
  const [{ session }, key] = [write({ op: 'session.open' }), 'large'];
  write({ op: 'put', key, value: LARGE_VALUE });
  const small = [
    { op: 'put', key: 'small', value: 1 },
    { op: 'increment', key: 'count' },
  ];
  // A failed `cas` returns the current value.
  const large = { op: 'cas', key, expect: { absent: true }, value: 0 };
  const writes = [1, 2, 3]
    .flatMap(() => [random.pick(small), large])
    .map((request, i) => ({ ...request, session, seq: i + 1 }));
  for (const request of [...writes, ...writes]) write(request);
  write({ op: 'put', key: 'small', value: 2, session, seq: writes.length + 1, behind: 1 });
  write({ op: 'delete', key });
  if (random.happens(0.5)) write({ op: 'session.close', session });
}
