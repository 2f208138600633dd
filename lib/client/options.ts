import { KEY_BYTES_MAX } from '../protocol/client/arguments.ts';
import { findOperation } from '../protocol/client/operations.ts';
import { isUint } from '../protocol/codec.ts';
import { validateEndpoint } from '../util/endpoint.ts';
import { ConfigError } from '../util/errors.ts';
import { suggestion } from '../util/suggest.ts';
import { clientError, isTimeout, TIMEOUT_RANGE } from './request.ts';

export type ClientOptions = {
  /** Client endpoints of some nodes, or better of all: `tcp://HOST:PORT`. */
  readonly endpoints: readonly string[];
  /** Name of the cluster; left out, that of the first node that answers. */
  readonly cluster?: string | undefined;
  /** The history that is meant, as `status` tells it: for revs and leases from an earlier run. */
  readonly history?: number | undefined;
  /** The file with the key of this client, NAME.key_secret, for a cluster that demands one. */
  readonly keys?: string | undefined;
  /** True, beside `keys`: nodes that take no keys yet are asked as well, in the clear (false). */
  readonly plain?: boolean | undefined;
  /** Deadline of requests that name none, in ms (5000, or sooner once no majority runs). */
  readonly timeoutMs?: number | undefined;
  /** False: where nothing listens at any endpoint, requests fail within a second (true). */
  readonly awaitStart?: boolean | undefined;
  /** Most unanswered requests (16384). One more is rejected with TOO_MANY_PENDING. */
  readonly pendingMax?: number | undefined;
  /** Most bytes that they hold (64 MiB). One that would exceed it is rejected likewise. */
  readonly pendingBytesMax?: number | undefined;
  /** Largest request (16 MiB); a larger one is rejected with TOO_LARGE. */
  readonly requestBytesMax?: number | undefined;
  /** A node that does not answer for so long, in ms (1000), is not asked until it does. */
  readonly silenceMs?: number | undefined;
  /** False: connects to `endpoints` only (true: to members as they come and go). */
  readonly follow?: boolean | undefined;
  /** False: a write whose outcome is unknown is not sent again, and each is cheaper (true). */
  readonly session?: boolean | undefined;
  /**
   * Returns the values of keys as `Raw`, with their stored msgpack bytes, instead of decoding them.
   * @default false
   */
  readonly rawValues?: boolean | undefined;
};

export type WatchOptions = {
  /** Changes of keys that start with this; '' or left out, of all keys. */
  readonly prefix?: string | undefined;
  /** Changes of this key only. Not together with `prefix`. */
  readonly key?: string | undefined;
  /** Begin after this rev, 0 for the very first change. Left out: with what is written from now on. */
  readonly since?: number | undefined;
  /** Begin with the keys as they are; then comes `{ ready: true, rev }`, and every change after. */
  readonly initial?: boolean | undefined;
  /**
   * When changes that are next are gone: `fail` ends the watch (the default), with COMPACTED, or OTHER_HISTORY if the
   * cluster has never got so far; `reread` hands over all keys between two `Reread` items, and goes on from there.
   */
  readonly onCompacted?: 'fail' | 'reread' | undefined;
  /** About how many bytes of changes may wait to be taken (4 MiB). */
  readonly bufferBytes?: number | undefined;
  /** Ends the watch, as `close` does. */
  readonly signal?: AbortSignal | undefined;
};

type OptionRule = {
  /** What it is if it is left out. */
  readonly defaultValue: unknown;
  readonly isValid: (value: unknown) => boolean;
  readonly requirement: string;
};
type OptionRules = Readonly<Record<string, OptionRule>>;
type ResolvedOptions<Table extends OptionRules> = {
  readonly [Name in keyof Table]: Table[Name]['defaultValue'];
};

const isBoolean = (value: unknown): boolean => typeof value === 'boolean';
const isNonEmptyString = (value: unknown): boolean => typeof value === 'string' && value !== '';
const isPositiveInteger = (value: unknown): boolean => isUint(value) && value >= 1;
const isKey = (value: unknown): boolean =>
  typeof value === 'string' && value.isWellFormed() && Buffer.byteLength(value) <= KEY_BYTES_MAX;

const booleanOption = (defaultValue: boolean) => ({
  defaultValue,
  isValid: isBoolean,
  requirement: 'be true or false',
});
const integerOption = (defaultValue: number) => {
  return { defaultValue, isValid: isPositiveInteger, requirement: 'be an integer, at least 1' };
};
/** One that may be left out for good. */
const optional = <Value>(isValid: OptionRule['isValid'], requirement: string) => {
  return { defaultValue: null as Value | null, isValid, requirement };
};

const CLIENT_RULES = {
  cluster: optional<string>(
    isNonEmptyString,
    'be the name of one; leave it out to take the first that answers',
  ),
  history: optional<number>(isPositiveInteger, 'be the number that `status` tells'),
  keys: optional<string>(isNonEmptyString, 'be the path of a file, NAME.key_secret'),
  plain: booleanOption(false),
  timeoutMs: optional<number>(isTimeout, `be ${TIMEOUT_RANGE}`),
  silenceMs: { defaultValue: 1000, isValid: isTimeout, requirement: `be ${TIMEOUT_RANGE}` },
  pendingMax: integerOption(16_384),
  pendingBytesMax: integerOption(64 * 1024 * 1024),
  requestBytesMax: integerOption(16 * 1024 * 1024),
  awaitStart: booleanOption(true),
  follow: booleanOption(true),
  session: booleanOption(true),
  rawValues: booleanOption(false),
} satisfies Record<Exclude<keyof ClientOptions, 'endpoints'>, OptionRule>;

