/**
 * Generates requests from the table of operations. A new operation or argument is generated as soon as it
 * is in that table, and needs a row in `VALUES` only if no row has its name or its type.
 */
import {
  type Argument,
  OPERATIONS,
  type OperationSpec,
} from '../../../../lib/protocol/client/operations.ts';
import { JOB_STATES } from '../../../../lib/protocol/client/queue-fields.ts';
import { RELEASE_KINDS } from '../../../../lib/protocol/client/queue-operations.ts';
import { READ_OPTIONS } from '../../../../lib/protocol/client/read-options.ts';
import { OFFERED_ID_COUNT } from '../../../../lib/protocol/client/sessions.ts';
import type { Prng } from '../../../../lib/sim/prng.ts';
import type { TestRequest } from '../models/kv-driver.ts';

export const HOUR_MS = 3_600_000;
export const QUEUES = ['a', 'b'];
export const NOTICES_QUEUE = 'notices';
export const OWNERS = [1, 2];
const LOCK_PREFIX = 'lock/';
const KEYS = ['k/1', 'k/2', 'k/3', 'l/1', 'n'];
const SMALL_VALUES = [1, 2, 3, 'text', null, { a: [1.5] }, 'x'.repeat(300)];
/** A few replies with this value fill the reply cache of a session. */
const LARGE_VALUE = 'x'.repeat(70_000);
const DURATIONS_MS = [50, 300, 2000, 2000, 20_000, HOUR_MS];
/** A cursor before every job. */
const FIRST_POSITION = '00'.repeat(13);

/** The operations that the database executes, by name. */
export const DATABASE_OPERATIONS: ReadonlyMap<string, OperationSpec> = new Map(
  Object.entries<OperationSpec>(OPERATIONS).filter(
    ([, { kind }]) => kind === 'write' || kind === 'read',
  ),
);

/** The values of the argument types that are enumerations. */
export const CHOICES: { readonly [Type in Argument['type']]?: readonly string[] } = {
  jobState: JOB_STATES,
  releaseKind: RELEASE_KINDS,
};

export type Claim = {
  readonly queue: string;
  readonly claim: number;
  readonly ids: readonly number[];
};

/** The names that clients have learned from replies, the newest last. Some of them are outdated. */
export class KnownNames {
  leases: number[] = [];
  sessions: number[] = [];
  claims: Claim[] = [];
  readonly jobs: { readonly queue: string; readonly id: number }[] = [];
  readonly waiters: { readonly key: string; readonly rev: number }[] = [];
  /** Returns the IDs of the first jobs in a state, on which the caches of a queue depend. */
  listFirstJobs: (queue: string, state: string) => readonly number[] = () => [];
  /** The serials of the repeating jobs that wait for their next tick. */
  unplanned: readonly number[] = [];
  rev = 0;
  logTime = 0;
  wallMs = Date.UTC(2030, 0, 1);
}

/** The choices that stay the same throughout a log. */
export type RequestStyle = {
  /** The operations to choose from. A name occurs as often as its weight. */
  readonly operations: readonly string[];
  readonly queues: readonly string[];
  /** Whether some requests have large values. */
  readonly isLarge: boolean;
};

/** The input of a row of `VALUES`. `args` has the arguments of the request that are already chosen. */
type Draft = {
  readonly random: Prng;
  readonly known: KnownNames;
  readonly style: RequestStyle;
  readonly args: Record<string, unknown>;
};
type Generate = (draft: Draft) => unknown;

function oneOf(...values: readonly unknown[]): Generate {
  return ({ random }) => random.pick(values);
}

function listOf(generate: Generate): Generate {
  return (draft) => Array.from({ length: draft.random.pick([1, 1, 2, 3]) }, () => generate(draft));
}

function pickRecent<T>(random: Prng, items: readonly T[], count: number): T | undefined {
  return random.pick(items.slice(-count));
}

