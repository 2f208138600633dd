import { describeSettings } from '../../config/descriptions.ts';
import type { ParsedArgs } from './arguments.ts';
import {
  SEND_MANUAL,
  SEND_OPTIONS,
  SUBSCRIBE_MANUAL,
  SUBSCRIBE_OPTIONS,
} from './channels/options.ts';
import {
  GATEWAY_MANUAL,
  GATEWAY_OPTIONS,
  TOKENS_MANUAL,
  TOKENS_OPTIONS,
} from './gateway/options.ts';
import { LOCK_MANUAL, LOCK_OPTIONS } from './lock/options.ts';
import {
  BENCH,
  CLIENT_CONFIG_OPTIONS,
  CONFIG_OPTIONS,
  CONNECTION_OPTIONS,
  formatOptions,
  hasValues,
  jsonOption,
  LOG,
  type OptionTable,
  RECORD,
  REPLAY,
  REQUEST_OPTIONS,
  requestOptionsFor,
  SUBSCRIBER_OPTIONS,
  TIMEOUT,
  TYPED,
} from './options.ts';
import { adaptCommands, programName } from './program.ts';
import {
  PUBLISH_MANUAL,
  PUBLISH_OPTIONS,
  QUEUES_OPTIONS,
  WORK_MANUAL,
  WORK_OPTIONS,
} from './queues/options.ts';
import {
  type CommandSyntax,
  LINE_COMMANDS,
  type LineCommand,
  usage,
  WATCH,
} from './request-parser.ts';
import { SHELL_COMMANDS } from './shell/syntax.ts';
import { formatListing } from './terminal.ts';

/** A subcommand of `raftmq`. Its module is loaded on demand, which keeps startup fast. */
export type Subcommand = {
  readonly name: string;
  /** The arguments shown after the command name in the usage line. */
  readonly synopsis: string;
  readonly summary: string;
  readonly options: OptionTable;
  /** True if the command accepts neither settings nor `--config`. */
  readonly isStandalone?: true;
  /** True if the second positional argument starts the command line of another program. */
  readonly wrapsProgram?: true;
  /** Additional help text, printed between the usage line and the options. */
  readonly manual?: string;
  /** Loads the command's module, whose `run` function returns the exit code. */
  load(): Promise<{ readonly run: (args: ParsedArgs) => Promise<number> }>;
};

/** docs/security.md has the details of this and the next text. */
const SECRET_MANUAL = `
One secret authenticates and encrypts every connection. Nodes, clients, commands and the gateway read it from
the variable RAFTMQ_SECRET. A node that other hosts can reach does not start without it.

  raftmq secret                  print a new secret, which has the role admin
  raftmq secret --role write     print a value for a client, derived from RAFTMQ_SECRET

The variable can be a list. A node listens with the first entry, and accepts all of them. Restart the nodes one
at a time with each of these values, and give the clients both entries before the second round:

  none,NEW   NEW,none   NEW      close an open cluster
  OLD,NEW    NEW,OLD    NEW      rotate the secret
`;

const KEYS_MANUAL = `
Most clusters need only raftmq secret. A named key belongs to one client, and can be revoked by itself:

  raftmq keys add shop --role write          authorize a client in the directory "keys", and create shop.key_secret
  copy the directory "keys" to every node
  raftmq node --id 1 --access.keys keys      start every node with this setting
  raftmq shell --keys shop.key_secret        connect as that client

Actions:

  add NAME       authorize a client; nodes reload the directory every 2 s, so no restart is needed
  remove NAME    revoke a key, including on open connections
  list           list the authorized keys; with --endpoints or --data, also check that nodes have them
  new            create cluster.key_secret, for nodes without RAFTMQ_SECRET; with it, only the public cluster.key
`;

const TYPED_MANUAL = `
With --typed, a value is JSON with tags for the types that JSON lacks, so it can be copied exactly:

  raftmq get a --typed | raftmq put b - --typed

  {"$bytes": "AQI="}    {"$timestamp": "2030-01-31T12:00:00.123456789Z"}    {"$map": [[1, "one"]]}
  {"$float64": "NaN"}   {"$uint64": "18446744073709551615"}                 {"$ext": [5, "AQI="]}

VALUE and EXPECT can then be - (standard input) or @FILE. docs/commands.md lists all tags.
`;

