import { once } from 'node:events';
import { createConnection } from 'node:net';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { KeyPair } from '../../../lib/auth/curve.ts';
import { addClient, createClusterKeys, removeKey } from '../../../lib/auth/edit-keys.ts';
import {
  deriveRoleKey,
  formatSecret,
  generateSecret,
  parseClusterSecret,
} from '../../../lib/auth/secret.ts';
import { connect } from '../../../lib/client/client.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { SILENT } from '../../../lib/util/logger.ts';
import { createConfig, startNode } from '../../../streams/index.ts';
import { type RunningNode, runNode } from '../../../streams/startup/run-node.ts';
import { logIn, openStream, requestLink, seesData, tryLogIn } from '../../support/dashboard.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';

type Settings = Record<string, unknown>;

const MAX_BROWSERS = 24;

/** Starts a single node with an HTTP address. */
async function start(t: ExecutionContext, settings: Settings = {}, firstSecret?: string) {
  const [node, data] = [await freeAddress(1), temporaryDirectory(t)];
  let running: RunningNode | undefined;
  const restart = async (secret?: string): Promise<void> => {
    await running?.stop();
    const config = createConfig({ data, nodes: [node], ...settings });
    running = await runNode(config, 1, SILENT, null, {}, { secret });
  };
  await restart(firstSecret);
  t.teardown(() => running?.stop());
  const open = (credentials = {}) => {
    const client = connect({ endpoints: [node.client], timeoutMs: 60_000, ...credentials });
    t.teardown(() => client.close());
    return client;
  };
  return { http: `${node.http}`, open, restart };
}

test('a local browser sees data only after a login, which other websites cannot use', async (t) => {
  const { http, open } = await start(t);
  t.false(await seesData(t, http));
  t.false(await seesData(t, http, { authorization: 'Bearer e30.made-up' }));
  t.false(await seesData(t, http, { authorization: 'Bearer run.made-up' }));
  const link = await requestLink(open());
  t.true(link.startsWith(`${http}/#`), 'the ticket is in the URL fragment');
  t.false(await seesData(t, http, { 'x-raftmq-token': new URL(link).hash.slice(1) }));
  const login = await logIn(link);
  t.true(await seesData(t, http, { ...login, authorization: 'Bearer of-the-proxy' }));
  t.true(await seesData(t, http, { authorization: `Bearer ${login['x-raftmq-token']}` }));
  await openStream(t, http, login);
  for (const site of ['cross-site', 'same-site']) {
    const headers = { ...login, 'sec-fetch-site': site };
    t.is((await openStream(t, http, headers)).status, 401);
    t.is((await fetch(`${http}/look?prefix=`, { method: 'POST', headers })).status, 401);
  }
});

test('a browser without a login receives nothing that a user named or wrote', async (t) => {
  const root = temporaryDirectory(t);
  const keys = join(root, 'private-directory');
  createClusterKeys(keys);
  addClient(keys, 'private-admin', 'admin', { publicFile: null, outputDirectory: root });
  addClient(keys, 'private-reader', 'read', { publicFile: null, outputDirectory: root });
  const { http, open } = await start(t, { access: { keys } });
  const client = open({ keys: join(root, 'private-admin.key_secret') });
  await client.put('private-key/1', 'private-value');
  await client.lock('private-lock');
  const queue = client.queue('private-queue');
  await queue.publish('private-job', { group: 'private-group' });
  await queue.publish('private-job', { key: 'private-job-key' });
  await queue.configure({ deadLetterQueue: 'private-target' });
  await client.deletePrefix('private-key/');
  removeKey(keys, 'private-reader');
  const login = await logIn(await requestLink(client));
  const [user, visitor] = [await openStream(t, http, login), await openStream(t, http)];
  const receive = (part: string) =>
    eventually(() => [user, visitor].every(({ text }) => text.includes(part)));
  // The first request is in the backlog, and the second one is sent as it happens.
  await receive('delete.range');
  await queue.pause();
  await Promise.all(['queue.pause', 'access.keys', '"role":"leader"'].map(receive));
  for (const name of ['key', 'queue', 'target', 'admin', 'reader']) {
    t.true(user.text.includes(`private-${name}`), name);
  }
  t.notRegex(visitor.text, /private-/);
  const look = (headers = {}) =>
    fetch(`${http}/look?queue=private-queue&group=private-group`, { method: 'POST', headers });
  t.like(await (await look(login)).json(), { jobs: [{ group: 'private-group' }] });
  t.is((await look()).status, 403);
  for (const route of ['status', 'health', 'readyz?verbose', 'livez?verbose']) {
    t.notRegex(await (await fetch(`${http}/${route}`)).text(), /private-/, route);
  }
});

