import { spawnSync } from 'node:child_process';
import { testIf } from '../../support/prerequisite.ts';
import { smallDiskTest } from '../support/small-disk.ts';
import { CAUSES, createPlan } from './plan.ts';
import { compileOlder, OLDER_COMMIT, runTrial } from './run.ts';

const hasHistory = spawnSync('git', ['cat-file', '-e', OLDER_COMMIT]).status === 0;

for (let seed = 1; seed <= CAUSES.length; seed += 1) {
  const plan = createPlan(seed);
  const canBuild = hasHistory || plan.cause !== 'an older release';
  const test = canBuild ? smallDiskTest : testIf(false, 'the git history');
  test(`the advice of NO_SPACE works, and loses nothing, after ${plan.cause}`, async (t) => {
    await t.notThrowsAsync(runTrial(plan, { getOlder: compileOlder }));
  });
}