function formatLineCommands(commands: readonly CommandSyntax[]): string {
  return `\n${formatListing(commands.map((command) => [usage(command), command.help]))}`;
}

const RESTORE_MANUAL = `
The nodes of startNode and replicate need no configuration. They keep their IDs, addresses and cluster name:

  raftmq restore FILE --data DIR           the only node, or all nodes if they were on one host
  raftmq restore FILE --data DIR --id N    one of several replicas; repeat this on each host

Any other backup becomes a cluster of the configured nodes, which needs a new name. Set it with --cluster NAME.
`;

const RECOVER_MANUAL = `
The new cluster is created in the directory of --data. A node of startNode or replicate needs no configuration,
and keeps its ID, address and cluster name. Any other cluster needs a new name. Set it with --cluster NAME.
`;

const COMMANDS_BY_NAME: Readonly<Record<string, Omit<Subcommand, 'name'>>> = {
  start: {
    synopsis: '[--nodes K]',
    summary: 'start all configured nodes on this host',
    options: {
      verbose: [null, 'show all node logs (default: only warnings and errors)'],
      record: RECORD,
    },
    load: () => import('./commands/start.ts'),
  },
  node: {
    synopsis: '--id N',
    summary: 'run a single node',
    options: {
      id: ['N', 'the ID of this node: a configured ID, or a new one with --join'],
      join: ['LIST', 'join a running cluster through these client endpoints: tcp://HOST:PORT,…'],
      'auto-join': [
        null,
        'bootstrap, restart or join as needed, so that all nodes use one command',
      ],
      peer: [
        'ENDPOINT',
        'the endpoint to listen on for other nodes (default: from the configuration)',
      ],
      client: [
        'ENDPOINT',
        'the endpoint to listen on for clients (default: from the configuration)',
      ],
      events: ['ENDPOINT', 'the endpoint to publish events on (default: from the configuration)'],
      http: ['URL', 'the address of the HTTP server (default: from the configuration)'],
      record: RECORD,
    },
    load: () => import('./commands/node.ts'),
  },
  client: {
    synopsis: '< COMMANDS',
    summary: 'run commands from standard input, one per line',
    options: { ...REQUEST_OPTIONS, json: jsonOption('each reply'), typed: TYPED },
    manual: formatLineCommands(LINE_COMMANDS),
    load: () => import('./commands/client.ts'),
  },
  health: {
    synopsis: '',
    summary: 'show each member, and exit with 0 if the cluster can commit a write',
    options: {
      ...CONNECTION_OPTIONS,
      without: ['N', 'exit with 0 only if the cluster could commit at once with node N stopped'],
      timeout: ['MS', 'the time limit for the whole check (default: 5000)'],
      json: jsonOption('the result'),
    },
    load: () => import('./commands/health.ts'),
  },
  events: {
    synopsis: '[TOPIC...]',
    summary: 'stream leader, membership and key events, or only the topics that start with TOPIC',
    options: {
      ...SUBSCRIBER_OPTIONS,
      endpoints: [
        'LIST',
        'the events ports to connect to: tcp://HOST:PORT,… (default: those of the configured nodes)',
      ],
      'event-endpoints': ['LIST', 'the same as --endpoints, which it overrides'],
      json: jsonOption('each event'),
    },
    load: () => import('./commands/events.ts'),
  },
  watch: {
    synopsis: '[PREFIX]',
    summary: 'stream every change to the keys with this prefix, exactly once and in order',
    options: {
      ...SUBSCRIBER_OPTIONS,
      since: ['REV', 'start after this revision; 0 starts with the first change (default: now)'],
      reread: [
        null,
        'if the next revision has been compacted, print all keys and resume (default: exit with an error)',
      ],
      json: jsonOption('each change'),
      typed: TYPED,
    },
    load: () => import('./commands/watch.ts'),
  },
  lock: {
    synopsis: 'NAME -- COMMAND...',
    summary: 'run a command while holding a distributed lock',
    options: LOCK_OPTIONS,
    wrapsProgram: true,
    manual: LOCK_MANUAL,
    load: () => import('./commands/lock.ts'),
  },
  publish: {
    synopsis: 'QUEUE [VALUE]',
    summary: 'add a job to a work queue, or one for each line of standard input',
    options: PUBLISH_OPTIONS,
    manual: PUBLISH_MANUAL,
    load: () => import('./commands/publish.ts'),
  },
  work: {
    synopsis: 'QUEUE -- COMMAND...',
    summary: 'run a command for each job of a work queue',
    options: WORK_OPTIONS,
    wrapsProgram: true,
    manual: WORK_MANUAL,
    load: () => import('./commands/work.ts'),
  },
  queues: {
    synopsis: '[QUEUE]',
    summary: 'list the work queues, or inspect or change one and its jobs',
    options: QUEUES_OPTIONS,
    load: () => import('./commands/queues.ts'),
  },
  send: {
    synopsis: 'NAME [VALUE]',
    summary: 'send a message on a channel, or one for each line of standard input',
    options: SEND_OPTIONS,
    manual: SEND_MANUAL,
    load: () => import('./commands/send.ts'),
  },
  subscribe: {
    synopsis: 'NAME',
    summary: 'stream the messages of a channel, one per line',
    options: SUBSCRIBE_OPTIONS,
    manual: SUBSCRIBE_MANUAL,
    load: () => import('./commands/subscribe.ts'),
  },
  shell: {
    synopsis: '',
    summary: 'open an interactive shell with completion and history',
    options: {
      ...SUBSCRIBER_OPTIONS,
      timeout: TIMEOUT,
      typed: TYPED,
      history: [
        'FILE',
        'the history file, or none to disable history (default: ~/.raftmq_history)',
      ],
    },
    manual: formatLineCommands(SHELL_COMMANDS),
    load: () => import('./shell/shell.ts'),
  },
  secret: {
    synopsis: '[--role read|write]',
    summary: 'print a secret for RAFTMQ_SECRET',
    options: {
      role: [
        'ROLE',
        'print a value that has only the role read or write, derived from RAFTMQ_SECRET',
      ],
      keys: [
        'FILE',
        "print the value of this NAME.key_secret file; a client's gets an entry for each one in RAFTMQ_SECRET",
      ],
    },
    isStandalone: true,
    manual: SECRET_MANUAL,
    load: () => import('./commands/secret.ts'),
  },
  keys: {
    synopsis: 'add|remove|list|new',
    summary: 'create, list and revoke the named keys of clients',
    options: {
      role: ['ROLE', 'with add: the role of the client, which is read, write or admin'],
      public: [
        'FILE',
        "with add: use the client's existing public key (default: generate a key pair)",
      ],
      endpoints: [
        'LIST',
        'with list: check that these nodes have the same keys: tcp://HOST:PORT,…',
      ],
      json: jsonOption('each key'),
    },
    manual: KEYS_MANUAL,
    load: () => import('./commands/keys.ts'),
  },
  gateway: {
    synopsis: '--tokens FILE',
    summary: 'serve keys, queues and channels over HTTP',
    options: GATEWAY_OPTIONS,
    manual: GATEWAY_MANUAL,
    load: () => import('./commands/gateway.ts'),
  },
  tokens: {
    synopsis: 'add|update|list|remove',
    summary: 'manage the tokens of the HTTP gateway',
    options: TOKENS_OPTIONS,
    isStandalone: true,
    manual: TOKENS_MANUAL,
    load: () => import('./commands/tokens.ts'),
  },
  replay: {
    synopsis: 'FILE|DIR',
    summary: 'replay and inspect a flight recording made with --record',
    options: REPLAY,
    isStandalone: true,
    load: () => import('./commands/replay.ts'),
  },
  doctor: {
    synopsis: 'DIR|DIR/N',
    summary: 'check data directories without modifying them, and suggest fixes',
    options: { json: jsonOption('each finding') },
    load: () => import('./commands/doctor.ts'),
  },
  log: {
    synopsis: 'DIR|DIR/N|DIR/N/wal',
    summary: "print a node's write-ahead log without modifying it",
    options: LOG,
    isStandalone: true,
    load: () => import('./commands/log.ts'),
  },
  backup: {
    synopsis: '[DIR/N] --out FILE',
    summary: 'back up a running cluster, or the node in a directory, to a single file',
    options: {
      out: ['FILE', 'the backup file to create; it must not exist; - is standard output'],
      verify: ['FILE', 'verify the checksums of this backup file instead of creating one'],
      'as-is': [
        null,
        'copy the latest existing snapshot in DIR/N, even if it lacks acknowledged writes',
      ],
      ...CONNECTION_OPTIONS,
      timeout: ['MS', 'how long a node may take to prove that it is up to date (default: 10000)'],
      json: jsonOption('the result'),
    },
    load: () => import('./commands/backup.ts'),
  },
  restore: {
    synopsis: 'FILE',
    summary: 'create the data directories of a new cluster from a backup',
    options: {
      in: ['FILE', 'the backup file to restore, instead of the argument'],
      id: ['N', 'restore only this node (default: all nodes)'],
      json: jsonOption('each directory'),
    },
    manual: RESTORE_MANUAL,
    load: () => import('./commands/restore.ts'),
  },
  recover: {
    synopsis: 'DIR/N [--yes]',
    summary: 'create a new cluster from one surviving node after a majority is permanently lost',
    options: { yes: [null, 'perform the recovery (default: only print the plan)'] },
    manual: RECOVER_MANUAL,
    load: () => import('./commands/recover.ts'),
  },
  bench: {
    synopsis: '[--op OP]',
    summary: 'benchmark a temporary cluster on this host',
    options: BENCH,
    load: () => import('./commands/bench.ts'),
  },
};