/** Returns one of `labels` for each value of a publish. */
function labelsOf(...labels: readonly (string | null)[]): Generate {
  return ({ random, args }) => (args['values'] as unknown[]).map(() => random.pick(labels));
}

const duration = oneOf(...DURATIONS_MS);
const group = oneOf('group 1', 'group 1', 'group 2');
const key: Generate = ({ random, known }) =>
  (random.happens(0.15) && pickRecent(random, known.waiters, 3)?.key) || random.pick(KEYS);
const value: Generate = ({ random, style }) =>
  style.isLarge && random.happens(0.3) ? LARGE_VALUE : random.pick(SMALL_VALUES);
const lease: Generate = ({ random, known }) => pickRecent(random, known.leases, 3) ?? 1;
const rev: Generate = ({ random, known }) => Math.max(1, known.rev - random.pick([0, 1, 3, 40]));
const wallTime: Generate = ({ random, known }) => known.wallMs + random.pick([-1000, 500, 5000]);
const expectation: Generate = (draft) =>
  draft.random.pick([
    { absent: true },
    { value: value(draft) },
    { rev: rev(draft) },
    { created: rev(draft) },
  ]);

/** Returns the ID of a job in the claim of the request, or else of a recent or a foremost job in its queue. */
const jobId: Generate = ({ random, known, args }) => {
  const held = known.claims.find(({ claim }) => claim === args['claim']);
  // A claim may have no jobs left, which makes the request invalid.
  if (held) return random.pick(held.ids) ?? null;
  const first =
    random.happens(0.5) &&
    known.listFirstJobs(String(args['queue']), random.pick(['ready', ...JOB_STATES]));
  if (first && first.length > 0) return random.pick([first[0], ...first]);
  const jobs = known.jobs.slice(-30).filter(({ queue }) => queue === args['queue']);
  return pickRecent(random, jobs, random.pick([3, 10]))?.id ?? 1;
};

const step: Generate = (draft) => {
  const steps = draft.style.operations.filter((op) => DATABASE_OPERATIONS.get(op)?.isStep);
  return generateRequest(draft.random.pick(steps) ?? 'put', draft, true);
};

