import { findSecret } from '../../auth/secret.ts';
import { KEY_BYTES_MAX } from '../../protocol/client/arguments.ts';
import { isUint } from '../../protocol/codec.ts';
import { describeValue } from '../../util/describe-value.ts';
import { validateEndpoint } from '../../util/endpoint.ts';
import { ConfigError } from '../../util/errors.ts';
import type { Inlined } from '../../util/inlined.ts';
import { suggestion } from '../../util/suggest.ts';
import { BESIDE_NODE, DEFAULT_SECRET, ON_SERVED, QUICK_CLOSE } from './internal-options.ts';
import { isTimeout, TIMEOUT_RANGE } from './request.ts';

/** The options of `connect`. */
export type ClientOptions = {
  /** The client endpoints of some nodes, or preferably all, in the form `tcp://HOST:PORT`. */
  readonly endpoints: readonly string[];
  /**
   * The event endpoints that watches, channels and `events` subscribe to instead of the advertised
   * ones, such as forwarded ports. Channels need one for each node, or a load balancer for all.
   * Watches that cannot reach any event port poll for changes.
   */
  readonly eventEndpoints?: readonly string[] | undefined;
  /**
   * The expected cluster name. If omitted, the client adopts that of the first node that replies.
   */
  readonly cluster?: string | undefined;
  /**
   * The expected cluster ID, from the `history` field of `status`. Set it when you reuse revisions
   * or leases from an earlier run.
   */
  readonly history?: number | undefined;
  /**
   * The cluster's secret, a value from `raftmq secret --role`, `none`, or a list of those with commas.
   * If neither this nor `keys` is given, the client uses the variable `RAFTMQ_SECRET`.
   */
  readonly secret?: string | undefined;
  /** The path of a named key's NAME.key_secret file, to use instead of a secret. */
  readonly keys?: string | undefined;
  /**
   * The default request timeout in milliseconds. If neither this option nor the request sets a
   * timeout, requests also fail early once it is certain that the cluster has no quorum. For a
   * publish, this timeout starts when its batch is sent, so that a bulk load can take longer.
   * @default 5000
   */
  readonly timeoutMs?: number | undefined;
  /**
   * Whether to wait for the cluster to start. If false, requests without an explicit timeout fail
   * within a second when nothing is listening at any endpoint.
   * @default true
   */
  readonly awaitStart?: boolean | undefined;
  /**
   * The maximum number of pending requests. Further requests fail with `TOO_MANY_PENDING`. The requests
   * that keep locks, leases and watches alive do not count. If it is not set, as many calls of `publish`,
   * and of `send`, may wait as fit in `pendingBytesMax` at 512 bytes each, which is 131,072 by default.
   * @default 16384
   */
  readonly pendingMax?: number | undefined;
  /**
   * The maximum total size of pending requests. Further requests fail with `TOO_MANY_PENDING`.
   * @default 64 MiB
   */
  readonly pendingBytesMax?: number | undefined;
  /**
   * The maximum size of one request. A larger request fails with `TOO_LARGE`.
   * @default 16 MiB
   */
  readonly requestBytesMax?: number | undefined;
  /**
   * The node timeout in milliseconds. A node that does not reply within this time receives no
   * requests until it replies again.
   * @default 1000
   */
  readonly silenceMs?: number | undefined;
  /**
   * Whether to discover and connect to other members. If false, only `endpoints` are used.
   * Otherwise the client prefers the leader, or its only endpoint for as long as that is ready.
   * @default true
   */
  readonly follow?: boolean | undefined;
  /**
   * Whether to use a session, which makes writes safe to retry. If false, writes are slightly
   * cheaper, but a write with an unknown outcome is not retried, and each write waits for the reply
   * to the previous one of its key.
   * @default true
   */
  readonly session?: boolean | undefined;
  /**
   * Returns the values of keys as `Raw`, with their stored msgpack bytes, instead of decoding them.
   * @default false
   */
  readonly rawValues?: boolean | undefined;
};

