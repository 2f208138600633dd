import { setImmediate } from 'node:timers/promises';
import test from 'ava';
import type { Calls } from '../../../lib/client/calls/calls.ts';
import { resolveClientOptions } from '../../../lib/client/common/options.ts';
import { type Arguments, clientError } from '../../../lib/client/common/request.ts';
import type { FeatureEnvironment } from '../../../lib/client/features/leases/environment.ts';
import { Queues } from '../../../lib/client/features/queues/queues.ts';
import { StallReporter } from '../../../lib/client/time/stalls.ts';
import { manualClock } from '../../support/manual-clock.ts';

const [MINUTE_MS, HOUR_MS] = [60_000, 3_600_000];
const EVERY_MINUTE = { cron: '* * * * *', value: 1 };

function createSchedule(options: object) {
  const manual = manualClock();
  const state = {
    isDown: false,
    wallErrorMs: 0,
    requestCount: 0,
    published: [] as Arguments[],
    warnings: [] as string[],
  };
  const clock = {
    ...manual,
    next: process.nextTick,
    wall: () => Date.parse('2030-01-01T00:00:30Z') + manual.now() + state.wallErrorMs,
  };
  const warn = (message: string) => state.warnings.push(message);
  const client = {
    clusterVersion: 6,
    async request(op: string, args: Arguments) {
      if (state.isDown) throw clientError(op, 'UNREACHABLE', 'no node replies');
      if (client.clusterVersion < 6) throw clientError(op, 'BAD_REQUEST', 'unknown "window"');
      const steps = (args['then'] ?? [args]) as Arguments[];
      state.requestCount += 1;
      state.published.push(...steps);
      return { ids: [1], results: steps.map(() => ({ ids: [1] })) };
    },
  };
  const stalls = new StallReporter({ clock, warn, printError: warn });
  const environment = { clock, stalls, client } as unknown as FeatureEnvironment;
  const settings = resolveClientOptions({ endpoints: ['tcp://a:1'], requestBytesMax: 10_000 });
  const queues = new Queues({} as Calls, environment, settings, undefined);
  const declare = (name: string, own: object, queue = 'q') =>
    queues.schedule(queue, name, own as never);
  const schedule = declare('s', options);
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
  return { schedule, declare, client, state, advance, listTicks };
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
    [{ tz: 'UTC' }, /unknown option tz; use timeZone/],
    [{ value: undefined }, /value must be/],
    [{ priority: 10 }, /priority must be/],
  ] as const;
  for (const [options, message] of mistakes)
    t.throws(() => createSchedule({ cron: '* * * * *', value: 1, ...options }), {
      code: 'BAD_REQUEST',
      message,
    });
});

test('a value beyond the limit of the client is rejected at once', (t) => {
  t.throws(() => createSchedule({ ...EVERY_MINUTE, value: 'x'.repeat(10_000) }), {
    code: 'TOO_LARGE',
    message: /10003 bytes, which exceeds requestBytesMax/,
  });
});

test('a valid declaration replaces the earlier one with its name and queue', async (t) => {
  const { schedule, declare, state, advance } = createSchedule(EVERY_MINUTE);
  declare('s', EVERY_MINUTE, 'other');
  declare('s', { cron: '*/2 * * * *', value: 2, priority: 3 });
  t.throws(() => declare('s', { cron: 'never', value: 3 }));
  await schedule.close();
  await advance(30_000, MINUTE_MS);
  const published = state.published.map(({ queue, priority }) => `${queue} ${priority}`);
  t.deepEqual(published.sort(), ['other undefined', 'other undefined', 'q 3']);
});

test('a repeated declaration keeps a tick that is due but not yet published', async (t) => {
  const { declare, state, advance, listTicks } = createSchedule(EVERY_MINUTE);
  state.isDown = true;
  await advance(31_000);
  state.isDown = false;
  declare('s', EVERY_MINUTE);
  await advance(1000);
  t.deepEqual(listTicks(), ['01-01T00:01']);
});

test('simultaneous ticks share requests', async (t) => {
  const { declare, state, advance } = createSchedule(EVERY_MINUTE);
  for (let i = 1; i < 1000; i++) declare(`s${i}`, EVERY_MINUTE);
  await advance(30_000);
  t.is(new Set(state.published.map(({ once }) => once)).size, 1000);
  t.is(state.requestCount, 8);
});
