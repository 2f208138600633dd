/**
 * A replicated job queue behind HTTP. docs/embedding.md#a-job-queue shows how to run it.
 *
 *     node dist/examples/job-queue.js ID HTTP_PORT DATA ADDRESS_1 ADDRESS_2 …
 */
import { createServer, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { setInterval } from 'node:timers/promises';
import { defineMachine, Rejection, replicate } from 'raftmq/node';

type Job = { readonly id: string; readonly body: string; attempt: number };
const CLAIM_MS = 30_000;

const queue = defineMachine({
  name: 'jobs',
  initial: () => ({ ready: new Map<string, Job>(), claimed: new Map<string, Job>(), done: 0 }),
  commands: {
    enqueue({ ready }, body: string, { index }) {
      const job = { id: `${index}`, body, attempt: 0 };
      ready.set(job.id, job);
      return { id: job.id };
    },
    claim({ ready, claimed }, _: undefined, { after }) {
      const [job] = ready.values();
      if (!job) return null;
      ready.delete(job.id);
      claimed.set(job.id, job);
      job.attempt += 1;
      after(job.id, CLAIM_MS);
      return job;
    },
    // A worker whose claim has timed out cannot finish the job for its successor.
    finish(state, { id, attempt }: Pick<Job, 'id' | 'attempt'>, { cancel }) {
      if (state.claimed.get(id)?.attempt !== attempt) throw new Rejection('NOT_CLAIMED');
      state.claimed.delete(id);
      cancel(id);
      return ++state.done;
    },
  },
  queries: {
    stats: ({ ready, claimed, done }) => ({ ready: ready.size, claimed: claimed.size, done }),
  },
  onTimer({ ready, claimed }, id) {
    ready.set(id, claimed.get(id) as Job);
    claimed.delete(id);
  },
});

const [id, port, data = 'data', ...addresses] = process.argv.slice(2);
const members = Object.fromEntries(addresses.map((address, i) => [i + 1, address]));
const node = await replicate(queue, { id: Number(id), data, members });

// The leader enqueues one report per minute. The key stops a new leader from repeating it.
node.whileLeader(async ({ term, signal }) => {
  for await (const _ of setInterval(10_000, null, { signal })) {
    const once = `report ${new Date().toISOString().slice(0, 16)}`;
    await node.commands.enqueue(once, { once, term, signal });
  }
});

async function handle(request: IncomingMessage): Promise<unknown> {
  const { pathname, searchParams } = new URL(request.url ?? '/', 'http://localhost');
  // An HTTP client that retries with the same key gets the first result.
  const options = { once: request.headers['idempotency-key']?.toString() };
  switch (`${request.method} ${pathname}`) {
    case 'POST /jobs':
      return node.commands.enqueue(await text(request), options);
    case 'POST /claim':
      return node.commands.claim(undefined, options);
    case 'POST /finish': {
      const attempt = Number(searchParams.get('attempt'));
      return node.commands.finish({ id: `${searchParams.get('id')}`, attempt }, options);
    }
    case 'GET /stats':
      return node.queries.stats();
    default:
      throw new Rejection('NOT_FOUND');
  }
}

const STATUS: Record<string, number> = {
  BAD_REQUEST: 400,
  NOT_FOUND: 404,
  NOT_CLAIMED: 409,
  TOO_LARGE: 413,
};
const server = createServer((request, response) => {
  response.setHeader('content-type', 'application/json');
  handle(request).then(
    (result) => response.end(JSON.stringify(result)),
    ({ code }) => response.writeHead(STATUS[code] ?? 503).end(JSON.stringify({ code })),
  );
}).listen(Number(port), '127.0.0.1');

process.once('SIGTERM', () => void node.stop());
await node.closed.finally(() => server.close());
