import { EventEmitter } from 'node:events';
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { serve } from '../../../lib/cli/commands/node.ts';
import { toErrorReport } from '../../../lib/cli/errors.ts';
import { listenForStop, STOP_MESSAGE, type StopSignals } from '../../../lib/cli/processes.ts';
import { InvariantViolation, StorageError } from '../../../lib/util/errors.ts';
import type { LogFields, Logger } from '../../../lib/util/logger.ts';

function telling(t: ExecutionContext, boundMs = 60_000) {
  const source = new EventEmitter();
  const clock = { now: 0 };
  const told = listenForStop(source, boundMs, () => clock.now);
  t.teardown(told.close);
  let ended = false;
  void told.exitForced.then(() => {
    ended = true;
  });
  const hasEnded = async (): Promise<boolean> => {
    await new Promise(setImmediate);
    return ended;
  };
  return { source, clock, told, hasEnded };
}

test('a second signal ends at once', async (t) => {
  const { source, clock, told } = telling(t);
  source.emit('SIGINT', 'SIGINT');
  clock.now = 501;
  source.emit('SIGINT', 'SIGINT');
  t.is(await told.exitForced, 'SIGINT again');
});

test('one press of Ctrl-C that arrives twice, by way of npm, is one signal', async (t) => {
  const { source, clock, hasEnded } = telling(t);
  source.emit('SIGINT', 'SIGINT');
  clock.now = 100;
  source.emit('SIGINT', 'SIGINT');
  t.false(await hasEnded());
});

test('a child stops when its parent says so or is gone, and neither is impatience', async (t) => {
  const { source, clock, told, hasEnded } = telling(t);
  source.emit('message', { kind: 'something else' });
  source.emit('message', STOP_MESSAGE);
  t.is(await told.stopRequested, 'its parent stops');
  clock.now = 9_000;
  source.emit('message', STOP_MESSAGE);
  source.emit('disconnect');
  t.false(await hasEnded());
});

test('a stop that takes longer than its bound ends', async (t) => {
  const { source, told } = telling(t, 10);
  source.emit('SIGTERM', 'SIGTERM');
  t.is(await told.exitForced, 'not done after 0.01 s');
});

test('the bound only runs once a stop was asked for', async (t) => {
  const { hasEnded } = telling(t, 1);
  await new Promise((resolve) => setTimeout(resolve, 20));
  t.false(await hasEnded());
});

test('closed, it leaves nothing behind', (t) => {
  const source = new EventEmitter();
  listenForStop(source, 10).close();
  t.deepEqual(source.eventNames(), []);
});

test('a parent that died before anybody listened is noticed, too', async (t) => {
  const source = Object.assign(new EventEmitter(), { connected: false });
  const told = listenForStop(source, 60_000);
  t.teardown(told.close);
  t.is(await told.stopRequested, 'its parent is gone');
});

const FULL = new StorageError('FULL', 'the disk is full: make room');
const NEVER = new Promise<never>(() => {});

function recorder() {
  const said: [string, LogFields | undefined][] = [];
  const at = (event: string, fields?: LogFields): void => {
    said.push([event, fields]);
  };
  const logger: Logger = { debug: at, info: at, warn: at, error: at };
  const onFault = (error: unknown): void => at('fatal', { error });
  return { said, events: () => said.map(([event]) => event), logger, onFault };
}

function toldThat(promises: Partial<StopSignals>): StopSignals {
  return { stopRequested: NEVER, exitForced: NEVER, close: () => {}, ...promises };
}

test('told to stop while the node still starts, it says so at once and stops it afterwards', async (t) => {
  const { events, logger, onFault } = recorder();
  const start = async () => {
    await new Promise(setImmediate);
    logger.info('node starts');
    return { ended: NEVER, stop: async () => logger.info('node stops') };
  };
  t.is(
    await serve(start, logger, toldThat({ stopRequested: Promise.resolve('SIGINT') }), onFault),
    0,
  );
  t.deepEqual(events(), ['stopping', 'node starts', 'node stops', 'stopped']);
});

test('a node that still waits for its port when it is told to stop has stopped', async (t) => {
  const { events, logger, onFault } = recorder();
  const told = toldThat({ stopRequested: Promise.resolve('SIGTERM') });
  t.is(await serve(() => NEVER, logger, told, onFault), 0);
  t.deepEqual(events(), ['stopping', 'stopped']);
});

test('a node that dies is a fault, and a 1', async (t) => {
  const { said, logger, onFault } = recorder();
  const ended = Promise.reject(FULL);
  t.is(
    await serve(async () => ({ ended, stop: async () => {} }), logger, toldThat({}), onFault),
    1,
  );
  t.deepEqual(said, [['fatal', { error: FULL }]]);
});

test('a stack is shown for a bug only, and causes are told once', (t) => {
  const bug = toErrorReport(new InvariantViolation('commit went back'));
  t.regex(bug.reason, /^commit went back \(a bug in raftmq/);
  t.regex(bug.stack ?? '', /InvariantViolation: commit went back\n {4}at /);
  const cause = new Error('EIO: i/o error', { cause: new Error('sector 7') });
  const disk = toErrorReport(new StorageError('IO', 'cannot sync 1.wal', { cause }));
  t.deepEqual(disk, { reason: 'cannot sync 1.wal (EIO: i/o error: sector 7)' });
  const quoted = toErrorReport(
    new StorageError('IO', 'cannot sync: sector 7', { cause: cause.cause }),
  );
  t.deepEqual(quoted, { reason: 'cannot sync: sector 7' });
  t.deepEqual(toErrorReport('text'), { reason: 'text' });
});

test('an addon that does not load here is told with what the program needs', (t) => {
  for (const message of [
    'No native build was found for platform=linux arch=x64\nattempted loading from: x',
    "/lib/libc.so.6: version `GLIBC_2.34' not found (required by node.napi.glibc.node)",
    'No compatible zeromq.js addon found',
    "The requested module 'node:zlib' does not provide an export named 'crc32'",
  ]) {
    const { reason, stack } = toErrorReport(new Error(message));
    t.true(reason.startsWith(`${message.split('\n')[0]}: this system`));
    t.regex(reason, /needs Node .* glibc 2\.34/);
    t.is(stack, undefined);
  }
});

test('a stop that fails is a fault', async (t) => {
  const { events, logger, onFault } = recorder();
  const node = { ended: NEVER, stop: () => Promise.reject(new StorageError('IO', 'sync failed')) };
  t.is(
    await serve(
      async () => node,
      logger,
      toldThat({ stopRequested: Promise.resolve('SIGTERM') }),
      onFault,
    ),
    1,
  );
  t.deepEqual(events(), ['stopping', 'fatal']);
});
