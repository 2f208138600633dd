import { fraction, nextRandom } from '../../kit/random.ts';

export type Workload = {
  /** `mixed`: as many puts as gets. */
  readonly op: Ask['op'] | 'mixed';
  readonly keys: number;
  /** Length of every value: a string of ASCII. */
  readonly size: number;
  /** The key to come in with, if one is demanded. */
  readonly keyFile?: string | undefined;
};

/** One request, whatever the system that it is for. `id` is never used twice in one run. */
export type Ask = { readonly id: number; readonly op: 'put' | 'get'; readonly key: string };

export type Drawn = Omit<Ask, 'id'>;

/** Any seed would do; the same one makes two runs ask for the same keys in the same order. */
const SEED = 20_140_619;

/** Draws requests without end. Keys are made beforehand: making them costs as much as sending. */
export function drawing({ op: asked, keys }: Workload): () => Drawn {
  const names = keyNames(keys);
  let random = SEED;
  const chance = (): number => {
    random = nextRandom(random);
    return fraction(random);
  };
  return () => {
    const op = asked === 'mixed' ? (chance() < 0.5 ? 'put' : 'get') : asked;
    return { op, key: names[Math.floor(chance() * keys)] as string };
  };
}

/** Writes every key once, so that each get finds something; null once all are drawn. */
export function filling({ keys }: Workload): () => Drawn | null {
  const names = keyNames(keys);
  let next = 0;
  return () => {
    const key = names[next++];
    return key === undefined ? null : { op: 'put', key };
  };
}

export function keyName(i: number): string {
  return `bench/${String(i).padStart(8, '0')}`;
}

function keyNames(count: number): readonly string[] {
  return Array.from({ length: count }, (_, i) => keyName(i));
}

/** No letter repeats in a pattern that a disk or a network could squeeze much. */
export function makeValue({ size }: Workload): string {
  const alphabet = 'abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_';
  let random = SEED;
  let value = '';
  while (value.length < size) {
    random = nextRandom(random);
    value += alphabet[Math.floor(fraction(random) * alphabet.length)];
  }
  return value;
}
