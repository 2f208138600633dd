import { CONNECTION_OPTIONS, jsonOption, POSITIVE_INTEGER, TIMEOUT_MS } from './common.ts';
import type { Syntax } from './types.ts';

const RECORD = [
  'BYTES',
  'record recent Raft turns on disk for raftmq replay (default size: 64 MiB)',
  String(64 << 20),
] as const;

export const START = {
  summary: 'start all configured nodes on this host',
  options: {
    verbose: [null, 'show all node logs (default: only warnings and errors)'],
    record: RECORD,
  },
  manual: `
The command resumes the cluster in the data directory, skips the nodes that are already running, and adds those
that are not members yet. The full logs go to DIR/start.log. If the command is killed, its nodes stop.`,
} as const satisfies Syntax;

export const NODE = {
  summary: 'run the single node that --id names',
  options: {
    id: ['N', 'the ID of this node: a configured ID, or a new one with --join'],
    join: ['LIST', 'join a running cluster through these client endpoints: tcp://HOST:PORT,…'],
    'auto-join': [null, 'bootstrap, restart or join as needed, so that all nodes use one command'],
    peer: [
      'ENDPOINT',
      'the endpoint to listen on for other nodes (default: from the configuration)',
    ],
    client: ['ENDPOINT', 'the endpoint to listen on for clients (default: from the configuration)'],
    events: ['ENDPOINT', 'the endpoint to publish events on (default: from the configuration)'],
    http: ['URL', 'the address of the HTTP server (default: from the configuration)'],
    record: RECORD,
  },
  requires: { peer: ['client'], client: ['events'], events: ['peer'] },
} as const satisfies Syntax;

export const HEALTH = {
  summary: 'show each member, and exit with 0 if the cluster can commit a write',
  options: {
    ...CONNECTION_OPTIONS,
    without: [
      'N',
      'exit with 0 only if the cluster could commit at once with node N stopped',
      POSITIVE_INTEGER,
    ],
    timeout: ['MS', 'the time limit for the whole check (default: 5000)', TIMEOUT_MS],
    json: jsonOption('the result'),
  },
} as const satisfies Syntax;
