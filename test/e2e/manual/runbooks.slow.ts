/** Runs the commands in the runbooks of monitoring/alerts.yaml against a cluster. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { COMMANDS, REQUEST_COMMANDS } from '../../../lib/cli/commands.ts';
import { type ProcessCluster, processCluster, retryUntilDone } from '../support/cluster.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
const ALERTS = readFileSync('monitoring/alerts.yaml', 'utf8');
const RUNBOOKS = `${ALERTS.match(/runbook: >-\n(?: {12}.*\n)+/g)}`.replace(/\s+/g, ' ');
const COMMAND = /`raftmq ([^`]+)`/g;

/** Fills in the placeholders for the node `id`. It rejects unless the command exits with 0. */
function run(cluster: ProcessCluster, line: string, id: number): Promise<unknown> {
  const values: Readonly<Record<string, string>> = {
    N: `${id}`,
    'DATA/N': cluster.dataOf(id),
    ENDPOINT: cluster.address(id).client,
    DIR: join(cluster.directory, 'recovered'),
    NAME: 'recovered',
    QUEUE: 'emails',
    COUNT: '100',
    MS: '60000',
    BYTES: `${2 ** 30}`,
  };
  const args = line.split(' ').map((word) => values[word] ?? word);
  const env = { ...process.env, RAFTMQ_CONFIG: cluster.configFile };
  return promisify(execFile)(process.execPath, [MAIN, ...args], { env });
}

test('the runbooks quote every command, so that the next test finds it', (t) => {
  const names = [...COMMANDS, ...REQUEST_COMMANDS].map(({ name }) => name).join('|');
  const unquoted = new RegExp(`raftmq (?:${names})\\b|--[a-z-]+`, 'g');
  // An operator adds --join to the node's own command line. membership.slow.ts covers it.
  t.deepEqual(RUNBOOKS.replace(COMMAND, '').match(unquoted), ['--join']);
});

test('every command in the runbooks works as printed', async (t) => {
  const lines = [...new Set([...RUNBOOKS.matchAll(COMMAND)].map(([, line = '']) => line))];
  t.true(lines.length > 10, 'the commands are found');
  const cluster = await processCluster(t, { nodes: 3 });
  await cluster.leader();
  const emails = cluster.client().queue('emails');
  await retryUntilDone(() => emails.publish('job'));
  for await (const job of emails.jobs()) {
    await job.fail('the mail server is down');
    break;
  }
  const runMatching = async (pattern: RegExp, id: number): Promise<void> => {
    for (const line of lines.filter((each) => pattern.test(each))) {
      await t.notThrowsAsync(run(cluster, line, id), line);
    }
  };
  await runMatching(/^(?!remove|recover)/, 3);
  await runMatching(/^remove/, 3);
  await cluster.killAll();
  await runMatching(/^recover/, 1);
});
