/** Follows the first commands of the pages on deployment and security, with three nodes on loopback. */
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import test, { type ExecutionContext } from 'ava';
import { freePorts } from '../../../lib/util/free-ports.ts';
import { startProcess } from '../../integration/cli/process.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { readBlocks } from '../systemd/recipe.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
const DEPLOYMENT = readFileSync('docs/deployment.md', 'utf8');
const SECURITY = readFileSync('docs/security.md', 'utf8');
const MANUAL = {
  ...readBlocks('Deploying a cluster', ['config', 'createSecret', 'start'], DEPLOYMENT),
  ...readBlocks('Security', ['deriveRole'], SECURITY),
  ...readBlocks('Named keys', ['addKey'], SECURITY),
};

function startShell(t: ExecutionContext, directory: string, script: string) {
  const prelude = `cd '${directory}'; raftmq() { '${process.execPath}' '${MAIN}' "$@"; }`;
  return startProcess(t, 'bash', ['-ec', `${prelude}\n${script}`], true);
}

test('the first commands of docs/deployment.md start three nodes that need the secret', async (t) => {
  const directory = temporaryDirectory(t);
  const run = (script: string) => startShell(t, directory, script).finish();
  const ports = [...(await freePorts(12))];
  const config = MANUAL.config
    .replace(/10\.0\.0\.\d:\d+/g, () => `127.0.0.1:${ports.pop()}`)
    .replace('/var/lib/raftmq', 'data');
  writeFileSync(join(directory, 'raftmq.json'), config);
  t.like(await run(MANUAL.createSecret), { code: 0 });
  t.is(statSync(join(directory, 'raftmq.env')).mode & 0o777, 0o600);

  const hosts = [1, 2, 3].map((id) =>
    startShell(t, directory, `ID=${id}\n${MANUAL.start} || echo "health: $?"\necho 'health: 0'`),
  );
  for (const host of hosts) t.is(await host.waitForStdout(/^health: /), 'health: 0');

  const put = 'raftmq put greeting hello --config raftmq.json --timeout 60000';
  t.like(await run(`set -a; . ./raftmq.env\n${put}`), { code: 0 });
  t.regex((await run(put)).stderr, /the secret is missing/);
});

test('the commands of docs/security.md derive a role and create a named key', async (t) => {
  const directory = temporaryDirectory(t);
  const script = `${MANUAL.deriveRole}\n${MANUAL.addKey}\nls shop.key_secret keys/clients/shop.key`;
  const { code, lines, stderr } = await startShell(t, directory, script).finish();
  t.is(code, 0, stderr);
  t.regex(lines[0] ?? '', /^[0-9a-f]{128}$/);
});
