/** Shell scripts that use the commands for queues and locks. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'raftmq';
import { startNode } from 'raftmq/node';
import { type Child, check, createDirectory, LIMIT_MS, startCommand, until } from './support.ts';

const data = createDirectory();
const node = await startNode({ data });
const client = connect({ data, timeoutMs: LIMIT_MS });

function startScript(command: string, name: string, script: string): Child {
  const options = ['--data', data, '--ttl', `${LIMIT_MS}`];
  return startCommand(command, name, ...options, '--', 'sh', '-c', script);
}

await check('publish adds a job for each line, and queues prints the same columns', async () => {
  const publish = startCommand('publish', 'photos', '--data', data, '--timeout', `${LIMIT_MS}`);
  publish.process.stdin.end('a.jpg\nb.jpg\n');
  assert.equal(await publish.ended, 0);
  assert.match(publish.output, /^\d+\n\d+\n$/);
  const queues = startCommand('queues', '--data', data, '--timeout', `${LIMIT_MS}`);
  assert.equal(await queues.ended, 0);
  assert.match(
    queues.output,
    /^QUEUE +READY +RUNNING +DELAYED +DEAD +BYTES +OLDEST\nphotos +2 +0 /,
  );
});

await check('work counts a killed command as an attempt, and finishes on SIGTERM', async () => {
  const photos = client.queue('photos');
  await photos.configure({ maxAttempts: 2, backoffMs: 10 });
  const script = `photo=$(cat); echo "$photo $RAFTMQ_JOB_ATTEMPT"
    [ "$photo" = a.jpg ] && kill -TERM $$
    [ "$photo" = c.jpg ] && kill -TERM $PPID && sleep 0.3 && echo finished
    exit 0`;
  const work = startScript('work', 'photos', script);
  await until(async () => (await photos.info())?.dead === 1);
  await photos.publish('c.jpg');
  assert.equal(await work.ended, 0);
  const lines = work.output.trim().split('\n').sort();
  assert.deepEqual(lines, ['a.jpg 1', 'a.jpg 2', 'b.jpg 1', 'c.jpg 1', 'finished']);
  assert.equal((await photos.info())?.acknowledged, 2);
});

await check('lock passes a reload on, and spares the service that its script starts', async () => {
  // The loops end when the runner removes the directory, so a failure leaves no process behind.
  const script = `
    (while [ -d "${data}" ] && [ ! -e "${data}/go" ]; do sleep 0.1; done; echo alive) &
    trap 'reloaded=1' HUP; echo waiting
    while [ -d "${data}" ] && [ -z "$reloaded" ]; do sleep 0.1; done
    exit 3`;
  const lock = startScript('lock', 'deploy', script);
  await until(() => lock.output === 'waiting\n');
  lock.process.kill('SIGHUP');
  await until(() => lock.process.exitCode !== null);
  await (await client.lock('deploy')).release();
  writeFileSync(join(data, 'go'), '');
  assert.equal(await lock.ended, 3);
  assert.equal(lock.output, 'waiting\nalive\n');
});

await check('lock is held while its script cleans up after SIGTERM', async () => {
  const script = `trap 'echo cleaning; read line; exit 0' TERM; echo started
    while [ -d "${data}" ]; do sleep 0.1; done`;
  const lock = startScript('lock', 'backup', script);
  await until(() => lock.output === 'started\n');
  lock.process.kill('SIGTERM');
  await until(() => lock.output.endsWith('cleaning\n'));
  assert.equal(await client.tryLock('backup'), null);
  lock.process.stdin.end('\n');
  assert.equal(await lock.ended, 0);
  await (await client.lock('backup')).release();
});

await client.close();
await node.stop();
