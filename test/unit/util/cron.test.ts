import test from 'ava';
import { Cron } from 'croner';
import { findCronProblem, findNextTick } from '../../../lib/util/cron.ts';
import fc from '../../support/fast-check.ts';

const [STEP_MS, DAY_MS] = [15 * 60_000, 86_400_000];
const SEED = 20_300_331;

/** Days on which a time zone changes its offset. */
const CHANGES = [
  ['Europe/Berlin', '2023-03-26', '2023-10-29'],
  ['America/New_York', '2023-03-12', '2023-11-05'],
  // These change by half an hour, and by two hours.
  ['Australia/Lord_Howe', '2023-04-01', '2023-09-30'],
  ['Antarctica/Troll', '2023-03-26', '2023-10-29'],
  // These change at midnight, or have an offset that is not a whole hour.
  ['America/Santiago', '2023-04-02', '2023-09-03'],
  ['America/Havana', '2023-03-12', '2023-11-05'],
  ['Africa/Cairo', '2023-04-27', '2023-10-26'],
  ['Pacific/Chatham', '2023-04-01', '2023-09-23'],
  // Samoa skipped a whole day.
  ['Pacific/Apia', '2011-12-30'],
] as const;

/** What the local clock shows, written as UTC, at one time. */
type Reading = { readonly timeMs: number; readonly localMs: number };
type Field = { readonly text: string; readonly matches: (value: number) => boolean };

function readClock(timeZone: string, day: string): Reading[] {
  const format = new Intl.DateTimeFormat('sv', {
    timeZone,
    dateStyle: 'short',
    timeStyle: 'short',
  });
  return Array.from({ length: (12 * DAY_MS) / STEP_MS }, (_, step) => {
    const timeMs = Date.parse(day) - 4 * DAY_MS + step * STEP_MS;
    return { timeMs, localMs: Date.parse(`${format.format(timeMs).replace(' ', 'T')}Z`) };
  });
}

/** Finds the ticks by watching the local clock, as a cron daemon does. */
function watchClock(readings: Reading[], minute: Field, hour: Field, weekday: Field): number[] {
  const matches = (date: Date): boolean =>
    minute.matches(date.getUTCMinutes()) &&
    hour.matches(date.getUTCHours()) &&
    weekday.matches(date.getUTCDay());
  if (Array.from({ length: 24 }, (_, value) => value).every(hour.matches))
    return readings.filter(({ localMs }) => matches(new Date(localMs))).map(({ timeMs }) => timeMs);
  const ticks = new Set<number>();
  let unseenMs = readings[0]?.localMs ?? 0;
  for (const { timeMs, localMs } of readings)
    for (; unseenMs <= localMs; unseenMs += STEP_MS)
      if (matches(new Date(unseenMs))) ticks.add(timeMs);
  return [...ticks];
}

const EVERY: Field = { text: '*', matches: () => true };
const listOf = (...values: number[]): fc.Arbitrary<Field> =>
  fc
    .subarray(values, { minLength: 1 })
    .map((list) => ({ text: list.join(), matches: (value) => list.includes(value) }));
const toRange = ([a, b, step]: [number, number, number]): Field => {
  const [low, high] = [Math.min(a, b), Math.max(a, b)];
  return {
    text: step === 1 ? `${low}-${high}` : `${low}-${high}/${step}`,
    matches: (value) => value >= low && value <= high && (value - low) % step === 0,
  };
};
const toStep = (step: number): Field => ({
  text: `*/${step}`,
  matches: (value) => value % step === 0,
});
const nightHour = fc.constantFrom(0, 1, 2, 3, 4, 22, 23);
const hours = fc.oneof(
  fc.constant(EVERY),
  listOf(0, 1, 2, 3, 14, 23),
  fc.constantFrom(1, 2, 3, 12).map(toStep),
  fc.tuple(nightHour, nightHour, fc.constantFrom(1, 2)).map(toRange),
);
const minutes = fc.oneof(listOf(0, 15, 30, 45), fc.constantFrom(15, 30).map(toStep));
const weekdays = fc.oneof(fc.constant(EVERY), listOf(0, 1, 4, 5, 6));

for (const [zone, ...days] of CHANGES)
  test(`ticks in ${zone} are those of a daemon that watches the local clock`, async (t) => {
    for (const day of days) {
      const readings = readClock(zone, day);
      t.is(new Set(readings.map(({ timeMs, localMs }) => localMs - timeMs)).size, 2);
      const startMs = readings[0]?.timeMs ?? 0;
      const property = fc.property(minutes, hours, weekdays, (minute, hour, weekday) => {
        const cron = `${minute.text} ${hour.text} * * ${weekday.text}`;
        const ticks = watchClock(readings, minute, hour, weekday);
        for (const [index, tick] of ticks.entries()) {
          const previous = ticks[index - 1] ?? startMs - 1;
          if (ticks.length > 50 && Math.abs(tick - Date.parse(day) - DAY_MS / 2) > DAY_MS) continue;
          for (const afterMs of [previous, (previous + tick) / 2, tick - 1]) {
            const found = findNextTick(cron, zone, afterMs);
            if (found !== tick) throw new Error(`${cron} after ${afterMs}: ${found}, not ${tick}`);
          }
        }
      });
      await t.notThrowsAsync(fc.assert(property, { seed: SEED, numRuns: 12 }));
    }
  });

