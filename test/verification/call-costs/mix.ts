/**
 * Chooses the features of one program. Each seed leaves out most of them (swarm testing), because a
 * cost that needs many calls of one kind would not show in a uniform mix of all kinds.
 */
import { derivePrng, type Prng } from '../../../lib/sim/prng.ts';
import { AT_RUN_TIME, type Fields, METHODS, type Method } from './program.ts';

/** No key expires during a run. */
export const TTL_MS = 3_600_000;

const VALUE_TYPES = ['integer', 'string', 'object', 'array', 'binary'] as const;
const EXPECTATIONS = ['value', 'rev', 'created', 'absent'] as const;
/**
 * The ranges that a call can name: the neighbors of a key, a gap between keys, many of the keys,
 * more than a page of other keys, and all keys on one side or both.
 */
const EXTENTS = ['near', 'gap', 'wide', 'bulk', 'open'] as const;
const STEP_METHODS = METHODS.filter((it) => !['txn', 'update', 'changes'].includes(it));

/** The alternatives of one option, or of options that exclude each other. */
type Choice = readonly Fields[];
const REQUEST: readonly Choice[] = [[{ timeoutMs: 600_000 }], [{ signal: AT_RUN_TIME }]];
const READ: readonly Choice[] = [
  [{ read: 'linearizable' }, { read: 'lease' }, { read: 'stale' }],
  [{ atLeast: AT_RUN_TIME }],
];
const LIMIT: Choice = [{ limit: 1 }, { limit: 10_000 }];
const PAGE: readonly Choice[] = [...READ, LIMIT, [{ reverse: true }], [{ keysOnly: true }]];
const WITHIN: Choice = [{ from: 'b/1' }, { to: 'k/1' }];
const LIFETIME: Choice = [{ ttlMs: TTL_MS }, { lease: AT_RUN_TIME }, { lease: 'keep' }];
const ATOMIC: Choice = [{ atomic: false }, { atomic: false }, { atomic: true }];

const OPTIONS: Record<Method, readonly Choice[]> = {
  get: [...READ, [{ withTtl: true }]],
  put: [LIFETIME],
  delete: [],
  cas: [LIFETIME],
  increment: [[{ ttlMs: TTL_MS }]],
  expire: [],
  txn: [],
  update: [LIFETIME],
  deleteRange: [ATOMIC],
  deletePrefix: [ATOMIC],
  range: PAGE,
  prefix: [...PAGE, WITHIN],
  count: [...READ, WITHIN],
  readAll: READ,
  changes: [...READ, LIMIT, [{ withLeases: true }]],
};

/** A method with fixed options. */
export type Kind = { readonly method: Method; readonly options: Fields };

export type Mix = {
  /** A kind appears in this list in proportion to its share of the calls. */
  readonly kinds: readonly Kind[];
  readonly stepMethods: readonly Method[];
  readonly stepsMax: number;
  readonly valueTypes: readonly (typeof VALUE_TYPES)[number][];
  readonly valueBytes: readonly number[];
  readonly expectations: readonly (typeof EXPECTATIONS)[number][];
  readonly extents: readonly (typeof EXTENTS)[number][];
  readonly keyCount: number;
  /** The share of the calls that go to the first key instead of a random one. */
  readonly busyShare: number;
  readonly callCount: number;
  /** The time over which the calls are spread. With 0, they are one burst. */
  readonly roundTrips: number;
  /** The time for which replies are lost. */
  readonly lossRoundTrips: number;
  readonly hasSession: boolean;
};

/** The methods that most real programs use appear several times. */
const READS: readonly Method[] = [
  ...(['range', 'prefix', 'count', 'readAll', 'changes'] as const),
  ...new Array<Method>(10).fill('get'),
];
const WRITES: readonly Method[] = [
  ...METHODS.filter((it) => !READS.includes(it)),
  ...(['put', 'put', 'put', 'cas', 'deleteRange', 'deletePrefix'] as const),
];

export function createPrng(seed: number): Prng {
  return derivePrng(seed, 'call-costs');
}

export function chooseMix(prng: Prng): Mix {
  const subset = <T>(items: readonly T[]): T[] =>
    Array.from({ length: prng.pick([1, 1, 2, 5]) }, () => prng.pick(items));
  // Programs often use no options, because an option can select another path in the client.
  const optionShare = prng.pick([0, 0, 0.3, 0.5, 0.7]);
  // The first kind is a write, because reads alone have no order to keep.
  const kinds = Array.from({ length: prng.pick([1, 2, 2, 2, 3, 3, 4, 6, 16]) }, (_, i) => {
    const method = prng.pick(i > 0 && prng.happens(0.6) ? READS : WRITES);
    return new Array<Kind>(prng.pick([1, 4, 4, 16])).fill(chooseKind(prng, method, optionShare));
  });
  return {
    kinds: kinds.flat(),
    stepMethods: subset(STEP_METHODS),
    stepsMax: 3,
    valueTypes: subset(VALUE_TYPES),
    valueBytes: subset([10, 10, 1000, 10_000, 10_000, 30_000, 100_000, 100_000]),
    expectations: subset([...EXPECTATIONS, 'value', 'value']),
    extents: subset([...EXTENTS, 'gap', 'gap', 'gap', 'near']),
    keyCount: prng.pick([1, 1, 4, 32, 1000, 1000]),
    busyShare: prng.pick([0, 0, 0.5]),
    callCount: prng.pick([20, 100, 300, 300, 800, 800, 2000]),
    roundTrips: prng.pick([0, 2, 10, 10, 30]),
    // The longest loss exceeds the client's `silenceMs`.
    lossRoundTrips: prng.pick([1, 3, 3, 10, 10, 60]),
    hasSession: prng.happens(0.9),
  };
}

/** Chooses a mix in which many calls are transactions of several keys, which each have other earlier calls. */
export function chooseTxnMix(prng: Prng): Mix {
  const mix = chooseMix(prng);
  const methods: readonly Method[] = ['put', 'increment', 'get', 'delete'];
  return {
    ...mix,
    kinds: [...methods, 'txn' as const, 'txn' as const].map((it) => chooseKind(prng, it, 0)),
    stepMethods: methods,
    stepsMax: 8,
    valueTypes: ['integer'],
    keyCount: prng.pick([4, 32]),
    callCount: Math.min(mix.callCount, 300),
  };
}

function chooseKind(prng: Prng, method: Method, optionShare: number): Kind {
  const own = OPTIONS[method].filter(() => prng.happens(optionShare));
  const choices = [...own, ...REQUEST.filter(() => prng.happens(optionShare / 3))];
  return { method, options: Object.assign({}, ...choices.map((it) => prng.pick(it))) };
}
