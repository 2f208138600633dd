// biome-ignore-all lint/suspicious/noThenProperty: `then` is a branch of a transaction.
/** Sends generated values through each interface. Each must come back equal, or be rejected with its path. */
import { inspect } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import type { Client } from '../../../lib/client/client.ts';
import { testCluster } from '../../../lib/testing/index.ts';
import { defineMachine } from '../../../streams/index.ts';
import { captureOutput } from '../../support/capture-output.ts';
import fc from '../../support/fast-check.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { LEAVES, nest, type Sample } from '../../unit/protocol/samples.ts';
import { anyValue } from '../../unit/protocol/values.ts';
import { command } from '../cli/command.ts';
import { startGateway } from '../gateway/fixture.ts';

const { seed = 1 } = fc.readConfigureGlobal();
const SAMPLES: Sample[] = [...LEAVES];
for (const value of await fc.sample(anyValue, { numRuns: 30 }))
  SAMPLES.push({ value, expected: value, path: '' });
for (const [i, leaf] of [...SAMPLES.entries()])
  SAMPLES.push(...(await fc.sample(nest(leaf), { seed: seed + i, numRuns: 1 })));
const VALID = SAMPLES.filter(({ reason }) => reason === undefined);

/** Writes a value, and returns what is read back. `name` is new for each call. */
type RoundTrip = (value: unknown, name: string) => Promise<unknown>;

const describe = (value: unknown): string =>
  inspect(value, { depth: null, maxArrayLength: null, maxStringLength: null });

/** @param root The start of the path in an error. */
async function checkAll(t: ExecutionContext, root: string, roundTrip: RoundTrip): Promise<void> {
  for (const [i, { value, expected, path, reason }] of SAMPLES.entries()) {
    // The value is wrapped, because a promise would otherwise be awaited.
    const send = async () => [await roundTrip(value, `n${i}`)];
    if (reason === undefined) t.deepEqual(await send(), [expected], describe(value));
    else {
      const { message } = await t.throwsAsync(send, undefined, describe(value));
      const at = message.indexOf(root + path);
      t.true(at >= 0, `${message} lacks ${root}${path}`);
      t.regex(message.slice(at + root.length + path.length), reason);
    }
  }
}

const read = async (client: Client, key: string) => (await client.get(key)).value;

const WRITES: Record<string, [string, (client: Client, value: unknown, key: string) => unknown]> = {
  put: [': value', (client, value, key) => client.put(key, value)],
  'put with options': [': value', (client, value, key) => client.put(key, value, { ttlMs: 1e6 })],
  cas: [': value', (client, value, key) => client.cas(key, { absent: true }, value)],
  update: [
    ': value.a',
    async (client, value, key) => {
      await client.update(`${key}/wrapped`, () => ({ a: value }));
      await client.put(key, (await client.get<{ a: unknown }>(`${key}/wrapped`)).value?.a);
    },
  ],
  register: [': value', (client, value, key) => client.register(key, value)],
  'a step of a txn': [
    'then[0].value',
    (client, value, key) => client.txn({ then: [{ op: 'put', key, value }] }),
  ],
  'the expectation of a cas': [
    'expect.value',
    async (client, value, key) => {
      await client.put(`${key}/old`, value).catch(() => {});
      const { swapped } = await client.cas(`${key}/old`, { value }, 1);
      if (swapped) await client.put(key, value);
    },
  ],
  'a condition of a txn': [
    'if[0].expect.value',
    async (client, value, key) => {
      await client.put(key, value).catch(() => {});
      await client.txn({ if: [{ key, expect: { value } }], else: [{ op: 'delete', key }] });
    },
  ],
};

async function connect(t: ExecutionContext): Promise<Client> {
  return (await startInProcessCluster(t, 1)).client();
}

for (const [name, [root, write]] of Object.entries(WRITES)) {
  test.serial(`${name} keeps a value or rejects it with its path`, async (t) => {
    const client = await connect(t);
    await checkAll(t, root, async (value, key) => {
      await write(client, value, key);
      return read(client, key);
    });
  });
}

test.serial('an election keeps a value or rejects it with its path', async (t) => {
  const election = (await connect(t)).election('leader');
  await t.throwsAsync(election.campaign(new Set()), { message: /value is an instance of Set/ });
  await election.campaign(0);
  await checkAll(t, ': value', async (value) => {
    await election.proclaim(value);
    return (await election.leader())?.value;
  });
});

test.serial(
  'a job keeps its value, alone and in a txn, or is rejected with its path',
  async (t) => {
    const client = await connect(t);
    const queue = client.queue('q');
    await checkAll(t, ': value', async (value) => {
      return (await queue.get((await queue.publish(value)).id))?.value;
    });
    await checkAll(t, 'then[0].values[1]', async (value) => {
      const { results } = await client.txn({
        then: [{ op: 'queue.publish', queue: 'q', values: [0, value] }],
      });
      return (await queue.get((results[0] as { ids: readonly number[] }).ids[1] as number))?.value;
    });
  },
);

