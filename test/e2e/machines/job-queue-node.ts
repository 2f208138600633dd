/**
 * One node of a machine that is a job queue, with short timers and a second version that adds tickets.
 *
 *     node job-queue-node.js VERSION HTTP_PORT REPLICATE_OPTIONS_AS_JSON
 */
import { createServer, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { setInterval } from 'node:timers/promises';
import { type Context, defineMachine, replicate } from 'raftmq/node';

export type Job = { readonly id: string; readonly body: string; attempt: number; ticket?: number };
type State = { ready: Map<string, Job>; claimed: Map<string, Job>; tickets?: number };

const CLAIM_MS = 300;
const REPORT_MS = 500;
const [version, port, options = ''] = process.argv.slice(2);

const version1 = defineMachine({
  name: 'jobs',
  initial: (): State => ({ ready: new Map(), claimed: new Map() }),
  commands: {
    enqueue({ ready }, body: string, { index }) {
      ready.set(`${index}`, { id: `${index}`, body, attempt: 0 });
      return `${index}`;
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
  },
  queries: { list: ({ ready }) => [...ready.values()] },
  onTimer({ ready, claimed }, id) {
    ready.set(id, claimed.get(id) as Job);
    claimed.delete(id);
  },
});

const version2 = defineMachine({
  ...version1,
  version: 2,
  initial: (): State => ({ ...version1.initial(), tickets: 0 }),
  upgrade: (state) => ({ ...state, tickets: 0 }),
  since: { ticket: 2 },
  commands: {
    ...version1.commands,
    enqueue(state: State, body: string, context: Context) {
      const id = version1.commands.enqueue(state, body, context);
      if (context.version >= 2) (state.ready.get(id) as Job).ticket = takeTicket(state);
      return id;
    },
    ticket: takeTicket,
  },
});

function takeTicket(state: State): number {
  state.tickets = (state.tickets as number) + 1;
  return state.tickets;
}

const queue = version === '1' ? (version1 as typeof version2) : version2;
const node = await replicate(queue, JSON.parse(options));

node.whileLeader(async ({ term, signal }) => {
  for await (const _ of setInterval(REPORT_MS / 3, null, { signal })) {
    const once = `report ${Math.floor(Date.now() / REPORT_MS)}`;
    await node.commands.enqueue(once, { once, term, signal });
  }
});

async function handle(request: IncomingMessage): Promise<unknown> {
  const once = request.headers['idempotency-key']?.toString();
  switch (request.url) {
    case '/jobs':
      return node.commands.enqueue(await text(request), { once });
    case '/claim':
      return node.commands.claim(undefined);
    case '/ticket':
      return node.commands.ticket();
    case '/list':
      return node.queries.list();
    case '/members':
      return node.client.members();
    default:
      return node.client.status();
  }
}

const server = createServer((request, response) => {
  handle(request).then(
    (result) => response.end(JSON.stringify(result)),
    ({ code }) => response.writeHead(503).end(code),
  );
}).listen(Number(port), '127.0.0.1');

process.once('SIGTERM', () => void node.stop());
await node.closed.finally(() => server.close().closeAllConnections());
