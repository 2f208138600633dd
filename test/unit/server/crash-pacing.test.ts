import test from 'ava';
import { isReportDue } from '../../../lib/server/embed/crash-pacing.ts';

const NOW = 1_800_000_000_000;
const isDue = (...agesMs: number[]) =>
  isReportDue(
    agesMs.map((ageMs) => NOW - ageMs),
    NOW,
  );

test('the first crash in 10 s is reported at once, also if it ended several processes', (t) => {
  t.true(isDue(0));
  t.true(isDue(0, 0, 0));
  t.true(isDue(10_000, 12_000, 0));
});

test('the second crash in 10 s is reported after 400 ms', (t) => {
  t.false(isDue(5000, 399));
  t.true(isDue(5000, 400));
});

test('the third crash in 10 s is reported when the first is 10 s old', (t) => {
  t.false(isDue(9999, 6000, 3000));
  t.true(isDue(10_000, 6000, 3000));
});

test('a crash is reported if the clock has been set back or forward since', (t) => {
  t.true(isDue(-60_000, -61_000, -62_000));
  t.true(isDue(60_000, 61_000, 62_000));
});
