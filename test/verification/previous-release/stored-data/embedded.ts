/**
 * Runs an embedded node of a release, prints its contents, and is killed. write.ts starts it:
 *
 *     node embedded.js BUILD machine|shared DATA [CLUSTER_VERSION]
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { ledger, SETTINGS } from './application.ts';

const [build, kind, data = '', clusterVersion] = process.argv.slice(2);
const { defineMachine, replicate, startNode }: typeof import('../../../../streams/index.ts') =
  await import(`${build}/dist/streams/index.js`);
const settings = { ...SETTINGS, ...(clusterVersion && { clusterVersion: Number(clusterVersion) }) };

async function runMachine(): Promise<unknown> {
  const options = { id: 1, members: { 1: '127.0.0.1:9641' }, data, settings };
  const { commands, queries } = await replicate(defineMachine(ledger), options);
  await commands.book(5, { once: 'first' });
  // The backup makes the node take a snapshot, so only the log has the later commands.
  const backUp = [`${build}/dist/lib/cli/main.js`, 'backup', `${data}/1`];
  await promisify(execFile)(process.execPath, [...backUp, '--out', `${data}.backup`]);
  const backup = await queries.all();
  await commands.book(7, { once: 'second' });
  return { backup, crashed: await queries.all() };
}

async function runShared(): Promise<unknown> {
  const { client } = await startNode({ data, settings, shared: true });
  await client.put('shared', 'kept');
  await client.queue('shared').publish('waiting');
  return { clusterVersion: (await client.status()).clusterVersion };
}

const contents = await (kind === 'machine' ? runMachine() : runShared());
process.stdout.write(JSON.stringify(contents), () => process.kill(process.pid, 'SIGKILL'));
