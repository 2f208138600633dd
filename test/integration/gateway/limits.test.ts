import test from 'ava';
import { BODY_BYTES_MAX } from '../../../lib/gateway/limits.ts';
import { eventually } from '../../support/wait.ts';
import { formatHead, sendRaw, startGateway } from './fixture.ts';

test('a body past the limit is refused, with or without a declared length', async (t) => {
  const { root, port } = await startGateway(t);
  const declared = sendRaw(t, port, formatHead(root, 'POST /v1/put', `Content-Length: ${2 ** 40}`));
  const headers = { 'Transfer-Encoding': 'chunked' };
  const send = (bytes: number) => root.call('get', '{"key":"a"}'.padStart(bytes), { headers });
  t.is((await send(BODY_BYTES_MAX)).status, 200);
  t.like(await send(BODY_BYTES_MAX + 1), { status: 413, json: { code: 'TOO_LARGE' } });
  await declared.closed;
  t.regex(declared.received, /^HTTP\/1.1 413 /);
});

test('a token that fills its share harms no other, and gets it back after a hang-up', async (t) => {
  const { root, port, addToken, counts } = await startGateway(t, {
    capacity: { requests: 12, bytes: 1 << 20 },
  });
  const greedy = addToken('greedy', 'read:');
  // These requests are pipelined, so only the first has a response that notices the hang-up.
  const { socket } = sendRaw(t, port, formatHead(greedy, 'GET /v1/watch').repeat(3));
  await eventually(() => counts.requests === 3);
  t.like(await greedy.call('get', { key: 'a' }), { status: 503, json: { code: 'BUSY' } });
  await root.ok('get', { key: 'a' });
  socket.destroy();
  for (let i = 0; i < 3; i++) await eventually(() => greedy.stream('watch'), undefined, 15_000);
});

test('while bodies fill the capacity, only large requests and replies are refused', async (t) => {
  const { root, port } = await startGateway(t, { capacity: { requests: 100, bytes: 200_000 } });
  const large = { key: 'a', value: 'x'.repeat(20_000) };
  await root.ok('put', large);
  const { socket } = sendRaw(
    t,
    port,
    formatHead(root, 'POST /v1/put', 'Content-Length: 99999') + ' '.repeat(50_000),
  );
  await eventually(async () => (await root.call('get', { key: 'a' })).status === 503);
  t.like((await root.call('put', large)).json, { code: 'BUSY', outcome: 'rejected' });
  t.is((await root.call('cas', { key: 'a', expect: { absent: true }, value: 1 })).status, 504);
  await root.ok('put', { key: 'b', value: 1 });
  socket.destroy();
  await eventually(() => root.ok('put', large));
});
