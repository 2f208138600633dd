import { describeSettings } from '../../config/descriptions.ts';
import type { ParsedArgs } from './arguments.ts';
import {
  BENCH,
  CONFIG_OPTIONS,
  CONNECTION_OPTIONS,
  formatOptions,
  hasValues,
  jsonOption,
  KEYS,
  LOG,
  type OptionTable,
  RECORD,
  REPLAY,
  REQUEST_OPTIONS,
  requestOptionsFor,
  SIMULATE,
  TIMEOUT,
  TYPED,
} from './options.ts';
import { programName } from './program.ts';
import { LINE_COMMANDS, type LineCommand, usage, WATCH } from './request-parser.ts';
import { formatListing } from './terminal.ts';

/** One command of the binary. Its module is only loaded when it is used. */
export type Command = {
  readonly name: string;
  readonly synopsis: string;
  readonly summary: string;
  readonly options: OptionTable;
  /** It takes no settings, and no `--config`. */
  readonly isStandalone?: true;
  readonly manual?: string;
  /** @returns a module whose `run` gives the exit code. */
  load(): Promise<{ readonly run: (args: ParsedArgs) => Promise<number> }>;
};

/** All that it takes, in the order in which it is typed. docs/security.md has the rest. */
const KEYS_MANUAL = `
Without keys whoever reaches a port of a node may do everything. To let in only who has a key:

  raftmq keys new                            the key of the cluster, in the directory keys
  raftmq keys add shop --role write          a client, and shop.key_secret for it
  copy the directory keys to every node
  raftmq node --id 1 --access.keys keys      the same on every node
  raftmq shell --keys shop.key_secret

  new            makes cluster.key_secret: whoever has it is a node. --next makes the one that is to follow it
  add NAME       lets a client in, without a restart: nodes look at their directory every 2 s
  remove NAME    takes its key away, on old connections too
  list           who may come in; --endpoints also asks nodes whether they go by the same keys
  switch         the next key becomes that of the cluster, from the next start of each node on

A cluster that runs without keys moves to them node by node, with --access.plain: docs/security.md says how.
`;

const TYPED_MANUAL = `
With --typed, a value is JSON with tags for the types that JSON lacks, so it can be copied exactly:

  raftmq get a --typed | raftmq put b - --typed

  {"$bytes": "AQI="}    {"$timestamp": "2030-01-31T12:00:00.123456789Z"}    {"$map": [[1, "one"]]}
  {"$float64": "NaN"}   {"$uint64": "18446744073709551615"}                 {"$ext": [5, "AQI="]}

VALUE and EXPECT can then be - (standard input) or @FILE. docs/commands.md lists all tags.
`;

const REQUESTS_MANUAL = `\n${formatListing(LINE_COMMANDS.map((line) => [usage(line), line.help]))}`;

/** What begins with the data of another cluster must not be taken for it. */
const NEW_NAME_MANUAL = `
The new cluster needs a name of its own: --cluster NAME, or the setting cluster.
`;

const TABLE: Readonly<Record<string, Omit<Command, 'name'>>> = {
  start: {
    synopsis: '[--nodes K]',
    summary: 'start all nodes of the configuration on this machine',
    options: { verbose: [null, 'show all that nodes log (warnings and errors)'], record: RECORD },
    load: () => import('./commands/start.ts'),
  },
  node: {
    synopsis: '--id N',
    summary: 'run one node',
    options: {
      id: ['N', 'which node this is: one of the configuration, or a new one'],
      join: [
        'LIST',
        'add it to the cluster of which these are client endpoints: tcp://HOST:PORT,…',
      ],
      peer: ['ENDPOINT', 'where it listens for other nodes (as the configuration)'],
      client: ['ENDPOINT', 'where it listens for clients'],
      events: ['ENDPOINT', 'where it publishes events'],
      record: RECORD,
    },
    load: () => import('./commands/node.ts'),
  },
  client: {
    synopsis: '< COMMANDS',
    summary: 'carry out commands from standard input, one a line',
    options: { ...REQUEST_OPTIONS, json: jsonOption('each reply'), typed: TYPED },
    manual: REQUESTS_MANUAL,
    load: () => import('./commands/client.ts'),
  },
  events: {
    synopsis: '[TOPIC...]',
    summary:
      'show who leads, who came and went, what was written; or topics that start so (raft. kv.a)',
    options: { ...CONNECTION_OPTIONS, json: jsonOption('each event') },
    load: () => import('./commands/events.ts'),
  },
  watch: {
    synopsis: '[PREFIX]',
    summary: 'show every change of the keys that start so, once and in order',
    options: {
      ...CONNECTION_OPTIONS,
      since: ['REV', 'begin with the change after this rev; 0 for all (from now on)'],
      reread: [
        null,
        'where changes that are next are gone, print all keys and go on from there (fail)',
      ],
      json: jsonOption('each change'),
      typed: TYPED,
    },
    load: () => import('./commands/watch.ts'),
  },
  shell: {
    synopsis: '',
    summary: 'type commands, with completion, history and help',
    options: {
      ...CONNECTION_OPTIONS,
      timeout: TIMEOUT,
      typed: TYPED,
      history: ['FILE', 'where typed lines are kept (~/.raftmq_history); none to keep none'],
    },
    manual: REQUESTS_MANUAL,
    load: () => import('./shell/shell.ts'),
  },
  keys: {
    synopsis: 'new|add|remove|list|switch',
    summary: 'make the keys of a cluster and of its clients, and take them away',
    options: {
      role: ['ROLE', 'of a new client: read, write or admin'],
      public: ['FILE', 'the public key of a client that has made its own pair (a new pair)'],
      next: [
        null,
        'make the next key of the cluster, which is to take the place of the present one',
      ],
      endpoints: [
        'LIST',
        'after list: ask these nodes whether they go by the same keys, tcp://HOST:PORT,…',
      ],
      json: jsonOption('each key'),
    },
    manual: KEYS_MANUAL,
    load: () => import('./commands/keys.ts'),
  },
  replay: {
    synopsis: 'FILE|DIR',
    summary: 'take the steps of a flight recording (--record) again, and show them',
    options: REPLAY,
    isStandalone: true,
    load: () => import('./commands/replay.ts'),
  },
  doctor: {
    synopsis: 'DIR|DIR/N',
    summary: 'check data directories without changing them, and say what to do',
    options: { json: jsonOption('each finding') },
    load: () => import('./commands/doctor.ts'),
  },
  log: {
    synopsis: 'DIR|DIR/N|DIR/N/wal',
    summary: 'print the write-ahead log of a node without changing it',
    options: LOG,
    isStandalone: true,
    load: () => import('./commands/log.ts'),
  },
  backup: {
    synopsis: 'DIR/N --out FILE',
    summary: 'write the state of a node, which may run, to one file',
    options: {
      out: ['FILE', 'the file to write; it must not exist yet'],
      'as-is': [
        null,
        'take the newest snapshot as it is, without asking a running node for another',
      ],
      keys: KEYS,
      json: jsonOption('what was written'),
    },
    load: () => import('./commands/backup.ts'),
  },
  restore: {
    synopsis: '--in FILE',
    summary: 'make the data directories of a new cluster that begins with a backup',
    options: {
      in: ['FILE', 'the backup'],
      id: ['N', 'only the directory of this node (all nodes of the configuration)'],
      json: jsonOption('each directory'),
    },
    manual: NEW_NAME_MANUAL,
    load: () => import('./commands/restore.ts'),
  },
  recover: {
    synopsis: 'DIR/N [--yes]',
    summary: 'make a new cluster of what one node has left, when a majority is lost for good',
    options: { yes: [null, 'do it; without, it is only said what would be done'] },
    manual: NEW_NAME_MANUAL,
    load: () => import('./commands/recover.ts'),
  },
  bench: {
    synopsis: '[--op OP]',
    summary: 'benchmark a temporary cluster on this host',
    options: BENCH,
    load: () => import('./commands/bench.ts'),
  },
  simulate: {
    synopsis: '[--seed N]',
    summary: 'play whole clusters in trouble, each under a seed',
    options: SIMULATE,
    isStandalone: true,
    load: () => import('./commands/simulate.ts'),
  },
};

