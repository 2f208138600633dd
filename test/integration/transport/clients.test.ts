import test, { type ExecutionContext } from 'ava';
import { Dealer, Request } from 'zeromq';
import { encodeRequest } from '../../../lib/protocol/client/request.ts';
import { scheduleInBatches } from '../../../lib/transport/io-scheduling.ts';
import type { ClientMessage } from '../../../lib/transport/network.ts';
import { CopyingContext } from '../../../lib/transport/sockets.ts';
import { type Logger, SILENT } from '../../../lib/util/logger.ts';
import { eventually, withTimeout } from '../../support/wait.ts';
import { addresses, open, reader, text } from './network-fixture.ts';
import { dialAndHandshake } from './zmtp.ts';

async function openNode(t: ExecutionContext, logger?: Logger) {
  const nodes = await addresses(1);
  const network = await open(t, nodes, 1, logger);
  return { network, endpoint: nodes[0]?.client ?? '', requests: reader(network.fromClients) };
}

function dealer(t: ExecutionContext, endpoint: string): Dealer {
  const socket = new Dealer({ linger: 0 });
  t.teardown(() => socket.close());
  socket.connect(endpoint);
  return socket;
}

async function receiveReply(socket: Dealer | Request): Promise<string[]> {
  return text(await withTimeout(socket.receive(), 'no reply'));
}

test('the frames of a request message and of its reply stay together', async (t) => {
  const { network, endpoint, requests } = await openNode(t);
  const client = dealer(t, endpoint);
  await client.send(['a', 'b', 'c']);
  const message = await requests.next();
  t.deepEqual(text(message.frames), ['a', 'b', 'c']);
  t.deepEqual(message.client.envelope, []);
  network.toClient(message.client, [Buffer.from('A'), Buffer.from('B')]);
  t.deepEqual(await receiveReply(client), ['A', 'B']);
});

test('replies reach a REQ socket with correlation, and a client behind proxies', async (t) => {
  const { network, endpoint, requests } = await openNode(t);
  const client = new Request({ linger: 0, correlate: true, relaxed: true });
  t.teardown(() => client.close());
  client.connect(endpoint);
  await client.send('one');
  const message = await requests.next();
  t.deepEqual(text(message.frames), ['one']);
  t.is(message.client.envelope.length, 2);
  network.toClient(message.client, [Buffer.from('one!')]);
  t.deepEqual(await receiveReply(client), ['one!']);

  const proxy = dealer(t, endpoint);
  await proxy.send(['outer', 'inner', '', 'two', 'three']);
  const proxied = await requests.next();
  t.deepEqual(text(proxied.frames), ['two', 'three']);
  network.toClient(proxied.client, [Buffer.from('two!'), Buffer.from('three!')]);
  t.deepEqual(await receiveReply(proxy), ['outer', 'inner', '', 'two!', 'three!']);
});

test('an empty frame is a delimiter only if it precedes the requests', async (t) => {
  const { network, endpoint, requests } = await openNode(t);
  const client = dealer(t, endpoint);
  await client.send('');
  await client.send(['', 'delimited']);
  const request = encodeRequest(1, 'status', {});
  await client.send([request, '', 'third']);
  t.deepEqual(text((await requests.next()).frames), ['']);
  t.deepEqual(text((await requests.next()).frames), ['delimited']);
  const message = await requests.next();
  t.deepEqual(text(message.frames), [String(request), '', 'third']);
  network.toClient(message.client, []);
  network.toClient(message.client, [Buffer.from('reply')]);
  t.deepEqual(await receiveReply(client), ['reply'], 'an empty list of replies is not sent');
});

test('received frames are never overwritten, and are not views of the receive buffer', async (t) => {
  const { endpoint, requests } = await openNode(t);
  const client = dealer(t, endpoint);
  const sizes = [1, 128, 129, 1000, 4095, 4096, 8192, 8193, 100_000];
  const retained: ClientMessage[] = [];
  for (const size of sizes) {
    await client.send(Buffer.alloc(size, size % 251));
    retained.push(await requests.next());
  }
  // Later messages would overwrite a receive buffer that was reused.
  for (let i = 0; i < 100; i++) await client.send(Buffer.alloc(5000, 0xff));
  await requests.take(100);
  for (const [i, size] of sizes.entries()) {
    const [frame] = retained[i]?.frames ?? [];
    t.deepEqual(frame, Buffer.alloc(size, size % 251));
  }
  const context = new CopyingContext() as unknown as { getBoolOption(option: number): boolean };
  t.false(context.getBoolOption(10), 'libzmq accepts ZMQ_ZERO_COPY_RECV');
});

test('thousands of consecutive replies arrive in order without EBUSY', async (t) => {
  const { network, endpoint, requests } = await openNode(t);
  const client = dealer(t, endpoint);
  client.receiveHighWaterMark = 0;
  await client.send('?');
  const { client: route } = await requests.next();
  for (let batch = 0; batch < 4; batch++) {
    for (let i = 0; i < 500; i++) network.toClient(route, [Buffer.from(`${batch * 500 + i}`)]);
    for (let i = 0; i < 500; i++) t.deepEqual(await receiveReply(client), [`${batch * 500 + i}`]);
  }
});

