/** The options that several commands share. */
import { integer } from '../../../config/values.ts';
import { TIMEOUT_MS_MAX } from '../../protocol/client/request.ts';
import type { OptionTable } from './types.ts';

export const CONFIG_OPTIONS: OptionTable = {
  config: ['FILE', 'a JSON file with any subset of the settings'],
  data: ['DIR', 'the data directory; node N stores its files in DIR/N'],
  nodes: ['K', 'use only the first K configured nodes, as a cluster of K'],
  runtime: [
    'NAME',
    'async (one thread) or threaded (Raft and request handling in separate threads)',
  ],
  log: ['LEVEL', 'the log level: debug, info, warn or error'],
};

/** The settings that the help of a client command shows. It uses them only to find the nodes. */
export const CLIENT_CONFIG_OPTIONS: OptionTable = {
  data: ['DIR', 'connect to the nodes that run in this data directory, with their key'],
  config: ['FILE', 'a JSON file with any subset of the settings'],
};

export const CONNECTION_OPTIONS = {
  endpoints: [
    'LIST',
    'the nodes to connect to: tcp://HOST:PORT,… (default: RAFTMQ_ENDPOINTS, or the configured nodes)',
  ],
  keys: [
    'FILE',
    'the key file to authenticate with (default: RAFTMQ_KEYS, the secret in RAFTMQ_SECRET, or the cluster key in access.keys)',
  ],
} as const;
/** The options of a command that also receives events. */
export const SUBSCRIBER_OPTIONS = {
  ...CONNECTION_OPTIONS,
  'event-endpoints': [
    'LIST',
    'the events ports of all nodes, if this host cannot reach the advertised ones: tcp://HOST:PORT,…',
  ],
} as const;
export const TIMEOUT_MS = integer(1, TIMEOUT_MS_MAX, 'ms');
export const TIMEOUT = ['MS', 'the request timeout (default: 5000)', TIMEOUT_MS] as const;

/** An index, turn, term, count or duration. */
export const POSITIVE_INTEGER = integer(1, Number.MAX_SAFE_INTEGER);

export function jsonOption(subject: string) {
  return [null, `print ${subject} as a line of JSON`] as const;
}

export const TEXT = [
  null,
  'take VALUE as a string, even if it looks like JSON or a comment',
] as const;
