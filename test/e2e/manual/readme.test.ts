import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { connect } from '../../../lib/client/client.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { Terminal } from '../package/terminal.ts';

/** What the terminal must show after each line of the README's blocks. */
const STEPS: readonly { pattern: RegExp; prints: string; keepsRunning?: true }[] = [
  { pattern: /^npm start\b/, prints: 'node … leads', keepsRunning: true },
  { pattern: /^kill /, prints: 'node 3 …SIGKILL' },
  { pattern: /^npm run node /, prints: 'follower', keepsRunning: true },
  { pattern: /^npm run .*events/, prints: 'kv.probe', keepsRunning: true },
  { pattern: /^echo .*dealer/, prints: 'kv.greeting…hello' },
];

/** Returns the lines for a checkout, except for the installation and the run of these tests. */
function readLines(): readonly string[] {
  const readme = readFileSync('README.md', 'utf8');
  const blocks = [...readme.matchAll(/^```sh\n(.*?)^```/gms)].map(([, code]) => code);
  const lines = blocks.join('').replace('npm install && ', '').split('\n');
  return lines.filter((line) => line !== '' && !/^npm (?:test|install) /.test(line));
}

/** Creates a built checkout whose configuration has three nodes on free ports. */
async function createCheckout(t: ExecutionContext) {
  const directory = temporaryDirectory(t);
  for (const name of ['package.json', 'dist']) symlinkSync(resolve(name), join(directory, name));
  const nodes = [await freeAddress(1), await freeAddress(2), await freeAddress(3)] as const;
  writeFileSync(join(directory, 'cluster.json'), JSON.stringify({ nodes }));
  return { directory, endpoint: nodes[0].client };
}

/** Writes until `printed` resolves, because a subscriber sees only the writes after it connects. */
async function writeUntil(printed: Promise<void>, endpoint: string): Promise<void> {
  await using client = connect({ endpoints: [endpoint] });
  const isPrinted = printed.then(() => true);
  while (!(await Promise.race([isPrinted, sleep(100, false)]))) await client.put('probe', 1);
}

// `npm run check -- package` runs the programs of the README, from the installed package.
test("the README's commands for a checkout work as printed", async (t) => {
  const lines = readLines();
  t.is(lines.length, STEPS.length, lines.join('\n'));
  const { directory, endpoint } = await createCheckout(t);
  await using terminal = new Terminal(directory);
  await terminal.type('export RAFTMQ_CONFIG=cluster.json');
  for (const [i, { pattern, prints, keepsRunning }] of STEPS.entries()) {
    const [command = ''] = (lines[i] as string).split(/ +# /);
    t.regex(command, pattern);
    // The example does not read the configuration.
    const redirected = command.replace('dealer.js', `$& ${endpoint}`);
    await terminal.type(keepsRunning ? `${redirected} &` : redirected);
    const printed = terminal.expect([prints]);
    await (command.includes('events') ? writeUntil(printed, endpoint) : printed);
  }
});