/** Records log events. */
class LogRecorder {
  readonly lines: string[] = [];
  readonly logger: Logger = {
    ...SILENT,
    debug: (event, fields) => this.lines.push(`debug ${event} ${fields?.['reason']}`),
    warn: (event, fields) => this.lines.push(`warn ${event} ${fields?.['reason']}`),
  };
}

test('a reply to a disconnected client is dropped and logged at debug level', async (t) => {
  const log = new LogRecorder();
  const { network, endpoint, requests } = await openNode(t, log.logger);
  const client = dealer(t, endpoint);
  await client.send('?');
  const { client: closedRoute } = await requests.next();
  client.close();
  await eventually(() => {
    network.toClient(closedRoute, [Buffer.from('too late')]);
    return log.lines.length > 0;
  }, 'nothing was logged');
  t.deepEqual(log.lines, ['debug reply.undelivered gone']);
});

test('a client that does not read loses replies with a warning, and others are still served', async (t) => {
  const log = new LogRecorder();
  const { network, endpoint, requests } = await openNode(t, log.logger);
  const stuck = await dialAndHandshake(t, endpoint, 'DEALER');
  stuck.pause();
  stuck.write(Buffer.from([0, 1, 0x3f]));
  const { client: stuckRoute } = await requests.next();
  const client = dealer(t, endpoint);
  await client.send('?');
  const { client: healthyRoute } = await requests.next();
  const large = Buffer.alloc(64 << 10);
  const checkReply = async (i: number): Promise<void> => {
    network.toClient(healthyRoute, [Buffer.from(`${i}`)]);
    t.deepEqual(await receiveReply(client), [`${i}`]);
  };
  for (let i = 0; log.lines.length === 0 && i < 5000; i++) {
    network.toClient(stuckRoute, [large]);
    if (i % 100 === 0) await checkReply(i);
  }
  t.deepEqual(log.lines, ['warn reply.undelivered full']);
  await checkReply(-1);
});

test('a client cannot take over the routing ID of another', async (t) => {
  const { network, endpoint, requests } = await openNode(t);
  const victim = dealerWithRoutingId(t, endpoint, 'victim');
  await victim.send('mine');
  const { client } = await requests.next();
  const thief = dealerWithRoutingId(t, endpoint, 'victim');
  await thief.send('give me that');
  network.toClient(client, [Buffer.from('for the victim')]);
  t.deepEqual(await receiveReply(victim), ['for the victim']);
  await victim.send('still mine');
  t.deepEqual(text((await requests.next()).frames), ['still mine'], 'the second client is ignored');
});

function dealerWithRoutingId(t: ExecutionContext, endpoint: string, routingId: string): Dealer {
  const socket = new Dealer({ linger: 0, routingId });
  t.teardown(() => socket.close());
  socket.connect(endpoint);
  return socket;
}

test('a client can alternate between small and large requests without stalling', async (t) => {
  const { endpoint, requests } = await openNode(t);
  const client = dealer(t, endpoint);
  for (const [count, bytes] of [
    [100, 100],
    [3, 1 << 20],
    [100, 100],
  ] as const) {
    for (let i = 0; i < count; i++) {
      await client.send(Buffer.alloc(bytes, 1));
      t.is((await requests.next()).frames[0]?.length, bytes);
    }
  }
});

test('a node that does not read requests applies backpressure and loses none', async (t) => {
  const { network, endpoint, requests } = await openNode(t);
  const client = dealer(t, endpoint);
  client.sendHighWaterMark = 10;
  await client.send('0');
  const { client: route } = await requests.next();
  const request = Buffer.alloc(4 << 10);
  const COUNT = 20_000;
  let sent = 0;
  const send = async (): Promise<void> => {
    for (; sent < COUNT; sent++) await client.send([`${sent + 1}`, request]);
  };
  const sending = send();
  let previouslySent = -1;
  await eventually(() => {
    const isStalled = sent === previouslySent && sent > 0;
    previouslySent = sent;
    return isStalled;
  }, 'the client was never slowed down');
  t.true(sent < COUNT, 'the client is blocked');
  const received = await requests.take(COUNT);
  await sending;
  t.deepEqual(
    received.map(({ frames }) => String(frames[0])),
    Array.from({ length: COUNT }, (_, i) => `${i + 1}`),
  );
  network.toClient(route, [Buffer.from('done')]);
  t.deepEqual(await receiveReply(client), ['done']);
});

test('a reply sent just before close is delivered', async (t) => {
  const { network, endpoint, requests } = await openNode(t);
  const client = dealer(t, endpoint);
  await client.send('?');
  const { client: route } = await requests.next();
  // This is more than the kernel buffers.
  network.toClient(route, [Buffer.alloc(16 << 20), Buffer.from('bye')]);
  await network.close();
  t.is((await receiveReply(client))[1], 'bye');
});

test('the I/O thread gets the batch policy only where the kernel is known to accept it', (t) => {
  const policyFor = (...lines: string[]) => {
    const context: { threadSchedulingPolicy?: number } = {};
    scheduleInBatches(context as never, lines.join('\n'));
    return context.threadSchedulingPolicy;
  };
  const slice = 'se.slice   :   1400000';
  t.is(policyFor('policy   :   0', 'prio   :   120', slice), 3);
  t.is(policyFor('policy   :   0', 'prio   :   120'), undefined);
  for (const policy of [1, 2, 5]) t.is(policyFor(`policy   :   ${policy}`, slice), undefined);
  t.is(policyFor(), undefined);
});
