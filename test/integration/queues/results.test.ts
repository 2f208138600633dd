import anyTest, { type TestFn } from 'ava';
import type { Client, Queue } from '../../../lib/client/client.ts';
import { testCluster } from '../../../lib/testing/index.ts';
import { collect, createGate, outcomeOf, range, untilCounts } from './queue-fixture.ts';

const test = anyTest as TestFn<{ client: Client; close: () => Promise<void> }>;
const VALUE_BYTES = 8192;

test.before(async (t) => {
  const cluster = await testCluster({ size: 1, settings: { 'client.valueBytes': VALUE_BYTES } });
  t.context = { client: cluster.client, close: () => cluster.close() };
});
test.after.always((t) => t.context.close());

async function createQueue(
  { client }: { client: Client },
  name: string,
  settings = {},
): Promise<Queue<number>> {
  const queue = client.queue<number>(name);
  await queue.configure({ keepCompleted: {}, backoffMs: 0, ...settings });
  return queue;
}

function publishAll(queue: Queue<number>, count: number): Promise<number[]> {
  return Promise.all(range(count).map(async (i) => (await queue.publish(i)).id));
}

function createUnstorable(): unknown[] {
  const cycle: Record<string, unknown> = {};
  cycle['self'] = cycle;
  const hostile = {
    get field() {
      throw new Error('no access');
    },
  };
  return [cycle, () => {}, Symbol('s'), hostile, 'x'.repeat(VALUE_BYTES + 1)];
}

test('a job runs once and yields what its handler returned, even if that is nothing', async (t) => {
  const queue = await createQueue(t.context, 'values');
  const large = ['a', 'b', 'c'].map((letter) => letter.repeat(VALUE_BYTES));
  const results = [undefined, null, 0, false, '', { at: new Date(5) }, Buffer.from('b'), ...large];
  const [ids, runs] = [await publishAll(queue, results.length), [] as number[]];
  const awaited = Promise.all(ids.map((id) => queue.result(id)));
  await using _ = queue.work(({ value }) => results[runs.push(value) - 1], { concurrency: 20 });
  t.deepEqual(await awaited, results);
  t.deepEqual(await Promise.all(ids.map((id) => queue.result(id))), results);
  t.deepEqual(runs, range(results.length));
  t.like(await queue.info(), { completed: results.length, dead: 0, bytes: 0, keepCompleted: {} });
});

