import { inspect, isDeepStrictEqual } from 'node:util';
import { MachineAdapter } from '../machine/adapter.ts';
import { encodeExact } from '../machine/codec/values.ts';
import type { AnyMachine } from '../machine/definition.ts';
import { decodeRaw, encodeInput } from '../machine/messages.ts';
import {
  decodeReply,
  decodeRequest,
  type ErrorReply,
  encodeReply,
  encodeRequest,
  type Reply,
  type Request,
} from '../protocol/client/request.ts';
import type { Raw } from '../protocol/msgpack/raw.ts';
import { type Entry, payloadOf } from '../raft/log/entry.ts';
import type { Index } from '../raft/types.ts';
import type { Applied } from '../storage/state-machine.ts';
import { checksum } from '../util/checksum.ts';
import { describeException } from '../util/describe-exception.ts';
import { createLogger, type Logger, SILENT } from '../util/logger.ts';
import type { History, Operation } from './history/operation.ts';
import type { Plan } from './plan.ts';
import type { Prng } from './prng.ts';
import type { SystemUnderTest, Workload } from './system-under-test.ts';
import { SharedSessions } from './workloads/shared-sessions.ts';

/** A call of the command or query `name`. */
export type GeneratedCall = { readonly name: string; readonly input?: unknown };

export type MachineChecks = {
  readonly generate: (random: Prng) => GeneratedCall;
  readonly invariant?: ((state: unknown) => unknown) | undefined;
};

type MachineRequest = { readonly op: string; readonly [field: string]: unknown };
type Log = Map<Index, Entry>;

const SESSIONS_MAX = 10_000;
const OPEN_SESSION: MachineRequest = { op: 'session.open' };

/** Makes a machine a system under test. A replay of the committed log is its model. */
export function createMachineSystem(
  machine: AnyMachine,
  checks: MachineChecks,
): SystemUnderTest<MachineRequest> {
  const logs = new WeakMap<Plan, Log>();
  return {
    openMachine: (_, plan) => {
      const log = logs.get(plan) ?? new Map();
      logs.set(plan, log);
      return new LoggingAdapter(machine, log);
    },
    asking: () => createWorkload(machine, checks),
    checkHistory: (history, plan) =>
      checkRealTime(history.operations) ??
      checkReplay(machine, checks, history, logs.get(plan) ?? new Map()),
    digest: (stateMachine) => {
      const { state, bookkeeping } = stateMachine as MachineAdapter;
      return `${encodeExact(state, 'state').reduce((sum, chunk) => checksum(chunk, sum), bookkeeping.outcomeSum)}`;
    },
  };
}

/** Adds the likely cause to the simulator's report that the states of two nodes differ. */
export function explainViolation(message = ''): string {
  const [, index] = /state machines differ at applied index (\d+)/.exec(message) ?? [];
  if (index === undefined) return message;
  return (
    `a handler is not deterministic: the states of two nodes differ after entry ${index}. ` +
    'Use context.now and context.random() instead of Date and Math.random()'
  );
}

function createOptions({ version = 1 }: AnyMachine, logger: Logger) {
  return { logger, sessionsMax: SESSIONS_MAX, commonVersion: () => version };
}

/** Keeps the entries that it applies, for the replay. */
class LoggingAdapter extends MachineAdapter {
  readonly #log: Log;

  constructor(machine: AnyMachine, log: Log) {
    super(machine, createOptions(machine, SILENT));
    this.#log = log;
  }

  override apply(entries: readonly Entry[]): readonly Applied[] {
    for (const entry of entries) this.#log.set(entry.index, entry);
    return super.apply(entries);
  }
}

function createWorkload(
  machine: AnyMachine,
  { generate }: MachineChecks,
): Workload<MachineRequest> {
  const { name: machineName, version = 1, commands, queries = {} } = machine;
  const enable = {
    op: 'machine.enable',
    machine: machineName,
    version,
    state: encodeExact(machine.initial(), 'state'),
  };
  const sessions = new SharedSessions<MachineRequest>(OPEN_SESSION, ({ op }) => op === 'call');
  let isEnabled = false;
  return {
    draw: (prng) => {
      if (!isEnabled) return enable;
      const { name, input } = generate(prng) ?? {};
      const isCommand = Object.hasOwn(commands, name);
      if (!isCommand && !Object.hasOwn(queries, name)) {
        throw new TypeError(
          `generate must return { name, input } for a command or query of ${machineName}, but name is ${name}`,
        );
      }
      return {
        op: isCommand ? 'call' : 'query',
        machine: machineName,
        name,
        ...encodeInput(input),
      };
    },
    learn: (_, request, result) => {
      sessions.onComplete(request);
      if (result.kind === 'ok' && request.op === enable.op) isEnabled = true;
      // Some scenarios replace the cluster with a new one.
      if (result.kind === 'rejected' && result.code === 'NOT_READY') isEnabled = false;
    },
    isLocal: () => false,
    sessions,
  };
}

