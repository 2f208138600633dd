import { isDeepStrictEqual } from 'node:util';
import { MachineAdapter } from '../machine/adapter.ts';
import { Audit, AuditedAdapter, describeEntry, NONDETERMINISM_ADVICE } from '../machine/audit.ts';
import { digestNow } from '../machine/codec/digest.ts';
import type { AnyMachine } from '../machine/definition.ts';
import { encodeInitialState } from '../machine/initial-state.ts';
import { encodeInput } from '../machine/messages.ts';
import { requireSynchronous } from '../machine/synchronous.ts';
import {
  decodeReply,
  decodeRequest,
  type ErrorReply,
  encodeReply,
  encodeRequest,
  type Reply,
  type Request,
} from '../protocol/client/request.ts';
import type { Index } from '../raft/types.ts';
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

const SESSIONS_MAX = 10_000;
const OPEN_SESSION: MachineRequest = { op: 'session.open' };

export type MachineSystem = SystemUnderTest<MachineRequest> & {
  /** Returns the mistake in the machine that has caused the violation in the last run. */
  explain(violation: string): string;
};

const DRAWS_MAX = 1000;

/**
 * Makes a machine a system under test. A replay of the committed log is its model.
 *
 * @param audits The record of each run, which the systems of several versions of a machine can share.
 */
export function createMachineSystem(
  machine: AnyMachine,
  checks: MachineChecks,
  audits = new WeakMap<Plan, Audit>(),
): MachineSystem {
  let audit = new Audit();
  return {
    openMachine: (_, plan) => {
      audit = audits.getOrInsertComputed(plan, () => new Audit());
      return new AuditedAdapter(machine, createOptions(machine, SILENT), audit);
    },
    asking: () => createWorkload(machine, checks),
    checkHistory: (history, plan) =>
      checkRealTime(history.operations) ??
      checkReplay(machine, checks, history, audits.get(plan) ?? new Audit()),
    digest: (stateMachine) => {
      const { state, bookkeeping } = stateMachine as MachineAdapter;
      return `${digestNow(state).sum} ${bookkeeping.outcomeSum}`;
    },
    // A handler that throws can fail another check first, such as the one for progress.
    explain: (violation) =>
      checkReplay(machine, checks, { operations: [] }, audit) ?? explainViolation(violation),
  };
}

/** Adds the likely cause to the simulator's report that the states of two nodes differ. */
function explainViolation(message: string): string {
  const [, index] = /state machines differ at applied index (\d+)/.exec(message) ?? [];
  if (index === undefined) return message;
  return `a handler is not deterministic: the states of two nodes differ after entry ${index}. ${NONDETERMINISM_ADVICE}`;
}

function createOptions({ version = 1 }: AnyMachine, logger: Logger) {
  return { logger, sessionsMax: SESSIONS_MAX, commonVersion: () => version };
}

/** An input that `check` refuses never reaches the log, and its error would look like an outage. */
function drawAcceptedCall(
  { check = {} }: AnyMachine,
  generate: MachineChecks['generate'],
  prng: Prng,
): GeneratedCall {
  for (let draw = 0; draw < DRAWS_MAX; draw += 1) {
    const call = generate(prng) ?? {};
    try {
      if (!Object.hasOwn(check, call.name) || check[call.name]?.(call.input) !== false) return call;
    } catch {
      // An exception refuses the input too.
    }
  }
  throw new TypeError(
    `check has refused ${DRAWS_MAX} inputs in a row; make generate return valid ones`,
  );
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
    ...encodeInitialState(machine.initial()),
  };
  const sessions = new SharedSessions<MachineRequest>(OPEN_SESSION, ({ op }) => op === 'call');
  let isEnabled = false;
  return {
    draw: (prng) => {
      if (!isEnabled) return enable;
      const { name, input } = drawAcceptedCall(machine, generate, prng);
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

function indexOf({ ask: request, answer: result }: Operation<MachineRequest>): Index | null {
  const isCall = request.op === 'call' || request.op === 'query';
  return isCall && result.kind === 'ok' ? Number(result.reply['index']) : null;
}

/** Checks that each call saw every call that had returned before it started. */
function checkRealTime(operations: readonly Operation<MachineRequest>[]): string | null {
  // A call that repeats an idempotency key returns the index of the first call.
  const completed = operations.filter((it) => indexOf(it) !== null && !('once' in it.ask));
  const returned = completed.toSorted((a, b) => Number(a.returnedAt) - Number(b.returnedAt));
  let seen = 0;
  let position = 0;
  for (const operation of completed.toSorted((a, b) => a.calledAt - b.calledAt)) {
    for (; Number(returned[position]?.returnedAt) < operation.calledAt; position += 1)
      seen = Math.max(seen, indexOf(returned[position] as Operation<MachineRequest>) ?? 0);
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
  { operations }: Pick<History<MachineRequest>, 'operations'>,
  audit: Audit,
): string | null {
  let failure = audit.findMistake();
  if (failure !== null) return failure;
  const logger = createLogger((level, event, { handler, reason }) => {
    if (level === 'error' && event === 'handler.failed') failure ??= `${handler} threw: ${reason}`;
  });
  const model = new MachineAdapter(machine, createOptions(machine, logger));
  const byIndex = Map.groupBy(operations, indexOf);
  for (const entry of audit.entries()) {
    const reply = model.apply([entry])[0]?.reply ?? null;
    for (const { ask: request, answer: result } of byIndex.get(entry.index) ?? []) {
      const { op, ...args } = request;
      const expected =
        op === 'call' ? reply : model.read(decodeRequest(encodeRequest(1, op, args)) as Request);
      if (result.kind === 'ok' && !isSameReply(expected, result.reply)) {
        failure ??= `the reply to ${request['name']} differs from a replay of the log, so a handler is not deterministic`;
      }
    }
    if (model.enabledMachineVersion > 0) failure ??= checkInvariant(invariant, model.state);
    if (failure !== null) return `after ${describeEntry(entry)}: ${failure}`;
  }
  return audit.failedQuery;
}

function isSameReply(expected: Reply | ErrorReply | null, actual: object): boolean {
  const decoded = expected && decodeReply(encodeReply(1, expected));
  return typeof decoded !== 'string' && isDeepStrictEqual({ ok: true, ...actual }, decoded?.reply);
}

function checkInvariant(invariant: MachineChecks['invariant'], state: unknown): string | null {
  try {
    return requireSynchronous(invariant?.(state)) === false ? 'the invariant does not hold' : null;
  } catch (error) {
    return `the invariant does not hold: ${describeException(error).reason}`;
  }
}
