import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { MessageType } from 'socket.io-adapter';
import type { Channel } from '../../../lib/client/client.ts';
import { GET_PRESENCE } from '../../../lib/client/features/channels/presence.ts';
import { unpackMap } from '../../../lib/protocol/msgpack/decode.ts';
import { pack } from '../../../lib/protocol/msgpack/encode.ts';
import { ChannelAdapter } from '../../../lib/socket-io/adapter.ts';
import { Requests } from '../../../lib/socket-io/requests.ts';
import { Roster } from '../../../lib/socket-io/roster.ts';

type Network = {
  readonly sent: string[];
  readonly receivers: ((name: string, frame: unknown) => void)[];
};

/** Starts a process with two namespaces, on channels in memory. */
function startProcess(t: ExecutionContext, { sent, receivers }: Network) {
  const faults = { isDeaf: false, isMute: false };
  const gaps: (() => void)[] = [];
  const errors: unknown[] = [];
  const channel = (name: string) =>
    ({
      [GET_PRESENCE]: () => ({ register: () => () => {}, hasDisconnected: async () => false }),
      async send(value: unknown) {
        if (faults.isMute) throw new Error('unreachable');
        sent.push(name);
        for (const receive of receivers) receive(name, unpackMap(pack(value)));
      },
      subscribe({ onGap }: { onGap: () => void }) {
        const stream = new PassThrough({ objectMode: true });
        gaps.push(onGap);
        receivers.push(
          (to, frame) => to === name && !faults.isDeaf && stream.writable && stream.write(frame),
        );
        return Object.assign(stream, { ready: Promise.resolve(), close: () => stream.end() });
      },
    }) as unknown as Channel;
  const onError = (error: unknown): unknown => errors.push(error);
  const roster = new Roster(channel('processes'), onError);
  const open = (name: string): ChannelAdapter => {
    const namespace = { name, server: {}, use() {}, _onServerSideEmit() {} };
    const adapter = new ChannelAdapter(namespace, channel(name), roster, onError);
    t.teardown(() => adapter.close());
    return adapter;
  };
  const [main, chat] = [open('/'), open('/chat')];
  const count = () => Promise.all([main.serverCount(), chat.serverCount()]);
  const reconnect = (): void => {
    Object.assign(faults, { isDeaf: false, isMute: false });
    for (const onGap of gaps) onGap();
  };
  return { roster, main, chat, faults, errors, count, reconnect };
}

async function startPair(t: ExecutionContext) {
  const network: Network = { sent: [], receivers: [] };
  const [a, b] = [startProcess(t, network), startProcess(t, network)];
  await Promise.all([a.count(), b.count()]);
  const pass = async (seconds: number): Promise<void> => {
    for (let n = 0; n < seconds; n++) {
      await nextTurn();
      for (const { roster } of [a, b]) if (!roster.isStopped) roster.check();
    }
    await nextTurn();
  };
  return { a, b, pass, sent: network.sent };
}

test('idle namespaces send nothing and get no checks, also after a gap', async (t) => {
  const { a, pass, sent } = await startPair(t);
  a.reconnect();
  await pass(2);
  sent.length = 0;
  for (const link of a.roster.listeners) link.check = () => t.fail('a namespace was checked');
  await pass(70);
  t.deepEqual([[...new Set(sent)], await a.count(), a.errors], [['processes'], [2, 2], []]);
});

for (const [seconds, reportCount] of [
  [12, 0],
  [70, 1],
] as const) {
  test(`a process that was silent for ${seconds} s returns to all its namespaces`, async (t) => {
    const { a, b, pass } = await startPair(t);
    Object.assign(b.faults, { isDeaf: true, isMute: true });
    await pass(seconds);
    t.deepEqual(await a.count(), [1, 1]);
    t.deepEqual(await b.count(), [2, 2], 'a process that is cut off omits no other');
    for (const { errors } of [a, b])
      t.is(errors.filter((it) => /has not heard/.test(`${it}`)).length, reportCount);
    Object.assign(b.faults, { isDeaf: false, isMute: false });
    await pass(5);
    t.deepEqual(await a.count(), [2, 2]);
  });
}

test('a process that has closed is omitted at once, and is not reported', async (t) => {
  const { a, b, pass } = await startPair(t);
  await Promise.all([b.main.close(), b.chat.close()]);
  await pass(0);
  t.deepEqual(await a.count(), [1, 1]);
  await pass(70);
  t.deepEqual([a.errors, b.roster.isStopped], [[], true]);
});

for (const side of ['sender', 'receiver']) {
  test(`a last event and a close are noticed although the ${side} has lost them`, async (t) => {
    const { a, b, pass } = await startPair(t);
    if (side === 'sender') b.faults.isMute = true;
    else a.faults.isDeaf = true;
    await Promise.all([b.main.serverSideEmit(['lost']), b.chat.close()]);
    await pass(0);
    if (side === 'sender') b.faults.isMute = false;
    else a.reconnect();
    await pass(17);
    t.deepEqual(await a.count(), [2, 1]);
    t.regex(`${a.errors}`, /missed 1 message/);
  });
}

test('fetchSockets is sent again to a replica that has had a gap', async (t) => {
  const { a, b, pass } = await startPair(t);
  b.faults.isDeaf = true;
  const fetched = a.main.fetchSockets({ rooms: new Set(), flags: { timeout: 30_000 } });
  await pass(1);
  b.reconnect();
  await pass(1);
  t.deepEqual(await fetched, []);
});

test('a broadcast completes without the browsers of an ended replica, but an emit to one does not', async (t) => {
  const requests = new Requests((error) => t.fail(`${error}`));
  const run = (needsAck: boolean) =>
    new Promise((onEnd) => {
      const requestId = requests.open({ timeoutMs: 1, needsAck, onItem() {}, onEnd });
      const data = { requestId, clientCount: 1 };
      requests.expect(requestId, ['a']);
      requests.onResponse({ type: MessageType.BROADCAST_CLIENT_COUNT, uid: 'a', nsp: '/', data });
      t.deepEqual(requests.listAwaited(), ['a']);
      requests.stopWaitingFor('a');
    });
  t.is(await run(false), null);
  t.regex(`${await run(true)}`, /timeout reached: missing 1 responses/);
});
