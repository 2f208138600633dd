import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import { MessageType } from 'socket.io-adapter';
import { CausalOrder } from '../../../lib/socket-io/causal-order.ts';
import { Outbox } from '../../../lib/socket-io/outbox.ts';
import { Pacer } from '../../../lib/socket-io/pacer.ts';
import { SilenceDetector } from '../../../lib/socket-io/silence-detector.ts';

test('a crashed replica holds back others for three checks', (t) => {
  const [delivered, errors]: [string[], Error[]] = [[], []];
  const order = new CausalOrder({
    onMessage: ({ uid, seq }) => delivered.push(uid + seq),
    onError: (error) => errors.push(error),
  });
  order.receive({ type: MessageType.HEARTBEAT, uid: 'a', seq: 1, after: [] });
  order.receive({ type: MessageType.BROADCAST, uid: 'b', seq: 1, after: [['a', 2]] });
  order.receive({ type: MessageType.ADAPTER_CLOSE, uid: 'b', seq: 2, after: [] });
  for (let n = 0; n < 3; n++) {
    t.deepEqual(delivered, ['a1']);
    order.check();
  }
  t.deepEqual(delivered, ['a1', 'b1', 'b2']);
  t.deepEqual(errors, []);
});

test('a replica counts as absent only for silence while the messages of this one return', (t) => {
  const absent: string[] = [];
  let isCutOff = true;
  const detector: SilenceDetector = new SilenceDetector({
    requestEcho: () => isCutOff || detector.onEcho(),
    onAbsent: (uid) => absent.push(uid),
  });
  detector.onHeard('crashed');
  detector.onHeard('alive');
  for (let n = 0; n < 100; n++) detector.check();
  isCutOff = false;
  detector.onEcho();
  for (let n = 0; n < 10; n++) {
    t.deepEqual(absent, []);
    if (n === 5) detector.onHeard('alive');
    detector.check();
  }
  t.deepEqual(absent, ['crashed']);
});

test('a stalled replica delays a burst once, and is awaited again after it confirms', async (t) => {
  const pacer = new Pacer(() => {});
  const hasEnded = (wait: Promise<void>) => Promise.race([wait.then(() => true), nextTurn(false)]);
  const first = pacer.wait(['a']);
  for (let n = 0; n < 5; n++) {
    t.false(await hasEnded(first));
    pacer.check();
  }
  t.true(await hasEnded(first));
  t.true(await hasEnded(pacer.wait(['a'])));
  pacer.onConfirmed('a', 1);
  const third = pacer.wait(['a']);
  pacer.onConfirmed('a', 2);
  t.false(await hasEnded(third));
  pacer.onConfirmed('a', 3);
  t.true(await hasEnded(third));
});

test('the outbox reports an overflow and an outage once each, and then recovers', async (t) => {
  const errors: unknown[] = [];
  const outage = Object.assign(new Error('down'), { code: 'UNREACHABLE' });
  let sendCount = 0;
  const outbox = new Outbox({
    channel: { send: () => (++sendCount === 1 ? Promise.reject(outage) : Promise.resolve()) },
    uid: 'a',
    opened: Promise.resolve(),
    pace: async () => {},
    onError: (error) => errors.push(error),
  });
  const bytes = Buffer.alloc(1 << 20);
  for (let n = 0; n < 300; n++) outbox.add(bytes);
  await outbox.flush();
  outbox.add(bytes);
  await outbox.flush();
  t.is(sendCount, 2);
  t.regex(`${errors.shift()}`, /dropping messages, because 256 MiB/);
  t.deepEqual(errors, [outage]);
});

test('a flush of the outbox does not wait for the messages that are added after it', async (t) => {
  let sendCount = 0;
  const outbox: Outbox = new Outbox({
    channel: {
      async send() {
        await nextTurn();
        if (++sendCount < 100) outbox.add(Buffer.alloc(1));
      },
    },
    uid: 'a',
    opened: Promise.resolve(),
    pace: async () => {},
    onError: (error) => t.fail(`${error}`),
  });
  outbox.add(Buffer.alloc(1));
  await outbox.flush();
  t.is(sendCount, 1);
});
