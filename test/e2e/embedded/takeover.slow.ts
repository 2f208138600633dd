/** Checks that a shared node is the same, whichever caller runs it. */
import { type ChildProcess, execFileSync, spawnSync } from 'node:child_process';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { FileFlag } from '../../../lib/server/embed/file-flag.ts';
import { recordOptions } from '../../../lib/server/embed/options-file.ts';
import { lockHolder } from '../../../lib/storage/data-dir/lock.ts';
import { findRunningNodes } from '../../../lib/storage/data-dir/nodes.ts';
import { startNode } from '../../../streams/index.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { freeAddress, PATIENT, planCluster } from '../../integration/machine/embedding.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { readBlocks } from '../package/manual-checks.ts';
import { isRunning, listChildren, runApplication } from './application.ts';
import { createKeys, MAIN, planService, SMALL_VALUES } from './shared-service.ts';

const test = testIf(process.platform === 'linux', 'Linux', { isSerial: true });
const LIBRARY = new URL('../../../streams/index.js', import.meta.url).href;
const NOBODY = { uid: 65_534, gid: 65_534 };
const canSwitchUser =
  process.getuid?.() === 0 && spawnSync(process.execPath, [MAIN, '--version'], NOBODY).status === 0;

test('a script inherits keys, ports and limits, at a takeover and while the service is down', async (t) => {
  const { start, observe, members, countStarts } = await planService(t);
  const http = `http://${await freeAddress()}`;
  const settings = { cluster: 'mailer', client: { valueBytes: 2048 }, ...createKeys(t) };
  const expected = { large: 'TOO_LARGE', access: 'given', http };
  const service = await start({ members, http, settings });
  const script = await start();
  await service.stop();
  t.deepEqual(await observe(script), expected);
  await script.stop();
  const alone = await start();
  t.deepEqual(await observe(alone), expected);
  await (await start({ members, http, settings })).stop();
  t.is(countStarts(), 3);
  await alone.stop();
  // A restart of the whole service removes what it omits, except the keys.
  t.deepEqual(await observe(await start({ members })), { ...expected, large: 'ok', http: null });
});

test('new options apply before the start resolves, and an older caller inherits those that it omits', async (t) => {
  const { start, observe, events, find, countStarts } = await planService(t);
  const old = await start({ settings: { 'client.valueBytes': 8192 } });
  const lock = await old.client.lock('report', { ttlMs: 120_000 });
  const http = `http://${await freeAddress()}`;
  const options = { http, settings: { ...SMALL_VALUES, ...createKeys(t) } };
  const deployed = await Promise.all([start(options), start(options)]);
  const expected = { large: 'TOO_LARGE', access: 'given', http };
  t.deepEqual(await observe(old), expected);
  t.is(countStarts(), 2);
  await Promise.all(deployed.map((node) => node.stop()));
  t.deepEqual(await observe(old), { ...expected, large: 'ok' });
  t.false(lock.signal.aborted, String(lock.signal.reason));
  events.length = 0;
  const open = await start({ http: '', settings: { 'access.keys': '' } });
  t.deepEqual(await observe(open), { large: 'ok', access: 'own key', http: null });
  t.like(find('shared.options'), { why: 'inherited', names: ['client.valueBytes'] });
});

test('a start that fails on an inherited option names it, and can override it', async (t) => {
  const { start, observe } = await planService(t);
  const http = await freeAddress();
  await (await start({ http })).stop();
  const other = createServer().listen(Number(http.split(':')[1]), '127.0.0.1');
  t.teardown(() => void other.close());
  await once(other, 'listening');
  await t.throwsAsync(start(), { message: /cannot listen on http.*inherited http from/s });
  t.like(await observe(await start({ http: '' })), { http: null });
});

test('a caller restores an option that a start between two holders has dropped', async (t) => {
  const { data, common, start, observe, countStarts } = await planService(t);
  await start({ settings: SMALL_VALUES });
  const waiting = await start({ settings: SMALL_VALUES });
  await recordOptions(join(data, '1'), {}, common.logger);
  await eventually(() => countStarts() === 2);
  t.like(await observe(waiting), { large: 'TOO_LARGE' });
});

