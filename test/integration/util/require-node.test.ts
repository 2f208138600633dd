import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import { resolve } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';

const CLI = resolve('dist/lib/cli/main.js');

/** Runs Node.js as if it had another version. */
function runAs(version: string, args: readonly string[], cwd = '.') {
  const pretend = `Object.defineProperty(process.versions, 'node', { value: '${version}' })`;
  const argv = ['--import', `data:text/javascript,${pretend}`, ...args];
  return new Promise<{ code: number | null; output: string }>((done) => {
    const child = execFile(process.execPath, argv, { cwd }, (_, stdout, stderr) =>
      done({ code: child.exitCode, output: stdout + stderr }),
    );
  });
}

async function assertRejected(t: ExecutionContext, version: string, args: string[], cwd?: string) {
  const output = `raftmq requires Node.js 26.1 or later, but ${process.execPath} is Node.js ${version}; upgrade Node.js\n`;
  t.deepEqual(await runAs(version, args, cwd), { code: 2, output }, args.join(' '));
}

test('on an older Node.js, a node prints one line with both versions and creates nothing', async (t) => {
  const directory = temporaryDirectory(t);
  for (const version of ['20.20.2', '25.9.0', '26.0.0'])
    await assertRejected(t, version, [CLI, 'node', '--id', '1'], directory);
  t.deepEqual(readdirSync(directory), []);
});

test('on an older Node.js, each entry point prints that line', async (t) => {
  for (const name of ['raftmq', 'raftmq/node', 'raftmq/sim', 'raftmq/testing', 'raftmq/http'])
    await assertRejected(t, '24.12.0', ['--input-type=module', '-e', `import '${name}'`]);
  await assertRejected(t, '24.12.0', ['-e', "require('raftmq/node')"]);
});

test('on an older Node.js, the process of an embedded node prints that line too', async (t) => {
  await assertRejected(t, '20.20.2', ['dist/streams/embed/node-main.js']);
});

test('an application can handle the error for an older Node.js', async (t) => {
  const program = "import('raftmq').catch(({ message }) => console.log('caught', message))";
  const { code, output } = await runAs('22.2.0', ['-e', program]);
  t.is(code, 0);
  t.regex(output, /^caught raftmq requires Node\.js 26\.1 .* 22\.2\.0;/);
});

test('the oldest supported version of Node.js and a later major version run', async (t) => {
  for (const version of ['26.1.0', '27.0.0'])
    t.like(await runAs(version, [CLI, '--version']), { code: 0 }, version);
});
