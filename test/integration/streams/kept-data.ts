/** The contents of test/fixtures/node-20.tar.gz, which therefore must not change. */
import type { Context } from '../../../streams/index.ts';

export const SETTINGS = {
  'wal.segmentBytes': 65536,
  'client.valueBytes': 32768,
  'record.bytes': 0,
};

/** These come back from the database as they were written. The text is longer than a page. */
export const VALUES: readonly unknown[] = [
  ...[null, true, 0, -0, 0.1, 5e-324, Number.NaN, -Infinity, 2 ** 53 - 1, -(2 ** 40)],
  ...[2n ** 64n - 1n, '', '\ufeff\0é😀', 'long ü '.repeat(1500), Buffer.of(0, 255)],
  ...[new Date(-1), new Date(4e12), new Map([[1, ['one']]]), JSON.parse('{"__proto__":{"a":[]}}')],
];

/** Only a machine restores these. */
export const EXACT_VALUES: readonly unknown[] = [
  ...[undefined, '\ud800', -(10n ** 30n), Object.assign([], { 2: 1 }), Object.create(null)],
  ...[new Set([1n, 'a']), new Map([['a', 1]]), BigInt64Array.of(-1n), Uint8Array.of(1).buffer],
  ...[Float32Array.of(0.1, -0), new DataView(Uint8Array.of(1, 2).buffer)],
];

type State = { values: unknown[]; wide: Float64Array; narrow: Float32Array; draws: number[] };

export const keeper = {
  name: 'keeper',
  initial: (): State => ({
    values: [],
    wide: new Float64Array(2),
    narrow: new Float32Array(2),
    draws: [],
  }),
  commands: {
    keep(state: State, value: unknown, { random }: Context): unknown {
      state.values.push(value);
      state.draws.push(random());
      return value;
    },
    /** Node.js 20 and 26 give the results of `missing + 1` and of `Math.log(-1)` different bits. */
    miscalculate({ wide, narrow }: State, { zero, missing }: { zero: number; missing?: number }) {
      wide[0] = narrow[0] = (missing as number) + 1;
      wide[1] = narrow[1] = zero / zero;
      return [(missing as number) + 1, zero / zero, Math.log(zero - 1)];
    },
    /** The message of this error depends on the release of Node.js. */
    fail: (_: State, text: string): unknown => JSON.parse(text),
  },
  queries: { all: (state: State): State => state },
};