test('options that do not work fail only the start that gave them', async (t) => {
  const { start, observe } = await planService(t);
  const service = await start({ shared: false, settings: SMALL_VALUES });
  const other = createServer().listen(0, '127.0.0.1');
  t.teardown(() => void other.close());
  await once(other, 'listening');
  const taken = `127.0.0.1:${(other.address() as AddressInfo).port}`;
  await t.throwsAsync(start({ http: taken }), { message: /cannot listen on http/ });
  await t.throwsAsync(start({ members: { 1: taken } }), { message: /cannot listen on tcp/ });
  const script = await start();
  // A publish waits until the cluster has left version 1.
  await service.client.queue('emails').publish('hello', PATIENT);
  await service.stop();
  await observe(script);
  // Only the node itself can find this mistake.
  const settings = { clusterVersion: 10, ...createKeys(t) };
  await t.throwsAsync(start({ settings }), { message: /version/ });
  t.deepEqual(await observe(script), { large: 'TOO_LARGE', access: 'own key', http: null });
});

test('a holder that records no options passes on its keys and port, and delays a change', async (t) => {
  const { data, start, observe } = await planService(t);
  const http = `http://${await freeAddress()}`;
  const old = await start({ shared: false, http, settings: createKeys(t) });
  fs.rmSync(join(data, '1/options'));
  const deployed = await start({ settings: SMALL_VALUES });
  t.like(await observe(deployed), { large: 'ok' });
  await old.stop();
  t.deepEqual(await observe(deployed), { large: 'TOO_LARGE', access: 'given', http });
});

test("a restart that turns on keys rejects no connection of the node's own client", async (t) => {
  const { data, start, events } = await planService(t);
  await (await start()).stop();
  const starting = start({ settings: createKeys(t) });
  t.is((await eventually(() => findRunningNodes(data)[0] ?? false)).access.serverKey, undefined);
  await starting;
  t.notRegex(JSON.stringify(events), /no-key/);
});

test('a takeover keeps its directory after a chdir, a changed link and a deleted release', async (t) => {
  const top = temporaryDirectory(t);
  for (const name of ['a', 'b']) fs.mkdirSync(join(top, name));
  fs.symlinkSync('a', join(top, 'current'));
  execFileSync(process.execPath, [MAIN, 'keys', 'new'], { cwd: top });
  const application = runApplication(
    t,
    async ({ startNode }, top) => {
      const { rmdirSync, symlinkSync, unlinkSync } = await import('node:fs');
      process.chdir(top);
      const options = { data: 'current/data', shared: true, settings: { 'access.keys': 'keys' } };
      const [first, second] = [await startNode(options), await startNode(options)];
      await first.client.put('orders', 'kept', { timeoutMs: 60_000 });
      unlinkSync('current');
      symlinkSync('b', 'current');
      process.chdir('b');
      rmdirSync(`${top}/b`);
      await first.stop();
      console.log((await second.client.get('orders', { timeoutMs: 60_000 })).value);
      await second.stop();
    },
    top,
  );
  const { code, stdout, stderr } = await application.finish();
  t.deepEqual([code, stdout], [0, 'kept\n'], stderr);
});

testIf(canSwitchUser, 'root, and a checkout that every user can read', { isSerial: true })(
  "root runs another user's node as that user",
  async (t) => {
    const { data, start } = await planService(t);
    await (await start({ shared: false })).stop();
    fs.rmSync(join(data, '1/lock'));
    execFileSync('chown', ['-R', `${NOBODY.uid}:${NOBODY.gid}`, data]);
    const script = await start({ settings: SMALL_VALUES });
    await script.client.put('a', 1, PATIENT);
    await script.client.snapshot(PATIENT);
    await script.stop();
    t.is(String(execFileSync('find', [data, '!', '-user', `${NOBODY.uid}`])), '');
  },
);

test('stop frees locks and jobs although the takeover is slow', async (t) => {
  const { data, start, find } = await planService(t);
  const [holder, other] = [await start(), await start()];
  await other.client.lock('scheduler', { ttlMs: 600_000 });
  const emails = other.client.queue('emails');
  await emails.publish('hello', PATIENT);
  await new Promise((onStarted) => emails.work(() => new Promise(onStarted), { ttlMs: 600_000 }));
  const claim = new FileFlag(join(data, '1'), 'handover');
  await eventually(() => claim.tryHold());
  await holder.stop();
  // The delay outlasts the waits of the client's own `close`.
  await Promise.all([other.stop(), sleep(2500).then(() => claim.release())]);
  t.is(find('stop.unreleased'), undefined);
  const { client } = await start();
  t.not(await client.tryLock('scheduler'), null);
  t.like(await client.queue('emails').info(), { running: 0 });
});