/** The options of `connect` for a node on this host. */
export type LocalOptions = Inlined<
  Omit<ClientOptions, 'endpoints'> & {
    /**
     * The data directory in which the node runs. The client finds the node again after a restart, and
     * uses the key that the directory names, unless `secret` or `keys` is given.
     */
    readonly data: string;
    readonly endpoints?: undefined;
  }
>;

/** The options of `watch`. */
export type WatchOptions = {
  /** Watches the keys that start with this prefix. If empty or omitted, all keys are watched. */
  readonly prefix?: string | undefined;
  /** Watches a single key. It cannot be combined with `prefix`. */
  readonly key?: string | undefined;
  /**
   * Starts after this revision; 0 starts at the first change. If omitted, only new changes are
   * delivered.
   */
  readonly since?: number | undefined;
  /**
   * Delivers the current keys first, then `{ ready: true, rev }`, and then every later change.
   * @default false
   */
  readonly initial?: boolean | undefined;
  /**
   * The behavior when the next changes are no longer available. `fail` ends the watch with
   * `COMPACTED`, or with `OTHER_HISTORY` if the cluster has never reached that revision. `reread`
   * delivers all current keys between two `Reread` items and then continues.
   * @default 'fail'
   */
  readonly onCompacted?: 'fail' | 'reread' | undefined;
  /**
   * The approximate maximum size of changes buffered for a slow consumer.
   * @default 4 MiB
   */
  readonly bufferBytes?: number | undefined;
  /** Closes the watch when aborted. */
  readonly signal?: AbortSignal | undefined;
};

/** The options of `events`. */
export type EventsOptions = {
  /**
   * The approximate maximum size of events buffered for a slow consumer. Further ones are replaced
   * by one `events.dropped` event with their `count`.
   * @default 4 MiB
   */
  readonly bufferBytes?: number | undefined;
  /** Closes the stream when aborted. */
  readonly signal?: AbortSignal | undefined;
};

/** The options of `Channel.subscribe`. */
export type SubscribeOptions = {
  /**
   * Called if messages may have been missed, before the next message is delivered, and also if none
   * follows. Reload whatever the messages keep up to date. If it throws, the subscription fails.
   */
  readonly onGap?: (() => void) | undefined;
  /** Closes the subscription when aborted. */
  readonly signal?: AbortSignal | undefined;
};

type OptionRule = {
  readonly defaultValue: unknown;
  readonly isValid: (value: unknown) => boolean;
  readonly requirement: string;
};
type OptionRules = Readonly<Record<string, OptionRule>>;
type ResolvedOptions<Rules extends OptionRules> = {
  readonly [Name in keyof Rules]: Rules[Name]['defaultValue'];
};

const isBoolean = (value: unknown): boolean => typeof value === 'boolean';
const isNonEmptyString = (value: unknown): boolean => typeof value === 'string' && value !== '';
const isPositiveInteger = (value: unknown): boolean => isUint(value) && value >= 1;
const isEndpoint = (value: unknown): boolean =>
  typeof value === 'string' && validateEndpoint(value) === null;
const isKey = (value: unknown): boolean =>
  typeof value === 'string' && value.isWellFormed() && Buffer.byteLength(value) <= KEY_BYTES_MAX;

const booleanOption = (defaultValue: boolean) => ({
  defaultValue,
  isValid: isBoolean,
  requirement: 'be true or false',
});
const integerOption = (defaultValue: number) => {
  return { defaultValue, isValid: isPositiveInteger, requirement: 'be a positive integer' };
};
/** Creates the rule for an option that has no default. */
const optional = <Value>(isValid: OptionRule['isValid'], requirement: string) => {
  return { defaultValue: null as Value | null, isValid, requirement };
};

