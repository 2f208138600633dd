/** Runs every call that can wait under the same conditions. A new waiting call needs a row in `CALLS`. */
import { getEventListeners } from 'node:events';
import test, { type ExecutionContext } from 'ava';
import { type Client, RaftmqError, type RequestOptions } from '../../../lib/client/client.ts';
import { fileContext } from '../../support/file-context.ts';
import { type InProcessCluster, startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually, withTimeout } from '../../support/wait.ts';
import { fakeErrorReply } from './fake-node.ts';
import { connectThroughLink, type Fields } from './faulty-link.ts';
import { trackedClock } from './tracked-clock.ts';

/** A timeout that only a hang exceeds. */
const LONG_MS = 20_000;
const SHORT_MS = 200;
const REASON = new Error('the reason of the signal');

type Prepared = {
  readonly start: (options?: RequestOptions) => Promise<unknown>;
  /** Removes what the call waits for. */
  readonly unblock?: () => unknown;
};

type Call = {
  /** The call is waiting once the client has sent this operation. */
  readonly op?: string;
  /** What the link does with that operation until the call is unblocked. By default it forwards it. */
  readonly fault?: 'drop' | 'refuse';
  /** The link's own reply to that operation, if it does not forward it. */
  readonly reply?: Fields;
  /** The outcome of an error while the call is waiting. The default is `rejected`. */
  readonly outcome?: 'rejected' | 'unknown';
  /** The results that differ from those of an ordinary request. */
  readonly onAbort?: string;
  readonly onClose?: string;
  readonly hasTimeout?: false;
  /** @param name A name for keys, locks and queues that no other call uses. */
  readonly prepare: (client: Client, name: string) => Prepared | Promise<Prepared>;
};

/** Describes a call that waits because the link drops its first request. */
function unanswered(
  op: string,
  call: (client: Client, name: string, options?: RequestOptions) => Promise<unknown>,
  details: Partial<Call> = {},
): Call {
  const prepare: Call['prepare'] = (client, name) => ({ start: (it) => call(client, name, it) });
  return { op, fault: 'drop', outcome: 'unknown', prepare, ...details };
}

async function prepareJob(name: string): Promise<{ id: number; unblock: () => unknown }> {
  const queue = other.queue(name);
  await queue.configure({ keepCompleted: {} });
  const { id } = await queue.publish(1);
  return { id, unblock: () => queue.work(() => 'done', { onError() {} }) };
}

const prepareResult: Call['prepare'] = async (client, name) => {
  const { id, unblock } = await prepareJob(name);
  return { start: (options) => client.queue(name).result(id, options), unblock };
};

function createGate(): { readonly opened: Promise<number>; readonly unblock: () => void } {
  let unblock = (): void => {};
  const opened = new Promise<number>((resolve) => {
    unblock = () => resolve(1);
  });
  return { opened, unblock };
}

/** The nodes run no machine, so the link replies in their place. */
const MACHINE = { reply: { ok: true, result: 1 } };
const HELD = { ttlMs: 600_000 };

