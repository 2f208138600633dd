import fc from '../../../support/fast-check.ts';

const KEYS = ['a', 'ab', 'abc', 'b', 'ä', 'äb'];
const PREFIXES = ['', 'a', 'ab', 'ä', 'c'];

const node = fc.nat(2);
const step = fc.oneof(
  { weight: 6, arbitrary: fc.record({ do: fc.constant('write'), key: fc.constantFrom(...KEYS) }) },
  {
    weight: 3,
    arbitrary: fc.record({
      do: fc.constant('transact'),
      keys: fc.array(fc.constantFrom(...KEYS), { minLength: 2, maxLength: 5 }),
    }),
  },
  { weight: 6, arbitrary: fc.record({ do: fc.constant('apply'), node, count: fc.nat(4) }) },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('notify'), node }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('install'), node }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('restart'), node }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('listen'), node }) },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('drop'), count: fc.nat(3) }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('duplicate') }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('swap') }) },
  { weight: 5, arbitrary: fc.record({ do: fc.constant('receive'), count: fc.nat(5) }) },
  {
    weight: 5,
    arbitrary: fc.record({
      do: fc.constant('reply'),
      node,
      limit: fc.integer({ min: 1, max: 3 }),
    }),
  },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('fail') }) },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('consume'), count: fc.nat(3) }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant('wait'), ms: fc.nat(800) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('compact'), keep: fc.nat(4) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant('status'), node }) },
);

/** Generates a random scenario for one watch. */
export const watchScenario = fc.record({
  steps: fc.array(step, { maxLength: 120, size: 'max' }),
  prefix: fc.constantFrom(...PREFIXES),
  bufferBytes: fc.constantFrom(1, 200, 100_000),
});