const KEY_REQUIREMENT = `be a string of at most ${KEY_BYTES_MAX} bytes of UTF-8`;
const WATCH_RULES = {
  prefix: optional<string>(isKey, KEY_REQUIREMENT),
  key: optional<string>((key) => key !== '' && isKey(key), `${KEY_REQUIREMENT}, and not empty`),
  since: optional<number>(isUint, 'be a rev: 0 is before the first change'),
  initial: booleanOption(false),
  onCompacted: {
    defaultValue: 'fail' as WatchOptions['onCompacted'],
    isValid: (value) => value === 'fail' || value === 'reread',
    requirement: 'be fail or reread',
  },
  bufferBytes: integerOption(4 << 20),
  signal: optional<AbortSignal>((value) => value instanceof AbortSignal, 'be an AbortSignal'),
} satisfies Record<keyof WatchOptions, OptionRule>;

export type ClientSettings = ResolvedOptions<typeof CLIENT_RULES> & {
  readonly endpoints: readonly string[];
};
export type WatchSettings = ResolvedOptions<typeof WATCH_RULES>;

/** @throws {ConfigError} naming every one that cannot be used. */
export function resolveClientOptions(options: ClientOptions): ClientSettings {
  if (typeof options !== 'object' || options === null) {
    throw new ConfigError(["options are needed, such as { endpoints: ['tcp://10.0.0.1:7201'] }"]);
  }
  const settings = resolveOptions(options, CLIENT_RULES, ['endpoints']);
  return { ...settings, endpoints: checkEndpoints(options.endpoints) };
}

/** @throws {ConfigError} with all that is wrong. */
export function resolveWatchOptions(options: WatchOptions): WatchSettings {
  const settings = resolveOptions(options, WATCH_RULES);
  const { prefix, key, since, initial } = settings;
  if (initial && since !== null) throw new ConfigError(['initial: not together with since']);
  if (prefix !== null && key !== null) throw new ConfigError(['key: not together with prefix']);
  return settings;
}

/** What was given, and for what was left out what it is then. */
function resolveOptions<Table extends OptionRules>(
  options: object,
  rules: Table,
  extraNames: readonly string[] = [],
): ResolvedOptions<Table> {
  const values = options as Readonly<Record<string, unknown>>;
  const errors = findUnknownOptions(options, [...extraNames, ...Object.keys(rules)]);
  const settings = Object.entries(rules).map(([name, { defaultValue, isValid, requirement }]) => {
    const value = values[name] ?? defaultValue;
    if (value !== defaultValue && !isValid(value)) {
      errors.push(`${name} must ${requirement}, found ${String(value)}`);
    }
    return [name, value];
  });
  if (errors.length > 0) throw new ConfigError(errors);
  return Object.fromEntries(settings);
}

/** The endpoints, each once. @throws {ConfigError} naming every one that cannot be used. */
export function checkEndpoints(endpoints: readonly string[]): readonly string[] {
  // a program without types may give one endpoint as a text, or none
  if (!Array.isArray(endpoints)) {
    throw new ConfigError(['endpoints: a list is needed, such as ["tcp://10.0.0.1:7201"]']);
  }
  const errors = endpoints.flatMap((endpoint) => validateEndpoint(endpoint) ?? []);
  if (endpoints.length === 0) errors.push('none given, name at least one node to connect to');
  if (errors.length > 0) throw new ConfigError(errors.map((error) => `endpoints: ${error}`));
  return [...new Set(endpoints)];
}

/** A sentence for each option that there is not: no compiler has told a program in plain JavaScript. */
function findUnknownOptions(options: object, names: readonly string[]): string[] {
  return Object.entries(options)
    .filter(([name, value]) => value !== undefined && !names.includes(name))
    .map(([name]) => {
      const completion = names.find((known) => known.startsWith(name));
      const hint = completion ? `did you mean ${completion}?` : suggestion(name, names);
      return `${name} is no option; ${hint}`;
    });
}

/** Of every request; the others are for programs that keep sessions of their own. */
const COMMON_OPTIONS = ['timeoutMs', 'signal', 'timeout', 'session', 'seq', 'history'];

/** @throws {RaftmqError} BAD_REQUEST for an option that the operation does not have: it would do nothing, silently. */
export function checkRequestOptions(op: string, options: object): void {
  if (Object.keys(options).length === 0) return;
  const { args = {} } = findOperation(op) ?? {};
  const operationOptions = Object.keys(args).filter((name) => args[name]?.optional === true);
  const ttlOptions = op === 'put' ? ['ttlMs'] : [];
  checkOptionNames(op, options, [...operationOptions, ...ttlOptions, ...COMMON_OPTIONS]);
}

/** @throws {RaftmqError} BAD_REQUEST for an option that is none of `names`. */
export function checkOptionNames(op: string, options: object, names: readonly string[]): void {
  const [error] = findUnknownOptions(options, names);
  if (error !== undefined) throw clientError(op, 'BAD_REQUEST', error);
}
