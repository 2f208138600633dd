import type { Need } from '../../protocol/client/needs.ts';
import {
  OPERATIONS,
  type OperationName,
  type ParsedOperation,
} from '../../protocol/client/operations.ts';
import { quote } from '../../protocol/quote.ts';
import { rejection } from '../errors.ts';
import { isGranted } from './grants.ts';
import type { Token } from './tokens.ts';

/** This type makes the compiler check each `needs` against the arguments of its operation. */
const TABLE: {
  readonly [Name in OperationName]: {
    readonly needs: ((args: ParsedOperation<Name>) => readonly Need[]) | null;
  };
} = OPERATIONS;

/**
 * @param operation The result of the parser that nodes use, so that both see the same request.
 * @param leases The leases that the request names with a valid signature.
 * @throws {HttpError} unless the token is granted everything that the operation needs.
 */
export function authorizeOperation(
  token: Token,
  operation: { readonly op: string },
  leases: readonly number[],
): void {
  const { needs } = TABLE[operation.op as OperationName];
  if (needs === null) deny(token, `${operation.op}, which the gateway does not offer`);
  authorize(token, needs(operation as never), leases);
}

export function authorize(
  token: Token,
  needs: readonly Need[],
  leases: readonly number[] = [],
): void {
  for (const need of needs) {
    if (need.kind === 'step') authorizeOperation(token, need.step, leases);
    else if (need.kind === 'lease') {
      if (!leases.includes(need.lease)) denyLease(token);
    } else if (!isGranted(token.grants, need)) deny(token, describeMissingGrant(need));
  }
}

export function denyLease(token: Token): never {
  return deny(
    token,
    'use this lease; pass the whole string that lease.grant returned to this token, or "keep" to retain the lease of a key',
  );
}

function deny({ name }: Token, action: string): never {
  throw rejection('UNAUTHORIZED', `the token ${name} may not ${action}`);
}

function describeMissingGrant(need: Parameters<typeof isGranted>[1]): string {
  switch (need.kind) {
    case 'key':
      return `${need.action} the key ${quote(need.key)}; it needs a grant ${need.action}:PREFIX for that key`;
    case 'range':
      return `${need.action} all keys that this request covers; they must lie inside one of its grants ${need.action}:PREFIX`;
    case 'name':
      return `make this request; it needs the grant ${need.action}:${need.name || '*'}`;
    case 'newLease':
      return 'hold a lease; it needs a grant write:PREFIX or work:QUEUE';
  }
}
