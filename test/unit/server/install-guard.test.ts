import test from 'ava';
import {
  decodeRequest,
  encodeRequest,
  errorReply,
  type Request,
} from '../../../lib/protocol/client/request.ts';
import { guardInstalls } from '../../../lib/server/common/install-guard.ts';
import type { StateMachine } from '../../../lib/storage/state-machine.ts';

const WRITE = decodeRequest(encodeRequest(2, 'add', {})) as Request;
const REQUEST = decodeRequest(encodeRequest(1, 'count', {})) as Request;

/** Creates a machine that records each member that is used while its install is in progress. */
function setUp() {
  const used: string[] = [];
  let isReplacing = false;
  const machine = {
    applied: 3,
    rev: 2,
    isClosed: false,
    logTime: { now: 5, entries: 1, next: 9, isTimed: () => false },
    sizes: { sessions: 1, leases: 0 },
    route: (op: string) => (op === 'add' ? ('write' as const) : ('read' as const)),
    check: ({ op }: Request) => (op === 'invalid' ? errorReply('BAD_REQUEST', 'invalid') : null),
    apply: () => [],
    read: () => ({ ok: true as const }),
    isDuplicate: () => false,
    *readInSteps() {
      yield;
      if (isReplacing) used.push('step');
      return { ok: true as const };
    },
    copy: async () => ({ applied: { index: 3, term: 1 }, rev: 2 }),
    async install(content: AsyncIterable<Uint8Array>) {
      isReplacing = true;
      try {
        for await (const bytes of content) machine.applied = bytes.length;
      } finally {
        isReplacing = false;
      }
    },
    async close() {
      machine.isClosed = true;
    },
  };
  const spy: StateMachine = new Proxy(machine, {
    get(target, name) {
      if (isReplacing) used.push(String(name));
      return Reflect.get(target, name);
    },
  });
  const guard = guardInstalls(spy);
  let resume = (): void => {};
  const resumed = new Promise<void>((resolve) => {
    resume = resolve;
  });
  async function* content(failure?: Error) {
    await resumed;
    if (failure) throw failure;
    yield Buffer.alloc(7);
  }
  return {
    machine,
    guard,
    used,
    resume,
    install: (failure?: Error) => guard.install?.(content(failure)),
  };
}

test('no member of a state machine is used while it installs a snapshot', async (t) => {
  const { guard, used, install, resume } = setUp();
  const steps = guard.readInSteps?.(REQUEST);
  steps?.next();
  const installing = install();
  for (const name of Object.getOwnPropertyNames(Object.getPrototypeOf(guard)))
    Reflect.get(guard, name);
  t.like(guard, { isInstalling: true, applied: 3, rev: 2, logTime: { now: 5, next: null } });
  t.like([guard.check(WRITE), guard.read(REQUEST)], [{ code: 'NOT_READY' }, { code: 'NOT_READY' }]);
  t.true(guard.isDuplicate?.(REQUEST));
  t.false(steps?.next().done);
  t.throws(() => guard.apply([]), { message: /while it installs/ });
  await t.throwsAsync(async () => guard.copy?.(async () => {}), { message: /while it installs/ });
  resume();
  await installing;
  t.deepEqual(used, ['route']);
  t.like(guard, { isInstalling: false, applied: 7, logTime: { next: 9 } });
  t.deepEqual(steps?.next(), { done: true, value: { ok: true } });
});

test('a read that arrives during an install is checked before it is served', async (t) => {
  const { guard, install, resume } = setUp();
  const invalid = decodeRequest(encodeRequest(3, 'invalid', {})) as Request;
  const installing = install();
  t.deepEqual([guard.check(invalid), guard.check(REQUEST)], [null, null]);
  resume();
  await installing;
  t.is(guard.readInSteps?.(invalid), null);
  t.like([guard.read(invalid), guard.read(REQUEST)], [{ code: 'BAD_REQUEST' }, { ok: true }]);
});

test('a state machine stays out of reach after a failed install', async (t) => {
  const { guard, install, resume } = setUp();
  resume();
  await t.throwsAsync(async () => install(new Error('the disk is full')), {
    message: 'the disk is full',
  });
  t.like(guard.read(REQUEST), { code: 'NOT_READY' });
});

test('closing aborts an install, and waits until it has ended', async (t) => {
  const { machine, guard, used, install, resume } = setUp();
  const installing = install();
  const closing = guard.close();
  resume();
  await t.throwsAsync(async () => installing, { message: /was closed/ });
  await closing;
  t.deepEqual([used, machine.applied, machine.isClosed], [[], 3, true]);
});

test('the guard has only the optional methods that the state machine has', (t) => {
  const { copy: _, install: __, isDuplicate: ___, ...plain } = setUp().machine;
  const { copy, install, isDuplicate, mayGrow } = guardInstalls(plain);
  t.deepEqual([copy, install, isDuplicate, mayGrow].filter(Boolean), []);
});