test('ticks in UTC are those that croner finds, for each kind of field', async (t) => {
  const fields = [
    ['0', '*', '*/20', '7,59'],
    ['0', '*', '5-50/15', '59'],
    ['0', '*', '9-17', '23', '*/5'],
    ['*', '?', '1', '31', '29', '*/10', 'L', 'LW', '1W', '15W', '31W', '13,L', '8-14'],
    ['*', '2', 'JAN,dec', '*/3', '4-6'],
    ['*', '?', '0', '7', 'MON-FRI', 'fri-sun', '5L', '1#1', '3#5', '2#2,6#L', '+5', '*/2'],
  ].map((choices) => fc.constantFrom(...choices));
  const seconds = fc.noBias(fc.integer({ min: 1.7e9, max: 4.2e9 }));
  const property = fc.property(fc.tuple(...fields), seconds, (parts, second) => {
    const [cron, afterMs] = [parts.join(' '), second * 1000 + 1];
    const expected = new Cron(cron, { utcOffset: 0 }).nextRun(new Date(afterMs))?.getTime();
    return findNextTick(cron, 'UTC', afterMs) === (expected ?? Number.POSITIVE_INFINITY);
  });
  await t.notThrowsAsync(fc.assert(property, { seed: SEED, numRuns: 1000 }));
});

test('the next tick is found for names, distant dates and the rarest expression', (t) => {
  for (const [cron, zone, after, expected] of [
    ['@daily', undefined, '2030-01-01T00:00Z', '2030-01-02T00:00Z'],
    [' @HOURLY ', 'Asia/Kathmandu', '2030-01-01T00:00Z', '2030-01-01T00:15Z'],
    ['5/15 * * * *', 'UTC', '2030-01-01T00:06Z', '2030-01-01T00:20Z'],
    ['0 0 1 7 *', 'Europe/Berlin', '2030-01-01T00:00Z', '2030-06-30T22:00Z'],
    ['30 2 26 3 *', 'Europe/Berlin', '2022-12-01T00:00Z', '2023-03-26T01:00Z'],
    ['30 2 29 10 *', 'Europe/Berlin', '2023-01-01T00:00Z', '2023-10-29T00:30Z'],
    ['0 0 29 2 +MON', 'UTC', '2072-02-29T00:00Z', '2112-02-29T00:00Z'],
  ] as const) {
    t.is(findCronProblem(cron, zone), null);
    t.is(findNextTick(cron, zone, Date.parse(after)), Date.parse(expected), cron);
  }
});

test('a wrong expression or time zone has a problem and no tick', (t) => {
  for (const [cron, zone, problem] of [
    ['* * * *', 'UTC', /^cron "\* \* \* \*" must have five fields/],
    ['0 0 0 1 1 * 2030', 'UTC', /five fields/],
    ['2030-01-01T00:00:00', 'UTC', /five fields/],
    ['@reboot', 'UTC', /like @daily/],
    [5, 'UTC', /^cron 5 must/],
    ['61 * * * *', 'UTC', /is invalid: .*minute: 61/],
    ['0 0 30 2 *', 'UTC', /never matches/],
    [`${'1,'.repeat(500)}1 * * * *`, 'UTC', /at most 1000 characters/],
    ['@daily', 'Mars/Olympus', /IANA time zone .* found "Mars\/Olympus"/],
    ['@daily', '', /IANA time zone/],
  ] as const) {
    t.regex(findCronProblem(cron, zone) ?? '', problem);
    t.is(findNextTick(cron as string, zone, 0), Number.POSITIVE_INFINITY);
  }
  t.regex(findCronProblem('@daily', 60) ?? '', /IANA time zone/);
  t.is(findNextTick('@daily', 'Europe/Berlin', 8.64e15), Number.POSITIVE_INFINITY);
});

test('a time zone may be an alias, an offset, or a name that only ICU knows', (t) => {
  const hours = { 'us/pacific': 8, PST: 8, IST: 18.5, 'SystemV/AST4': 4, '+05:30': 18.5 };
  for (const [zone, hour] of Object.entries(hours))
    t.is(findNextTick('@daily', zone, Date.UTC(2023, 0)), Date.UTC(2023, 0, 1, 0, hour * 60), zone);
  t.regex(findCronProblem('@daily', '2023-01-01[Europe/Berlin]') ?? '', /IANA time zone/);
});