test('the next process is started in advance, and calls wait for it however slow it is', async (t) => {
  const { data, start } = await planService(t);
  const [holder, other, third] = [await start(), await start(), await start()];
  const children: ChildProcess[] = [];
  const holders: (string | null)[] = [];
  const onChild = (message: unknown): void => {
    const child = (message as { process: ChildProcess }).process;
    children.push(child);
    holders.push(lockHolder(join(data, '1')));
    child.once('spawn', () => child.kill('SIGSTOP'));
  };
  subscribe('child_process', onChild);
  t.teardown(() => void unsubscribe('child_process', onChild));
  t.teardown(() => void children[0]?.kill('SIGCONT'));
  const [former] = listChildren(process.pid);
  const stopped = holder.stop();
  await eventually(() => children.length > 0);
  t.deepEqual(holders, [`${process.pid}`]);
  t.true(isRunning(former as number));
  await stopped;
  const calls = [other, third].flatMap(({ client }) => [
    client.put('key', 1),
    client.queue('emails').publish(1),
    client.channel('news').send(1),
  ]);
  const results = Promise.allSettled(calls);
  // A timeout that the caller has chosen still applies. This one outlasts the default.
  await t.throwsAsync(other.client.put('late', 1, { timeoutMs: 6000 }));
  children[0]?.kill('SIGCONT');
  t.deepEqual(
    (await results).filter(({ status }) => status === 'rejected'),
    [],
  );
  t.like(await other.client.queue('emails').info(), { ready: 2 });
  t.is(children.length, 1);
});

test('a caller that stops while its next process is loading ends that process', async (t) => {
  const { start } = await planService(t);
  const [holder, other] = [await start(), await start()];
  const forked = Promise.withResolvers<ChildProcess>();
  const onChild = (message: unknown): void =>
    forked.resolve((message as { process: ChildProcess }).process);
  subscribe('child_process', onChild);
  t.teardown(() => void unsubscribe('child_process', onChild));
  await Promise.all([holder.stop(), forked.promise.then(() => other.stop())]);
  t.deepEqual(listChildren(process.pid), []);
  await t.notThrowsAsync((await start()).client.put('key', 1, PATIENT));
});

test('stop warns once about a lock that it cannot free without a majority', async (t) => {
  const { options, events } = await planCluster(t, 2);
  const [one, two] = await Promise.all([startNode(options(1)), startNode(options(2))]);
  await one.client.lock('scheduler', { ttlMs: 600_000 });
  await two.stop();
  await Promise.all([one.stop(), one.stop()]);
  const warnings = events.filter(({ event }) => event === 'stop.unreleased');
  t.deepEqual(warnings, [{ event: 'stop.unreleased', leases: 1 }]);
});

test("the manual's jobs.mjs exits when its node is killed, although rejections are only logged", async (t) => {
  const recipe = readBlocks('docs/embedded-nodes.md').find(({ code }) =>
    code.includes('NEXT_PHASE'),
  );
  const code = `
    process.env.DATA_DIR = ${JSON.stringify(temporaryDirectory(t))};
    process.on('unhandledRejection', console.error);
    ${recipe?.code.replace('raftmq/node', LIBRARY)}
    setInterval(() => console.log('serving'), 50);`;
  const server = startProcess(t, process.execPath, ['--input-type=module', '-e', code], true);
  await server.waitForStdout('serving');
  for (const pid of listChildren(server.child.pid)) process.kill(pid, 'SIGKILL');
  t.like(await server.finish(), { code: 1 });
});

test('a signal to the whole service does not end a node that is just starting', async (t) => {
  const { start, observe } = await planService(t);
  const [first, second] = [await start(), await start()];
  const signals = ['SIGINT', 'SIGTERM'] as const;
  let count = 0;
  const onChild = (message: unknown) => {
    const [child, signal] = [(message as { process: ChildProcess }).process, signals[count++]];
    if (signal) child.once('spawn', () => process.kill(child.pid as number, signal));
  };
  subscribe('child_process', onChild);
  t.teardown(() => void unsubscribe('child_process', onChild));
  await first.stop();
  t.like(await observe(second), { large: 'ok' });
  t.true(count > 0);
});

test('a process warns if it replaces the key directory of a running node', async (t) => {
  const { start, find } = await planService(t);
  await start({ settings: createKeys(t) });
  await start({ settings: createKeys(t) });
  t.like(find('shared.options'), { why: 'replaced', names: ['access.keys'] });
});