/** Generates the value of an argument. A row is found by `OPERATION.NAME`, then by name, then by `<TYPE>`. */
const VALUES: Readonly<Record<string, Generate>> = {
  '<key>': key,
  '<value>': value,
  '<uint>': oneOf(1, 2, 3),
  '<int64>': oneOf(-3, 5),
  '<boolean>': oneOf(true, true, false),
  '<bound>': oneOf('k/', 'k/2', 'l', 'b'),
  '<filter>': listOf(oneOf('k/', 'k/1', 'n')),
  '<expect>': expectation,
  '<leaseOption>': (draft) => (draft.random.happens(0.3) ? 'keep' : lease(draft)),
  '<conditions>': (draft) => [{ key: key(draft), expect: expectation(draft) }],
  '<steps>': listOf(step),
  '<ids>': (draft) => [...new Set(listOf(jobId)(draft) as number[])],
  '<reason>': oneOf('it failed', 'a long reason '.repeat(10)),
  '<repeat>': oneOf(
    { every: 200 },
    { every: 5000 },
    { cron: '* * * * *' },
    { cron: '30 2 * * *', timeZone: 'Asia/Tokyo' },
  ),
  '<keepDead>': oneOf({}, {}, { count: 0 }, { count: 2 }, { age: 1000 }, { count: 5, age: 20_000 }),
  '<rateLimit>': oneOf({}, { count: 2, period: 500 }, { count: 5, period: 5000 }),
  '<jobResults>': (draft) =>
    (draft.args['ids'] as number[]).map((id) =>
      draft.random.happens(0.8) ? { id, value: value(draft) } : { id, error: 'it is too large' },
    ),
  '<values>': listOf(oneOf(...SMALL_VALUES)),
  ttl: duration,
  delay: duration,
  for: duration,
  window: duration,
  backoff: oneOf(0, 100, 2000),
  at: wallTime,
  since: rev,
  lease,
  owner: oneOf(...OWNERS),
  leasesMax: oneOf(4, 8, 1000),
  session: ({ random, known }) => pickRecent(random, known.sessions, 2) ?? 1,
  offer: ({ random }) => OFFERED_ID_COUNT + random.integer(0, 3),
  offeredAt: ({ known }) => known.logTime,
  queue: ({ random, style }) => random.pick(style.queues),
  claim: ({ random, known, args }) =>
    random.pick(known.claims.filter(({ queue }) => queue === args['queue']))?.claim ?? 1,
  job: jobId,
  once: oneOf('once 1', 'once 2', 'once 3'),
  unique: oneOf('unique 1', 'unique 2'),
  worker: oneOf('host:1', 'host:2'),
  priority: oneOf(0, 1, 9),
  maxBytes: oneOf(1000, 1 << 20, 1 << 24),
  maxRunning: oneOf(0, 2, 5),
  maxRunningPerGroup: oneOf(0, 1, 2),
  deadLetterQueue: oneOf(...QUEUES, NOTICES_QUEUE, ''),
  group,
  groups: labelsOf('group 1', 'group 1', 'group 2', null),
  room: oneOf(0, 0, 300, 1 << 20),
  bytesMax: oneOf(100, 1 << 20),
  queues: listOf(oneOf(...QUEUES, null)),
  keep: oneOf(0, 1, 2),
  after: oneOf(FIRST_POSITION),
  serials: ({ known }) => (known.unplanned.length > 0 ? known.unplanned : [1]),
  times: (draft) => (draft.args['serials'] as number[]).map(() => wallTime(draft)),
  'lease.grant.ttl': oneOf(300, 2000, 20_000, 20_000, HOUR_MS),
  'queue.release.as': oneOf('dead', ...RELEASE_KINDS),
  'queue.retry.from': jobId,
  'queue.take.serial': ({ random, known }) => known.jobs.length + random.integer(1, 3),
  'queue.publish.key': oneOf('key 1', 'key 2'),
  'queue.publish.keys': labelsOf('key 1', 'key 2', 'key 3', null),
  'queue.remove.key': oneOf('key 1', 'key 2'),
  'queue.get.key': oneOf('key 1', 'key 2'),
  'lock.join.prefix': oneOf(LOCK_PREFIX),
  'lock.wait.prefix': oneOf(LOCK_PREFIX),
  'lock.wait.key': ({ random, known }) =>
    pickRecent(random, known.waiters, 3)?.key ?? `${LOCK_PREFIX}1`,
  'lock.wait.rev': ({ known, args }) =>
    known.waiters.findLast((it) => it.key === args['key'])?.rev ?? 1,
  'lock.wait.to': oneOf(`${LOCK_PREFIX}~`),
};

/** Returns the arguments of an operation, without the options of reads, which only a node interprets. */
export function listArguments(op: string): readonly (readonly [string, Argument])[] {
  const args = Object.entries(DATABASE_OPERATIONS.get(op)?.args ?? {});
  return args.filter(([name]) => !(name in READ_OPTIONS));
}

/** Generates a request with a random subset of its options. The combination may be invalid. */
export function generateRequest(
  op: string,
  { random, known, style }: Omit<Draft, 'args'>,
  isStep = false,
): TestRequest {
  const draft: Draft = { random, known, style, args: {} };
  const optionProbability = random.pick([0.15, 0.4, 0.7]);
  for (const [name, { type, optional, notInStep }] of listArguments(op)) {
    if ((isStep && notInStep) || (optional && !random.happens(optionProbability))) continue;
    const choices = CHOICES[type];
    const generate =
      VALUES[`${op}.${name}`] ??
      VALUES[name] ??
      VALUES[`<${type}>`] ??
      (choices && oneOf(...choices));
    if (!generate)
      throw new Error(`cannot generate the argument ${name} of ${op}; add <${type}> to VALUES`);
    draft.args[name] = generate(draft);
  }
  return { op, ...draft.args };
}
