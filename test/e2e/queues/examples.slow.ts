import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import test from 'ava';
import { startProcess } from '../../integration/cli/process.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';

test('the queue examples finish their jobs and exit', async (t) => {
  const cluster = await startInProcessCluster(t, 1);
  const client = cluster.client();
  await client.queues();
  const endpoint = `${cluster.config.nodes[0]?.client}`;
  const run = (name: string, ...argv: readonly string[]) => {
    const program = [process.execPath, resolve(`dist/examples/${name}.js`), ...argv];
    return startProcess(t, 'env', [`RAFTMQ_ENDPOINTS=${endpoint}`, ...program]).finish();
  };

  const library = await run('queue');
  t.like(library, { code: 0, stderr: '' });
  t.deepEqual(library.lines.toSorted(), [
    'grace@example.com: the SMTP server is busy',
    'sent to ada@example.com on attempt 1',
    'sent to edsger@example.com on attempt 1',
    'sent to grace@example.com on attempt 2',
  ]);

  const plain = await run('plain-queue', endpoint);
  t.like(plain, { code: 0, stderr: '' });
  t.deepEqual(plain.lines, [
    'published jobs 4, 5, 6',
    'job 4, attempt 1: red',
    'job 5, attempt 1: green',
    'job 6, attempt 1: blue',
  ]);
  const drained = { acknowledged: 3, ready: 0, running: 0 };
  t.like(await client.queues(), [drained, drained]);
  t.notRegex(readFileSync('examples/plain-queue.ts', 'utf8'), / from 'raftmq/);
});
