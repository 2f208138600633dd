import { readFileSync } from 'node:fs';
import test from 'ava';
import { LAST_RELEASE, RELEASES } from '../previous-release/releases.ts';
import { listSteps, runSteps, selectSteps } from './steps.ts';

test('the steps of a release use existing scripts, and can be selected by name', (t) => {
  const [steps, { scripts }] = [listSteps(7), JSON.parse(readFileSync('package.json', 'utf8'))];
  for (const { command } of steps.slice(1)) {
    t.truthy(scripts[/npm run -s (\S+)/.exec(command)?.[1] ?? ''], command);
  }
  t.deepEqual(selectSteps(steps, ['']), steps);
  t.deepEqual(
    selectSteps(steps, ['upgrade'])?.map(({ commit }) => commit),
    [RELEASES[LAST_RELEASE]],
  );
  t.is(selectSteps(steps, ['soak', 'typo']), null);
});

test('a step that fails, is killed or lacks its commit fails the run, but not the later steps', async (t) => {
  const last = { name: 'last', command: 'true' };
  let summary = '';
  t.true(await runSteps([last], () => {}));
  for (const failure of [{ command: 'exit 3' }, { command: 'kill $$' }, { commit: 'no-commit' }]) {
    t.false(await runSteps([{ ...last, name: 'first', ...failure }, last], (it) => (summary = it)));
    t.regex(summary, /FAILED first.*passed last$/s);
  }
});