test.serial(
  'a result or a progress report is kept or names its path, and no job runs twice',
  async (t) => {
    const client = await connect(t);
    const [queue, unkept] = [client.queue('kept'), client.queue<number>('unkept')];
    await queue.configure({ keepCompleted: {} });
    const errors: unknown[] = [];
    const jobs = queue.jobs({ onError: (error) => errors.push(error) })[Symbol.asyncIterator]();
    const run = async (result: unknown, progress: unknown) => {
      const { id } = await queue.publish(0);
      const { value: job } = await jobs.next();
      await job?.progress(progress);
      await job?.ack({ result });
      const record = await queue.get(id);
      t.like(record, { state: 'completed', attempts: 1 });
      return record;
    };
    await checkAll(t, ': result', async (value) => {
      const record = await run(value, 0);
      if (record?.resultError) throw new Error(record.resultError);
      return record?.result;
    });
    errors.length = 0;
    t.is((await run(0, { seen: new Set() }))?.progress, undefined);
    t.regex(String(errors), /value\.seen is an instance of Set/);
    t.deepEqual((await run(0, { at: new Date(5) }))?.progress, { at: new Date(5) });

    const runs: number[] = [];
    const handler = ({ value }: { value: number }) => runs.push(value) && [SAMPLES[value]?.value];
    unkept.work(handler, { onError: (error) => t.fail(String(error)) });
    await Promise.all(SAMPLES.map((_, i) => unkept.publish(i)));
    await unkept.idle();
    t.deepEqual(runs, [...SAMPLES.keys()]);
  },
);

test.serial('a channel keeps a value or rejects it with its path', async (t) => {
  const channel = (await connect(t)).channel('c');
  const subscription = channel.subscribe();
  const messages = subscription[Symbol.asyncIterator]();
  await subscription.ready;
  await checkAll(t, ': value', async (value) => {
    await channel.send(value);
    return (await messages.next()).value;
  });
});

test.serial(
  'a machine returns an input and a result as they were, or names the path',
  async (t) => {
    captureOutput(t, /query sample threw/);
    const sample = (_: object, i: number) => ({ a: SAMPLES[i]?.value });
    const machine = defineMachine({
      name: 'echo',
      initial: () => ({}),
      commands: { echo: (_, input: unknown) => input },
      queries: { echo: (_, input: unknown) => input, sample },
    });
    await using cluster = await testCluster({
      size: 1,
      machine,
      settings: { 'log.level': 'error' },
    });
    const { commands, queries } = cluster.client.machine<typeof machine>('echo');
    let kept = 0;
    for (const [i, { value, expected, path }] of SAMPLES.entries()) {
      for (const call of [
        commands.echo({ a: value }),
        queries.echo({ a: value }),
        queries.sample(i),
      ].map(settle)) {
        const outcome = await call;
        if (outcome instanceof Error)
          t.regex(outcome.message, /\b(input|result)\.a\S* is /, describe(value));
        else {
          kept += 1;
          const { a } = outcome as { a: unknown };
          // An object from another realm or behind a proxy is equal to its plain copy.
          if (describe(a) !== describe(value)) t.deepEqual(a, expected, describe(value) + path);
        }
      }
    }
    t.true(kept > VALID.length);
  },
);

const settle = (promise: Promise<unknown>): Promise<unknown> => promise.catch((error) => error);

/** Plain JSON has a time as its ISO text, as `toJSON` does. */
function withTextTimes(value: unknown): unknown {
  if (value instanceof Date) return value.toJSON();
  if (Array.isArray(value)) return value.map(withTextTimes);
  if (value?.constructor !== Object) return value;
  return Object.fromEntries(Object.entries(value).map(([name, it]) => [name, withTextTimes(it)]));
}

test.serial('the gateway copies a value exactly, or rejects the copy with its path', async (t) => {
  const { root, client } = await startGateway(t, { rawValues: true });
  for (const { value, expected } of VALID) {
    await client.put('a', value);
    for (const query of ['?typed', '']) {
      const { text } = await root.call(`cas${query}`, {
        key: 'a',
        expect: { absent: true },
        value: 0,
      });
      const json = /"current":(.*),"rev"/s.exec(text)?.[1];
      const reply = await root.call(`put${query}`, `{"key":"b","value":${json}}`);
      if (reply.status === 400 && query === '')
        t.regex(reply.json.message, /^value.*( stands for |…$)/s);
      else t.deepEqual(await read(client, 'b'), query ? expected : withTextTimes(expected), json);
    }
  }
});

test.serial('the commands copy a typed value exactly', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const client = cluster.client();
  const target = ['--typed', '--endpoints', cluster.config.nodes[0]?.client as string];
  for (const { value, expected } of VALID) {
    await client.put('a', value);
    const { stdout } = await command('get', 'a', ...target).finish();
    t.like(await command('put', 'b', '-', ...target).finish(stdout), { code: 0 });
    t.deepEqual(await read(client, 'b'), expected, stdout);
  }
});
