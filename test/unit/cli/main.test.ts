import { readFileSync } from 'node:fs';
import test from 'ava';
import { COMMANDS } from '../../../lib/cli/commands.ts';
import { command } from './command.ts';
import { raftmq } from './process.ts';

test('raftmq without a command lists the commands and exits with 2', async (t) => {
  const { code, stdout, stderr } = await raftmq(t).finish();
  t.is(code, 2);
  t.is(stdout, '');
  for (const { name } of COMMANDS) t.regex(stderr, new RegExp(`^  ${name} `, 'm'));
});

test('raftmq exits with 0 if the reader closes standard output', async (t) => {
  const { child, finish } = raftmq(t, 'help', 'settings');
  child.stdout.destroy();
  t.is((await finish()).code, 0);
});

test('help lists the commands, and help COMMAND lists its options', async (t) => {
  const { code, stdout } = await command('help').finish();
  t.is(code, 0);
  t.true(stdout.includes('help settings'));
  for (const argv of [
    ['help', 'node'],
    ['node', '--help'],
    ['node', '--id', '1', '-h'],
  ]) {
    const shown = await command(...argv).finish();
    t.is(shown.code, 0);
    t.regex(shown.stdout, /^ {2}--id N +which node/m);
  }
});

test('every command has a summary and a short synopsis', (t) => {
  for (const { name, summary, synopsis } of COMMANDS) {
    t.regex(summary, /^\S.*[^.]$/, name);
    t.true(`${name} ${synopsis}`.length < 40, name);
  }
});

test('help settings lists every setting with its default', async (t) => {
  const { stdout } = await command('help', 'settings').finish();
  t.regex(stdout, /^raft\.election = \[300, 600\]$/m);
  t.regex(stdout, /^log\.level = info$/m);
});

test('--version prints the package version', async (t) => {
  const { version } = JSON.parse(readFileSync('package.json', 'utf8'));
  t.is((await command('--version').finish()).stdout, `${version}\n`);
});

const refuses = test.macro({
  async exec(t, argv: string, ...problems: readonly RegExp[]) {
    const { code, stdout, stderr } = await command(...argv.split(' ')).finish();
    t.deepEqual([code, stdout], [2, '']);
    t.is(stderr.match(/^raftmq: .+$/gm)?.length, problems.length, 'one line per error');
    for (const problem of problems) t.regex(stderr, problem);
  },
  title: (_, argv) => `"raftmq ${argv}" is a usage error`,
});

test(refuses, 'strat', /"strat" is no command; did you mean start\?/);
test(refuses, 'help nod', /"nod" is no command; did you mean node\?/);
test(refuses, 'start --node 3', /--node is no option; did you mean --nodes\?/);
test(
  refuses,
  'start --nodes three',
  /--nodes three: .* a number from 1 to 5, or the nodes themselves as JSON/,
);
test(
  refuses,
  'start --raft.heartbeat 0 --log x',
  /raft\.heartbeat \(--\S+\): found .*, expected /,
  /log\.level \(--\S+\): found .*, expected /,
);
test(refuses, 'node --data x', /--id is missing: which of the nodes 1, 2, 3, 4, 5 is this\?/);
test(refuses, 'node --id 9', /--id 9: there is no such node; .* To add one .*: --join and/);
test(refuses, 'node --id 1 --runtime green', /found "green", expected one of async, threaded/);
test(refuses, 'node --id 6 --join h:1', /found "h:1", allowed is tcp:\/\/HOST:PORT, such as/);
test(refuses, 'node --id 6 --join tcp://h:1 --peer tcp://h:2', /--client and --events: missing/);
test(refuses, 'node --id six --join tcp://h:1', /--id six: an id is a whole number from 1 to/);
test(refuses, 'node --id 1 --config /nowhere.json', /\/nowhere\.json cannot be read: there is no/);
test(refuses, 'client --jsn', /--jsn is no option; did you mean --json\?/);
test(refuses, 'client put', /"put": nothing is expected here/);
test(refuses, 'client --endpoints nowhere', /endpoints: found "nowhere"/);
test(refuses, 'client --timeout soon', /--timeout soon: it must be an integer from 1/);
test(refuses, 'events --endpoints tcp://h', /endpoints: found "tcp:\/\/h"/);
test(refuses, 'shell --json', /--json is no option/);
test(refuses, 'watch a b', /takes one prefix/);
test(refuses, 'watch --since x', /--since x: a rev is a whole number/);
test(refuses, 'doctor', /which directory\?/);
test(refuses, 'doctor docs', /holds no data of a node: name a directory such as data or data\/1/);
test(refuses, 'doctor package.json', /that is no directory/);
test(refuses, 'doctor /no/where', /\/no\/where cannot be read: there is no such file or directory/);
test(refuses, 'doctor docs docs', /one directory at a time/);
test(refuses, 'log', /which log\?/);
test(refuses, 'log docs', /docs holds no data of a node/);
test(refuses, 'log docs docs', /one directory at a time/);
test(refuses, 'log docs --batches --entries', /docs holds no data/, /one at a time/);
test(
  refuses,
  'log docs --from 0',
  /docs holds no data/,
  /--from 0: allowed is an integer from 1 to/,
);
test(refuses, 'log docs --limit 5', /docs holds no data/, /--limit: of what\?/);
test(refuses, 'log docs --raft.heartbeat 3', /--raft.heartbeat is no option/);
test(refuses, 'replay', /which recording\?/);
test(refuses, 'replay /no/where', /there is no such file/);
test(refuses, 'replay docs docs', /one recording at a time/);
test(refuses, 'replay docs --raft.heartbeat 3', /--raft.heartbeat is no option/);
test(refuses, 'replay docs --turn 0', /--turn 0: allowed is an integer from 1/);
test(refuses, 'replay docs --at noon', /--at noon: allowed are ms/);
test(refuses, 'replay docs --turn 1 --at 1', /one at a time/);
test(refuses, 'backup', /--out is missing/, /of which node\?/);
test(refuses, 'backup docs --out /no/where', /holds no data of a node/);
test(refuses, 'restore', /--in is missing/);
test(refuses, 'restore --in x --id 9', /there is no such node/);
test(refuses, 'recover', /which node has survived\?/);
test(refuses, 'keys', /keys: what\? there are new, add/);
test(refuses, 'keys add', /whose key\?; usage: raftmq keys add NAME/);
test(refuses, 'keys add bob --role boss', /--role boss: no such role: read .*, write .* or admin/);
test(refuses, 'client --plain', /--plain: only beside --keys FILE/);

test.serial('a command that takes no settings ignores RAFTMQ_CONFIG', async (t) => {
  process.env['RAFTMQ_CONFIG'] = 'cluster.json';
  t.teardown(() => delete process.env['RAFTMQ_CONFIG']);
  const { code, stderr } = await command('log', 'docs').finish();
  t.is(code, 2);
  t.regex(stderr, /docs holds no/);
});
