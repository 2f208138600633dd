import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { addClient, createClusterKeys, removeKey } from '../../../lib/auth/edit-keys.ts';
import { connect } from '../../../lib/client/client.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { createConfig } from '../../../streams/index.ts';
import { runNode } from '../../../streams/startup/run-node.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';

/** Starts a single node with an HTTP address. */
async function start(t: ExecutionContext, settings: Record<string, unknown> = {}) {
  const [peer, client, events, http] = await freePorts(4);
  const at = (port?: number): string => `tcp://127.0.0.1:${port}`;
  const page = `http://127.0.0.1:${http}`;
  const node = { id: 1, peer: at(peer), client: at(client), events: at(events), http: page };
  const data = temporaryDirectory(t);
  const running = await runNode(createConfig({ data, nodes: [node], ...settings }), 1, SILENT);
  t.teardown(() => running.stop());
  return { page, endpoint: node.client };
}

/** Opens the event stream and returns its hello message, or the HTTP status if it is rejected. */
async function hello(t: ExecutionContext, url: string, headers: Record<string, string> = {}) {
  const request = get(`${url}/live`, { headers, agent: false });
  const [response] = (await once(request, 'response')) as [IncomingMessage];
  t.teardown(() => request.destroy());
  if (response.statusCode !== 200) return response.statusCode;
  const [data] = await once(response, 'data');
  // Keep reading, so that the end of the stream is detected.
  response.resume();
  return {
    ...JSON.parse(String(data).slice('data: '.length).split('\n')[0] ?? '').hello,
    response,
  };
}

test('without authentication, only local or logged-in browsers can read keys', async (t) => {
  const { page, endpoint } = await start(t);
  const { port } = new URL(page);
  const cases: readonly (readonly [Record<string, string>, boolean])[] = [
    [{}, true],
    [{ host: `localhost:${port}` }, true],
    [{ host: `[::1]:${port}` }, true],
    // DNS rebinding: another site's name resolves to this host.
    [{ host: `elsewhere.example:${port}` }, false],
    // A client behind a proxy.
    [{ 'x-forwarded-for': '192.0.2.7' }, false],
    [{ authorization: 'Bearer e30.made-up' }, true],
    // A proxy's credentials are not a login.
    [{ authorization: 'Basic YTpi', host: `elsewhere.example:${port}` }, false],
  ];
  for (const [headers, seesKeys] of cases) {
    t.like(await hello(t, page, headers), { node: 1, seesKeys }, JSON.stringify(headers));
  }
  const headers = { 'x-forwarded-for': '192.0.2.7' };
  const unseen = await fetch(`${page}/look?prefix=`, { method: 'POST', headers });
  t.is(unseen.status, 403);
  const client = connect({ endpoints: [endpoint] });
  t.teardown(() => client.close());
  const { link } = await client.request('page');
  const authorization = `Bearer ${(await logIn(String(link))).session}`;
  t.like(await hello(t, page, { host: 'elsewhere.example', authorization }), { seesKeys: true });
});

test('a browser without a login receives no name of a key, a queue or a group', async (t) => {
  const { page, endpoint } = await start(t);
  const client = connect({ endpoints: [endpoint], timeoutMs: 30_000 });
  t.teardown(() => client.close());
  await client.put('private-key/1', 1);
  await client.queue('private-queue').publish(1, { group: 'private-group' });
  await client.queue('private-queue').configure({ deadLetterQueue: 'private-target' });
  await client.deletePrefix('private-key/');
  const proxied = { via: '1.1 proxy' };
  const streams = [{}, proxied].map((headers) => {
    const stream = { text: '' };
    const request = get(`${page}/live`, { headers, agent: false }, (response) => {
      response.on('data', (data) => (stream.text += data)).on('error', () => {});
    });
    t.teardown(() => request.destroy());
    return stream;
  });
  // The first request is in the backlog, and the second one is sent as it happens.
  await eventually(() => streams.every(({ text }) => text.includes('delete.range')));
  await client.queue('private-queue').pause();
  await eventually(() => streams.every(({ text }) => text.includes('queue.pause')));
  const [local, remote] = streams.map(({ text }) => text) as [string, string];
  t.regex(local, /private-key/);
  t.regex(local, /private-queue/);
  t.regex(local, /private-target/);
  t.notRegex(remote, /private-/);
  const look = (headers = {}) =>
    fetch(`${page}/look?queue=private-queue&group=private-group`, { method: 'POST', headers });
  t.like(await (await look()).json(), { jobs: [{ group: 'private-group' }] });
  t.is((await look(proxied)).status, 403);
  for (const route of ['status', 'health', 'readyz?verbose', 'livez?verbose']) {
    const response = await fetch(`${page}/${route}`, { headers: proxied });
    t.notRegex(await response.text(), /private-/, route);
  }
});

test('with authentication, the dashboard needs a single-use link and a valid client key', async (t) => {
  const root = temporaryDirectory(t);
  const keys = join(root, 'keys');
  createClusterKeys(keys);
  addClient(keys, 'alice', 'read', { publicFile: null, outputDirectory: root });
  const { page, endpoint } = await start(t, { access: { keys } });
  t.is(await hello(t, page), 401);
  const client = connect({ endpoints: [endpoint], keys: join(root, 'alice.key_secret') });
  t.teardown(() => client.close());
  const { link } = await client.request('page');
  t.true(String(link).startsWith(`${page}/#`), 'the ticket is in the URL fragment');
  const { session } = await logIn(String(link));
  t.regex((await logIn(String(link))).error ?? '', /was already used/);
  const authorization = `Bearer ${session}`;
  const { response, seesKeys } = await hello(t, page, { authorization });
  t.true(seesKeys);
  const proxied = { authorization: 'Bearer of-the-proxy', 'x-raftmq-token': `${session}` };
  t.like(await hello(t, page, proxied), { seesKeys: true });
  removeKey(keys, 'alice');
  await once(response, 'end', { signal: AbortSignal.timeout(30_000) });
  t.is(await hello(t, page, { authorization }), 401);
});

async function logIn(
  link: string,
): Promise<{ readonly session?: string; readonly error?: string }> {
  const { origin, hash } = new URL(link);
  const headers = { authorization: `Bearer ${hash.slice(1)}` };
  return (await (await fetch(`${origin}/session`, { method: 'POST', headers })).json()) as {
    session?: string;
  };
}
