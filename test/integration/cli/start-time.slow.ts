import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { unusedEndpoint } from '../client/fake-node.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
const REPORT = `process.on('exit', () => console.log(JSON.stringify({
  hasZlib: process.moduleLoadList.includes('NativeModule zlib'),
  hasDecoder: Object.keys(process.getBuiltinModule('module')._cache).join().includes('msgpackr-extract'),
  variables: Object.keys(process.env).filter((name) => name.startsWith('MSGPACKR_')),
})))`;

function run(...argv: readonly string[]): unknown {
  const flags = ['--import', `data:text/javascript,${encodeURIComponent(REPORT)}`];
  return JSON.parse(spawnSync(process.execPath, [...flags, MAIN, ...argv]).stdout.toString());
}

test('a short command loads neither zlib nor the native decoder, and leaves no variable for its children', async (t) => {
  const connection = ['--endpoints', await unusedEndpoint()];
  t.deepEqual(run('get', 'a', ...connection), { hasZlib: false, hasDecoder: false, variables: [] });
  t.like(run('client', ...connection), { hasDecoder: true });
});
