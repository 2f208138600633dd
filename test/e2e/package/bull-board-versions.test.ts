import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';

/** Loads both copies of the adapter beside a stand-in for Bull Board, and returns what each prints. */
async function loadWith(t: ExecutionContext, version: string, folder: string): Promise<string[]> {
  const project = temporaryDirectory(t);
  const write = (path: string, text: string): void => {
    const file = join(project, 'node_modules/@bull-board/api', path);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, text);
  };
  const exports = { '.': `./${folder}/index.js`, './dist/*': './dist/*' };
  write('package.json', JSON.stringify({ name: '@bull-board/api', version, exports }));
  write(`${folder}/index.js`, '');
  write(`${folder}/queueAdapters/base.js`, 'exports.BaseAdapter = class {};');
  // A link to the whole checkout would find its own Bull Board.
  cpSync('package.json', join(project, 'node_modules/raftmq/package.json'));
  symlinkSync(resolve('dist'), join(project, 'node_modules/raftmq/dist'), 'junction');
  for (const name of readdirSync('node_modules').filter((it) => it !== '@bull-board'))
    symlinkSync(resolve('node_modules', name), join(project, 'node_modules', name), 'junction');
  const program = `
    const print = (load) => Promise.resolve().then(load).then(() => 'loaded', (e) => e.message).then(console.log);
    print(() => import('raftmq/bull-board')).then(() =>
      print(() => require('./node_modules/raftmq/dist/commonjs/lib/bull-board/index.js')));`;
  const args = ['--preserve-symlinks', '--eval', program];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: project });
  return stdout.trim().split('\n');
}

test('an unsupported version of Bull Board gets an error that names the supported ones', async (t) => {
  for (const [version, folder] of [
    ['5.23.0', 'dist/src'],
    ['8.5.0', 'dist'],
  ] as const) {
    const advice = `version 8.6 or later, but ${version} is installed; run npm install`;
    const lines = await loadWith(t, version, folder);
    t.is(lines.filter((line) => line.includes(advice)).length, 2, lines.join('\n'));
  }
});

test('the oldest supported version of Bull Board and later ones load', async (t) => {
  for (const version of ['8.6.0', '10.0.0'])
    t.deepEqual(await loadWith(t, version, 'dist'), ['loaded', 'loaded']);
});
