// A producer and a worker for a work queue, on plain REQ sockets.
//   node dist/examples/plain-queue.js [ENDPOINT]
// Each request and each reply is one msgpack map; see "Queues" in docs/protocol.md.
import { setTimeout as sleep } from 'node:timers/promises';
import { pack, unpack } from 'msgpackr';
import { Request } from 'zeromq';
import { curveOptions } from './curve.ts';

process.stdout.on('error', () => {}); // A reader such as `head` may close the pipe early.

const endpoint = process.argv[2] ?? 'tcp://127.0.0.1:7201';
const queue = 'example/plain';
const TTL_MS = 30_000;
const WAIT_MS = 1000;

/** Returns a function that sends one request at a time over a socket of its own. */
function openSocket() {
  // A node replies within the wait and 5 s more, if only with an error. These options let the socket
  // send again after a missing reply, and discard that reply if it arrives late.
  const options = { receiveTimeout: WAIT_MS + 7000, relaxed: true, correlate: true, linger: 0 };
  const socket = new Request({ ...options, immediate: true, sendTimeout: 2000, ...curveOptions() });
  socket.connect(endpoint);
  return async (op: string, args: object) => {
    await socket.send(pack({ id: 1, op, ...args }));
    const reply = unpack((await socket.receive())[0] as Buffer);
    if (reply.ok) return reply;
    throw new Error(`${op} failed with ${reply.code} (${reply.outcome}): ${reply.message}`);
  };
}

/** Use this only for a request that has no further effect when it is repeated. */
async function retry<Reply>(request: () => Promise<Reply>): Promise<Reply> {
  for (let attempt = 1; attempt < 3; attempt += 1) {
    try {
      return await request();
    } catch {
      await sleep(500);
    }
  }
  return await request();
}

async function produce(): Promise<void> {
  const call = openSocket();
  // With `once`, a repeat after a lost reply adds no second copy of the jobs.
  const args = { queue, values: ['red', 'green', 'blue'], once: crypto.randomUUID() };
  const { ids } = await retry(() => call('queue.publish', args));
  console.log(`published jobs ${ids.join(', ')}`);
}

/** Renews a lease until `signal` aborts. A parked take would block renewals on the same socket. */
async function renew(lease: number, signal: AbortSignal): Promise<void> {
  const call = openSocket();
  while (await sleep(TTL_MS / 3, true, { signal }).catch(() => false)) {
    await retry(() => call('lease.keep', { lease }));
  }
}

async function work(): Promise<void> {
  const call = openSocket();
  // If this process dies, the lease expires and its jobs go to other workers.
  const { lease } = await call('lease.grant', { ttl: TTL_MS });
  const done = new AbortController();
  renew(lease, done.signal).catch(fail);
  // A take that is repeated with the same serial returns the same jobs, so none is stranded.
  for (let serial = 1; ; serial += 1) {
    const take = { queue, lease, serial, wait: WAIT_MS };
    const { claim, jobs } = await retry(() => call('queue.take', take));
    // A real worker would take again with the same serial. This one stops when it is idle.
    if (claim === null) break;
    const [{ id, attempt, value }] = jobs;
    console.log(`job ${id}, attempt ${attempt}: ${value}`);
    await retry(() => call('queue.ack', { queue, claim, ids: [id] }));
  }
  done.abort();
  await call('lease.revoke', { lease });
}

function fail({ code, message }: NodeJS.ErrnoException): never {
  const silence = 'no reply; is the node running, and is RAFTMQ_SECRET right?';
  console.error(`${endpoint}: ${code === 'EAGAIN' ? silence : message}`);
  process.exit(1);
}

await produce().then(work).catch(fail);