const CALLS: Readonly<Record<string, Call>> = {
  lock: {
    op: 'lock.wait',
    onAbort: 'reason',
    async prepare(client, name) {
      const held = await other.lock(name, HELD);
      return { start: (options) => client.lock(name, options), unblock: () => held.release() };
    },
  },
  'tryLock between attempts': {
    op: 'range',
    fault: 'refuse',
    onAbort: 'reason',
    async prepare(client, name) {
      // A client that has found the lock taken reads before it joins.
      await other.lock(name, HELD);
      await client.tryLock(name);
      return {
        start: (it) => client.tryLock(name, { ...it, timeoutMs: it?.timeoutMs ?? LONG_MS }),
      };
    },
  },
  campaign: {
    op: 'lock.wait',
    onAbort: 'reason',
    async prepare(client, name) {
      const held = await other.election(name).campaign(0, HELD);
      const start: Prepared['start'] = (options) => client.election(name).campaign(1, options);
      return { start, unblock: () => held.release() };
    },
  },
  'campaign behind another': {
    onAbort: 'reason',
    async prepare(client, name) {
      const held = await other.election(name).campaign(0, HELD);
      const election = client.election(name);
      election.campaign(1, HELD).catch(() => {});
      return { start: (options) => election.campaign(2, options), unblock: () => held.release() };
    },
  },
  proclaim: {
    op: 'txn',
    fault: 'drop',
    outcome: 'unknown',
    async prepare(client, name) {
      const election = client.election(name);
      await election.campaign(0, HELD);
      return { start: (options) => election.proclaim(1, options) };
    },
  },
  'proclaim behind another': {
    op: 'txn',
    fault: 'drop',
    onClose: 'NOT_LEADER rejected',
    async prepare(client, name) {
      const election = client.election(name);
      await election.campaign(0, HELD);
      const start: Prepared['start'] = (options) => {
        election.proclaim(1, { timeoutMs: 600_000 }).catch(() => {});
        return election.proclaim(2, options);
      };
      return { start };
    },
  },
  leader: unanswered('range', (client, name, options) => client.election(name).leader(options)),
  observe: unanswered(
    'range',
    async (client, name, options) => {
      for await (const _ of client.election(name).observe(options)) break;
    },
    {
      hasTimeout: false,
      onAbort: 'ok',
      onClose: 'ok',
    },
  ),
  result: { op: 'queue.result', onClose: 'CLOSED unknown', prepare: prepareResult },
  'result between attempts': { op: 'queue.result', fault: 'refuse', prepare: prepareResult },
  idle: {
    op: 'queue.info',
    async prepare(client, name) {
      const { unblock } = await prepareJob(name);
      return { start: (options) => client.queue(name).idle(options), unblock };
    },
  },
  jobs: {
    op: 'queue.take',
    hasTimeout: false,
    onAbort: 'ok',
    onClose: 'ok',
    prepare: (client, name) => ({
      async start(options) {
        for await (const job of client.queue(name).jobs(options)) return await job.ack();
      },
      unblock: () => other.queue(name).publish(1),
    }),
  },
  publish: unanswered('queue.publish', (client, name, it) => client.queue(name).publish(1, it)),
  'remove behind a get of its job': unanswered(
    'queue.get',
    (client, name, options) => {
      const queue = client.queue(name);
      queue.get({ key: 'k' }, { timeoutMs: 600_000 }).catch(() => {});
      return queue.remove({ key: 'k' }, options);
    },
    { outcome: 'rejected' },
  ),
  'purge that waits for a batch of publishes': unanswered(
    'queue.publish',
    (client, name, options) => {
      const queue = client.queue(name);
      for (const value of [1, 2]) queue.publish(value, { timeoutMs: 600_000 }).catch(() => {});
      return queue.purge(options);
    },
    { outcome: 'rejected' },
  ),
  send: unanswered('channel.send', (client, name, it) => client.channel(name).send(1, it)),
  'update in its function': {
    op: 'get',
    reply: { ok: true, found: false },
    prepare(client, name) {
      const { opened, unblock } = createGate();
      return { start: (options) => client.update(name, () => opened, options), unblock };
    },
  },
  'update behind another': {
    prepare(client, name) {
      const { opened, unblock } = createGate();
      client.update(name, () => opened, { timeoutMs: 600_000 }).catch(() => {});
      return { start: (options) => client.update(name, () => 2, options), unblock };
    },
  },
  put: unanswered('put', (client, name, options) => client.put(name, 1, options)),
  readAll: unanswered('range', (client, prefix, it) => client.readAll({ prefix, ...it })),
  lease: unanswered('lease.grant', (client, _, it) => client.lease(HELD.ttlMs, it)),
  register: unanswered('lease.grant', (client, name, it) => client.register(name, 1, it)),
  mirror: unanswered('range', (client, name, options) => client.mirror(name, options), {
    hasTimeout: false,
    onAbort: 'reason',
    onClose: 'CLOSED rejected',
  }),
  'machine command': unanswered(
    'call',
    async (client, name, options) => client.machine(name).commands['add']?.(1, options),
    MACHINE,
  ),
  'machine query': unanswered(
    'query',
    async (client, name, options) => client.machine(name).queries['sum']?.(1, options),
    MACHINE,
  ),
};

const file = fileContext();
let cluster: InProcessCluster;
let other: Client;
let nameCount = 0;
test.before(async () => {
  cluster = await startInProcessCluster(file, 3);
  other = cluster.client();
  await eventually(async () => (await other.status()).keyOrder === true);
});

/** Prepares a call on a client of its own, which is connected and has a session. */
async function prepareRun(t: ExecutionContext, call: Call) {
  const clock = trackedClock();
  const endpoints = cluster.config.nodes.map(({ client }) => client);
  const { client, link } = connectThroughLink(
    t,
    { endpoints },
    { clock, warn() {}, printError() {}, raise() {} },
  );
  const name = `name${++nameCount}`;
  await client.put(`session/${name}`, 0);
  const prepared = await call.prepare(client, name);
  const controller = new AbortController();
  const waiting = createGate();
  let [fault, sentCount] = [call.fault, 0];
  link.forward = (requests, reply) =>
    requests.filter(({ id, op }) => {
      if (op !== call.op) return true;
      // The client does not resend a request after this error, so the call itself must try again.
      if (fault === 'refuse') reply({ id, ...fakeErrorReply('COMPACTED') });
      else if (!fault && call.reply) reply({ id, ...call.reply });
      // The backoff after a third refusal is long enough to outlast the closing of the client.
      if (++sentCount === (fault === 'refuse' ? 3 : 1)) setImmediate(waiting.unblock);
      return !fault && !call.reply;
    });
  return {
    client,
    clock,
    controller,
    start(timeoutMs: number | null, signal: AbortSignal | null = controller.signal) {
      const options = call.hasTimeout === false ? { signal } : { signal, timeoutMs };
      return resultOf(prepared.start(options as RequestOptions));
    },
    startWithoutOptions: () => resultOf(prepared.start()),
    waiting: call.op ? waiting.opened : Promise.resolve(),
    async unblock(): Promise<void> {
      if (fault === 'drop' && sentCount > 0) link.reset();
      fault = undefined;
      await prepared.unblock?.();
    },
  };
}

