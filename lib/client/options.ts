import { KEY_BYTES_MAX } from '../protocol/client/arguments.ts';
import { findOperation } from '../protocol/client/operations.ts';
import { isUint } from '../protocol/codec.ts';
import { endpointProblem } from '../util/endpoint.ts';
import { ConfigError } from '../util/errors.ts';
import { suggestion } from '../util/suggest.ts';
import { isTimeout, refused, TIMEOUT_RANGE } from './request.ts';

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

type Rule = {
  /** What it is if it is left out. */
  readonly otherwise: unknown;
  readonly isSound: (value: unknown) => boolean;
  readonly must: string;
};
type Rules = Readonly<Record<string, Rule>>;
type SettingsOf<All extends Rules> = { readonly [Name in keyof All]: All[Name]['otherwise'] };

const isFlag = (value: unknown): boolean => typeof value === 'boolean';
const isText = (value: unknown): boolean => typeof value === 'string' && value !== '';
const isCount = (value: unknown): boolean => isUint(value) && value >= 1;
const isKey = (value: unknown): boolean =>
  typeof value === 'string' && value.isWellFormed() && Buffer.byteLength(value) <= KEY_BYTES_MAX;

const flag = (otherwise: boolean) => ({ otherwise, isSound: isFlag, must: 'be true or false' });
const count = (otherwise: number) => {
  return { otherwise, isSound: isCount, must: 'be an integer, at least 1' };
};
/** One that may be left out for good. */
const optional = <Value>(isSound: Rule['isSound'], must: string) => {
  return { otherwise: null as Value | null, isSound, must };
};

const RULES = {
  cluster: optional<string>(
    isText,
    'be the name of one; leave it out to take the first that answers',
  ),
  history: optional<number>(isCount, 'be the number that `status` tells'),
  keys: optional<string>(isText, 'be the path of a file, NAME.key_secret'),
  plain: flag(false),
  timeoutMs: optional<number>(isTimeout, `be ${TIMEOUT_RANGE}`),
  silenceMs: { otherwise: 1000, isSound: isTimeout, must: `be ${TIMEOUT_RANGE}` },
  pendingMax: count(16_384),
  pendingBytesMax: count(64 * 1024 * 1024),
  requestBytesMax: count(16 * 1024 * 1024),
  awaitStart: flag(true),
  follow: flag(true),
  session: flag(true),
  rawValues: flag(false),
} satisfies Record<Exclude<keyof ClientOptions, 'endpoints'>, Rule>;

const KEY = `be a string of at most ${KEY_BYTES_MAX} bytes of UTF-8`;
const WATCH_RULES = {
  prefix: optional<string>(isKey, KEY),
  key: optional<string>((key) => key !== '' && isKey(key), `${KEY}, and not empty`),
  since: optional<number>(isUint, 'be a rev: 0 is before the first change'),
  initial: flag(false),
  onCompacted: {
    otherwise: 'fail' as WatchOptions['onCompacted'],
    isSound: (value) => value === 'fail' || value === 'reread',
    must: 'be fail or reread',
  },
  bufferBytes: count(4 << 20),
  signal: optional<AbortSignal>((value) => value instanceof AbortSignal, 'be an AbortSignal'),
} satisfies Record<keyof WatchOptions, Rule>;

export type Settings = SettingsOf<typeof RULES> & { readonly endpoints: readonly string[] };
export type WatchSettings = SettingsOf<typeof WATCH_RULES>;

/** @throws {ConfigError} naming every one that cannot be used. */
export function checked(options: ClientOptions): Settings {
  if (typeof options !== 'object' || options === null) {
    throw new ConfigError(["options are needed, such as { endpoints: ['tcp://10.0.0.1:7201'] }"]);
  }
  const settings = settled(options, RULES, ['endpoints']);
  return { ...settings, endpoints: checkEndpoints(options.endpoints) };
}

/** @throws {ConfigError} with all that is wrong. */
export function checkedWatch(options: WatchOptions): WatchSettings {
  const settings = settled(options, WATCH_RULES);
  const { prefix, key, since, initial } = settings;
  if (initial && since !== null) throw new ConfigError(['initial: not together with since']);
  if (prefix !== null && key !== null) throw new ConfigError(['key: not together with prefix']);
  return settings;
}

/** What was given, and for what was left out what it is then. */
function settled<All extends Rules>(
  options: object,
  rules: All,
  others: readonly string[] = [],
): SettingsOf<All> {
  const given = options as Readonly<Record<string, unknown>>;
  const problems = strayIn(options, [...others, ...Object.keys(rules)]);
  const settings = Object.entries(rules).map(([name, { otherwise, isSound, must }]) => {
    const value = given[name] ?? otherwise;
    if (value !== otherwise && !isSound(value)) {
      problems.push(`${name} must ${must}, found ${String(value)}`);
    }
    return [name, value];
  });
  if (problems.length > 0) throw new ConfigError(problems);
  return Object.fromEntries(settings);
}

/** The endpoints, each once. @throws {ConfigError} naming every one that cannot be used. */
export function checkEndpoints(endpoints: readonly string[]): readonly string[] {
  // a program without types may give one endpoint as a text, or none
  if (!Array.isArray(endpoints)) {
    throw new ConfigError(['endpoints: a list is needed, such as ["tcp://10.0.0.1:7201"]']);
  }
  const problems = endpoints.flatMap((endpoint) => endpointProblem(endpoint) ?? []);
  if (endpoints.length === 0) problems.push('none given, name at least one node to connect to');
  if (problems.length > 0) throw new ConfigError(problems.map((what) => `endpoints: ${what}`));
  return [...new Set(endpoints)];
}

/** A sentence for each option that there is not: no compiler has told a program in plain JavaScript. */
function strayIn(options: object, names: readonly string[]): string[] {
  return Object.entries(options)
    .filter(([name, value]) => value !== undefined && !names.includes(name))
    .map(([name]) => {
      const begun = names.find((known) => known.startsWith(name));
      const hint = begun ? `did you mean ${begun}?` : suggestion(name, names);
      return `${name} is no option; ${hint}`;
    });
}

/** Of every request; the others are for programs that keep sessions of their own. */
const COMMON = ['timeoutMs', 'signal', 'timeout', 'session', 'seq', 'history'];

/** @throws {RaftmqError} BAD_REQUEST for an option that the operation does not have: it would do nothing, silently. */
export function refuseStray(op: string, options: object): void {
  if (Object.keys(options).length === 0) return;
  const { args = {} } = findOperation(op) ?? {};
  const own = Object.keys(args).filter((name) => args[name]?.optional === true);
  const ending = op === 'put' ? ['ttlMs'] : [];
  refuseOthers(op, options, [...own, ...ending, ...COMMON]);
}

/** @throws {RaftmqError} BAD_REQUEST for an option that is none of `names`. */
export function refuseOthers(op: string, options: object, names: readonly string[]): void {
  const [problem] = strayIn(options, names);
  if (problem !== undefined) throw refused(op, 'BAD_REQUEST', problem);
}
