import { execFile, fork } from 'node:child_process';
import { once } from 'node:events';
import { rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { planCluster } from '../../integration/machine/embedding.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const pathOf = (name: string) => fileURLToPath(new URL(name, import.meta.url));

test.serial('a process that restores a snapshot behaves like the one that took it', async (t) => {
  const directory = temporaryDirectory(t);
  const run = async (mode: string) => {
    const args = [pathOf('restored-machine.js'), mode, directory, '150'];
    return (await promisify(execFile)(process.execPath, args)).stdout.trim().split('\n');
  };
  const original = await run('take');
  t.is(original.filter((line) => line.includes(': 0 failures')).length, 150);
  t.deepEqual(await run('restore'), original);
});

async function planShop(t: ExecutionContext) {
  const planned = (await planCluster(t)).options();
  // With a short election timeout, a node on a busy host rightly warns that its thread was paused.
  const settings = { ...planned.settings, 'raft.election': [1000, 2000] };
  const options = { ...planned, settings, logger: undefined };
  const start = (code: string) => {
    const child = fork(pathOf('shop-node.js'), [code, JSON.stringify(options)], { silent: true });
    const ended = text(child.stderr as NodeJS.ReadableStream);
    const kill = () => {
      child.kill('SIGKILL');
      return ended;
    };
    t.teardown(async () => void (await kill()));
    const ready = once(child, 'message');
    const send = async (...message: unknown[]) => {
      await ready;
      child.send(message);
    };
    const call = async (name: string, input: number) => {
      await send(name, input);
      return (await once(child, 'message'))[0].result;
    };
    return { ended, kill, send, call };
  };
  return { start, files: join(options.data, '1', 'db') };
}

test.serial('new code cannot change a result by replaying the log', async (t) => {
  const { start, files } = await planShop(t);
  let node = start('original');
  t.is(await node.call('pay', 10), 10);
  await node.kill();
  const refusal = await start('doubles').ended;
  t.regex(refusal, /changes the result of command pay at entry \d+.*delete \S+db and/);
  // The first way out is a clean stop of the previous code.
  node = start('original');
  await node.send('stop');
  await node.ended;
  node = start('doubles');
  t.is(await node.call('pay', 1), 12);
  await node.kill();
  // The other way accepts the new results.
  t.regex(await start('original').ended, /changes the result of command pay/);
  rmSync(files, { recursive: true });
  t.is(await start('original').call('pay', 0), 11);
});

test.serial(
  'new code cannot change the state by replaying the log, even with equal results',
  async (t) => {
    const { start, files } = await planShop(t);
    const node = start('original');
    // The regular digests of a state of this size are rare by then.
    for (let i = 0; i < 140; i += 1) await node.call('pay', 0);
    await node.call('tip', 5);
    const sizeOf = () => statSync(join(files, 'checksums-1')).size;
    const size = sizeOf();
    for (let i = 0; i < 100 && sizeOf() === size; i += 1) await sleep(50);
    await node.kill();
    t.regex(await start('keeps tips').ended, /changes the state after entry \d+/);
    t.is(await start('original').call('pay', 0), 5);
  },
);

test.serial(
  'a command that ends the process is named, and code that rejects it recovers',
  async (t) => {
    const { start } = await planShop(t);
    const node = start('original');
    await node.call('pay', 10);
    await Promise.all([node.send('import', 1), node.send('import', 1000), node.send('pay', 0)]);
    await node.ended;
    t.regex(await start('original').ended, /ended while command import was running at entry \d+/);
    const guarded = start('guarded');
    t.is(await guarded.call('pay', 1), 11);
    t.is(await guarded.call('import', 1000), 'TOO_LARGE');
    await guarded.kill();
    const last = start('guarded');
    await last.send('stop');
    t.is(await last.ended, '');
  },
);