test('a browser with a login takes the slot of one without, and never the reverse', async (t) => {
  const { http, open } = await start(t);
  const login = await logIn(await requestLink(open()));
  const fill = (headers = {}) =>
    Promise.all(Array.from({ length: MAX_BROWSERS }, () => openStream(t, http, headers)));
  const visitors = await fill();
  t.is((await openStream(t, http)).status, 503);
  const users = await fill(login);
  await eventually(() => visitors.every(({ isOpen }) => !isOpen));
  t.is((await openStream(t, http)).status, 503);
  t.is((await openStream(t, http, login)).status, 503);
  t.true(users.every(({ status, isOpen }) => status === 200 && isOpen));
});

test('pipelined requests keep no slot after their connection has closed', async (t) => {
  const { http } = await start(t);
  const socket = createConnection(Number(new URL(http).port), '127.0.0.1').on('error', () => {});
  socket.write('GET /live HTTP/1.1\r\nHost: localhost\r\n\r\n'.repeat(MAX_BROWSERS));
  socket.once('data', () => socket.destroy());
  await once(socket, 'close');
  for (let i = 0; i < MAX_BROWSERS; i += 1) {
    await eventually(async () => (await openStream(t, http)).status === 200);
  }
  t.is((await openStream(t, http)).status, 503);
});

for (const runtime of ['async', 'threaded']) {
  test(`a link works once, also across a restart, and its login ends with its named key (${runtime})`, async (t) => {
    const root = temporaryDirectory(t);
    const keys = join(root, 'keys');
    createClusterKeys(keys);
    addClient(keys, 'alice', 'read', { publicFile: null, outputDirectory: root });
    const { http, open, restart } = await start(t, { runtime, access: { keys } });
    t.false(await seesData(t, http));
    const client = open({ keys: join(root, 'alice.key_secret') });
    const link = await requestLink(client);
    const login = await logIn(link);
    t.is(await tryLogIn(link), null);
    await restart();
    t.is(await tryLogIn(link), null);
    t.true(await seesData(t, http, login));
    const [stream, unused] = [await openStream(t, http, login), await requestLink(client)];
    removeKey(keys, 'alice');
    await eventually(() => !stream.isOpen);
    t.false(await seesData(t, http, login));
    t.is(await tryLogIn(unused), null);
  });

  test(`a login ends when its secret leaves the list (${runtime})`, async (t) => {
    const [old, next] = [generateSecret(), generateSecret()];
    const { http, open, restart } = await start(t, { runtime }, old);
    const logInWith = async (secret: string) => await logIn(await requestLink(open({ secret })));
    const logins = [await logInWith(old), await logInWith(toReadSecret(old))];
    await restart(`${next},${old}`);
    logins.push(await logInWith(`${next},${old}`), await logInWith(toReadSecret(next)));
    const check = () => Promise.all([...logins, {}].map((login) => seesData(t, http, login)));
    t.deepEqual(await check(), [true, true, true, true, false]);
    await restart(next);
    t.deepEqual(await check(), [false, false, true, true, false]);
  });

  test(`a login without a key ends when the node requires one (${runtime})`, async (t) => {
    const secret = generateSecret();
    const { http, open, restart } = await start(t, { runtime });
    const ofOpenNode = await logIn(await requestLink(open()));
    await restart(`none,${secret}`);
    const ofMigration = await logIn(await requestLink(open()));
    t.true(await seesData(t, http, ofMigration));
    await restart(`${secret},none`);
    t.false(await seesData(t, http, ofOpenNode));
    t.false(await seesData(t, http, ofMigration));
  });

  test(`the owner of an embedded node's directory can log in (${runtime})`, async (t) => {
    const [http, data] = [`${(await freeAddress(1)).http}`, temporaryDirectory(t)];
    await using _ = await startNode({ data, http: new URL(http).host, settings: { runtime } });
    t.regex((await openStream(t, http)).text, /"seesKeys":false.*"needsData":true/);
    await using client = connect({ data, timeoutMs: 60_000 });
    t.true(await seesData(t, http, await logIn(await requestLink(client))));
  });
}

function toReadSecret(secret: string): string {
  return formatSecret([deriveRoleKey(parseClusterSecret(secret)[0] as KeyPair, 'read')]);
}
