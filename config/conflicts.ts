import { isLoopback, isWildcard } from '../lib/util/endpoint.ts';
import { type Config, type SettingPath, valueAt } from './schema.ts';
import type { NodeAddress } from './values.ts';

/** Settings that are valid individually but not in combination. */
export type Conflict = { readonly paths: readonly SettingPath[]; readonly message: string };

/** An upper bound on what a request adds to its value: the key, the field names and the log record header. */
const REQUEST_OVERHEAD_BYTES = 4096;
const MIN_RECORDING_BYTES = 1 << 20;

/** Checks the rules that the type of a single setting cannot express. */
export function* findConflicts(config: Config): Iterable<Conflict> {
  const { record } = config;
  yield* findTimingConflicts(config.raft);
  yield* findNodeConflicts(config.nodes);
  if (record.bytes > 0 && record.bytes < MIN_RECORDING_BYTES) {
    yield {
      paths: ['record.bytes'],
      message: `record.bytes is ${record.bytes}, which is too small for a useful recording; use at least ${MIN_RECORDING_BYTES}, or 0 to disable recording`,
    };
  }
  yield* findSizeConflicts(config);
}

function* findTimingConflicts({ heartbeat, election }: Config['raft']): Iterable<Conflict> {
  const [min, max] = election;
  if (heartbeat * 3 > min) {
    yield {
      paths: ['raft.election', 'raft.heartbeat'],
      message: `raft.election starts at ${min} ms, which is less than 3 heartbeats of ${heartbeat} ms, so one lost heartbeat could start an election; raise raft.election or lower raft.heartbeat`,
    };
  }
  if (min >= max) {
    yield {
      paths: ['raft.election'],
      message: `raft.election is [${min}, ${max}], but the second number must be greater than the first, because equal timeouts cause split votes`,
    };
  }
}

function* findNodeConflicts(nodes: readonly NodeAddress[]): Iterable<Conflict> {
  for (const id of findDuplicates(nodes.map((node) => node.id))) {
    yield { paths: ['nodes'], message: `nodes: duplicate ID ${id}; give each node a unique ID` };
  }
  for (const address of findDuplicates(nodes.flatMap(listenAddresses))) {
    yield {
      paths: ['nodes'],
      message: `nodes: duplicate address ${address}; give each endpoint its own port`,
    };
  }
}

/** The size at `inner` plus `overhead` bytes must not exceed the size at `outer`. */
type SizeRule = readonly [inner: SettingPath, outer: SettingPath, reason: string, overhead: number];

const VALUE_CONTAINERS: readonly SettingPath[] = [
  'raft.uncommittedBytes',
  'wal.segmentBytes',
  'client.pendingBytes',
];

const SIZE_RULES: readonly SizeRule[] = [
  ['raft.messageBytes', 'raft.inflightBytes', 'no message could be sent', 0],
  [
    'raft.messageBytes',
    'snapshot.keepBytes',
    'a follower that misses a single message would need a snapshot',
    0,
  ],
  ...VALUE_CONTAINERS.map((outer): SizeRule => {
    const reason = 'the largest value could not be written';
    return ['client.valueBytes', outer, reason, REQUEST_OVERHEAD_BYTES];
  }),
];

function* findSizeConflicts(config: Config): Iterable<Conflict> {
  for (const [inner, outer, reason, overhead] of SIZE_RULES) {
    const innerSize = valueAt(config, inner) as number;
    const outerSize = valueAt(config, outer) as number;
    if (innerSize + overhead <= outerSize) continue;
    const required = overhead === 0 ? innerSize : `${innerSize} plus ${overhead} bytes of overhead`;
    yield {
      paths: [inner, outer],
      message: `${outer} is ${outerSize}, but must be at least ${inner} (${required}); otherwise ${reason}`,
    };
  }
}

/**
 * Returns a node's listen addresses as lowercase `host:port`, so that they compare across schemes.
 * Every machine has its own loopback and wildcard addresses, so those are qualified with the host
 * of the peer endpoint.
 */
function listenAddresses({ peer, client, events, http }: NodeAddress): readonly string[] {
  const hostOf = (address: string): string => address.replace(/:\d+$/, '');
  const addresses = [peer, client, events, ...(http === undefined ? [] : [http])].map((address) =>
    address.replace(/^\w+:\/\/|\/$/g, '').toLowerCase(),
  );
  const machine = hostOf(addresses[0] as string);
  if (isLoopback(machine)) return addresses;
  return addresses.map((address) => {
    const isLocal = isLoopback(hostOf(address)) || isWildcard(hostOf(address));
    return isLocal ? `${address} on ${machine}` : address;
  });
}

function findDuplicates<T>(values: readonly T[]): readonly T[] {
  return [...new Set(values.filter((value, index) => values.indexOf(value) !== index))];
}
