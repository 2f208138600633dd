import { derivePrng, type Prng } from '../../lib/sim/prng.ts';

/** A value, and the text at its start by which it is recognized in the output of any system. */
export type Sample = { readonly value: unknown; readonly mark: string };

export const MARK_PATTERN = 'mark-[0-9]+';

const SAMPLE_COUNT = 8;
const LETTERS = [...'eeeettaaooiinnsshrdlcumwfgypbvk'];
/** One word in twenty is not ASCII or needs an escape in JSON. */
const RARE_WORDS = ['café', 'Grüße', '東京', '"quoted"', 'a\\b', 'line\n'];

/** Returns values of about `bytes` as JSON. Strings alternate with objects that hold a list of records. */
export function createSamples(seed: number, bytes: number): readonly Sample[] {
  const random = derivePrng(seed, bytes);
  return Array.from({ length: SAMPLE_COUNT }, (_, i) => {
    const mark = `mark-${random.integer(1e5, 1e6 - 1)}`;
    const value =
      i % 2 === 0
        ? [mark, ...fill(bytes - measure(mark), () => createWord(random), 2)].join(' ')
        : { mark, items: fill(bytes - measure({ mark, items: [] }), () => createRecord(random)) };
    return { value, mark };
  });
}

function measure(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value));
}

/** Returns as many items as fit, and at least one. Joined words lose their `quoteBytes`. */
function fill<Item>(bytes: number, create: () => Item, quoteBytes = 0): readonly Item[] {
  const items: Item[] = [];
  for (let left = bytes; ;) {
    const item = create();
    left -= measure(item) + 1 - quoteBytes;
    if (left < 0 && items.length > 0) return items;
    items.push(item);
  }
}

function createWord(random: Prng): string {
  if (random.happens(0.05)) return random.pick(RARE_WORDS);
  return Array.from({ length: random.integer(2, 9) }, () => random.pick(LETTERS)).join('');
}

function createRecord(random: Prng): object {
  return {
    id: random.integer(1, 1e6),
    name: `${createWord(random)} ${createWord(random)}`,
    price: random.integer(1, 99_999) / 100,
    sold: random.happens(0.5),
  };
}