function resultOf(call: Promise<unknown>): Promise<string> {
  const describe = (reason: unknown): string => {
    if (reason instanceof RaftmqError) return `${reason.code} ${reason.outcome}`;
    return reason === REASON ? 'reason' : String(reason);
  };
  return call.then(() => 'ok', describe);
}

type Run = Awaited<ReturnType<typeof prepareRun>>;

type Condition = {
  /** Starts the call, and returns its result. `failOver` resolves once all calls have asked for it. */
  readonly exec: (run: Run, failOver: () => Promise<void>) => Promise<string>;
  /** Returns null if the condition does not apply to the call. */
  readonly expect: (call: Call) => string | null;
};

function closeWhileWaiting(start: (run: Run) => Promise<string>): Condition {
  return {
    async exec(run) {
      const result = start(run);
      await run.waiting;
      await run.client.close();
      run.clock.dropUnreferenced();
      // `update` notices that its client is closed when the function of the application returns.
      await run.unblock();
      return await result;
    },
    expect: ({ onClose, outcome = 'rejected' }) => onClose ?? `CLOSED ${outcome}`,
  };
}

const CONDITIONS: Readonly<Record<string, Condition>> = {
  'fails when its timeout passes': {
    exec: (run) => run.start(SHORT_MS),
    expect: ({ hasTimeout = true, outcome = 'rejected' }) =>
      hasTimeout ? `TIMEOUT ${outcome}` : null,
  },
  'ends without an effect if its signal has already aborted': {
    exec(run) {
      run.controller.abort(REASON);
      return run.start(LONG_MS);
    },
    expect: ({ onAbort }) => onAbort ?? 'ABORTED rejected',
  },
  'ends when its signal aborts': {
    async exec(run) {
      const result = run.start(LONG_MS);
      await run.waiting;
      run.controller.abort(REASON);
      return await result;
    },
    expect: ({ onAbort, outcome = 'rejected' }) => onAbort ?? `ABORTED ${outcome}`,
  },
  'succeeds if the event loop is blocked beyond its timeout before it is sent': {
    async exec(run) {
      const result = run.start(LONG_MS);
      run.clock.block(1.5 * LONG_MS);
      await run.unblock();
      return await result;
    },
    expect: () => 'ok',
  },
  'accepts null for its timeout and its signal': {
    async exec(run) {
      const result = run.start(null, null);
      await run.unblock();
      return await result;
    },
    expect: () => 'ok',
  },
  'ends when its client closes': closeWhileWaiting((run) => run.start(LONG_MS)),
  'without options ends when its client closes': closeWhileWaiting((run) =>
    run.startWithoutOptions(),
  ),
  'succeeds after a failover': {
    async exec(run, failOver) {
      const result = run.start(LONG_MS);
      await run.waiting;
      await failOver();
      await run.unblock();
      return await result;
    },
    expect: () => 'ok',
  },
};

/** Returns a function that replaces the leader once it has been called `count` times. */
function failOverAfter(count: number): () => Promise<void> {
  const { opened, unblock } = createGate();
  const replaced = opened.then(async () => {
    const { leader } = await eventually(async () => {
      const status = await other.status();
      return status.leader !== null && status;
    });
    await cluster.stop(Number(leader));
    await cluster.boot(Number(leader));
  });
  let waitingCount = 0;
  return () => {
    if (++waitingCount === count) unblock();
    return replaced;
  };
}

for (const [title, { exec, expect }] of Object.entries(CONDITIONS)) {
  test.serial(`every waiting call ${title}, and leaves no timer or listener`, async (t) => {
    const calls = Object.entries(CALLS).filter(([, call]) => expect(call) !== null);
    const failOver = failOverAfter(calls.length);
    const runs = await Promise.all(calls.map(([, call]) => prepareRun(t, call)));
    const observe = async (run: Run): Promise<object> => {
      const result = await withTimeout(exec(run, failOver), 'no result').catch(String);
      const listeners = getEventListeners(run.controller.signal, 'abort').length;
      await run.unblock();
      await run.client.close();
      return { result, listeners, timers: run.clock.listLasting(LONG_MS / 2) };
    };

    const observed = await Promise.all(runs.map(observe));

    t.deepEqual(
      Object.fromEntries(calls.map(([name], i) => [name, observed[i]])),
      Object.fromEntries(
        calls.map(([name, call]) => [name, { result: expect(call), listeners: 0, timers: [] }]),
      ),
    );
  });
}
