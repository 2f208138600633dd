/** The requests with which each release has filled its fixture, and those that read the result. */
import { eventually } from '../../../support/wait.ts';
import type { Fields } from '../replica.ts';

export type Send = (op: string, args?: Fields) => Promise<Fields>;

/** A request, and the reply of the release that stored the data. */
export type Reading = { readonly op: string; readonly args: Fields; readonly reply: Fields };

export type Contents = {
  readonly clusterVersion: number;
  readonly reads: readonly Reading[];
  /** A write in a session, whose reply is cached. */
  readonly duplicate: Reading;
};

/** Log time stops while no node runs, so a TTL of 20 days never ends. */
const LONG_TTL_MS = 1_728_000_000;
/** The wall clock releases delayed jobs, so they need a time that no test will reach. */
const NEVER = Date.UTC(2400, 0, 1);

const JOB_STATES = ['ready', 'delayed', 'running', 'dead', 'completed'];

/** These fields of a reply depend on when and where it is read. */
const VOLATILE_FIELDS = ['at', 'remaining', 'age', 'oldestAge', 'dueIn'];

/** Writes keys, a lease and a session, and returns the write of that session. */
export async function writeKeys(send: Send, version: number): Promise<Reading> {
  await send('put', { key: 'plain', value: 'first' });
  await send('put', { key: 'long', value: 'longer than a page '.repeat(250) });
  await send('put', { key: 'deleted', value: 0 });
  const { lease } = await send('lease.grant', { ttl: LONG_TTL_MS });
  await send('put', { key: 'leased', value: { list: [1, 2.5, null, true] }, lease });
  const ending = await send('lease.grant', { ttl: 1000 });
  await send('put', { key: 'expired', value: 0, lease: ending['lease'] });
  if (version >= 4) await send('put', { key: 'timed', value: 'ü', ttl: LONG_TTL_MS });
  if (version >= 8) await send('lock.join', { prefix: 'lock/', value: 'holder', ttl: LONG_TTL_MS });
  const { session } = await send('session.open', { ttl: 86_400_000 });
  const args = { key: 'once', value: 1, session, seq: 1 };
  const { rev, index } = await send('put', args);
  await eventually(async () => !(await send('get', { key: 'expired' }))['found']);
  return { op: 'put', args, reply: { rev, index } };
}

/** Changes those keys, and fills queues with what the cluster version has. */
export async function writeRest(send: Send, version: number): Promise<void> {
  await send('cas', { key: 'plain', expect: { value: 'first' }, value: 'second' });
  await send('delete', { key: 'deleted' });
  if (version >= 4) await send('increment', { key: 'counter', by: 3 });
  if (version < 5) return;
  await loseLeases(send, version);
  await writeJobs(send, version);
}

async function take(send: Send, queue: string, ttl = LONG_TTL_MS): Promise<Fields> {
  const { lease } = await send('lease.grant', { ttl });
  const { claim, jobs } = await send('queue.take', { queue, lease, wait: 20_000 });
  return { queue, claim, ids: [jobs[0].id] };
}

/** Almost every cluster version has its own rule for a job whose lease has expired. */
async function loseLeases(send: Send, version: number): Promise<void> {
  const loseTwice = async (queue: string, maxAttempts: number): Promise<void> => {
    await send('queue.configure', { queue, maxAttempts, backoff: 10 });
    await send('queue.publish', { queue, values: [queue] });
    for (const loss of [1, 2]) {
      await take(send, queue, 1000);
      // Only version 7 delivers the suspect before this job.
      if (loss === 2 && version === 7) await send('queue.publish', { queue, values: ['later'] });
      await eventually(async () => {
        const { running, delayed } = await send('queue.info', { queue });
        return running + delayed === 0;
      });
    }
  };
  await Promise.all([loseTwice('lost', 2), loseTwice('acknowledged', 5)]);
  await send('queue.ack', await take(send, 'acknowledged'));
}

async function writeJobs(send: Send, version: number): Promise<void> {
  const queue = 'jobs';
  const publish = (value: string, options: Fields = {}): Promise<Fields> =>
    send('queue.publish', { queue, values: [value], ...options });
  if (version >= 9) await send('queue.configure', { queue, keepCompleted: { count: 10 } });
  if (version >= 10) await send('queue.configure', { queue, deadLetterQueue: 'notices' });
  for (const value of ['done', 'dead', 'running', 'ready']) await publish(value);
  const done = await take(send, queue);
  const results = [{ id: done['ids'][0], value: 'result' }];
  await send('queue.ack', { ...done, ...(version >= 9 && { results }) });
  await send('queue.release', { ...(await take(send, queue)), as: 'dead', reason: 'it failed' });
  await take(send, queue);
  if (version >= 6) await publish('delayed', { at: NEVER, priority: 5, unique: 'unique' });
  if (version >= 7) await publish('keyed', { key: 'keyed' });
  if (version >= 10) for (const value of ['turn', 'held']) await publish(value, { group: 'group' });
  if (version < 7) return;
  // A repeating job is in the same state at any date only while it runs.
  await publish('tick', { queue: 'repeating', key: 'tick', repeat: { every: 1000 } });
  await take(send, 'repeating');
}

/** Reads everything that the writes above have stored. */
export async function readAll(send: Send, version: number): Promise<readonly Reading[]> {
  const reads: Reading[] = [];
  const read = async (op: string, args: Fields = {}): Promise<Fields> => {
    const { id: _, ok: __, ...fields } = await send(op, args);
    const text = JSON.stringify(fields, (name, it) =>
      VOLATILE_FIELDS.includes(name) ? undefined : it,
    );
    reads.push({ op, args, reply: JSON.parse(text) });
    return fields;
  };
  await read('range');
  await read('changes', { since: 0 });
  if (version >= 4) {
    for (const { lease } of (await read('lease.list'))['leases'])
      await read('lease.get', { lease });
  }
  if (version < 5) return reads;
  for (const info of (await read('queue.list'))['queues']) {
    const { queue } = info;
    await read('queue.dead', { queue });
    if (version < 6) continue;
    for (const state of JOB_STATES) if (info[state] > 0) await read('queue.jobs', { queue, state });
  }
  return reads;
}
