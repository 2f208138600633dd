import test from 'ava';
import { MUTANTS } from './registry.ts';
import { checkMutant, findUsedExports } from './targets.ts';

const USED = findUsedExports();

test('every mutant replaces exports that exist and that the product imports', async (t) => {
  const problems = await Promise.all(
    MUTANTS.map((mutant) => checkMutant(mutant.name, mutant, USED)),
  );
  t.deepEqual(problems.flat(), []);
});

test('every mutant has a unique name', (t) => {
  const names = MUTANTS.map(({ name }) => name);
  t.deepEqual(
    names.filter((name, i) => names.indexOf(name) !== i),
    [],
  );
});

const load = () => import('./report.ts');
const missingPath: string = './missing.js';

for (const [problem, bug, message] of [
  [
    'a missing export',
    { load, replacements: { gone: () => 0 } },
    /report\.js does not export gone$/,
  ],
  [
    'an export that the product does not import',
    { load, replacements: { computeScore: () => 0 } },
    /no other module imports computeScore from .*report\.js/,
  ],
  ['no replacement', { load, replacements: {} }, /replaces no export of .*report\.js$/],
  [
    'a computed path',
    { load: () => import(missingPath), replacements: {} },
    /must be \(\) => import/,
  ],
] as const) {
  test(`the check names the mutant and the cause when a mutant has ${problem}`, async (t) => {
    const [first = '', ...others] = await checkMutant('example', bug, USED);
    t.regex(first, /^mutant example: /);
    t.regex(first, message);
    t.deepEqual(others, []);
  });
}
