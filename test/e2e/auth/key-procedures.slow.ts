/** Runs the procedures of docs/security.md with the commands that it gives. */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { readKeyring } from '../../../lib/auth/keyring.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/wait.ts';
import { processCluster, retryUntilDone } from '../support/cluster.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
const WAIT = { timeoutMs: 60_000 };

/** Follows "Named keys" with a cluster key file, and connects as the client. */
async function setUp(t: ExecutionContext, settings = {}) {
  const cwd = temporaryDirectory(t);
  const keys = join(cwd, 'keys');
  const raftmq = (line: string, env = {}): number | null => {
    const options = { cwd, env: { ...process.env, ...env } };
    return spawnSync(process.execPath, [MAIN, ...line.split(' ')], options).status;
  };
  t.is(raftmq('keys new'), 0);
  t.is(raftmq('keys add shop --role write'), 0);
  const cluster = await processCluster(t, {
    nodes: 1,
    settings: { ...settings, access: { keys } },
  });
  const endpoints = [cluster.address(1).client];
  const connect = (file: string) => cluster.connect({ endpoints, keys: join(cwd, file), ...WAIT });
  const client = connect('shop.key_secret');
  await retryUntilDone(() => client.put('settings/color', 'red'));
  const waitForKeys = (): Promise<unknown> =>
    until(
      'the same keys',
      async () => raftmq(`keys list --endpoints ${endpoints}`),
      (code) => code === 0,
    );
  return { cwd, keys, raftmq, cluster, endpoints, connect, client, waitForKeys };
}

test.serial('a stolen key is revoked, even while another key file is broken', async (t) => {
  const { cwd, keys, raftmq, connect, client, waitForKeys } = await setUp(t);
  writeFileSync(join(keys, 'clients/broken.key'), 'half of a file');
  t.is(raftmq('keys remove shop'), 0);
  const put = () =>
    client.put('a', 1).then(
      () => 'accepted',
      ({ code }) => code,
    );
  t.is(await until('the revocation', put, (result) => result !== 'accepted'), 'UNAUTHORIZED');
  await client.close();
  rmSync(join(keys, 'clients/broken.key'));
  rmSync(join(cwd, 'shop.key_secret'));
  t.is(raftmq('keys add shop --role write'), 0);
  await waitForKeys();
  await t.notThrowsAsync(connect('shop.key_secret').put('a', 2));
});

test.serial("commands on a node's host use its keys, also with --endpoints", async (t) => {
  const { keys, raftmq, cluster, endpoints } = await setUp(t);
  const defrag = `defrag --endpoints ${endpoints}`;
  t.is(raftmq(`${defrag} --config ${cluster.configFile}`), 0);
  t.is(raftmq(defrag, { RAFTMQ_CONFIG: cluster.configFile }), 0);
  t.is(raftmq(defrag, { RAFTMQ_ACCESS__KEYS: keys }), 0);
  t.is(raftmq(defrag), 1);
});

const canMount = spawnSync('unshare', ['-m', 'true']).status === 0;

(canMount ? test.serial : test.serial.skip)('keys are read from a mounted Secret', (t) => {
  const cwd = temporaryDirectory(t);
  execFileSync(process.execPath, [MAIN, 'keys', 'new'], { cwd });
  const secret = join(cwd, 'secret');
  mkdirSync(secret);
  // Like the kubelet's, this tmpfs has the mode 1777.
  execFileSync('mount', ['-t', 'tmpfs', 'none', secret]);
  try {
    cpSync(join(cwd, 'keys'), secret, { recursive: true });
    t.throws(() => readKeyring(secret), { message: /writable by all users/ });
    execFileSync('mount', ['-o', 'remount,ro', secret]);
    t.deepEqual(readKeyring(secret), readKeyring(join(cwd, 'keys')));
  } finally {
    execFileSync('umount', [secret]);
  }
});

for (const runtime of ['async', 'threaded']) {
  test.serial(
    `a bad client key grants nothing, and is shown until its repair (${runtime})`,
    async (t) => {
      const { cwd, keys, raftmq, cluster, endpoints, connect, client, waitForKeys } = await setUp(
        t,
        { runtime },
      );
      t.is(raftmq('keys add reports --role write'), 0);
      await waitForKeys();
      cpSync(keys, join(cwd, 'original'), { recursive: true });
      const print = (line: string): string =>
        `${spawnSync(process.execPath, [MAIN, ...line.split(' '), `--endpoints=${endpoints}`, '--access.keys=original'], { cwd }).stdout}`;
      const get = async (path: string) =>
        (await fetch(`${cluster.address(1).http}/${path}`)).text();
      const file = join(keys, 'clients/reports.key');
      const valid = readFileSync(file, 'utf8');
      writeFileSync(file, valid.replace('"write"', '"readonly"'));
      const check = async (): Promise<void> => {
        await until(
          'the warning',
          async () => print('health'),
          (text) => text.includes('reports.key has the invalid role'),
        );
        await retryUntilDone(() => client.put('a', 1));
        await t.throwsAsync(connect('reports.key_secret').get('a'), { code: 'UNAUTHORIZED' });
        t.regex(print('keys list'), /cannot use; on its host: .*reports.key/);
        t.regex(await get('metrics'), /^raftmq_key_problems\S* 1$/m);
        t.notRegex(await get('status'), /reports/);
      };
      await check();
      await cluster.signal(1, 'SIGTERM');
      cluster.boot(1);
      await check();
      writeFileSync(file, valid);
      await waitForKeys();
      t.regex(await get('metrics'), /^raftmq_key_problems\S* 0$/m);
      await connect('reports.key_secret').put('a', 2);
    },
  );

  test.serial(`a connected client waits for the repair of its key (${runtime})`, async (t) => {
    const { keys, connect, client } = await setUp(t, { runtime });
    const admin = connect('keys/cluster.key_secret');
    const received = new Set<string>();
    const worker = client.queue('mail').work(() => void received.add('job'), { onError() {} });
    const streams = {
      change: client.watch({ key: 'a' }),
      message: client.channel('news').subscribe({ onGap() {} }),
    };
    const readers = Object.entries(streams).map(async ([name, stream]) => {
      for await (const _ of stream) received.add(name);
    });
    const ended = Promise.allSettled(readers);
    await Promise.all(Object.values(streams).map(({ ready }) => ready));
    const file = join(keys, 'clients/shop.key');
    const valid = readFileSync(file, 'utf8');
    const breakFile = async (): Promise<void> => {
      writeFileSync(file, valid.replace('"write"', '"wirte"'));
      const read = () => client.get('a', { timeoutMs: 1000 }).catch((error) => error.message);
      await until('the denial', read, (text) =>
        /cannot use the key file of client shop/.test(text),
      );
    };

    await breakFile();
    await admin.queue('mail').publish(1);
    await admin.put('a', 1);
    await admin.channel('news').send(1);
    // The node rejects each new subscriber after a second.
    await sleep(3000);
    t.deepEqual([...received], []);

    writeFileSync(file, valid);
    const send = () => admin.channel('news').send(2);
    await until('the job, the change and a message', send, () => received.size === 3);
    t.false(worker.signal.aborted);

    await breakFile();
    rmSync(file);
    for (const result of await ended) t.like(result, { reason: { code: 'UNAUTHORIZED' } });
    await until(
      'the end of the worker',
      async () => worker.signal.reason?.code,
      (code) => code === 'UNAUTHORIZED',
    );
  });
}
