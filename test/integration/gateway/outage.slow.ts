import type { Socket } from 'node:net';
import test from 'ava';
import { EventSource } from 'eventsource';
import { eventually } from '../../support/wait.ts';
import { listen, startGateway } from './fixture.ts';

test('a watch ends without a quorum, and a channel only without any node', async (t) => {
  const { root, cluster } = await startGateway(t, { nodes: 2, timeoutMs: 5000 });
  const [channel, watch] = [await root.stream('channels/c'), await root.stream('watch')];
  await cluster.stop(2);
  await watch.ended;
  t.is(watch.events.at(-1)?.event, 'error');
  await root.ok('channel.send', { channel: 'c', values: [1] });
  await eventually(() => channel.events.some(({ data }) => data === '1'));
  await cluster.stop(1);
  await channel.ended;
  t.regex(channel.events.at(-1)?.data ?? '', /UNREACHABLE/);
});

test('an EventSource gets a gap at each reconnection to a channel, and no other new event', async (t) => {
  const { root, gateway } = await startGateway(t);
  const sockets: Socket[] = [];
  const port = await listen(t, (request, response) => {
    sockets.push(request.socket);
    gateway.handle(request, response);
  });
  const Authorization = `Bearer ${root.token}`;
  const source = new EventSource(`http://127.0.0.1:${port}/v1/channels/c`, {
    fetch: (url, init) => fetch(url, { ...init, headers: { ...init.headers, Authorization } }),
  });
  t.teardown(() => source.close());
  const seen: string[] = [];
  for (const type of ['progress', 'gap', 'message'])
    source.addEventListener(type, () => seen.push(type));
  const disconnect = () => sockets.pop()?.destroy();
  const send = () => root.ok('channel.send', { channel: 'c', values: [1] });
  await eventually(() => source.readyState === source.OPEN);
  await send();
  for (const [i, act] of [disconnect, send, disconnect].entries()) {
    await eventually(() => seen.length > i);
    await act();
  }
  await eventually(() => seen.length > 3);
  t.deepEqual(seen, ['message', 'gap', 'message', 'gap']);
});
