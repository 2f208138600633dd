/** Uses `RAFTMQ_SECRET` as an operator does, with a process for each command. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, openSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { encodeZ85 } from '../../../lib/auth/curve.ts';
import { generateSecret } from '../../../lib/auth/secret.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';

const MAIN = fileURLToPath(new URL('../../../lib/cli/main.js', import.meta.url));

async function planNode(t: ExecutionContext) {
  const cwd = temporaryDirectory(t);
  writeFileSync(join(cwd, 'raftmq.json'), JSON.stringify({ nodes: [await freeAddress(1)] }));
  const toOptions = (secret?: string) => ({
    cwd,
    env: { ...process.env, RAFTMQ_CONFIG: 'raftmq.json', RAFTMQ_SECRET: secret },
  });
  const raftmq = async (secret: string | undefined, ...argv: readonly string[]) => {
    const running = promisify(execFile)(process.execPath, [MAIN, ...argv], toOptions(secret));
    const { code = 0, stdout, stderr } = await running.catch((error) => error);
    return { code, output: `${stdout}${stderr}`.trim() };
  };
  const start = async (secret: string, ...argv: readonly string[]) => {
    const log = openSync(join(cwd, 'node.log'), 'a');
    const args = [MAIN, 'node', '--id', '1', '--log.level', 'debug', ...argv];
    const node = spawn(process.execPath, args, {
      ...toOptions(secret),
      stdio: ['ignore', log, log],
    });
    t.teardown(() => void node.kill('SIGKILL'));
    t.is((await raftmq(secret, 'put', 'a', '1', '--timeout', '60000')).code, 0);
    return () => Promise.all([once(node, 'exit'), node.kill()]);
  };
  return { cwd, raftmq, start };
}

test('a node refuses to start with 2, and names the remedy', async (t) => {
  const { cwd, raftmq } = await planNode(t);
  const role = (await raftmq(generateSecret(), 'secret', '--role', 'write')).output;
  for (const command of [['node', '--id', '1'], ['start']]) {
    for (const [secret, cause] of [
      [undefined, /has no secret.*raftmq secret.*RAFTMQ_SECRET=none/],
      ['', /RAFTMQ_SECRET is malformed: it is empty/],
      ['correct horse', /RAFTMQ_SECRET is malformed/],
      [role, /cannot act as a node/],
    ] as const) {
      const { code, output } = await raftmq(secret, ...command, '--listen.host', '0.0.0.0');
      t.is(code, 2, output);
      t.regex(output, cause);
    }
  }
  t.false(existsSync(join(cwd, 'data')));
});

for (const runtime of ['async', 'threaded']) {
  test(`each value has exactly its role, in the ${runtime} runtime`, async (t) => {
    const { cwd, raftmq, start } = await planNode(t);
    const secret = (await raftmq(undefined, 'secret')).output;
    await start(secret, '--runtime', runtime);
    const deriveRole = async (role: string) =>
      (await raftmq(secret, 'secret', '--role', role)).output;
    const [read, write] = [await deriveRole('read'), await deriveRole('write')];
    const listAllowed = async (value: string) => {
      const commands = [['get', 'a'], ['put', 'a', '2'], ['snapshot']];
      const results = await Promise.all(commands.map((argv) => raftmq(value, ...argv)));
      return results.map(({ code, output }) => code === 0 || /UNAUTHORIZED/.exec(output)?.[0]);
    };
    t.deepEqual(await listAllowed(read), [true, 'UNAUTHORIZED', 'UNAUTHORIZED']);
    t.deepEqual(await listAllowed(write), [true, true, 'UNAUTHORIZED']);
    t.deepEqual(await listAllowed(secret), [true, true, true]);
    t.regex((await raftmq(read, 'secret', '--role', 'write')).output, /cannot .* grant a role/);
    for (const [value, cause] of [
      [undefined, /the secret is missing/],
      [generateSecret(), /wrong/],
    ] as const) {
      t.regex((await raftmq(value, 'get', 'a', '--timeout', '60000')).output, cause);
      t.true(await eventually(() => cause.test(readFileSync(join(cwd, 'node.log'), 'utf8'))));
    }
  });
}

test('a named key works beside the secret, and is revoked by itself', async (t) => {
  const { raftmq, start } = await planNode(t);
  const [secret, next] = [generateSecret(), generateSecret()];
  const shop = ['get', 'a', '--keys', 'shop.key_secret'];
  t.is((await raftmq(secret, 'keys', 'add', 'shop', '--role', 'read')).code, 0);
  const stop = await start(secret, '--access.keys', 'keys');
  t.like(await raftmq(undefined, ...shop), { code: 0 });
  await stop();
  const rotating = `${next},${secret}`;
  await start(rotating, '--access.keys', 'keys');
  const list = (await raftmq(rotating, 'secret', '--keys', 'shop.key_secret')).output;
  t.like(await raftmq(list, 'get', 'a'), { code: 0 });
  await raftmq(rotating, 'keys', 'remove', 'shop');
  await eventually(async () => /revoked/.test((await raftmq(list, 'get', 'a')).output));
  t.like(await raftmq(next, 'get', 'a'), { code: 0 });
});

test('the secret reaches no file, no output, and no command of work or lock', async (t) => {
  const { cwd, raftmq, start } = await planNode(t);
  const secret = generateSecret();
  const stop = await start(`${secret},none`, '--record');
  await raftmq(secret, 'publish', 'jobs', '1');
  const commands = [
    ['lock', 'name', '--', 'env'],
    ['work', 'jobs', '--', 'sh', '-c', 'env; kill $PPID'],
    ['backup', '--out', 'backup'],
    ['status', '--data', 'data', '--json'],
    ['health'],
    ['page'],
    ['doctor'],
  ];
  const outputs: string[] = [];
  for (const argv of commands) {
    const { code, output } = await raftmq(secret, ...argv);
    t.is(code, 0, output);
    outputs.push(output);
  }
  t.regex(`${outputs}`, /RAFTMQ_FENCE=.*RAFTMQ_JOB_ID=/s);
  for (const argv of [
    ['get', 'a', '--secret', secret],
    ['node', `--secret=${secret}`],
  ]) {
    const { code, output } = await raftmq(undefined, ...argv);
    t.is(code, 2);
    t.regex(output, /set the variable RAFTMQ_SECRET/);
    outputs.push(output);
  }
  await stop();
  const files = readdirSync(cwd, { recursive: true, withFileTypes: true }).filter((it) =>
    it.isFile(),
  );
  t.true(files.some(({ parentPath, name }) => join(parentPath, name).includes('flight')));
  const contents = files.map(({ parentPath, name }) => readFileSync(join(parentPath, name)));
  const bytes = Buffer.from(secret, 'hex');
  for (const content of [...contents, Buffer.from(`${outputs}`)])
    t.false([secret, bytes, encodeZ85(bytes)].some((form) => content.includes(form)));
});
