import { READ_MODES } from '../protocol/client/arguments.ts';
import { parseCommand } from '../protocol/client/command.ts';
import { type ErrorReply, errorReply, type Request } from '../protocol/client/request.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import { isNil, readUint } from '../protocol/msgpack/scan.ts';
import { quote } from '../protocol/quote.ts';
import { attempt } from '../util/attempt.ts';
import { describeException } from '../util/describe-exception.ts';
import { type AnyMachine, sinceOf } from './definition.ts';
import type { MachineDeployment } from './deployment.ts';
import { decodeInitialState } from './initial-state.ts';
import { decodeInput, encodeRejection, readText } from './messages.ts';
import { Rejection } from './rejection.ts';
import type { Bookkeeping } from './replicated.ts';
import { requireSynchronous } from './synchronous.ts';

const ONCE_LENGTH_MAX = 1024;

export type ValidationContext = {
  readonly machine: AnyMachine;
  readonly bookkeeping: Bookkeeping;
  readonly sessionsMax: number;
  /** Returns the highest version that every member is known to run. */
  readonly commonVersion: () => number;
  readonly isMember: (node: number) => boolean;
  readonly deployment: MachineDeployment;
};

/** Validates a request before it is logged or served. Returns null if it is valid. */
export function validateRequest(context: ValidationContext, request: Request): ErrorReply | null {
  const { op, args } = request;
  if (op.startsWith('session.')) return validateSessionRequest(context, request);
  const machineName = readText(args.get('machine'));
  const { name } = context.machine;
  if (machineName !== name) {
    const problem = `this cluster runs the machine ${name}, not ${quote(machineName)}`;
    return errorReply('UNKNOWN_OP', `${problem}; check the name and the endpoints`);
  }
  try {
    return op === 'machine.enable' ? validateEnable(context, args) : validateCall(context, request);
  } catch (error) {
    const reply = errorReply('BAD_REQUEST', `invalid input: ${describeException(error).reason}`);
    // The client library throws the `Rejection` itself. If its details cannot be encoded, the message
    // still has the code.
    const encoded = error instanceof Rejection && attempt(() => encodeRejection(error));
    return encoded ? ({ ...reply, rejected: new Raw(encoded.bytes) } as ErrorReply) : reply;
  }
}

function validateCall(context: ValidationContext, { op, args }: Request): ErrorReply | null {
  const { machine, bookkeeping } = context;
  const name = readText(args.get('name'));
  const [kind, handlers = {}] =
    op === 'call' ? ['command', machine.commands] : ['query', machine.queries];
  if (!Object.hasOwn(handlers, name)) {
    const known = Object.keys(handlers).join(', ') || 'none';
    return errorReply(
      'UNKNOWN_OP',
      `${machine.name} has no ${kind} ${quote(name)}; it has: ${known}`,
    );
  }
  if (bookkeeping.version === 0) return NOT_INITIALIZED;
  const input = decodeInput(args);
  if (op === 'query') {
    const mode = args.get('read');
    if (!mode || isNil(mode) || READ_MODES.includes(readText(mode))) return null;
    return errorReply('BAD_REQUEST', `read must be one of ${READ_MODES.join(', ')}`);
  }
  const since = sinceOf(machine, name);
  if (since > bookkeeping.version) return versionNotEnabled(context, name, since);
  const lacking = context.deployment.findMemberWithout(name, context.isMember);
  if (lacking !== null) {
    return errorReply(
      'UNKNOWN_OP',
      `the code on node ${lacking} lacks the command ${name}, and would stop if it were logged; ` +
        'deploy the same code on every member, or remove that node',
    );
  }
  const check = machine.check && Object.hasOwn(machine.check, name) ? machine.check[name] : null;
  if (requireSynchronous(check?.call(machine.check, input)) === false) {
    return errorReply('BAD_REQUEST', `invalid input: check.${name} returned false`);
  }
  const [once, term] = [args.get('once'), args.get('term')];
  const { length } = readText(once);
  if (once && (length === 0 || length > ONCE_LENGTH_MAX)) {
    return errorReply('BAD_REQUEST', `once must be a string of 1 to ${ONCE_LENGTH_MAX} characters`);
  }
  if (term && !readUint(term)) return errorReply('BAD_REQUEST', 'term must be a positive integer');
  return null;
}

