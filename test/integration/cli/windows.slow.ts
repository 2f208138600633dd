import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { startProcess } from './process.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
const PRELOAD = new URL('windows-preload.js', import.meta.url).href;

function runOnWindows(t: ExecutionContext, ...argv: readonly string[]) {
  return startProcess(t, process.execPath, ['--import', PRELOAD, ...argv]).finish('');
}

for (const commandLine of ['node --id 1', 'start', 'restore file', 'recover old --yes', 'bench']) {
  test.serial(`on Windows, ${commandLine} names WSL 2 and creates nothing`, async (t) => {
    const data = temporaryDirectory(t);
    const nodes = commandLine === 'bench' ? '1' : JSON.stringify([await freeAddress(1)]);
    const argv = [...commandLine.split(' '), '--data', data, '--nodes', nodes];
    const { code, stderr } = await runOnWindows(t, MAIN, ...argv);
    t.is(code, 2);
    t.regex(stderr, /^raftmq: a raftmq node cannot run on Windows.*WSL 2/);
    t.deepEqual(readdirSync(data), []);
  });
}

const PROGRAM = `
import { createConfig, runMember, runNode, SILENT } from 'raftmq/node';
import { testCluster } from 'raftmq/testing';

const config = createConfig({ data: process.argv[1], nodes: JSON.parse(process.argv[2]) });
const report = (error) => console.log(error.message);
await runNode(config, 1, SILENT).catch(report);
await runMember({ config, id: 1, logger: SILENT }).catch(report);
await testCluster().catch(report);
`;

test.serial('on Windows, runNode, runMember and testCluster name WSL 2', async (t) => {
  const data = temporaryDirectory(t);
  const nodes = JSON.stringify([await freeAddress(1)]);
  const { lines, stderr } = await runOnWindows(
    t,
    '--input-type=module',
    '-e',
    PROGRAM,
    data,
    nodes,
  );
  t.is(lines.filter((line) => line.includes('WSL 2')).length, 3, `${lines}${stderr}`);
  t.deepEqual(readdirSync(data), []);
});

test.serial('on Windows, client commands and a backup of a remote cluster work', async (t) => {
  const { config } = await startInProcessCluster(t, 1);
  const directory = temporaryDirectory(t);
  const options = ['--endpoints', `${config.nodes[0]?.client}`, '--timeout', '30000'];
  const backup = ['backup', '--out', join(directory, 'backup')];
  for (const argv of [['put', 'a', '1'], ['queues'], ['health'], backup]) {
    const { code, stderr } = await runOnWindows(t, MAIN, ...argv, ...options);
    t.is(code, 0, stderr);
  }
  t.deepEqual(readdirSync(directory), ['backup']);
});
