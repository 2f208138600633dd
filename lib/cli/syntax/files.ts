import { CONNECTION_OPTIONS, jsonOption, POSITIVE_INTEGER, TIMEOUT_MS } from './common.ts';
import type { Syntax } from './types.ts';

export const REPLAY = {
  arguments: '<FILE|DIR>',
  summary: 'replay and inspect a flight recording made with --record',
  options: {
    at: [
      'MS',
      'show the turn at MS after the start of the recording, or at a timestamp from the log',
    ],
    turn: ['N', 'show turn N with its inputs, outputs, state and reasons', POSITIVE_INTEGER],
    from: ['N', 'list the turns starting at turn N', POSITIVE_INTEGER],
    to: ['N', 'list the turns up to turn N', POSITIVE_INTEGER],
    find: ['TEXT', 'list the lines that contain TEXT, such as alarm, candidate or term=7'],
    json: jsonOption('the summary or each turn'),
  },
  isStandalone: true,
  exclusive: [['at', 'turn', ['from', 'to'], 'find']],
  manual: `
A node records to DIR/N/flight, and only the same release can replay that. A recording holds no command contents,
addresses or keys, so it is safe to attach to a bug report.`,
} as const satisfies Syntax;

export const DOCTOR = {
  arguments: '[DIR|DIR/N]',
  summary: 'check data directories without modifying them, and suggest fixes',
  options: { json: jsonOption('each finding') },
  manual: `
Run it as the user of the node. It verifies the database and the tail of the log only if the node is stopped, and
the quota only with --config. It exits with 1 after a warning, or after "refuses", which means that the node
cannot start. A damaged database file can crash the command, so it prints all other findings first.`,
} as const satisfies Syntax;

const ENTRY_OPTIONS = ['entries', 'from', 'to', 'term'];

export const LOG = {
  arguments: '<DIR|DIR/N|DIR/N/wal>',
  summary: "print a node's write-ahead log without modifying it",
  options: {
    batches: [null, 'list the batches; each batch is what one fsync made durable'],
    entries: [null, 'list the entries and their commands'],
    from: ['INDEX', 'list the entries starting at this index', POSITIVE_INTEGER],
    to: ['INDEX', 'list the entries up to this index', POSITIVE_INTEGER],
    term: ['T', 'list only the entries of this term', POSITIVE_INTEGER],
    limit: ['N', 'list at most N entries or batches', POSITIVE_INTEGER],
    json: jsonOption('the summary and each entry or batch'),
  },
  isStandalone: true,
  exclusive: [['batches', ENTRY_OPTIONS]],
  requires: { limit: [...ENTRY_OPTIONS, 'batches'] },
  manual: `
The exit code is 1 if the log cannot be read to its end. An incomplete last batch is not an error.`,
} as const satisfies Syntax;

export const BACKUP = {
  arguments: '[DIR/N]',
  summary: 'back up a running cluster, or the node in a directory, to the file that --out names',
  options: {
    out: ['FILE', 'the backup file to create; it must not exist; - is standard output'],
    verify: ['FILE', 'verify this backup file instead of creating one; - is standard input'],
    'as-is': [
      null,
      'copy the latest existing snapshot in DIR/N, even if it lacks acknowledged writes',
    ],
    ...CONNECTION_OPTIONS,
    timeout: [
      'MS',
      'how long a node may take to prove that it is up to date (default: 10000)',
      TIMEOUT_MS,
    ],
    json: jsonOption('the result'),
  },
  exclusive: [['verify', ['out', 'as-is']]],
} as const satisfies Syntax;

export const RESTORE = {
  arguments: '[FILE]',
  summary: 'create the data directories of a new cluster from a backup',
  options: {
    in: ['FILE', 'the backup file to restore, instead of the argument; - is standard input'],
    id: ['N', 'restore only this node (default: all nodes)'],
    json: jsonOption('each directory'),
  },
  manual: `
The nodes of startNode and replicate need no configuration. They keep their IDs, addresses and cluster name:

  raftmq restore FILE --data DIR           the only node, or all nodes if they were on one host
  raftmq restore FILE --data DIR --id N    one of several replicas; repeat this on each host

Any other backup becomes a cluster of the configured nodes, which needs a new name. Set it with --cluster NAME.
`,
} as const satisfies Syntax;

export const RECOVER = {
  arguments: '<DIR/N>',
  summary: 'create a new cluster from one surviving node after a majority is permanently lost',
  options: { yes: [null, 'perform the recovery (default: only print the plan)'] },
  manual: `
The new cluster is created in the directory of --data. A node of startNode or replicate needs no configuration,
and keeps its ID, address and cluster name. Any other cluster needs a new name. Set it with --cluster NAME.
`,
} as const satisfies Syntax;
