import { EventEmitter } from 'node:events';
import type { ExecutionContext } from 'ava';
import test from 'ava';
import { serve } from '../../../lib/cli/commands/node.ts';
import { toErrorReport } from '../../../lib/cli/errors.ts';
import { listenForStop, STOP_MESSAGE, type StopSignals } from '../../../lib/cli/processes.ts';
import { InvariantViolation, StorageError } from '../../../lib/util/errors.ts';
import type { LogFields, Logger } from '../../../lib/util/logger.ts';

function listen(t: ExecutionContext, timeoutMs = 60_000) {
  const source = new EventEmitter();
  const clock = { now: 0 };
  const signals = listenForStop(source, timeoutMs, () => clock.now);
  t.teardown(signals.close);
  let isForced = false;
  void signals.exitForced.then(() => {
    isForced = true;
  });
  const isExitForced = async (): Promise<boolean> => {
    await new Promise(setImmediate);
    return isForced;
  };
  return { source, clock, signals, isExitForced };
}

test('a second signal forces an exit', async (t) => {
  const { source, clock, signals } = listen(t);
  source.emit('SIGINT', 'SIGINT');
  clock.now = 501;
  source.emit('SIGINT', 'SIGINT');
  t.is(await signals.exitForced, 'second SIGINT');
});

test('a Ctrl-C that npm delivers twice counts as one signal', async (t) => {
  const { source, clock, isExitForced } = listen(t);
  source.emit('SIGINT', 'SIGINT');
  clock.now = 100;
  source.emit('SIGINT', 'SIGINT');
  t.false(await isExitForced());
});

test('a stop message or disconnect from the parent requests a stop but never forces an exit', async (t) => {
  const { source, clock, signals, isExitForced } = listen(t);
  source.emit('message', { kind: 'something else' });
  source.emit('message', STOP_MESSAGE);
  t.is(await signals.stopRequested, 'the parent process is stopping');
  clock.now = 9_000;
  source.emit('message', STOP_MESSAGE);
  source.emit('disconnect');
  t.false(await isExitForced());
});

test('a shutdown that exceeds the timeout forces an exit', async (t) => {
  const { source, signals } = listen(t, 10);
  source.emit('SIGTERM', 'SIGTERM');
  t.is(await signals.exitForced, 'shutdown timed out after 0.01 s');
});

test('the shutdown timeout does not start before a stop request', async (t) => {
  const { isExitForced } = listen(t, 1);
  await new Promise((resolve) => setTimeout(resolve, 20));
  t.false(await isExitForced());
});

test('close removes all listeners', (t) => {
  const source = new EventEmitter();
  listenForStop(source, 10).close();
  t.deepEqual(source.eventNames(), []);
});

test('listenForStop detects a parent that exited before it was called', async (t) => {
  const source = Object.assign(new EventEmitter(), { connected: false });
  const signals = listenForStop(source, 60_000);
  t.teardown(signals.close);
  t.is(await signals.stopRequested, 'the parent process exited');
});

const DISK_FULL = new StorageError('FULL', 'the disk is full');
const NEVER = new Promise<never>(() => {});

function recordingLogger() {
  const logged: [string, LogFields | undefined][] = [];
  const log = (event: string, fields?: LogFields): void => {
    logged.push([event, fields]);
  };
  const logger: Logger = { debug: log, info: log, warn: log, error: log };
  const onError = (error: unknown): void => log('fatal', { error });
  return { logged, events: () => logged.map(([event]) => event), logger, onError };
}

function fakeSignals(promises: Partial<StopSignals>): StopSignals {
  return {
    stopRequested: NEVER,
    exitForced: NEVER,
    requestStop: () => {},
    close: () => {},
    ...promises,
  };
}

test('a stop request during startup is logged immediately, and the node stops after it has started', async (t) => {
  const { events, logger, onError } = recordingLogger();
  const start = async () => {
    await new Promise(setImmediate);
    logger.info('node starts');
    return { closed: NEVER, stop: async () => logger.info('node stops') };
  };
  t.is(
    await serve(start, logger, fakeSignals({ stopRequested: Promise.resolve('SIGINT') }), onError),
    0,
  );
  t.deepEqual(events(), ['stopping', 'node starts', 'node stops', 'stopped']);
});

test('serve returns 0 if a stop is requested while the node still waits for its port', async (t) => {
  const { events, logger, onError } = recordingLogger();
  const signals = fakeSignals({ stopRequested: Promise.resolve('SIGTERM') });
  t.is(await serve(() => NEVER, logger, signals, onError), 0);
  t.deepEqual(events(), ['stopping', 'stopped']);
});

test('serve reports a node failure and returns 1', async (t) => {
  const { logged, logger, onError } = recordingLogger();
  const closed = Promise.reject(DISK_FULL);
  t.is(
    await serve(async () => ({ closed, stop: async () => {} }), logger, fakeSignals({}), onError),
    1,
  );
  t.deepEqual(logged, [['fatal', { error: DISK_FULL }]]);
});

test('toErrorReport includes a stack only for bugs, and each cause only once', (t) => {
  const bug = toErrorReport(new InvariantViolation('commit went back'));
  t.regex(bug.reason, /^commit went back \(this is a bug in raftmq/);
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

test('toErrorReport lists the system requirements if a native addon fails to load', (t) => {
  for (const message of [
    "/lib/libc.so.6: version `GLIBC_2.34' not found (required by addon.node)\n    at load",
    'No compatible zeromq.js addon found',
  ]) {
    const { reason, stack } = toErrorReport(new Error(message));
    t.true(reason.startsWith(`${message.split('\n')[0]}: this system`));
    t.regex(reason, /requires macOS, or Linux with glibc 2\.34/);
    t.is(stack, undefined);
  }
});

test('serve reports a failed shutdown and returns 1', async (t) => {
  const { events, logger, onError } = recordingLogger();
  const node = { closed: NEVER, stop: () => Promise.reject(new StorageError('IO', 'sync failed')) };
  t.is(
    await serve(
      async () => node,
      logger,
      fakeSignals({ stopRequested: Promise.resolve('SIGTERM') }),
      onError,
    ),
    1,
  );
  t.deepEqual(events(), ['stopping', 'fatal']);
});