const CLIENT_RULES = {
  data: optional<string>(isNonEmptyString, 'be the path of a data directory'),
  eventEndpoints: optional<readonly string[]>(
    (list) => Array.isArray(list) && list.length > 0 && list.every(isEndpoint),
    'be a non-empty array of endpoints of the form tcp://HOST:PORT',
  ),
  cluster: optional<string>(
    isNonEmptyString,
    'be a non-empty cluster name (omit it to accept the first cluster that replies)',
  ),
  history: optional<number>(
    isPositiveInteger,
    'be a cluster ID, as in the `history` field of `status`',
  ),
  keys: optional<string>(isNonEmptyString, 'be the path of a NAME.key_secret file'),
  timeoutMs: optional<number>(isTimeout, `be ${TIMEOUT_RANGE}`),
  silenceMs: { defaultValue: 1000, isValid: isTimeout, requirement: `be ${TIMEOUT_RANGE}` },
  pendingMax: integerOption(16_384),
  pendingBytesMax: integerOption(64 * 1024 * 1024),
  requestBytesMax: integerOption(16 * 1024 * 1024),
  awaitStart: booleanOption(true),
  follow: booleanOption(true),
  session: booleanOption(true),
  rawValues: booleanOption(false),
} satisfies Record<Exclude<keyof LocalOptions, 'endpoints' | 'secret'>, OptionRule>;

const KEY_REQUIREMENT = `be a string of at most ${KEY_BYTES_MAX} bytes of UTF-8`;
const WATCH_RULES = {
  prefix: optional<string>(isKey, KEY_REQUIREMENT),
  key: optional<string>((key) => key !== '' && isKey(key), `${KEY_REQUIREMENT}, and not empty`),
  since: optional<number>(isUint, 'be a revision (0 starts before the first change)'),
  initial: booleanOption(false),
  onCompacted: {
    defaultValue: 'fail' as WatchOptions['onCompacted'],
    isValid: (value) => value === 'fail' || value === 'reread',
    requirement: "be 'fail' or 'reread'",
  },
  bufferBytes: integerOption(4 << 20),
  signal: optional<AbortSignal>(isAbortSignal, 'be an AbortSignal'),
} satisfies Record<keyof WatchOptions, OptionRule>;

export type ClientSettings = ResolvedOptions<typeof CLIENT_RULES> & {
  /** The option `secret`, or else the variable. */
  readonly secret: string | undefined;
  /** True if an option gives the credentials, so that a data directory does not. */
  readonly hasCredentials: boolean;
  /** Whether the seeds run on this host. */
  readonly isBesideNode: boolean;
  /** See `QUICK_CLOSE`. */
  readonly closesQuickly: boolean;
  /** See `ON_SERVED`. */
  readonly onServed?: ((isServed: boolean) => void) | undefined;
  /** Empty if the nodes are found through `data`. */
  readonly endpoints: readonly string[];
};
export type WatchSettings = ResolvedOptions<typeof WATCH_RULES>;

/**
 * Validates the client options and fills in defaults.
 * @throws {ConfigError} Listing the invalid options.
 */
export function resolveClientOptions(options: ClientOptions | LocalOptions): ClientSettings {
  if (!isOptionsObject(options)) {
    throw new ConfigError([
      "an options object is required, such as { endpoints: ['tcp://10.0.0.1:7201'] }",
    ]);
  }
  const closesQuickly = QUICK_CLOSE in options;
  const { [ON_SERVED]: onServed } = options as { [ON_SERVED]?: ClientSettings['onServed'] };
  const resolved = resolveOptions(options, CLIENT_RULES, ['endpoints', 'secret']);
  const settings = { ...resolved, ...resolveCredentials(options), closesQuickly, onServed };
  const { endpoints } = options;
  if (settings.data === null)
    return {
      ...settings,
      isBesideNode: BESIDE_NODE in options,
      endpoints: checkEndpoints(endpoints as string[]),
    };
  if (endpoints === undefined) return { ...settings, isBesideNode: true, endpoints: [] };
  throw new ConfigError(['data: cannot be combined with endpoints; give one of the two']);
}

function resolveCredentials(
  options: Pick<ClientOptions, 'keys' | 'secret'> & { readonly [DEFAULT_SECRET]?: string },
): Pick<ClientSettings, 'secret' | 'hasCredentials'> {
  const { keys, secret } = options;
  if (keys == null)
    return {
      secret: findSecret(secret ?? options[DEFAULT_SECRET]),
      hasCredentials: secret != null,
    };
  if (secret == null) return { secret: undefined, hasCredentials: true };
  throw new ConfigError(['secret: cannot be combined with keys; give one of the two']);
}

/**
 * Validates the watch options and fills in defaults.
 * @throws {ConfigError} Listing the invalid options.
 */
