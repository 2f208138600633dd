import type { FuzzTarget } from './target.ts';

function failOnShortInput(name: string, fail: () => void): FuzzTarget {
  const check = (input: Buffer): void => (input.length < 4 ? fail() : undefined);
  return { name, start: () => ({ samples: [Buffer.from('a valid input')], check }) };
}

/** Parsers with deliberate bugs, for the tests of the harness. */
export const TARGETS: readonly FuzzTarget[] = [
  failOnShortInput('throws', () => Buffer.alloc(0).readUInt32LE()),
  failOnShortInput('blocks', () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)),
  failOnShortInput('exits', () => process.exit(7)),
];
