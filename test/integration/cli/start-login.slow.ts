import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { generateSecret } from '../../../lib/auth/secret.ts';
import { lockHolder } from '../../../lib/storage/data-dir/lock.ts';
import { freeAddress } from '../../../lib/util/free-ports.ts';
import { logIn, seesData, tryLogIn } from '../../support/dashboard.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { eventually } from '../../support/wait.ts';
import { raftmqInTerminal } from './process.ts';

async function prepare(t: ExecutionContext, runtime: string, secret: string) {
  process.env['RAFTMQ_SECRET'] = secret;
  t.teardown(() => void delete process.env['RAFTMQ_SECRET']);
  const folder = temporaryDirectory(t);
  const [data, file] = [join(folder, 'data'), join(folder, 'config.json')];
  // Only node 1 has a dashboard, so the link names the node that the tests restart.
  const nodes = [await freeAddress(1), { ...(await freeAddress(2)), http: undefined }];
  writeFileSync(file, JSON.stringify({ data, nodes, runtime }));
  const run = (...argv: string[]) => raftmqInTerminal(t, ...argv, '--config', file);
  const http = `${nodes[0]?.http}`;
  return {
    data,
    http,
    run,
    async start() {
      const command = run('start');
      const line = await command.waitForStdout(/Open the live dashboard/);
      return { ...command, link: /http:\S+/.exec(line)?.[0] ?? '' };
    },
    async runNode() {
      await eventually(() => lockHolder(join(data, '1')) === null);
      const command = run('node', '--id', '1');
      await eventually(async () => (await fetch(`${http}/live`, { method: 'HEAD' })).ok);
      return command;
    },
  };
}

const listLogins = (data: string) => readdirSync(data).filter((name) => name.startsWith('login-'));

for (const [runtime, secret] of [
  ['async', 'none'],
  ['threaded', generateSecret()],
] as const) {
  test.serial(
    `the link of start works for as long as its run (${runtime}, ${secret === 'none' ? 'open' : 'with a secret'})`,
    async (t) => {
      const { data, http, start, run, runNode } = await prepare(t, runtime, secret);
      const first = await start();
      t.false(await seesData(t, http));
      const login = await logIn(first.link);
      t.true(await seesData(t, http, login));
      t.true(await seesData(t, http, await logIn(first.link)));
      const { stdout } = await run('page', '--data', join(data, '1')).finish();
      t.true(await seesData(t, http, await logIn(stdout.trim())));

      process.kill(Number(lockHolder(join(data, '1'))), 'SIGKILL');
      const restarted = await runNode();
      t.true(await seesData(t, http, login));
      t.true(await seesData(t, http, await logIn(first.link)));
      const token = new URL(first.link).hash.slice(-32);
      for (const name of readdirSync(data, { recursive: true, encoding: 'utf8' })) {
        t.false(name.includes(token));
        const path = join(data, name);
        const isFile = statSync(path, { throwIfNoEntry: false })?.isFile();
        if (isFile) t.false(readFileSync(path).includes(token), name);
      }

      // The restarted node outlives the run, which has no chance to delete its file.
      first.child.kill('SIGKILL');
      await first.finish();
      t.false(await seesData(t, http, login));
      t.is(await tryLogIn(first.link), null);
      restarted.signal('SIGKILL');
      await eventually(() => ['1', '2'].every((id) => lockHolder(join(data, id)) === null));
      const second = await start();
      t.is(await tryLogIn(first.link), null);
      t.true(await seesData(t, http, await logIn(second.link)));
      t.is(listLogins(data).length, 1);
      second.signal('SIGINT');
      t.is((await second.finish()).code, 0);
      t.deepEqual(listLogins(data), []);
    },
  );
}

test.serial('the link of an open run ends on a node that restarts with a secret', async (t) => {
  const { data, http, start, runNode } = await prepare(t, 'async', 'none');
  const { link } = await start();
  const login = await logIn(link);
  process.kill(Number(lockHolder(join(data, '1'))), 'SIGKILL');
  process.env['RAFTMQ_SECRET'] = `${generateSecret()},none`;
  await runNode();
  t.false(await seesData(t, http, login));
  t.is(await tryLogIn(link), null);
});
