import type { MembershipChange } from '../../raft/membership/change.ts';
import { shown } from '../quote.ts';
import { needs, refuseFor, take } from './arguments.ts';
import {
  type Asked,
  isNumbered,
  type MemberChange,
  OPERATIONS,
  type Operation,
  type OperationName,
  type OperationsThat,
  operationOf,
} from './operations.ts';
import { type Refusal, type Request, type RequestLimits, refuse } from './request.ts';

/** The commands of the database, read by one function for the leader and for who applies them. */
export type Command = Write | Read;
export type Write = Asked<OperationsThat<{ kind: 'write' }>>;
export type Read = Asked<OperationsThat<{ kind: 'read' }>>;

export function isWrite(command: Command): command is Write {
  return OPERATIONS[command.op].kind === 'write';
}

/** Whether the database does `op`, and as what; null if it does not. */
export function routeOf(op: string): 'write' | 'read' | null {
  const kind = operationOf(op)?.kind;
  return kind === 'write' || kind === 'read' ? kind : null;
}

type Readable = Pick<Request, 'id' | 'op' | 'args' | 'session' | 'seq'>;

/**
 * Reads a command of the database. Keys and values are views of the request's frame. Without
 * `limits` and `version`, as for what is in the log, it depends on nothing but the bytes.
 */
export function parseCommand(
  request: Readable,
  limits?: RequestLimits,
  version?: number,
): Command | Refusal {
  if (routeOf(request.op) !== null) return readAsked(request, limits, version);
  return refuse('UNKNOWN_OP', `the database has no operation ${shown(request.op)}`);
}

/** The same of any operation in the table. */
export function readAsked<Name extends OperationName>(
  request: Readable,
  limits?: RequestLimits,
  version = Number.POSITIVE_INFINITY,
): Asked<Name> | Refusal {
  const { op, args } = request;
  const operation: Operation = OPERATIONS[op as Name];
  const valueBytesMax = limits?.valueBytes ?? Number.POSITIVE_INFINITY;
  const reading = { id: request.id, session: request.session, place: op, valueBytesMax, version };
  try {
    needs(reading, operation.since, 'this operation');
    const asked = take(reading, args, operation.args, op);
    const misplaced = operation.kind === 'write' ? misplacedIn(request, operation) : null;
    return misplaced === null ? (asked as unknown as Asked<Name>) : refuseFor(reading, misplaced);
  } catch (reason) {
    if (reason instanceof Error) throw reason;
    return reason as Refusal;
  }
}

function misplacedIn({ op, session, seq }: Readable, { args }: Operation): string | null {
  if (session === null) return null;
  if (isNumbered(op)) return seq === null ? 'a write within a session has a seq as well' : null;
  if (!args['session']) return 'a session is not opened within another';
  return seq === null ? null : 'takes no seq: it may be repeated as often as you like';
}

/** The changes of members that a request asks for, why it cannot be taken, or null if it asks for none. */
export function changesIn(request: Request): readonly MembershipChange[] | Refusal | null {
  if (operationOf(request.op)?.kind !== 'change') return null;
  const asked = readAsked<OperationsThat<{ kind: 'change' }>>(request);
  if ('ok' in asked) return asked;
  return (asked.op === 'member.change' ? asked.changes : [asked]).map(changeOf);
}

function changeOf(asked: MemberChange): MembershipChange {
  if (asked.op === 'member.update') return { kind: 'update', member: asked.node };
  if (asked.op === 'member.add') {
    return { kind: 'add', member: asked.node, as: asked.learner ? 'learner' : 'voter' };
  }
  return { kind: KINDS[asked.op], id: asked.node };
}

const KINDS = {
  'member.promote': 'promote',
  'member.demote': 'demote',
  'member.remove': 'remove',
} as const;
