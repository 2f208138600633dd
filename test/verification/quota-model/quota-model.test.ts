import test from 'ava';
import { checkAdmission, checkStoredBytes } from '../../sim/scenarios/models/quota/checks.ts';
import { captureOutput } from '../../support/capture-output.ts';
import { runLength } from '../../support/run-length.ts';
import { createDiskSource } from './disk-source.ts';
import { checkAttemptsAtQuota } from './workers.ts';

test.serial('the stored total equals a recount, and a dry run predicts each change', async (t) => {
  for (const seed of runLength([1], [1, 2]))
    await t.notThrowsAsync(checkStoredBytes(seed, createDiskSource()));
});

test.serial(
  'a write is admitted at the quota if it fits, does not grow or has credit',
  async (t) => {
    for (const seed of runLength([1], [1, 2])) {
      const counts = await checkAdmission(seed, createDiskSource());
      t.true(counts.acceptedAtQuota > 10 && counts.NO_SPACE > 10, JSON.stringify(counts));
    }
  },
);

test.serial('lack of space costs a job no attempt, however its handler meets it', async (t) => {
  const { warnings } = captureOutput(t, /at the limit that the quota|are waiting for space/);
  await t.notThrowsAsync(checkAttemptsAtQuota());
  t.true(warnings.length > 0);
});
