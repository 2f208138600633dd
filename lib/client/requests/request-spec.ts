import {
  findOperation,
  isSessionOperation,
  type OperationSpec,
} from '../../protocol/client/operations.ts';
import { TIMEOUT_MS_DEFAULT } from '../../protocol/client/request.ts';
import { RELAYED } from '../common/internal-options.ts';
import {
  type Arguments,
  clientError,
  isTimeout,
  type Result,
  type SubmitOptions,
  TIMEOUT_RANGE,
} from '../common/request.ts';
import type { Connection } from '../connections/connection.ts';

/** What the caller has asked for. It does not change during the life of a request. */
export type ClientRequestSpec = {
  readonly op: string;
  /** Whether `op` is known to be an operation of the key-value database (see `findOperation`). */
  readonly isBuiltIn: boolean;
  /**
   * The part of the client that made the request. An `internal` request polls a node or manages the
   * session. Only `application` requests are limited, and the others overtake those that wait.
   */
  readonly origin: 'application' | 'upkeep' | 'internal';
  /** Whether the gateway has made the request for one of its callers. */
  readonly isRelayed: boolean;
  /** Whether it does no harm if the request is executed twice. features/leases/upkeep.ts sets it for takes and leases. */
  readonly isRepeatable: boolean;
  /** The cluster's `customWrites`, which may become known only after the request was sent. */
  readonly customWrites: ReadonlySet<string>;
  /** If set, the request is sent once, to this node only, and bypasses the queue. */
  readonly target: Connection | null;
  readonly timeoutMs: number;
  /**
   * The time for which a node may park the request, in addition to its timeout. Such a request is
   * neither a backlog nor a sign of a stall.
   */
  readonly waitMs: number;
  /**
   * Whether the caller chose the timeout. If so, the request does not fail early during an outage.
   */
  readonly hasExplicitTimeout: boolean;
  /**
   * Whether this is a linearizable `get` or `range`, which can be a quorum read (quorum-read.ts).
   */
  readonly isLinearizableRead: boolean;
  readonly options: SubmitOptions;
  readonly resolve: (result: Result | Promise<never>) => void;
};

export type ClientDefaults = Pick<ClientRequestSpec, 'customWrites'> & {
  readonly timeoutMs: number | null;
};

/** @throws {RaftmqError} With code `BAD_REQUEST` if the timeout is invalid. */
export function createSpec(
  defaults: ClientDefaults,
  op: string,
  args: Arguments,
  options: SubmitOptions,
  target: Connection | null,
  resolve: ClientRequestSpec['resolve'],
): ClientRequestSpec {
  const explicitTimeoutMs = options.timeoutMs ?? args['timeout'] ?? defaults.timeoutMs;
  const timeoutMs = explicitTimeoutMs ?? TIMEOUT_MS_DEFAULT;
  if (!isTimeout(timeoutMs))
    throw clientError(op, 'BAD_REQUEST', `timeout must be ${TIMEOUT_RANGE}`);
  const { isUpkeep, [RELAYED]: relayed } = options;
  const isInternal = (target !== null && !isUpkeep) || isSessionOperation(op);
  const operation = findOperation(op, true);
  return {
    op,
    isBuiltIn: options.builtIn === true,
    origin: isInternal ? 'internal' : isUpkeep ? 'upkeep' : (relayed ?? 'application'),
    isRelayed: relayed !== undefined,
    isRepeatable:
      isInternal ||
      (options.builtIn === true && isRenewal(operation)) ||
      options.isRepeatable === true,
    customWrites: defaults.customWrites,
    target,
    timeoutMs,
    waitMs: operation?.canWait && isTimeout(args['wait']) ? args['wait'] : 0,
    hasExplicitTimeout: isInternal || explicitTimeoutMs !== null,
    isLinearizableRead:
      target === null && operation?.prefersQuorum === true && isLinearizable(args),
    options,
    resolve,
  };
}

/** A renewal is safe to repeat. It takes no sequence number and waits for no other write, which may be stuck. */
export function isRenewal(operation: OperationSpec | undefined): boolean {
  return operation?.usesReserve === true && operation.isIdempotent;
}

function isLinearizable({ read }: Arguments): boolean {
  return read === undefined || read === 'linearizable';
}

/** Whether the request counts against `pendingMax` and `pendingBytesMax`. */
export function isLimited({ origin, isRelayed, options }: ClientRequestSpec): boolean {
  return origin === 'application' && !isRelayed && !options.isUnlimited;
}
