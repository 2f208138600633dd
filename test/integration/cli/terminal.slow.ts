import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { ExecutionContext } from 'ava';
import { readGroupsFromProc, readGroupsFromPs } from '../../../lib/cli/node/foreground.ts';
import { connect } from '../../../lib/client/client.ts';
import { freeAddress, type LocalAddress } from '../../../lib/util/free-ports.ts';
import { startInProcessCluster } from '../../support/in-process-cluster.ts';
import { testIf } from '../../support/prerequisite.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually, withTimeout } from '../../support/wait.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));
const RAFTMQ = `'${process.execPath}' '${MAIN}'`;
const [CTRL_C, CTRL_D, CTRL_Q, CTRL_S] = ['\u0003', '\u0004', '\u0011', '\u0013'];
const ESCAPE = '\u001b';

const hasScript = `${spawnSync('script', ['--version']).stdout}`.includes('util-linux');
const test = testIf(hasScript, 'script from util-linux', { isSerial: true });

/** Runs a shell command on a pseudoterminal. Its processes get SIGHUP when the test ends. */
function openTerminal(t: ExecutionContext, commandLine: string) {
  const env = { ...process.env, NO_COLOR: '1', TERM: 'xterm', SHELL: '/bin/sh' };
  const child = spawn('script', ['-qefc', commandLine, '/dev/null'], { env });
  const closed = once(child, 'close');
  const hangUp = (): void => void child.kill('SIGKILL');
  t.teardown(hangUp);
  let output = '';
  child.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
  const type = (keys: string): void => void child.stdin.write(keys);
  const waitForClose = async (): Promise<string> => {
    await withTimeout(closed, 'the command did not exit');
    return output;
  };
  return {
    hangUp,
    type,
    waitForClose,
    waitFor: (pattern: RegExp) =>
      eventually(() => pattern.test(output), `${pattern} was not printed`),
    /** Types the keys that end a running command. Even an empty write fails once it has ended. */
    finish(keys: string): Promise<string> {
      type(keys);
      return waitForClose();
    },
  };
}

async function configure(t: ExecutionContext, count: number) {
  const data = temporaryDirectory(t);
  const nodes = await Promise.all(Array.from({ length: count }, (_, i) => freeAddress(i + 1)));
  const file = join(data, 'config.json');
  writeFileSync(file, JSON.stringify({ data, nodes }));
  const client = connect({ endpoints: nodes.map((node) => node.client), timeoutMs: 60_000 });
  t.teardown(() => client.close());
  return {
    data,
    nodes,
    client,
    file,
    node: (id: number) => `${RAFTMQ} node --id ${id} --config '${file}'`,
  };
}

test('nodes of both runtimes count heartbeats on a terminal, and erase the line at exit', async (t) => {
  const { node, nodes, client } = await configure(t, 2);
  const terminals = [
    openTerminal(t, `exec ${node(1)}`),
    openTerminal(t, `exec ${node(2)} --runtime threaded`),
  ] as const;
  for (const [index, terminal] of terminals.entries()) {
    await eventually(() => client.request('transfer', { to: index + 1 }));
    await terminal.waitFor(/ leader {2}term \d+ {2}commit [1-9]\d* {2}heartbeats sent [1-9]/);
    await terminals[1 - index]?.waitFor(
      / follower {2}term \d+ {2}leader \d .* heartbeats received [1-9]/,
    );
  }
  for (const [index, terminal] of terminals.entries()) {
    const output = await terminal.finish(CTRL_C);
    const { id, ...addresses } = nodes[index] as LocalAddress;
    for (const address of Object.values(addresses))
      t.is(output.split(address).length, 2, `node ${id} names ${address} once`);
    t.true(output.endsWith(`\r${ESCAPE}[0m${ESCAPE}[J`));
  }
});

test('a node serves requests while its terminal is paused, and then prints its log', async (t) => {
  const { node, client } = await configure(t, 1);
  const terminal = openTerminal(t, `exec ${node(1)}`);
  await terminal.waitFor(/no followers/);
  terminal.type(CTRL_S);
  // The commit index changes with each write, so several redraws are due during the pause.
  const pausedAt = performance.now();
  await eventually(async () => (await client.put('a', 1)) && performance.now() - pausedAt > 2500);
  await client.request('snapshot');
  const { commit } = await client.status();
  terminal.type(CTRL_Q);
  await terminal.waitFor(new RegExp(`requested snapshot[^]*commit ${commit} `));
  const output = await terminal.finish(CTRL_C);
  t.is(output.match(/requested snapshot/g)?.length, 1);
  t.notRegex(output, /dropped \d+ log line/);
});

for (const [condition, wrap] of Object.entries<(node: string, file: string) => string>({
  'with --log.status off': (node) => `exec ${node} --log.status off`,
  'with RAFTMQ_LOG__STATUS=off': (node) => `RAFTMQ_LOG__STATUS=off exec ${node}`,
  'with TERM=dumb': (node) => `TERM=dumb exec ${node}`,
  'with JSON logs': (node) => `exec ${node} --log.format json`,
  'with pretty logs in a pipe': (node) => `${node} --log.format pretty | cat`,
  'as a background job': (node) => `set -m; ${node} & trap 'kill $!' INT HUP; wait; wait`,
  'in the background of a script': (node) => `${node} & trap 'kill $!' INT HUP; wait; wait`,
  'under raftmq start': (_, file) => `exec ${RAFTMQ} start --verbose --config '${file}'`,
})) {
  test(`a node draws no status line ${condition}`, async (t) => {
    const { node, file } = await configure(t, 1);
    const terminal = openTerminal(t, wrap(node(1), file));
    await terminal.waitFor(/became leader/);
    t.false((await terminal.finish(CTRL_C)).includes(ESCAPE));
  });
}

test('ps reports the same process groups as /proc', (t) => {
  t.deepEqual(readGroupsFromPs(), readGroupsFromProc());
});

async function openShell(t: ExecutionContext) {
  const cluster = await startInProcessCluster(t, 1);
  const client = cluster.client();
  await client.put('ready', true);
  const status = join(temporaryDirectory(t), 'status');
  const shell = `${RAFTMQ} shell --history none --endpoints ${cluster.config.nodes[0]?.client}`;
  const terminal = openTerminal(t, `trap '' HUP; ${shell}; echo done > '${status}'`);
  await terminal.waitFor(/raftmq> /);
  return {
    client,
    terminal,
    countContenders: async () => (await client.prefix('locks/')).entries.length,
    waitForExit: () => eventually(() => readFileSync(status, 'utf8') !== ''),
  };
}

test('the shell releases its locks when its terminal closes', async (t) => {
  const { terminal, countContenders, waitForExit } = await openShell(t);
  terminal.type('lock a\r');
  await terminal.waitFor(/fence/);
  terminal.hangUp();
  await waitForExit();
  t.is(await countContenders(), 0);
});

test('Ctrl-C and Ctrl-D end the wait for a lock, and discard the lines behind it', async (t) => {
  const { client, terminal, countContenders } = await openShell(t);
  await client.lock('a');
  const interruptLock = async (key: string): Promise<void> => {
    terminal.type('lock a\rput unsafe 1\r');
    await eventually(async () => (await countContenders()) === 2);
    terminal.type(key);
    await eventually(async () => (await countContenders()) === 1);
  };
  await interruptLock(CTRL_C);
  // The shell discards all lines that it receives before it has given up the lock.
  await terminal.waitFor(/\^C.*raftmq> /s);
  await interruptLock(CTRL_D);
  await terminal.waitForClose();
  t.is((await client.prefix('unsafe')).entries.length, 0);
});
