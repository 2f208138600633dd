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
    const result = await command(...argv).finish();
    t.is(result.code, 0);
    t.regex(result.stdout, /^ {2}--id N +the ID of this node/m);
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

const rejects = test.macro({
  async exec(t, argv: string, ...problems: readonly RegExp[]) {
    const { code, stdout, stderr } = await command(...argv.split(' ')).finish();
    t.deepEqual([code, stdout], [2, '']);
    t.is(stderr.match(/^raftmq: .+$/gm)?.length, problems.length, 'one line per error');
    for (const problem of problems) t.regex(stderr, problem);
  },
  title: (_, argv) => `"raftmq ${argv}" is a usage error`,
});

test(rejects, 'strat', /unknown command "strat"; did you mean start\?/);
test(rejects, 'help nod', /unknown command "nod"; did you mean node\?/);
test(rejects, 'start --node 3', /unknown option --node; did you mean --nodes\?/);
test(
  rejects,
  'start --nodes three',
  /--nodes three: .* a count from 1 to 5, or a node list as JSON/,
);
test(
  rejects,
  'start --raft.heartbeat 0 --log x',
  /raft\.heartbeat \(--\S+\): found .*, expected /,
  /log\.level \(--\S+\): found .*, expected /,
);
test(rejects, 'node --data x', /--id is required; the configured nodes are 1, 2, 3, 4, 5/);
test(rejects, 'node --id 9', /--id 9: unknown node; .* To add a node .*, use --join with/);
test(rejects, 'node --id 1 --runtime green', /found "green", expected one of async, threaded/);
test(rejects, 'node --id 6 --join h:1', /found "h:1", expected tcp:\/\/HOST:PORT, such as/);
test(rejects, 'node --id 6 --join tcp://h:1 --peer tcp://h:2', /missing --client and --events/);
test(rejects, 'node --id six --join tcp://h:1', /--id six: expected an integer from 1 to/);
test(
  rejects,
  'node --id 1 --config /nowhere.json',
  /cannot read config file \/nowhere\.json: no such/,
);
test(rejects, 'client --jsn', /unknown option --jsn; did you mean --json\?/);
test(rejects, 'client put', /unexpected argument "put"/);
test(rejects, 'client --endpoints nowhere', /endpoints: found "nowhere"/);
test(rejects, 'client --timeout soon', /--timeout soon: expected an integer from 1/);
test(rejects, 'put a 1 --ttl 5s', /--ttl 5s: expected an integer from 1 to \d+ \(ms\)/);
test(rejects, 'events --endpoints tcp://h', /endpoints: found "tcp:\/\/h"/);
test(rejects, 'shell --json', /unknown option --json/);
test(rejects, 'watch a b', /takes one prefix/);
test(rejects, 'watch --since x', /--since x: expected a revision/);
test(rejects, 'doctor', /no directory specified/);
test(
  rejects,
  'doctor docs',
  /no node data found in docs; specify a directory such as data or data\/1/,
);
test(rejects, 'doctor package.json', /not a directory/);
test(rejects, 'doctor /no/where', /cannot read \/no\/where: no such file or directory/);
test(rejects, 'doctor docs docs', /specify only one directory/);
test(rejects, 'log', /no log specified/);
test(rejects, 'log docs', /no node data found in docs/);
test(rejects, 'log docs docs', /specify only one directory/);
test(
  rejects,
  'log docs --batches --entries',
  /no node data found in docs/,
  /--batches cannot be combined/,
);
test(
  rejects,
  'log docs --from 0',
  /no node data found in docs/,
  /--from 0: expected an integer from 1 to/,
);
test(
  rejects,
  'log docs --limit 5',
  /no node data found in docs/,
  /--limit requires --entries or --batches/,
);
test(rejects, 'log docs --raft.heartbeat 3', /unknown option --raft.heartbeat/);
test(rejects, 'lock --try -- env true', /the lock name is missing/);
test(rejects, 'lock -- -name', /the command is missing/);
test(rejects, 'replay', /no recording specified/);
test(rejects, 'replay /no/where', /no such file/);
test(rejects, 'replay docs docs', /specify only one recording/);
test(rejects, 'replay docs --raft.heartbeat 3', /unknown option --raft.heartbeat/);
test(rejects, 'replay docs --turn 0', /--turn 0: expected an integer from 1/);
test(rejects, 'replay docs --at noon', /--at noon: expected milliseconds/);
test(rejects, 'replay docs --turn 1 --at 1', /only one of --at, --turn/);
test(rejects, 'backup', /--out is required/);
test(rejects, 'backup --as-is', /--out is required/, /no node specified/);
test(rejects, 'backup docs --out /no/where', /no node data found/);
test(rejects, 'restore', /no backup specified/);
test(rejects, 'restore x --in y', /specify only one backup file/);
test(rejects, 'recover', /no node specified; .* surviving node/);
test(rejects, 'keys', /keys: no action specified; expected one of new, add/);
test(rejects, 'keys add', /NAME is missing; usage: raftmq keys add NAME/);
test(
  rejects,
  'keys add bob --role boss',
  /unknown role "boss"; use --role read .*, write .* or admin/,
);

test.serial('a command that takes no settings ignores RAFTMQ_CONFIG', async (t) => {
  process.env['RAFTMQ_CONFIG'] = 'cluster.json';
  t.teardown(() => delete process.env['RAFTMQ_CONFIG']);
  const { code, stderr } = await command('log', 'docs').finish();
  t.is(code, 2);
  t.regex(stderr, /no node data found in docs/);
});