export function resolveWatchOptions(options: WatchOptions): WatchSettings {
  const settings = resolveOptions(options, WATCH_RULES);
  const { prefix, key, since, initial } = settings;
  if (initial && since !== null) throw new ConfigError(['initial: cannot be combined with since']);
  if (prefix !== null && key !== null)
    throw new ConfigError(['key: cannot be combined with prefix']);
  return settings;
}

/**
 * Validates the options of `events` and fills in defaults.
 * @throws {ConfigError} Listing the invalid options.
 */
export function resolveEventsOptions(
  options: EventsOptions,
): Pick<WatchSettings, keyof EventsOptions> {
  const { bufferBytes, signal } = WATCH_RULES;
  return resolveOptions(options, { bufferBytes, signal });
}

/**
 * Validates the options of `Channel.subscribe`.
 * @throws {ConfigError} Listing the invalid options.
 */
export function resolveSubscribeOptions(options: SubscribeOptions): {
  readonly signal: AbortSignal | null;
  readonly onGap: (() => void) | null;
} {
  const onGap = optional<() => void>((value) => typeof value === 'function', 'be a function');
  return resolveOptions(options, { signal: WATCH_RULES.signal, onGap });
}

/**
 * Checks `options` against `rules` and fills in defaults. `extraNames` are allowed but not checked.
 */
function resolveOptions<Rules extends OptionRules>(
  options: object,
  rules: Rules,
  extraNames: readonly string[] = [],
): ResolvedOptions<Rules> {
  if (!isOptionsObject(options)) {
    const example = `{ ${Object.keys(rules).slice(0, 2).join(', ')} }`;
    const found = describeValue(options);
    throw new ConfigError([`the options must be an object such as ${example}, found ${found}`]);
  }
  const errors = findUnknownOptions(options, [...extraNames, ...Object.keys(rules)]);
  const settings = Object.entries(rules).map(([name, { defaultValue, isValid, requirement }]) => {
    const value = options[name] ?? defaultValue;
    if (value !== defaultValue && !isValid(value)) {
      errors.push(`${name} must ${requirement}, found ${describeValue(value)}`);
    }
    return [name, value];
  });
  if (errors.length > 0) throw new ConfigError(errors);
  return Object.fromEntries(settings);
}

/**
 * Validates the endpoints and removes duplicates.
 * @throws {ConfigError} Listing the invalid endpoints.
 */
export function checkEndpoints(endpoints: readonly string[]): readonly string[] {
  // A JavaScript caller may pass a single string, or nothing.
  if (!Array.isArray(endpoints)) {
    throw new ConfigError(['endpoints: must be an array, such as ["tcp://10.0.0.1:7201"]']);
  }
  const errors = endpoints.flatMap((endpoint) => validateEndpoint(endpoint) ?? []);
  if (endpoints.length === 0) errors.push('the list is empty; specify at least one node');
  if (errors.length > 0) throw new ConfigError(errors.map((error) => `endpoints: ${error}`));
  return [...new Set(endpoints)];
}

/**
 * Returns an error message for each unknown option. JavaScript callers have no compiler to catch
 * them.
 */
export function findUnknownOptions(options: object, names: readonly string[]): string[] {
  return Object.entries(options)
    .filter(([name, value]) => value !== undefined && !names.includes(name))
    .map(([name]) => {
      const completion = names.find((known) => known.startsWith(name));
      const hint = completion ? `did you mean ${completion}?` : suggestion(name, names);
      return `unknown option ${name}; ${hint}`;
    });
}

/**
 * Whether a value can hold named options or fields. An array, a promise or a signal in that place is a
 * mistake. An `AbortController` has a `signal`, so it works as the options.
 */
export function isOptionsObject(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false;
  return Object.prototype.toString.call(value) === '[object Object]' || 'signal' in value;
}

/** Like Node.js, this also accepts the signals of other realms, such as that of a test runner. */
export function isAbortSignal(value: unknown): value is AbortSignal {
  const { aborted, addEventListener } = (value ?? {}) as Partial<AbortSignal>;
  return typeof aborted === 'boolean' && typeof addEventListener === 'function';
}