export const COMMANDS: readonly Command[] = Object.entries(TABLE).map(([name, command]) => {
  return { name, ...command };
});

export const REQUEST_COMMANDS: readonly Command[] = LINE_COMMANDS.filter(
  ({ op }) => op !== WATCH,
).map((command) => ({
  name: command.name,
  synopsis: usage(command).slice(command.name.length + 1),
  summary: command.help,
  options: requestOptionsFor(command),
  ...(hasValues(command) && { manual: TYPED_MANUAL }),
  load: () => loadRequestCommand(command),
}));

/** A request as JSON, in the place of a name: `raftmq '{"op":"txn",…}'`. */
export function rawCommand(request: string): Command {
  const summary = 'any request of the protocol, as JSON';
  const options = { ...REQUEST_OPTIONS, typed: TYPED };
  return {
    name: '{"op":…}',
    synopsis: '',
    summary,
    options,
    load: () => loadRequestCommand(request),
  };
}

async function loadRequestCommand(request: LineCommand | string) {
  const { runRequest } = await import('./commands/request.ts');
  return { run: (args: ParsedArgs) => runRequest(request, args) };
}

export function formatHelp(command: Command | null): string {
  if (command === null) {
    return `raftmq: a replicated log and key-value database (Raft over ZeroMQ)

Usage: ${programName()} COMMAND [OPTIONS]

${formatCommandList(COMMANDS)}
For a running cluster (VALUE is JSON or else text, - reads it from standard input):

${formatCommandList([...REQUEST_COMMANDS, rawCommand('')])}
${programName()} help COMMAND     the options of a command
${programName()} help settings    all settings, their defaults and limits
${programName()} --version        the version
`;
  }
  const { name, synopsis, summary, options, isStandalone, manual = '' } = command;
  // whoever asks a cluster needs to know where it is, and no more of the configuration
  const isClient = 'endpoints' in options;
  const { config } = CONFIG_OPTIONS;
  const common = isStandalone ? {} : isClient && config ? { config } : CONFIG_OPTIONS;
  const settings =
    !isStandalone && !isClient
      ? `
Every setting is an option by its path, such as --raft.heartbeat 40, and a variable of the
environment, such as RAFTMQ_raft__heartbeat=40. ${programName()} help settings lists them.
`
      : '';
  return `raftmq ${name}: ${summary}

Usage: ${programName()} ${name} ${synopsis === '' ? '' : `${synopsis} `}[OPTIONS]
${manual}
${formatOptions(options, common)}${settings}`;
}

function formatCommandList(commands: readonly Command[]): string {
  return formatListing(
    commands.map(({ name, synopsis, summary }) => [`${name} ${synopsis}`, summary]),
  );
}

/** Returns the output of `raftmq help settings`. */
export function formatSettingsHelp(): string {
  const blocks = describeSettings().map(({ path, defaultValue, description, expected }) => {
    return `${path} = ${defaultValue}\n    ${description}\n    Allowed: ${expected}.\n`;
  });
  return `All settings and their defaults.

A flag (--raft.heartbeat 40) overrides the environment (RAFTMQ_raft__heartbeat=40), which overrides
the --config file, which overrides the default.

${blocks.join('\n')}`;
}
