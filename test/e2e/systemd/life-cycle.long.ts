/** Takes a cluster through its life cycle with the systemd recipe of the manual, while Prometheus watches. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { testIf } from '../../support/prerequisite.ts';
import { removeDirectory } from '../../support/temporary.ts';
import { STEPS } from './steps.ts';

const MAIN = fileURLToPath(new URL('./main.js', import.meta.url));
const NAMESPACES = ['--net', '--mount', '--pid', '--kill-child', '--mount-proc'];

function canUnshare(args: readonly string[], script: string): boolean {
  return spawnSync('unshare', [...args, 'sh', '-ec', script]).status === 0;
}

const flags = canUnshare(NAMESPACES, 'true') ? NAMESPACES : ['--map-root-user', ...NAMESPACES];
const stepTest = testIf(
  canUnshare(flags, 'command -v prometheus; command -v rsync; ip link add type veth'),
  'Linux namespaces, iproute2, rsync and Prometheus',
  { isSerial: true },
);

function startSteps() {
  const directory = mkdtempSync(join(tmpdir(), 'raftmq-'));
  const child = spawn('unshare', [...flags, process.execPath, MAIN, directory]);
  const closed = once(child, 'close');
  return {
    titles: createInterface(child.stdout)[Symbol.asyncIterator](),
    errors: text(child.stderr),
    async stop(): Promise<void> {
      child.stdin.destroy();
      await closed;
      removeDirectory(directory);
    },
  };
}

let run: ReturnType<typeof startSteps> | undefined;
let hasFailed = false;
test.after.always(() => run?.stop());

for (const title of Object.keys(STEPS)) {
  stepTest(title, async (t) => {
    if (hasFailed) t.fail('an earlier step has failed');
    run ??= startSteps();
    const { done = false, value } = await run.titles.next();
    hasFailed = done;
    t.is(value, title, done ? await run.errors : 'the steps must run in order');
  });
}
