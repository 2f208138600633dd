import { setTimeout } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { Publisher } from 'zeromq';
import type { PrefixRange } from '../../../../lib/client/features/watch/revision-range.ts';
import { EventSubscriber } from '../../../../lib/client/features/watch/subscriber.ts';
import { ClientAuth } from '../../../../lib/client/platform/auth.ts';
import { SYSTEM_PLATFORM } from '../../../../lib/client/platform/system-platform.ts';
import { encodeEvent, exactProgressTopic } from '../../../../lib/protocol/events.ts';
import { eventually } from '../../../support/wait.ts';
import { unusedEndpoint } from '../fake-node.ts';

/** A node that only publishes progress notifications at `rev`, every few milliseconds. */
class FakePublisher {
  readonly id: number;
  readonly endpoint: string;
  rev = 1;
  isSilent = false;
  readonly #socket: Publisher;
  readonly #timer: NodeJS.Timeout;

  constructor(id: number, socket: Publisher) {
    this.id = id;
    this.#socket = socket;
    this.endpoint = socket.lastEndpoint ?? '';
    this.#timer = setInterval(() => this.#publish(), 5);
  }

  #publish(): void {
    if (this.isSilent) return;
    const event = { node: this.id, at: 0, seq: 1, rev: this.rev, last: 0, every: 5 };
    for (const topic of [exactProgressTopic('a'), exactProgressTopic('ab'), 'kv.a']) {
      void this.#socket.send([topic, encodeEvent(event)]);
    }
  }

  close(): void {
    clearInterval(this.#timer);
    this.#socket.close();
  }
}

/** Starts publishers with IDs 1 to `count`, and a subscriber that checks its node periodically. */
async function start(t: ExecutionContext, count: number, others: readonly object[] = []) {
  const nodes: FakePublisher[] = [];
  for (let id = 1; id <= count; id += 1) {
    // Without `sendTimeout: 0`, every 513th send is deferred, and rejects if the socket closes first.
    const socket = new Publisher({ linger: 0, sendTimeout: 0 });
    await socket.bind(await unusedEndpoint());
    nodes.push(new FakePublisher(id, socket));
  }
  const ranges: PrefixRange[] = [];
  let wake: () => void = () => {};
  const subscriber = new EventSubscriber({
    platform: SYSTEM_PLATFORM,
    auth: new ClientAuth(),
    clusterId: () => null,
    publishers: async () => [
      ...(others as { id: number; events: string }[]),
      ...nodes.map(({ id, endpoint }) => ({ id, events: endpoint })),
    ],
    onRange: (range) => {
      ranges.push(range);
      wake();
    },
  });
  const timer = setInterval(() => subscriber.checkPublisher(performance.now()), 20);
  t.teardown(async () => {
    clearInterval(timer);
    await subscriber.close();
    for (const node of nodes) node.close();
  });
  /** Resolves with the next range received. */
  const next = async (): Promise<PrefixRange> => {
    await new Promise<void>((resolve) => {
      wake = resolve;
    });
    return ranges.at(-1) as PrefixRange;
  };
  /** Waits until the subscriber switches nodes, and returns the new node's ID. */
  const waitForSwitch = async (before: number | undefined): Promise<number | undefined> => {
    await eventually(async () => {
      await next();
      return subscriber.publisher?.id !== before;
    });
    return subscriber.publisher?.id;
  };
  return { nodes, subscriber, ranges, next, waitForSwitch };
}

test('the subscriber reports ranges only for subscribed prefixes', async (t) => {
  const { subscriber, ranges, next } = await start(t, 1);
  subscriber.subscribe('a');
  for (let i = 0; i < 10; i += 1) await next();
  t.deepEqual([...new Set(ranges.map(({ prefix }) => prefix))], ['a']);
  subscriber.subscribe('ab');
  await eventually(() => ranges.some(({ prefix }) => prefix === 'ab'));
  t.deepEqual([...new Set(ranges.map(({ prefix }) => prefix))], ['a', 'ab']);
});

test('the subscriber switches away from a connected node that stops publishing', async (t) => {
  const { nodes, subscriber, next, waitForSwitch } = await start(t, 2);
  subscriber.subscribe('a');
  await next();
  const first = subscriber.publisher?.id;
  const silent = nodes.find(({ id }) => id === first);
  if (silent) silent.isSilent = true;
  t.not(await waitForSwitch(first), first);
});

test('the subscriber switches away from a lagging node, but not from one that has caught up', async (t) => {
  const { nodes, subscriber, next, waitForSwitch } = await start(t, 2);
  subscriber.subscribe('a');
  await next();
  const first = subscriber.publisher?.id;
  for (const node of nodes) if (node.id !== first) node.rev = 10;
  subscriber.observeClusterRev(10, performance.now());
  t.not(await waitForSwitch(first), first);
  const second = subscriber.publisher?.id;
  subscriber.observeClusterRev(10, performance.now() - 10_000);
  for (let i = 0; i < 20; i += 1) await next();
  t.is(subscriber.publisher?.id, second);
});

test('the subscriber skips invalid and unreachable endpoints', async (t) => {
  const others = [
    { id: 8, events: 'nonsense' },
    { id: 9, events: await unusedEndpoint() },
  ];
  const { subscriber, next } = await start(t, 1, others);
  subscriber.subscribe('a');
  await next();
  t.is(subscriber.publisher?.id, 1);
});

test('the subscriber keeps its connection after the last prefix, and delivers nothing', async (t) => {
  const { subscriber, ranges, next } = await start(t, 1);
  subscriber.subscribe('a');
  await next();
  subscriber.unsubscribe('a');
  t.is(subscriber.publisher?.id, 1);
  ranges.length = 0;
  await setTimeout(50); // The absence of events can only be checked by waiting.
  t.deepEqual(ranges, []);
  subscriber.subscribe('ab');
  t.is((await next()).prefix, 'ab');
  t.is(subscriber.publisher?.id, 1);
});

test('a subscriber without prefixes does not reconnect to a node that has stopped', async (t) => {
  const { nodes, subscriber, next } = await start(t, 1);
  subscriber.subscribe('a');
  await next();
  subscriber.unsubscribe('a');
  nodes[0]?.close();
  for (let i = 0; i < 3000 && subscriber.publisher !== null; i += 1) await setTimeout(10);
  t.is(subscriber.publisher, null);
});
