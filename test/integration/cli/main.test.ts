import { readFileSync } from 'node:fs';
import test from 'ava';
import { COMMANDS, REQUEST_COMMANDS } from '../../../lib/cli/commands.ts';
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
    ['--help', 'node'],
    ['node', '--id', '1', '-h'],
  ]) {
    const result = await command(...argv).finish();
    t.is(result.code, 0);
    t.regex(result.stdout, /^ {2}--id <N> +the ID of this node/m);
    t.regex(result.stdout, /\(default size: 64 MiB\)$/m);
  }
});

test('every command has help with its usage and summary', async (t) => {
  for (const { name, summary } of [...COMMANDS, ...REQUEST_COMMANDS]) {
    const { code, stdout } = await command(name, '--help').finish();
    t.is(code, 0, name);
    t.true(stdout.startsWith(`Usage: raftmq ${name} `), stdout);
    t.true(stdout.replace(/\s+/g, ' ').includes(summary), stdout);
    t.notRegex(stdout, /--secret|--wal\./);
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
    t.is(stderr.match(/^raftmq: (?!usage: ).+$/gm)?.length, problems.length, 'one line per error');
    for (const problem of problems) t.regex(stderr, problem);
  },
  title: (_, argv) => `"raftmq ${argv}" is a usage error`,
});

test(rejects, 'strat', /unknown command 'strat' \(Did you mean start\?/);
test(rejects, 'help nod', /unknown command 'nod'/);
test(rejects, 'start --node 3', /unknown option '--node' \(Did you mean --nodes\?/);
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
test(rejects, 'node --id 6 --join tcp://h:1 --peer tcp://h:2', /--peer requires --client/);
test(rejects, 'node --id six --join tcp://h:1', /--id six: expected an integer from 1 to/);
test(
  rejects,
  'node --id 1 --config /nowhere.json',
  /cannot read config file \/nowhere\.json: no such/,
);
test(rejects, 'client --jsn', /unknown option '--jsn' \(Did you mean --json\?/);
test(rejects, 'client put', /too many arguments .*: put/);
test(rejects, 'client --endpoints nowhere', /endpoints: found "nowhere"/);
test(
  rejects,
  'client --timeout soon',
  /'--timeout <\w+>' argument 'soon' is invalid. Expected an integer from 1/,
);
test(
  rejects,
  'put a 1 --ttl 5s',
  /'--ttl <\w+>' argument '5s' is invalid. Expected an integer from 1 to \d+/,
);
test(rejects, 'events --endpoints tcp://h', /endpoints: found "tcp:\/\/h"/);
test(rejects, 'shell --json', /unknown option '--json'/);
test(rejects, 'watch a b', /too many arguments .*: a, b/);
test(
  rejects,
  'watch --since x',
  /'--since <\w+>' argument 'x' is invalid. Expected an integer from 0/,
);
test(rejects, 'doctor', /no directory specified/);
test(
  rejects,
  'doctor docs',
  /no node data found in docs; specify a directory such as data or data\/1/,
);
test(rejects, 'doctor package.json', /not a directory/);
test(rejects, 'doctor /no/where', /cannot read \/no\/where: no such file or directory/);
test(rejects, 'doctor docs docs', /too many arguments/);
test(rejects, 'log', /missing required argument 'DIR/);
test(rejects, 'log docs', /no node data found in docs/);
test(rejects, 'log docs docs', /too many arguments/);
test(rejects, 'log docs --batches --entries', /'--batches' cannot be used with option '--entries'/);
test(
  rejects,
  'log docs --from 0',
  /'--from <INDEX>' argument '0' is invalid. Expected an integer from 1/,
);
test(rejects, 'log docs --limit 5', /--limit requires --entries or .*--batches/);
test(rejects, 'doctor ', /the path is empty/);
test(rejects, 'log docs --raft.heartbeat 3', /unknown option '--raft.heartbeat'/);
test(rejects, 'lock --try -- env true', /missing required argument 'NAME'/);
test(rejects, 'lock -- -name', /missing required argument 'COMMAND'/);
test(rejects, 'replay', /missing required argument 'FILE/);
test(rejects, 'replay /no/where', /no such file/);
test(rejects, 'replay docs docs', /too many arguments/);
test(rejects, 'replay docs --raft.heartbeat 3', /unknown option '--raft.heartbeat'/);
test(
  rejects,
  'replay docs --turn 0',
  /'--turn <\w+>' argument '0' is invalid. Expected an integer from 1/,
);
test(rejects, 'replay docs --at noon', /--at noon: expected milliseconds/);
test(rejects, 'replay docs --turn 1 --at 1', /'--at <MS>' cannot be used with option '--turn/);
test(rejects, 'backup', /--out is required/);
test(rejects, 'backup --as-is --out x', /--as-is requires the directory/);
test(rejects, 'backup docs --out /no/where', /no node data found/);
test(rejects, 'restore', /specify one backup file/);
test(rejects, 'restore x --in y', /specify one backup file/);
test(rejects, 'recover', /missing required argument 'DIR/);
test(rejects, 'keys', /missing required argument 'ACTION'/);
test(rejects, 'keys ad', /Allowed choices are add, remove, list, new/);
test(rejects, 'keys add', /keys add requires a NAME/);
test(rejects, 'keys add bob --role boss', /'boss' is invalid. Expected one of read, write, admin/);

test.serial('a command that takes no settings ignores RAFTMQ_CONFIG', async (t) => {
  process.env['RAFTMQ_CONFIG'] = 'cluster.json';
  t.teardown(() => delete process.env['RAFTMQ_CONFIG']);
  const { code, stderr } = await command('log', 'docs').finish();
  t.is(code, 2);
  t.regex(stderr, /no node data found in docs/);
});
