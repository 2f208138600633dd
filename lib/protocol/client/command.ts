import type { MembershipChange } from '../../raft/membership/change.ts';
import { FEATURES } from '../../raft/membership/cluster-version.ts';
import { pack } from '../msgpack/encode.ts';
import type { Field } from '../msgpack/scan.ts';
import { Span } from '../msgpack/span.ts';
import { quote } from '../quote.ts';
import { addLocation, parseArguments, requireVersion, throwInvalid } from './arguments.ts';
import { BEHIND_MAX, readBehind } from './behind.ts';
import {
  findOperation,
  type MemberChange,
  OPERATIONS,
  type OperationName,
  type OperationSpec,
  type OperationsWith,
  type ParsedOperation,
  takesSessionSeq,
} from './operations.ts';
import { type ErrorReply, errorReply, type Request, type RequestLimits } from './request.ts';
import { RequestArguments, type StepOutline } from './request-arguments.ts';
import { readFollows, readFromJob } from './sessions.ts';

/** A parsed database command. The same parser validates a request and applies its log entry. */
export type Command = WriteCommand | ReadCommand;
export type WriteCommand = ParsedOperation<OperationsWith<{ kind: 'write' }>>;
export type ReadCommand = ParsedOperation<OperationsWith<{ kind: 'read' }>>;

export function isWrite(command: Command): command is WriteCommand {
  return OPERATIONS[command.op].kind === 'write';
}

/** Returns whether `op` is a database write or read, or null if it is not a database operation. */
export function classifyOperation(op: string): 'write' | 'read' | null {
  const { kind, touches } = findOperation(op, true) ?? {};
  if (touches === 'machine') return null;
  return kind === 'write' || kind === 'read' ? kind : null;
}

type ParsableRequest = Pick<Request, 'id' | 'op' | 'args' | 'session' | 'seq'>;

/**
 * Parses a database command. Keys and values are views of the request's frame. Log entries are
 * parsed without `limits`, so the result does not depend on a node's settings.
 */
export function parseCommand(
  request: ParsableRequest,
  limits?: RequestLimits,
  version?: number,
): Command | ErrorReply {
  if (classifyOperation(request.op) !== null) return parseOperation(request, limits, version);
  return errorReply('UNKNOWN_OP', `the database has no operation ${quote(request.op)}`);
}

/**
 * Returns the steps in both branches of a `txn`, and none for any other or an invalid request. The
 * request remembers them, so the leader's checks parse it only once.
 *
 * @param command The parsed request, if the caller has it.
 */
export function outlineSteps(request: ParsableRequest, command?: Command): readonly StepOutline[] {
  const { op, args } = request;
  if (op !== 'txn') return [];
  if (args instanceof RequestArguments && args.steps) return args.steps;
  const parsed = command ?? parseCommand(request);
  if ('ok' in parsed || parsed.op !== 'txn') return [];
  const steps = [...(parsed.then ?? []), ...(parsed.else ?? [])].map((step) => ({
    op: step.op,
    hasTtl: 'ttl' in step && step.ttl !== null,
    hasDelay: step.op === 'queue.publish' && (step.delay ?? step.at ?? step.repeat) !== null,
    hasGroup: step.op === 'queue.publish' && (step.group ?? step.groups) !== null,
  }));
  if (args instanceof RequestArguments) args.steps = steps;
  return steps;
}

/** Parses the arguments of any operation in OPERATIONS, under the same rules as `parseCommand`. */
export function parseOperation<Name extends OperationName>(
  request: ParsableRequest,
  limits?: RequestLimits,
  version = Number.POSITIVE_INFINITY,
): ParsedOperation<Name> | ErrorReply {
  const { op } = request;
  const operation: OperationSpec = OPERATIONS[op as Name];
  const valueBytesMax = limits?.valueBytes ?? Number.POSITIVE_INFINITY;
  const context = { isArriving: limits !== undefined, valueBytesMax, version };
  try {
    requireVersion(context, operation.since, 'this operation');
    let fields = ownArguments(request);
    // `decodeRequest` has consumed the field that names the session to renew or close.
    if (operation.touches === 'sessions' && operation.args['session'] && request.session !== null)
      fields = [...fields, { name: 'session', value: Span.of(pack(request.session)) }];
    const follows = op === 'txn' || op === 'queue.publish' ? readFollows(request) : null;
    if (follows !== null) {
      requireVersion(context, FEATURES.orderedWrites, 'the field follows');
      if (follows === 0) throwInvalid('follows must be an integer from 1 that is below seq');
      fields = fields.filter(({ name }) => name !== 'follows');
    }
    const behind = operation.kind === 'write' ? readBehind(request) : null;
    if (behind !== null) {
      requireVersion(context, FEATURES.keyOrder, 'the field behind');
      if (behind.isBitmap) requireVersion(context, FEATURES.behindBitmap, 'a bitmap in behind');
      if (behind.seqs.length === 0)
        throwInvalid(
          `behind must be the seq of another write, or a list of 1 to ${BEHIND_MAX} of them`,
        );
      fields = fields.filter(({ name }) => name !== 'behind');
    }
    if (readFromJob(request) !== null) {
      requireVersion(context, FEATURES.jobWrites, 'the field fromJob');
      fields = fields.filter(({ name }) => name !== 'fromJob');
    }
    const parsed = parseArguments(context, fields, operation.args, op);
    const sessionError =
      operation.kind === 'write' ? validateSessionFields(request, operation) : null;
    return sessionError === null
      ? (parsed as unknown as ParsedOperation<Name>)
      : throwInvalid(sessionError);
  } catch (error) {
    return addLocation(op, error);
  }
}

/** Drops `history`, which `decodeRequest` leaves in place if the operation could be a custom one. */
function ownArguments({ op, args }: ParsableRequest): readonly Field[] {
  const fields =
    args instanceof RequestArguments
      ? args.fields
      : Array.from(args, ([name, { bytes }]) => ({ name, value: Span.of(bytes) }));
  const hasClusterId = args.has('history') && findOperation(op) === undefined;
  return hasClusterId ? fields.filter(({ name }) => name !== 'history') : fields;
}

function validateSessionFields(
  { op, session, seq }: ParsableRequest,
  { args }: OperationSpec,
): string | null {
  if (session === null) return null;
  if (takesSessionSeq(op, true)) return seq === null ? 'a write in a session requires seq' : null;
  if (!args['session']) return 'cannot open a session inside another session; omit session';
  return seq === null
    ? null
    : 'this operation takes no seq because it is always safe to retry; omit seq';
}

/**
 * Returns the membership changes in a request, an error reply if they are invalid, or null if the
 * request is not a membership change.
 */
export function parseMembershipChanges(
  request: Request,
): readonly MembershipChange[] | ErrorReply | null {
  if (findOperation(request.op)?.kind !== 'change') return null;
  const parsed = parseOperation<OperationsWith<{ kind: 'change' }>>(request);
  if ('ok' in parsed) return parsed;
  return (parsed.op === 'member.change' ? parsed.changes : [parsed]).map(toChange);
}

function toChange(parsed: MemberChange): MembershipChange {
  if (parsed.op === 'member.update') return { kind: 'update', member: parsed.node };
  if (parsed.op === 'member.add') {
    return { kind: 'add', member: parsed.node, as: parsed.learner ? 'learner' : 'voter' };
  }
  return { kind: CHANGE_KINDS[parsed.op], id: parsed.node };
}

const CHANGE_KINDS = {
  'member.promote': 'promote',
  'member.demote': 'demote',
  'member.remove': 'remove',
} as const;