test('a result that cannot be stored completes its job, is reported, and spares the others', async (t) => {
  const queue = await createQueue(t.context, 'unstorable', { maxBytes: 4000 });
  const results = [...createUnstorable(), 'x'.repeat(5000), 'fine'];
  const [ids, reported] = [await publishAll(queue, results.length), new Set<unknown>()];
  const worker = queue.work(({ value }) => results[value], {
    concurrency: 20,
    onError: (_, job) => reported.add(job?.id),
  });
  await untilCounts(queue, { completed: ids.length });
  await worker.close();
  t.is(await queue.result(Number(ids.pop())), 'fine');
  t.deepEqual(reported, new Set(ids));
  for (const id of ids) {
    const record = await queue.get(id);
    t.like(record, { state: 'completed', deliveries: 1, result: undefined });
    t.notRegex(String(record?.resultError), /arguments|\bvalue[.[]/);
    const message = (text: string) => text.includes(`not stored: ${record?.resultError}`);
    await t.throwsAsync(queue.result(id), { code: 'NO_RESULT', message });
  }
});

test('a queue without keepCompleted ignores what handlers return', async (t) => {
  const [queue, results] = [t.context.client.queue<number>('plain'), createUnstorable()];
  const [id = 0] = await publishAll(queue, results.length);
  await t.throwsAsync(queue.result(id), { code: 'BAD_REQUEST', message: /keepCompleted/ });
  await using _ = queue.work(({ value }) => results[value], {
    onError: (error) => t.fail(error.message),
  });
  t.like(await untilCounts(queue, { acknowledged: results.length }), { completed: 0 });
  t.is(await queue.get(id), undefined);
});

test('the result commits with the steps of an acknowledgement, and gives way if both are too large', async (t) => {
  const queue = await createQueue(t.context, 'steps');
  const [small = 0, large = 0] = await publishAll(queue, 2);
  await using _ = queue.work(
    ({ value, ack }) => {
      const result = 'x'.repeat(value === 0 ? 1 : VALUE_BYTES);
      // biome-ignore lint/suspicious/noThenProperty: the protocol defines this field name
      return ack({ result, then: [{ op: 'put', key: 'step', value: result }] });
    },
    { onError() {} },
  );
  t.is(await queue.result(small), 'x');
  await t.throwsAsync(queue.result(large), { code: 'NO_RESULT', message: /TOO_LARGE/ });
  t.like(await queue.get(large), { deliveries: 1 });
  t.like(await t.context.client.get('step'), { version: 2 });
});

test('a caller that is waiting gets its result although the record is removed at once', async (t) => {
  const queue = await createQueue(t.context, 'short', { keepCompleted: { count: 1 } });
  const ids = await publishAll(queue, 20);
  const awaited = Promise.all(ids.map((id) => queue.result(id)));
  await queue.info();
  await using _ = queue.work(({ value }) => value, { concurrency: 20 });
  t.deepEqual(await awaited, range(20));
  await t.throwsAsync(queue.result(Number(ids[0])), { code: 'NO_RESULT' });
});

const ENDS: Record<string, readonly [string, RegExp, (queue: Queue<number>) => unknown]> = {
  fails: [
    'JOB_FAILED',
    /no card/,
    (queue) => queue.work((job) => job.fail('no card'), { onError() {} }),
  ],
  'is removed': ['NO_RESULT', /removed/, (queue) => queue.remove({ key: 'k' })],
  'is purged': ['NO_RESULT', /removed/, (queue) => queue.purge()],
  'loses its queue': ['NO_RESULT', /removed/, (queue) => queue.delete()],
  'will leave no record': [
    'BAD_REQUEST',
    /keepCompleted/,
    (queue) => queue.configure({ keepCompleted: null }),
  ],
  'starts to repeat': [
    'BAD_REQUEST',
    /repeats/,
    (queue) => queue.publish(1, { key: 'k', replace: true, repeat: { everyMs: 60_000 } }),
  ],
};
for (const [name, [code, message, end]] of Object.entries(ENDS)) {
  test(`a wait ends with ${code} if the job ${name}`, async (t) => {
    const queue = await createQueue(t.context, name, { keepDead: { count: 0 } });
    const { id } = await queue.publish(0, { key: 'k' });
    const rejected = t.throwsAsync(queue.result(id, { timeoutMs: 30_000 }), { code, message });
    await queue.info();
    await end(queue);
    await rejected;
  });
}

test('no other queue finds the result of a job', async (t) => {
  const [queue, other] = [
    await createQueue(t.context, 'own'),
    await createQueue(t.context, 'other'),
  ];
  const { id } = await queue.publish(0);
  await using _ = queue.work(() => 'secret');
  t.is(await queue.result(id), 'secret');
  await t.throwsAsync(other.result(id), { code: 'NO_RESULT' });
});

test.serial(
  'progress in a tight loop costs few writes, and a failed report fails nothing',
  async (t) => {
    const { client } = t.context;
    const queue = await createQueue(t.context, 'progress');
    const [{ id }, reported, gate, errors] = [
      await queue.publish(0),
      createGate(),
      createGate(),
      [] as string[],
    ];
    await using _ = queue.work(
      async ({ progress }) => {
        for (const value of [...createUnstorable(), undefined, 'half']) await progress(value);
        reported.open();
        await gate.opened;
        for (let i = 1; i <= 10_000; i += 1) void progress(i);
      },
      { onError: ({ message }) => errors.push(message) },
    );
    await reported.opened;
    t.like(await queue.get(id), { state: 'running', progress: 'half' });
    const { index } = await client.put('position', 0);
    gate.open();
    await queue.result(id);
    t.like(await queue.get(id), { state: 'completed', progress: 10_000, deliveries: 1 });
    t.true((await client.put('position', 0)).index - index < 30);
    t.regex(
      errors.join('\n'),
      /^the progress of job \d+ of the queue progress was not stored: .*$/,
    );
  },
);

test('a page can span several requests in either direction', async (t) => {
  const queue = await createQueue(t.context, 'pages');
  await publishAll(queue, 1100);
  for (const reverse of [false, true]) {
    const page = await collect(queue.list({ state: 'ready', reverse, offset: 7, limit: 1050 }));
    t.deepEqual(
      page.map(({ value }) => value),
      (reverse ? range(1100).reverse() : range(1100)).slice(7, 1057),
    );
  }
});

test('a wrong option for results is rejected, and changes nothing', async (t) => {
  const queue = await createQueue(t.context, 'wrong');
  const before = await queue.info();
  const calls = [
    ...[true, 5, [], { count: -1 }, { count: 1.5 }, { age: 5 }, { ageMs: '1' }].map(
      (keepCompleted) => queue.configure({ maxAttempts: 9, keepCompleted } as never),
    ),
    ...[{ offset: -1 }, { offset: '1' }, { limit: 0 }, { limit: Number.NaN }, { reverse: 1 }].map(
      (page) => collect(queue.list({ state: 'ready', ...page } as never)),
    ),
    collect(queue.list({ repeating: true, offset: 1 } as never)),
    queue.result('1' as never),
    queue.result(1, { timeout: 5 } as never),
  ];
  t.deepEqual(
    await Promise.all(calls.map(outcomeOf)),
    calls.map(() => 'BAD_REQUEST rejected'),
  );
  t.deepEqual(await queue.info(), before);
});
