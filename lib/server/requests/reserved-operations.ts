import { findOperation, OPERATIONS, type OperationSpec } from '../../protocol/client/operations.ts';
import { type ErrorReply, errorReply, type Request } from '../../protocol/client/request.ts';
import { quote } from '../../protocol/quote.ts';
import type { StateMachine } from '../../storage/state-machine.ts';
import { attempt } from '../../util/attempt.ts';
import { ConfigError } from '../../util/errors.ts';
import type { Logger } from '../../util/logger.ts';

/** The operations that a node handles itself, even if a custom state machine defines them. */
const RESERVED: ReadonlySet<string> = new Set(
  Object.entries<OperationSpec>(OPERATIONS).flatMap(([op, row]) =>
    row.overridesMachine ? op : [],
  ),
);
/** The client library adds these to `status`. */
const POLL_ARGUMENTS: readonly string[] = ['mark', 'findMark', 'withOffer'];

/**
 * Reports the operations of a custom state machine that have reserved names, once it has been opened.
 * A node that already has a log only warns, so that an upgrade does not take it down.
 *
 * @throws {ConfigError} after closing the state machine, if the log is empty.
 */
export async function checkOperationNames(
  stateMachine: StateMachine,
  logLast: number,
  logger: Logger,
): Promise<void> {
  // A state machine that accepts any name does not define these in particular.
  if (isRouted(stateMachine, 'no.such.operation')) return;
  const ops = [...RESERVED].filter((op) => isRouted(stateMachine, op));
  if (ops.length === 0) return;
  if (logLast > 0) return logger.warn('operation.reserved', { ops });
  await stateMachine.close();
  throw new ConfigError(ops.map((op) => `the state machine defines ${op}, ${ADVICE}`));
}

/** Rejects a request for a reserved operation whose arguments are meant for the state machine. */
export function checkReservedName(
  { op, args }: Request,
  stateMachine: Pick<StateMachine, 'route'>,
): ErrorReply | null {
  if (!RESERVED.has(op) || !isRouted(stateMachine, op)) return null;
  // The steps of a backup are requests for `snapshot` with arguments of their own.
  if (op === 'snapshot' && args.has('backup')) return null;
  const known = op === 'status' ? POLL_ARGUMENTS : Object.keys(findOperation(op)?.args ?? {});
  const unknown = [...args.keys()].find((name) => !known.includes(name));
  if (unknown === undefined) return null;
  return errorReply('BAD_REQUEST', `cannot pass ${quote(unknown)} to ${op}, ${ADVICE}`);
}

const ADVICE = 'an operation that the node handles itself; give yours another name';

/** Returns whether the state machine accepts `op` as one of its own operations. */
export function isRouted(stateMachine: Pick<StateMachine, 'route'>, op: string): boolean {
  const route = routeOf(stateMachine, op);
  return route === 'write' || route === 'read';
}

/** Like `route`, but returns null if it throws, as some state machines do for an unknown operation. */
export function routeOf(
  stateMachine: Pick<StateMachine, 'route'>,
  op: string,
): 'write' | 'read' | null {
  return attempt(() => stateMachine.route(op));
}
