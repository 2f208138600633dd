import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { SILENT, startNode } from '../../../streams/index.ts';
import { fingerprint } from '../../support/fingerprint.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { command } from './command.ts';

/** These make a node compact its log after a few writes. */
const SETTINGS = {
  'wal.segmentBytes': 2 << 20,
  'snapshot.keepBytes': 2 << 20,
  'snapshot.keepEntries': 0,
};

/** Returns the stopped node of a service whose log no longer has the key `first`. */
async function createNode(t: ExecutionContext, runtime: string) {
  const data = join(temporaryDirectory(t), 'data');
  const options = { data, logger: SILENT, settings: { ...SETTINGS, runtime } };
  await using node = await startNode(options);
  await node.client.put('first', 1);
  for (let i = 0; i < 40; i += 1) await node.client.put('filler', Buffer.alloc(200_000));
  await node.client.snapshot();
  await node.client.put('second', 2);
  return { options, root: join(data, '1') };
}

function imitateReboot(root: string): void {
  const path = join(root, 'db', 'shutdown-marker');
  const marker = JSON.parse(readFileSync(path, 'utf8'));
  writeFileSync(path, JSON.stringify({ ...marker, state: 'open', boot: 'earlier' }));
}

function damageSnapshots(root: string): void {
  for (const name of readdirSync(join(root, 'snapshots'))) {
    const path = join(root, 'snapshots', name);
    const bytes = readFileSync(path);
    bytes.writeUInt8(bytes.readUInt8(5000) ^ 1, 5000);
    writeFileSync(path, bytes);
  }
}

/** Checks that nothing uses or changes the files, runs the advised command, and returns the new keys. */
async function salvage(
  t: ExecutionContext,
  { options, root }: Awaited<ReturnType<typeof createNode>>,
  cause: RegExp,
): Promise<readonly string[]> {
  const before = fingerprint(join(root, 'db'));
  const { message } = await t.throwsAsync(startNode(options), { code: 'CORRUPT', message: cause });
  t.is(fingerprint(join(root, 'db')), before);
  const doctor = await command('doctor', root).finish();
  t.deepEqual([doctor.code, doctor.stdout.includes(message)], [1, true], doctor.stdout);
  const data = join(temporaryDirectory(t), 'new');
  const backup = await command('backup', root, '--out', `${data}.backup`).finish();
  t.regex(backup.stderr, /lacks acknowledged writes/);

  const advice = `${/raftmq (recover .*)/.exec(message)?.[1]} --yes`;
  const argv = advice.replace('NEW_NAME', 'salvaged').replace('NEW_DIR', data).split(' ');
  const { code, stdout, stderr } = await command(...argv).finish();
  t.is(code, 0, stderr);
  t.regex(stdout, /May be inconsistent/);
  await using node = await startNode({ data, logger: SILENT, settings: { cluster: 'salvaged' } });
  return (await node.client.prefix('')).entries.map(({ key }) => key);
}

for (const runtime of ['async', 'threaded']) {
  test.serial(`a node keeps its database if its snapshot is damaged: ${runtime}`, async (t) => {
    const node = await createNode(t, runtime);
    imitateReboot(node.root);
    damageSnapshots(node.root);
    const keys = await salvage(t, node, /cannot rebuild the database/);
    t.deepEqual(keys, ['filler', 'first', 'second']);
  });
}

test.serial('a node keeps its database if its log has lost its end', async (t) => {
  const node = await createNode(t, 'async');
  const [wal, earlier] = [join(node.root, 'wal'), join(temporaryDirectory(t), 'wal')];
  cpSync(wal, earlier, { recursive: true });
  {
    await using running = await startNode(node.options);
    await running.client.put('third', 3);
  }
  rmSync(wal, { recursive: true });
  mkdirSync(wal, { mode: 0o700 });
  cpSync(earlier, wal, { recursive: true });
  imitateReboot(node.root);
  const keys = await salvage(t, node, /the log has lost acknowledged entries/);
  t.deepEqual(keys, ['filler', 'first', 'second', 'third']);
});

test.serial(
  'a node still starts if only its database or only its snapshot is unusable',
  async (t) => {
    for (const harm of [imitateReboot, damageSnapshots]) {
      const { options, root } = await createNode(t, 'async');
      harm(root);
      await using node = await startNode(options);
      t.is(await node.client.count(), 3, harm.name);
    }
  },
);
