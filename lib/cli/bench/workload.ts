import { fraction, nextRandom } from '../../util/random.ts';

export type BenchWorkload = {
  /** `mixed` sends puts and gets in equal proportion. */
  readonly op: BenchOperation['op'] | 'mixed';
  /** The number of distinct keys. */
  readonly keys: number;
  /** The length of each value, which is an ASCII string. */
  readonly size: number;
  /** The number of connections that share the load. Only the targets in bench/ support it. */
  readonly connections?: number;
  /** The CURVE key file, if the cluster requires authentication. */
  readonly keyFile?: string | undefined;
  /** Overrides `RAFTMQ_SECRET`. */
  readonly secret?: string | undefined;
};

/**
 * A `txn` puts the key if a condition on the first key holds, which it always does. Only the targets
 * in bench/ support it.
 */
export type BenchOperation = { readonly op: 'put' | 'get' | 'txn'; readonly key: string };

/** Returns the next operation, or null when the workload is exhausted. */
export type OperationSource = () => BenchOperation | null;

/** A fixed seed makes every run request the same keys in the same order. */
function createRandom(): () => number {
  let state = 20_140_619;
  return () => {
    state = nextRandom(state);
    return fraction(state);
  };
}

/** Generates an endless sequence of operations on uniformly random keys. */
export function randomOperations(workload: BenchWorkload): OperationSource {
  const names = precomputeKeyNames(workload.keys);
  const random = createRandom();
  return () => {
    const op = workload.op === 'mixed' ? (random() < 0.5 ? 'put' : 'get') : workload.op;
    return { op, key: names[Math.floor(random() * names.length)] as string };
  };
}

/** Generates one put for each key, so that every later get finds a value. */
export function preloadOperations({ keys }: BenchWorkload): OperationSource {
  const names = precomputeKeyNames(keys);
  let nextIndex = 0;
  return () => {
    const key = names[nextIndex++];
    return key === undefined ? null : { op: 'put', key };
  };
}

export function keyName(index: number): string {
  return `bench/${String(index).padStart(8, '0')}`;
}

/** Formatting a key costs as much CPU as sending it, so it is kept out of the measured loop. */
function precomputeKeyNames(count: number): readonly string[] {
  return Array.from({ length: count }, (_, i) => keyName(i));
}

/** Creates a pseudorandom value, so that compression in a disk or network gains little. */
export function createValue({ size }: BenchWorkload): string {
  const alphabet = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_';
  const random = createRandom();
  return Array.from({ length: size }, () => alphabet[Math.floor(random() * alphabet.length)]).join(
    '',
  );
}
