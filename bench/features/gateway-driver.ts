import { abort, type Driver, KEPT_RESULTS, requireSuccess, type Stop } from './driver.ts';
import { HttpClient } from './http-client.ts';
import { createTxn } from './library-driver.ts';

type Job = { readonly id: number; readonly value: unknown };
type Reply = {
  readonly value: unknown;
  readonly result: unknown;
  readonly swapped: boolean;
  readonly succeeded: boolean;
  readonly rev: number;
  readonly lease: string;
  readonly claim: number | null;
  readonly jobs: readonly Job[];
};
type Call = (op: string, args: unknown) => Promise<Reply>;

/** No load lasts this long, so the leases need no renewals. */
const LEASE_TTL_MS = 3_600_000;
const WAIT_MS = 20_000;

/** The gateway offers no locks. */
export function useGateway(url: string, secret: string): Driver {
  const http = new HttpClient(url, { Authorization: `Bearer ${secret}` });
  const call: Call = (op, args) => http.post(`/v1/${op}`, args);
  const listen = <Data>(path: string, onData: (data: Data) => void): Promise<Stop> =>
    http.stream(`/v1/${path}`, (line) => {
      if (line === 'event: gap') abort('a gap');
      if (line.startsWith('data: ')) onData(JSON.parse(line.slice('data: '.length)));
    });
  return {
    put: (key, value) => call('put', { key, value }),
    get: async (key) => (await call('get', { key })).value,
    delete: (key) => call('delete', { key }),
    putWithTtl: (key, value, seconds) => call('put', { key, value, ttl: seconds * 1000 }),
    async cas(key, rev, value) {
      const reply = await call('cas', { key, expect: rev ? { rev } : { absent: true }, value });
      requireSuccess(reply.swapped, 'a cas');
      return reply.rev;
    },
    async txn(...args) {
      requireSuccess((await call('txn', createTxn(...args))).succeeded, 'a txn');
    },
    increment: (key) => call('increment', { key }),
    list: (prefix) => call('range', { prefix }),
    watch: (prefix, onValue) =>
      listen<Reply[]>(`watch?prefix=${prefix}`, (changes) => {
        for (const { value } of changes) onValue(value);
      }),
    publish: (queue, value) => call(`queues/${queue}/jobs`, value),
    work: (queue, count, onValue) =>
      startWorkers(call, queue, count, ({ value }) => void onValue(value)),
    async serve(queue, count) {
      await call('queue.configure', {
        queue,
        keepCompleted: { count: Math.max(KEPT_RESULTS, 4 * count) },
      });
      return await startWorkers(call, queue, count, ({ id, value }) => [{ id, value }]);
    },
    call: async (queue, value) =>
      (await call(`queues/${queue}/jobs?wait=${WAIT_MS}`, value)).result,
    deleteQueue: (queue) => call('queue.delete', { queue }),
    send: (channel, value) => call('channel.send', { channel, values: [value] }),
    subscribe: (channel, onValue) => listen(`channels/${channel}`, onValue),
  };
}

/** Starts workers that take one job at a time, as in the manual. `handle` returns the `results`. */
async function startWorkers(
  call: Call,
  queue: string,
  count: number,
  handle: (job: Job) => readonly Job[] | undefined,
): Promise<Stop> {
  let isStopped = false;
  const work = async (lease: string): Promise<void> => {
    for (let serial = 1; !isStopped;) {
      const { claim, jobs } = await call('queue.take', { queue, lease, serial, wait: WAIT_MS });
      if (claim !== null) serial += 1;
      for (const job of jobs)
        await call('queue.ack', { queue, claim, ids: [job.id], results: handle(job) });
    }
  };
  const grants = Array.from({ length: count }, () => call('lease.grant', { ttl: LEASE_TTL_MS }));
  const leases = (await Promise.all(grants)).map(({ lease }) => lease);
  for (const lease of leases) work(lease).catch((reason) => isStopped || abort(reason));
  return () => {
    isStopped = true;
    return Promise.all(leases.map((lease) => call('lease.revoke', { lease })));
  };
}
