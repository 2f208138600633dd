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

test('a second signal forces an exit', async (t) => {
  const { source, clock, told } = telling(t);
  source.emit('SIGINT', 'SIGINT');
  clock.now = 501;
  source.emit('SIGINT', 'SIGINT');
  t.is(await told.exitForced, 'SIGINT again');
});

test('a Ctrl-C that npm delivers twice counts as one signal', async (t) => {
  const { source, clock, hasEnded } = telling(t);
  source.emit('SIGINT', 'SIGINT');
  clock.now = 100;
  source.emit('SIGINT', 'SIGINT');
  t.false(await hasEnded());
});

test('a stop message or disconnect from the parent requests a stop but never forces an exit', async (t) => {
  const { source, clock, told, hasEnded } = telling(t);
  source.emit('message', { kind: 'something else' });
  source.emit('message', STOP_MESSAGE);
  t.is(await told.stopRequested, 'its parent stops');
  clock.now = 9_000;
  source.emit('message', STOP_MESSAGE);
  source.emit('disconnect');
  t.false(await hasEnded());
});

test('a shutdown that exceeds the timeout forces an exit', async (t) => {
  const { source, told } = telling(t, 10);
  source.emit('SIGTERM', 'SIGTERM');
  t.is(await told.exitForced, 'not done after 0.01 s');
});

test('the shutdown timeout does not start before a stop request', async (t) => {
  const { hasEnded } = telling(t, 1);
  await new Promise((resolve) => setTimeout(resolve, 20));
  t.false(await hasEnded());
});

test('close removes all listeners', (t) => {
  const source = new EventEmitter();
  listenForStop(source, 10).close();
  t.deepEqual(source.eventNames(), []);
});

test('listenForStop detects a parent that exited before it was called', async (t) => {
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

test('a stop request during startup is logged immediately, and the node stops after it has started', async (t) => {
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

test('serve returns 0 if a stop is requested while the node still waits for its port', async (t) => {
  const { events, logger, onFault } = recorder();
  const told = toldThat({ stopRequested: Promise.resolve('SIGTERM') });
  t.is(await serve(() => NEVER, logger, told, onFault), 0);
  t.deepEqual(events(), ['stopping', 'stopped']);
});

test('serve reports a node failure and returns 1', async (t) => {
  const { said, logger, onFault } = recorder();
  const ended = Promise.reject(FULL);
  t.is(
    await serve(async () => ({ ended, stop: async () => {} }), logger, toldThat({}), onFault),
    1,
  );
  t.deepEqual(said, [['fatal', { error: FULL }]]);
});

test('toErrorReport includes a stack only for bugs, and each cause only once', (t) => {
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

test('toErrorReport lists the system requirements if a native addon fails to load', (t) => {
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

test('serve reports a failed shutdown and returns 1', async (t) => {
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
