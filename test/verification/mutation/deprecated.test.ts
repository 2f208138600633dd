import test from 'ava';
import { RENAMED_MUTANTS } from './deprecated.ts';
import { selectMutants } from './registry.ts';

test('--only selects the same mutants when given deprecated mutant and group names', (t) => {
  const select = (selector: string): string[] => selectMutants([selector]).map(({ name }) => name);
  t.deepEqual(select('votes-of-half-are-enough'), ['half-of-the-votes-wins']);
  for (const [deprecated, current] of RENAMED_MUTANTS) t.deepEqual(select(deprecated), [current]);
  t.true(select('clients').includes('quorum-read-before-first-commit-of-term'));
  t.throws(() => select('missing'), { message: 'unknown mutant or group: missing' });
});
