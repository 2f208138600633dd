import type { MembershipChange } from '../../raft/membership/change.ts';
import { quote } from '../quote.ts';
import { parseArguments, requireVersion, throwInvalid } from './arguments.ts';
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

/** The commands of the database, read by one function for the leader and for who applies them. */
export type Command = WriteCommand | ReadCommand;
export type WriteCommand = ParsedOperation<OperationsWith<{ kind: 'write' }>>;
export type ReadCommand = ParsedOperation<OperationsWith<{ kind: 'read' }>>;

export function isWrite(command: Command): command is WriteCommand {
  return OPERATIONS[command.op].kind === 'write';
}

/** Whether the database does `op`, and as what; null if it does not. */
export function classifyOperation(op: string): 'write' | 'read' | null {
  const kind = findOperation(op)?.kind;
  return kind === 'write' || kind === 'read' ? kind : null;
}

type ParsableRequest = Pick<Request, 'id' | 'op' | 'args' | 'session' | 'seq'>;

/**
 * Reads a command of the database. Keys and values are views of the request's frame. Without
 * `limits` and `version`, as for what is in the log, it depends on nothing but the bytes.
 */
export function parseCommand(
  request: ParsableRequest,
  limits?: RequestLimits,
  version?: number,
): Command | ErrorReply {
  if (classifyOperation(request.op) !== null) return parseOperation(request, limits, version);
  return errorReply('UNKNOWN_OP', `the database has no operation ${quote(request.op)}`);
}

/** The same of any operation in the table. */
export function parseOperation<Name extends OperationName>(
  request: ParsableRequest,
  limits?: RequestLimits,
  version = Number.POSITIVE_INFINITY,
): ParsedOperation<Name> | ErrorReply {
  const { op, args } = request;
  const operation: OperationSpec = OPERATIONS[op as Name];
  const valueBytesMax = limits?.valueBytes ?? Number.POSITIVE_INFINITY;
  const context = {
    id: request.id,
    session: request.session,
    location: op,
    valueBytesMax,
    version,
  };
  try {
    requireVersion(context, operation.since, 'this operation');
    const parsed = parseArguments(context, args, operation.args, op);
    const sessionError =
      operation.kind === 'write' ? validateSessionFields(request, operation) : null;
    return sessionError === null
      ? (parsed as unknown as ParsedOperation<Name>)
      : throwInvalid(context, sessionError);
  } catch (error) {
    if (error instanceof Error) throw error;
    return error as ErrorReply;
  }
}

function validateSessionFields(
  { op, session, seq }: ParsableRequest,
  { args }: OperationSpec,
): string | null {
  if (session === null) return null;
  if (takesSessionSeq(op)) return seq === null ? 'a write in a session requires seq' : null;
  if (!args['session']) return 'cannot open a session inside another session; omit session';
  return seq === null
    ? null
    : 'this operation takes no seq because it is always safe to retry; omit seq';
}

/** The changes of members that a request asks for, why it cannot be taken, or null if it asks for none. */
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
