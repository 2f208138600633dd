import { once } from 'node:events';
import { setImmediate } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import test from 'ava';
import { ActiveSubscription } from '../../../lib/client/features/channels/subscription.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';

function open() {
  const stream = new ActiveSubscription({ signal: null, onGap() {}, rawValues: false });
  const push = (...items: unknown[]) => {
    stream.push({ values: pack(items), bytes: 1, skip: 0 });
    return setImmediate();
  };
  return { stream, push };
}

test('every observer gets each item, and the last one to leave closes the stream', async (t) => {
  const { stream, push } = open();
  const seen: string[] = [];
  const [a, b] = ['a', 'b'].map((name) => stream.subscribe((it) => seen.push(`${name}${it}`)));
  stream.subscribe({ next: () => JSON.parse('{'), error: () => seen.push('error') });
  await push(1);
  a?.unsubscribe();
  await push(2);
  b?.unsubscribe();
  t.deepEqual(seen, ['a1', 'b1', 'error', 'b2']);
  t.true(stream.hasEnded);
});

test('throw closes a stream, and rejects with its argument', async (t) => {
  const { stream } = open();
  const [pending, error] = [stream.next(), new Error('stop')];
  await t.throwsAsync(stream.throw(error), { is: error });
  t.like(await pending, { done: true });
});

test('a callback that throws gets later items, and the end of its stream is reported', async (t) => {
  // An unhandled rejection in this thread would fail the test.
  const program = `
    const seen = [];
    for (const event of ['unhandledRejection', 'warning']) process.on(event, (it) => seen.push(it.message));
    process.once('beforeExit', () => require('node:worker_threads').parentPort.postMessage(seen));
    import('${import.meta.resolve('../../../lib/client/common/item-stream.js')}').then(({ PullStream }) => {
      const fail = (message) => { throw new Error(message); };
      const items = ['bad', 'good'];
      const take = () => ({ value: items.shift() ?? fail('lost') });
      Object.assign(new PullStream(), { take, close() {} }).subscribe((it) => it === 'bad' ? fail(it) : seen.push(it));
    });`;
  const [seen] = await once(
    new Worker(program, { eval: true, execArgv: ['--no-warnings'] }),
    'message',
  );
  t.deepEqual(seen.map((it: string) => it.split(';')[0]).sort(), [
    'a subscription has ended: lost',
    'bad',
    'good',
    'lost',
  ]);
});