function indexOf({ ask, answer }: Operation<MachineRequest>): Index | null {
  const isCall = ask.op === 'call' || ask.op === 'query';
  return isCall && answer.kind === 'ok' ? Number(answer.reply['index']) : null;
}

/** Checks that each call saw every call that had returned before it started. */
function checkRealTime(operations: readonly Operation<MachineRequest>[]): string | null {
  const answered = operations.filter((operation) => indexOf(operation) !== null);
  const returned = answered.toSorted((a, b) => Number(a.returnedAt) - Number(b.returnedAt));
  let seen = 0;
  let position = 0;
  for (const operation of answered.toSorted((a, b) => a.calledAt - b.calledAt)) {
    for (
      let next = returned[position];
      next && Number(next.returnedAt) < operation.calledAt;
      next = returned[++position]
    ) {
      seen = Math.max(seen, indexOf(next) ?? 0);
    }
    const index = indexOf(operation) ?? 0;
    if (index < seen)
      return `${operation.ask['name']} saw entry ${index}, after another call had seen entry ${seen}`;
  }
  return null;
}

/** Replays the log, and checks the invariant and every reply against the replayed state. */
function checkReplay(
  machine: AnyMachine,
  { invariant }: MachineChecks,
  { operations }: History<MachineRequest>,
  log: Log,
): string | null {
  let failure: string | null = null;
  const logger = createLogger((level, event, { handler, reason }) => {
    if (level === 'error' && event === 'handler.failed') failure ??= `${handler} threw: ${reason}`;
  });
  const model = new MachineAdapter(machine, createOptions(machine, logger));
  const byIndex = new Map<Index | null, Operation<MachineRequest>[]>();
  for (const operation of operations) {
    const index = indexOf(operation);
    if (index !== null) byIndex.set(index, [...(byIndex.get(index) ?? []), operation]);
  }
  for (let entry = log.get(1); entry !== undefined; entry = log.get(entry.index + 1)) {
    const reply = model.apply([entry])[0]?.reply ?? null;
    for (const { ask, answer } of byIndex.get(entry.index) ?? []) {
      const { op, ...args } = ask;
      const expected =
        op === 'call' ? reply : model.read(decodeRequest(encodeRequest(1, op, args)) as Request);
      if (answer.kind === 'ok' && !isSameReply(expected, answer.reply)) {
        failure ??= `the reply to ${ask['name']} differs from a replay of the log, so a handler is not deterministic`;
      }
    }
    if (model.enabledMachineVersion > 0) failure ??= checkInvariant(invariant, model.state);
    if (failure !== null) return `after ${describeEntry(entry)}: ${failure}`;
  }
  const failedQuery = operations.find(
    ({ answer }) => answer.kind === 'rejected' && answer.code === 'FAILED',
  );
  return failedQuery ? `query ${failedQuery.ask['name']} threw` : null;
}

function isSameReply(expected: Reply | ErrorReply | null, actual: object): boolean {
  const decoded = expected && decodeReply(encodeReply(1, expected));
  return typeof decoded !== 'string' && isDeepStrictEqual({ ok: true, ...actual }, decoded?.reply);
}

function checkInvariant(invariant: MachineChecks['invariant'], state: unknown): string | null {
  try {
    return invariant?.(state) === false ? 'the invariant does not hold' : null;
  } catch (error) {
    return `the invariant does not hold: ${describeException(error).reason}`;
  }
}

function describeEntry(entry: Entry): string {
  const request = entry.kind === 'command' ? decodeRequest(payloadOf(entry)) : null;
  const args =
    request && 'args' in request ? [request.args.get('name'), request.args.get('input')] : [];
  const words = args
    .filter((arg) => arg !== undefined)
    .map((arg: Raw) => inspect(decodeRaw(arg), { breakLength: Infinity }));
  return words.length === 0 ? `entry ${entry.index}` : `entry ${entry.index} (${words.join(', ')})`;
}