export const COMMANDS: readonly Subcommand[] = Object.entries(COMMANDS_BY_NAME).map(
  ([name, command]) => ({ name, ...command }),
);

export const REQUEST_COMMANDS: readonly Subcommand[] = LINE_COMMANDS.filter(
  ({ op }) => op !== WATCH,
).map((command) => ({
  name: command.name,
  synopsis: usage(command).slice(command.name.length + 1),
  summary: command.help,
  options: requestOptionsFor(command),
  ...(hasValues(command) && { manual: TYPED_MANUAL }),
  load: () => loadRequestCommand(command),
}));

/** Returns the command that sends a raw JSON request: `raftmq '{"op":"txn",…}'`. */
export function rawCommand(request: string): Subcommand {
  const summary = 'send any protocol request as JSON';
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

export function formatHelp(command: Subcommand | null): string {
  if (command === null) {
    return `raftmq: replicated keys, locks and work queues (Raft over ZeroMQ)

Usage: ${programName()} COMMAND [OPTIONS]

${formatCommandList(COMMANDS)}
DIR is a data directory, and DIR/N is the directory of node N, such as data/1. To reach the node of an
application, give any command that connects to a cluster the option --data DIR.

Requests to a running cluster (VALUE is JSON or plain text; use - to read it from standard input):

${formatCommandList([...REQUEST_COMMANDS, rawCommand('')])}
${programName()} help COMMAND     show the options of a command
${programName()} help settings    list all settings with their defaults and limits
${programName()} --version        print the version
`;
  }
  const { name, synopsis, summary, options, isStandalone, manual = '' } = command;
  // A client command uses the configuration only to find the nodes, so its help omits the settings.
  const isClient = 'endpoints' in options;
  const common = isStandalone ? {} : isClient ? CLIENT_CONFIG_OPTIONS : CONFIG_OPTIONS;
  const settings =
    !isStandalone && !isClient
      ? `
Any setting can be passed as an option, such as --raft.heartbeat 40, or as an environment variable,
such as RAFTMQ_raft__heartbeat=40. To list the settings, run: ${programName()} help settings
`
      : '';
  const words = command.wrapsProgram ? ['[OPTIONS]', synopsis] : [synopsis, '[OPTIONS]'];
  return `raftmq ${name}: ${summary}

Usage: ${programName()} ${name} ${words.join(' ').trim()}
${adaptCommands(manual)}
${adaptCommands(formatOptions(options, common))}${settings}`;
}

function formatCommandList(commands: readonly Subcommand[]): string {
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
