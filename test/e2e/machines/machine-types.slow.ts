import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import test from 'ava';
import { temporaryDirectory } from '../../support/temporary.ts';

const STATE = "name: 'n', initial: () => ({ n: 0 })";
const CORRECT = `const m = defineMachine({ ${STATE}, commands: { add: (s, by: number) => (s.n += by) } });`;
const WRONG = [
  "defineMachine({ name: 'n', initial: () => 0, commands: { inc: (n) => n + 1 } });",
  `defineMachine({ ${STATE}, commands: { get: async (s) => s.n } });`,
  `defineMachine({ ${STATE}, commands: {}, queries: { get: async (s) => s.n } });`,
  `defineMachine({ ${STATE}, commands: {}, queries: { get: (_, __, c) => c.random() } });`,
  `defineMachine({ ${STATE}, commands: {}, upgrade: (old: { m: number }) => old });`,
  `defineMachine({ ${STATE}, commands: { add() {} }, since: { ad: 1 } });`,
  `defineMachine({ ${STATE}, commands: { add() {} }, queries: { get() {} }, since: { got: 1 } });`,
  "(node: Replica<typeof m>) => node.commands.add('1');",
  '(node: Replica<typeof m>) => node.select((s) => s.m);',
];

test('the compiler rejects definitions and calls that cannot work', (t) => {
  const file = join(temporaryDirectory(t), 'wrong.mts');
  const entry = JSON.stringify(resolve('dist/streams/index.js'));
  const head = [`import { defineMachine, type Replica } from ${entry};`, CORRECT];
  writeFileSync(file, [...head, ...WRONG].join('\n'));
  const flags = '--ignoreConfig --noEmit --strict --skipLibCheck --module nodenext --types node';
  const { stdout } = spawnSync('npx', ['tsc', ...flags.split(' '), file], { encoding: 'utf8' });
  const lines = [...stdout.matchAll(/wrong\.mts\((\d+),/g)].map(([, line]) => Number(line));
  t.deepEqual(
    [...new Set(lines)],
    WRONG.map((_, i) => head.length + i + 1),
    stdout,
  );
});
