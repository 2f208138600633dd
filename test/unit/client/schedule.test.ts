import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import { CronTicks } from '../../../lib/client/queues/cron.ts';
import { Schedule } from '../../../lib/client/queues/schedule.ts';
import type { RecipeEnvironment } from '../../../lib/client/recipes/environment.ts';
import { type Arguments, clientError } from '../../../lib/client/request.ts';
import { StallReporter } from '../../../lib/client/stalls.ts';
import { manualClock } from '../../support/manual-clock.ts';

const [MINUTE_MS, HOUR_MS] = [60_000, 3_600_000];

function createSchedule(options: object) {
  const manual = manualClock();
  const state = {
    isDown: false,
    wallErrorMs: 0,
    published: [] as Arguments[],
    warnings: [] as string[],
  };
  const clock = {
    ...manual,
    wall: () => Date.parse('2030-01-01T00:00:30Z') + manual.now() + state.wallErrorMs,
  };
  const warn = (message: string) => state.warnings.push(message);
  const request = async (op: string, args: Arguments) => {
    if (state.isDown) throw clientError(op, 'UNREACHABLE', 'no node replies');
    state.published.push(args);
  };
  const environment = {
    clock,
    stalls: new StallReporter({ clock, warn, printError: warn }),
    client: { request },
  };
  const schedule = new Schedule(
    environment as unknown as RecipeEnvironment,
    'q',
    's',
    options as never,
  );
  const advance = async (...steps: number[]): Promise<void> => {
    for (const ms of steps) {
      manual.advance(ms);
      await setImmediate();
    }
  };
  const listTicks = () =>
    state.published.map(({ once }) =>
      new Date(Number(`${once}`.split('/')[2])).toISOString().slice(5, 16),
    );
  return { schedule, state, advance, listTicks };
}

test('a schedule publishes only the latest tick that an outage made it miss, and warns', async (t) => {
  const { schedule, state, advance, listTicks } = createSchedule({ cron: '* * * * *', value: 1 });
  await advance(30_000);
  state.isDown = true;
  await advance(MINUTE_MS, 48 * HOUR_MS + 1000);
  state.isDown = false;
  await advance(1000, 1000, MINUTE_MS);
  await schedule.close();
  await advance(HOUR_MS);
  t.deepEqual(listTicks(), ['01-01T00:01', '01-03T00:02', '01-03T00:03']);
  t.regex(state.warnings.join(), /^the schedule s of the queue q has been failing/);
});

test('a schedule continues after its clock was far ahead', async (t) => {
  const { state, advance, listTicks } = createSchedule({ cron: '* * * * *', value: 1 });
  state.wallErrorMs = 240 * HOUR_MS;
  await advance(10_000);
  state.wallErrorMs = 0;
  await advance(10_000, 10_000);
  t.deepEqual(listTicks(), ['01-11T00:00', '01-01T00:01']);
});

test('the key of a tick outlasts the next tick, however far away that is', async (t) => {
  const { state, advance } = createSchedule({ cron: '1 0 1 * *', value: 1 });
  await advance(30_000);
  t.is(state.published[0]?.['window'], 32 * 24 * HOUR_MS);
});

test('a schedule rejects a wrong expression, zone or option at once', (t) => {
  const mistakes = [
    [{ cron: '* * * *' }, /five fields, or six/],
    [{ cron: '61 * * * *' }, /minute: 61/],
    [{ cron: '0 0 30 2 *' }, /never matches/],
    [{ timeZone: 'Mars/Olympus' }, /IANA time zone/],
    [{ timezone: 'UTC' }, /timeZone/],
    [{ value: undefined }, /value must be/],
    [{ priority: 10 }, /priority must be/],
  ] as const;
  for (const [options, message] of mistakes)
    t.throws(() => createSchedule({ cron: '* * * * *', value: 1, ...options }), {
      code: 'BAD_REQUEST',
      message,
    });
});

test('processes agree on one tick a day across daylight saving time, whenever they start', (t) => {
  for (const [zone, day, cron] of [
    ['America/New_York', '2030-03-10T00:00Z', '30 2 * * *'],
    ['America/New_York', '2030-11-03T00:00Z', '30 1 * * *'],
    ['Europe/Berlin', '2030-03-30T20:00Z', '30 2 * * *'],
    ['Europe/Berlin', '2030-10-26T20:00Z', '30 2 * * *'],
  ] as const) {
    const startMs = Date.parse(day);
    const ticks = new CronTicks(cron, zone, startMs);
    const found = Array.from({ length: 36 }, (_, i) => ticks.next(startMs + i * 20 * MINUTE_MS));
    t.is(new Set(found.filter((ms) => ms < startMs + 20 * HOUR_MS)).size, 1, `${zone} ${day}`);
  }
});
