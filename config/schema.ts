import { NEWEST_VERSION, OLDEST_VERSION } from '../lib/raft/membership/cluster-version.ts';
import {
  choice,
  DIRECTORY,
  integer,
  isPlainObject,
  LISTEN_HOST,
  matching,
  NODES,
  orEmpty,
  orZero,
  range,
  type ValueType,
} from './values.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const GIB = 1024 * MIB;

/** The upper limits of `client.valueBytes` and `raft.messageBytes` on any node. */
export const VALUE_BYTES_MAX = 64 * MIB;
export const MESSAGE_BYTES_MAX = 256 * MIB;

/**
 * The type of every setting, in the order of default.json. The `Config` type and all validation derive from it.
 * descriptions.ts explains each setting.
 */
const SCHEMA = {
  cluster: matching('1 to 64 letters, digits, ".", "_" or "-"', /^[\w.-]{1,64}$/),
  nodes: NODES,
  listen: { host: orEmpty(LISTEN_HOST) },
  bootstrap: choice(['majority', 'all']),
  data: DIRECTORY,
  runtime: choice(['async', 'threaded']),
  clusterVersion: integer(OLDEST_VERSION, NEWEST_VERSION),
  raft: {
    heartbeat: integer(1, 60_000, 'ms'),
    election: range(3, 600_000, 'ms'),
    inflightMessages: integer(1, 65_536),
    inflightBytes: integer(64 * KIB, 4 * GIB, 'bytes'),
    messageBytes: integer(16 * KIB, MESSAGE_BYTES_MAX, 'bytes'),
    windowBytes: orZero(integer(64 * KIB, 16 * GIB, 'bytes')),
    uncommittedBytes: integer(64 * KIB, 16 * GIB, 'bytes'),
    diskStall: integer(100, 600_000, 'ms'),
    clockDrift: integer(0, 100, '%'),
  },
  wal: { segmentBytes: integer(64 * KIB, 2 * GIB, 'bytes') },
  db: {
    historyRevs: integer(0, 1_000_000_000),
    historyBytes: integer(0, 1024 * GIB, 'bytes'),
    quotaBytes: integer(0, 1024 * 1024 * GIB, 'bytes'),
    memtableBytes: integer(0, 4 * GIB, 'bytes'),
  },
  snapshot: {
    everyEntries: integer(1, 1_000_000_000),
    everyBytes: orZero(integer(64 * KIB, 1024 * GIB, 'bytes')),
    keepEntries: integer(0, 1_000_000_000),
    keepBytes: integer(64 * KIB, 1024 * GIB, 'bytes'),
    chunkBytes: integer(KIB, 16 * MIB, 'bytes'),
  },
  client: {
    valueBytes: integer(KIB, VALUE_BYTES_MAX, 'bytes'),
    pendingRequests: integer(1, 10_000_000),
    pendingBytes: integer(64 * KIB, 16 * GIB, 'bytes'),
    sessions: integer(1, 1_000_000),
    leases: integer(1, 1_000_000),
  },
  access: { keys: orEmpty(DIRECTORY) },
  record: { bytes: integer(0, 1024 * GIB, 'bytes') },
  log: {
    level: choice(['debug', 'info', 'warn', 'error']),
    format: choice(['auto', 'pretty', 'json']),
    status: choice(['auto', 'off']),
  },
} as const;

/**
 * The settings of a node (docs/deployment.md#settings). `createConfig` validates them and adds the defaults.
 */
export type Config = ValuesOf<typeof SCHEMA>;
type ValuesOf<Section> = {
  readonly [Name in keyof Section]: Section[Name] extends ValueType<infer Value>
    ? Value
    : ValuesOf<Section[Name]>;
};

/** The dotted name of a setting, such as `raft.heartbeat`. It is also the name of its flag. */
export type SettingPath = PathsOf<typeof SCHEMA>;
type PathsOf<Section> = {
  [Name in keyof Section & string]: Section[Name] extends ValueType
    ? Name
    : `${Name}.${PathsOf<Section[Name]>}`;
}[keyof Section & string];

/** The type of every setting, by path. */
export const SETTING_TYPES: ReadonlyMap<string, ValueType> = new Map(flatten(SCHEMA, ''));

function flatten(section: object, prefix: string): readonly (readonly [string, ValueType])[] {
  return Object.entries(section).flatMap(([name, child]) => {
    const path = prefix + name;
    return 'validate' in child ? [[path, child] as const] : flatten(child, `${path}.`);
  });
}

export const PATHS: readonly string[] = [...SETTING_TYPES.keys()];
export const SECTIONS: readonly string[] = [
  ...new Set(PATHS.flatMap((path) => path.split('.').slice(0, -1))),
];

/** Returns the value at a dotted path, or undefined if the tree does not contain it. */
export function valueAt(tree: unknown, path: string): unknown {
  return path.split('.').reduce((value, name) => {
    return isPlainObject(value) && Object.hasOwn(value, name) ? value[name] : undefined;
  }, tree);
}
