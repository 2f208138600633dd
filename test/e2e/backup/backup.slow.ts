import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { addClient, createClusterKeys } from '../../../lib/auth/edit-keys.ts';
import { connect } from '../../../lib/client/client.ts';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { createConfig, runNode, SILENT } from '../../../streams/index.ts';
import { raftmq } from '../../integration/cli/process.ts';
import { removeDirectory, temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { BLOB_BYTES } from './blob-machine.ts';

const MACHINE = new URL('./blob-machine.js', import.meta.url);

/** Starts a single node with authentication and a custom state machine. */
async function startNode(t: ExecutionContext, runtime: 'async' | 'threaded') {
  const directory = temporaryDirectory(t);
  const keyDirectory = join(directory, 'keys');
  createClusterKeys(keyDirectory);
  for (const role of ['write', 'admin'] as const) {
    addClient(keyDirectory, role, role, { publicFile: null, outputDirectory: directory });
  }
  const keysOf = (role: string): string => join(directory, `${role}.key_secret`);
  const [peer = '', endpoint = '', events = ''] = (await freePorts(3)).map(
    (port) => `tcp://127.0.0.1:${port}`,
  );
  const data = join(directory, 'data');
  const nodes = [{ id: 1, peer, client: endpoint, events }];
  const settings = { data, nodes, runtime, 'access.keys': keyDirectory, 'snapshot.keepEntries': 0 };
  const node = await runNode(createConfig(settings), 1, SILENT, MACHINE);
  t.teardown(() => node.stop().catch(() => {}));
  const options = { keys: keysOf('admin'), session: false, timeoutMs: 30_000 };
  const client = connect({ endpoints: [endpoint], ...options });
  t.teardown(() => client.close());
  const backUp = (out: string, role = 'admin') =>
    raftmq(t, 'backup', '--out', out, '--endpoints', endpoint, '--keys', keysOf(role), '--json');
  return { node, data, client, backUp };
}

for (const runtime of ['async', 'threaded'] as const) {
  test.serial(
    `an admin can download a backup of a custom state machine (${runtime})`,
    async (t) => {
      const { client, backUp } = await startNode(t, runtime);
      t.like(await client.request('backup'), { count: 1 }, 'the machine keeps its operation names');
      t.like(await client.request('status', { mark: 7, findMark: 7 }), { markFound: true });
      const out = join(temporaryDirectory(t), 'backup');
      const denied = await backUp(out, 'write').finish();
      t.is(denied.code, 1);
      t.regex(denied.stderr, /requires the admin role/);
      const { code, stdout, stderr } = await backUp(out).finish();
      t.deepEqual([code, stderr], [0, '']);
      t.like(JSON.parse(stdout), { rev: 1, bytes: BLOB_BYTES });

      const { index, checksum } = await client.request('snapshot', { backup: 'open' });
      for (let i = 0; i < 3; i += 1) {
        await client.request('backup');
        await client.snapshot();
      }
      const range = { backup: 'read', index, checksum, offset: 0, length: 100 };
      const { data } = await client.request('snapshot', range);
      t.regex(Buffer.from(data as Uint8Array).toString(), /"rev":1}/, 'newer snapshots spare it');
      for (const invalid of [{ ...range, length: 0 }, { ...range, offset: -1 }, { backup: 1 }]) {
        await t.throwsAsync(client.request('snapshot', invalid), { code: 'BAD_REQUEST' });
      }
    },
  );

  test.serial(`a node fails when its data directory is deleted (${runtime})`, async (t) => {
    const { node, data, client } = await startNode(t, runtime);
    await client.request('backup');
    removeDirectory(data);
    await t.throwsAsync(node.closed, { message: /deleted or moved while the node was running/ });
  });
}

test.serial('a backup that is interrupted or killed does not block the next one', async (t) => {
  const { client, backUp } = await startNode(t, 'async');
  await client.request('backup');
  const folder = temporaryDirectory(t);
  const out = join(folder, 'backup');
  const [unused] = await freePorts(1);
  for (const [signal, leftovers] of [
    ['SIGTERM', 0],
    ['SIGKILL', 1],
  ] as const) {
    const endpoint = `tcp://127.0.0.1:${unused}`;
    const waiting = raftmq(
      t,
      'backup',
      '--out',
      out,
      '--endpoints',
      endpoint,
      '--timeout',
      '60000',
    );
    const hasLocked = (): boolean =>
      readdirSync(folder).some((name) => {
        return (statSync(join(folder, name, 'lock'), { throwIfNoEntry: false })?.size ?? 0) > 0;
      });
    await eventually(hasLocked);
    waiting.signal(signal);
    await waiting.finish();
    t.is(readdirSync(folder).length, leftovers, signal);
  }
  t.is((await backUp(out).finish()).code, 0);
  t.deepEqual(readdirSync(folder), ['backup']);
});