/**
 * Rejects a query whose version is not in effect. This runs when the query is served, because a node
 * that is catching up applies the upgrade after it has admitted the query.
 */
export function checkQueryVersion(context: ValidationContext, name: string): ErrorReply | null {
  const since = Object.hasOwn(context.machine.commands, name) ? 1 : sinceOf(context.machine, name);
  return since > context.bookkeeping.version ? versionNotEnabled(context, name, since) : null;
}

/** Returns the reply for a query that has thrown. Its code may not expect an older state. */
export function queryFailed(context: ValidationContext, name: string, reason: string): ErrorReply {
  const [{ version = 1 }, enabled] = [context.machine, context.bookkeeping.version];
  const advice =
    enabled < version
      ? `. It ran on the state of machine version ${enabled}, because version ${version} is not in effect yet` +
        `${describeUpgradeProblem(context) ?? ''}. If it needs the new state, declare it with ` +
        `since: { ${name}: ${version} }; otherwise make it check context.version`
      : '';
  return {
    ...errorReply('FAILED', `query ${name} failed: ${reason}${advice}`),
    outcome: 'rejected',
  };
}

function versionNotEnabled(context: ValidationContext, name: string, since: number): ErrorReply {
  const problem = `${name} requires machine version ${since}, but version ${context.bookkeeping.version} is in effect`;
  if (context.commonVersion() < since)
    return errorReply('UNKNOWN_OP', `${problem}; it is enabled once every member runs it`);
  const cause = describeUpgradeProblem(context) ?? '; every member runs it, so retry shortly';
  return errorReply('NOT_READY', problem + cause);
}

function describeUpgradeProblem({ deployment }: ValidationContext): string | null {
  const problem = deployment.upgradeProblem;
  return problem === null ? null : `; correct upgrade, which fails its trial (${problem})`;
}

function validateEnable(context: ValidationContext, args: Request['args']): ErrorReply | null {
  const { machine, bookkeeping } = context;
  const versionArg = args.get('version');
  const version = (versionArg && readUint(versionArg)) ?? 0;
  if (args.has('state')) decodeInitialState(args);
  // A majority can create the cluster, so the first version does not wait for every member.
  const highest = bookkeeping.version === 0 ? (machine.version ?? 1) : context.commonVersion();
  const reject = (cause: string) =>
    errorReply('BAD_REQUEST', `cannot enable version ${version}: ${cause}`);
  if (version < 1 || version > Math.max(highest, bookkeeping.version))
    return reject(`the members run version ${highest}`);
  if (version <= bookkeeping.version || (bookkeeping.version === 0 && args.has('state')))
    return null;
  const unprepared = context.deployment.findUnprepared(version);
  return unprepared.length === 0
    ? null
    : reject(`upgrade has not passed its trial on ${unprepared.join(', ')}`);
}

function validateSessionRequest(
  { bookkeeping, sessionsMax }: ValidationContext,
  request: Request,
): ErrorReply | null {
  const command = parseCommand(request);
  if ('ok' in command) return command;
  if (command.op === 'session.open' && command.offer !== null)
    return errorReply('BAD_REQUEST', 'this cluster offers no sessions; omit offer and offeredAt');
  if (command.op !== 'session.open' || bookkeeping.sessions.size < sessionsMax) return null;
  const message = `the limit of ${sessionsMax} sessions is reached; close clients or raise client.sessions`;
  return { ...errorReply('BUSY', message), limit: 'client.sessions' };
}

const NOT_INITIALIZED = errorReply(
  'NOT_READY',
  'this node has not applied the initial state yet; retry shortly, and check that a majority of the nodes is running',
);
