/** Runs the manual's recipe that marks an import as failed, with each way in which a job can die. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import type { Queue } from '../../../lib/client/client.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { eventually } from '../../support/wait.ts';
import { findCodeBlocks } from './code-blocks.ts';

const PAGE = 'docs/queues.md';

async function startRecipe(t: ExecutionContext, settings: Parameters<Queue['configure']>[0]) {
  const cluster = await startInProcessCluster(t, 1);
  const client = cluster.client();
  const imports = client.queue('imports');
  await imports.configure({ backoffMs: 0, ...settings });
  const blocks = findCodeBlocks(PAGE, readFileSync(PAGE, 'utf8'));
  const printed = blocks.find(({ code }) => code.includes('deadLetterQueue'))?.code ?? '';
  const statements = printed.replaceAll(/(?<=queue)<.*?>|^type .*/gm, '');
  await new Function('client', `return (async () => {${statements}\n})()`)(client);
  const expectFailure = async (reason: RegExp): Promise<void> => {
    const read = () => client.get<{ status: string; reason: string }>('imports/import-17');
    const record = await eventually(async () => (await read()).value ?? false);
    t.is(record.status, 'failed');
    t.regex(record.reason, reason);
  };
  return { imports, expectFailure, endpoint: cluster.config.nodes[0]?.client };
}

/** Runs a worker whose handler kills its process, and waits until the cluster has noticed. */
async function crash(t: ExecutionContext, imports: Queue, endpoint: unknown): Promise<void> {
  const program = `import { connect } from 'raftmq';
    const queue = connect({ endpoints: ['${endpoint}'] }).queue('imports');
    queue.work(() => process.kill(process.pid, 'SIGKILL'), { ttlMs: 1000, onError() {} });`;
  const child = spawn(process.execPath, ['--input-type=module', '--eval', program]);
  t.teardown(() => void child.kill('SIGKILL'));
  t.deepEqual(await once(child, 'exit'), [null, 'SIGKILL']);
  await eventually(async () => (await imports.info()).running === 0);
}

test('an import is marked as failed when its handler throws in every attempt', async (t) => {
  const { imports, expectFailure } = await startRecipe(t, { keepDead: { count: 0 } });
  imports.work(() => Promise.reject(new Error('no such file')), { onError: () => {} });
  await expectFailure(/no such file$/);
});

test('an import is marked as failed when it keeps killing its worker', async (t) => {
  const { imports, expectFailure, endpoint } = await startRecipe(t, {});
  while ((await imports.info()).dead === 0) await crash(t, imports, endpoint);
  await expectFailure(/crashed 5 times/);
});

test('an import is marked as failed after a crash during its only attempt', async (t) => {
  const { imports, expectFailure, endpoint } = await startRecipe(t, { maxAttempts: 1 });
  await crash(t, imports, endpoint);
  await expectFailure(/lease|crash/);
});

for (const [behavior, handle] of [
  ['obeys', (signal: AbortSignal) => once(signal, 'abort')],
  ['ignores', () => new Promise(() => {})],
] as const) {
  test(`an import is marked as failed after a shutdown during its only attempt, if it ${behavior} its signal`, async (t) => {
    const { imports, expectFailure } = await startRecipe(t, { maxAttempts: 1 });
    let hasStarted = false;
    const worker = imports.work(({ signal }) => {
      hasStarted = true;
      return handle(signal);
    });
    await eventually(() => hasStarted);
    await worker.close({ waitMs: 0 });
    await expectFailure(/closed|shut|revoked/);
  });
}
