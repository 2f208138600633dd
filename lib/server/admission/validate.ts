import { parseOperation } from '../../protocol/client/command.ts';
import { findOperation, isReadOnly, ROLES, type Role } from '../../protocol/client/operations.ts';
import { type ErrorReply, errorReply, type Request } from '../../protocol/client/request.ts';
import { needsClusterId } from '../../raft/membership/cluster-id.ts';
import { committedClusterId } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Principal } from '../../transport/authenticator.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import { checkVersion } from '../common/check-version.ts';
import type { GuardedStateMachine } from '../common/install-guard.ts';
import type { ServiceContext } from '../context.ts';
import { isBuiltIn } from '../requests/built-in.ts';
import type { RequestKind } from '../requests/pending.ts';
import { isRouted } from '../requests/reserved-operations.ts';

type Validator = Pick<
  GuardedStateMachine,
  'route' | 'check' | 'logTime' | 'hasSessions' | 'isInstalling' | 'parsingVersion'
>;

/** Validates a request and returns its kind, or an error reply if it is invalid. */
export function classifyRequest(
  request: Request,
  stateMachine: Validator,
  status: RaftStatus | null,
): RequestKind | ErrorReply {
  const { op } = request;
  // A custom state machine may use the name of a newer operation, such as `defrag`, for its own.
  const kind = findOperation(op, !isRouted(stateMachine, op))?.kind;
  // `snapshot` parses its own arguments. It ignores unknown ones, since clients may depend on that.
  if (kind === 'snapshot' || kind === 'send') return kind;
  if (kind === 'transfer' || kind === 'change') {
    const error = checkVersion(status, (version) => {
      const parsed = parseOperation(request, undefined, version);
      return 'ok' in parsed ? parsed : null;
    });
    return error ?? kind;
  }
  // The state machine routes all other operations, because a custom one may reuse built-in names.
  const route = stateMachine.route(op);
  // A lookup in a plain object can return anything, for example for the name `constructor`.
  if (route !== 'write' && route !== 'read') {
    return errorReply('UNKNOWN_OP', `unknown operation ${op}`);
  }
  if (route === 'write' && request.session !== null && !hasSessions(stateMachine)) {
    // Ignoring the session would silently break the exactly-once guarantee.
    return errorReply(
      'SESSION_EXPIRED',
      'this state machine does not support sessions; omit the session field',
    );
  }
  // A follower forwards a write to the leader, which checks it too.
  if (route === 'write' && stateMachine.isInstalling && status?.role !== 'leader') return route;
  // A restored database keeps the version of its backup until the entry that assigns the cluster ID.
  const precedesId = route === 'write' && status !== null && needsClusterId(status.configuration);
  const versionMax = precedesId ? stateMachine.parsingVersion : undefined;
  return checkVersion(status, (it) => stateMachine.check(request, it), versionMax) ?? route;
}

function hasSessions(stateMachine: Validator): boolean {
  return (
    stateMachine.hasSessions ??
    (stateMachine.logTime !== undefined && stateMachine.route('session.open') === 'write')
  );
}

/**
 * Returns an error if the request is for a different cluster ID, or needs a cluster ID that is not
 * known yet (see docs/protocol.md). An address can pass to another cluster, and a cluster can be
 * re-created or restored. The client's sessions, leases and revs would then mean something else.
 */
export function checkClusterId(
  { history: clusterId, op, session }: Pick<Request, 'history' | 'op' | 'session'>,
  status: RaftStatus,
): ErrorReply | null {
  const { configuration } = status;
  // A client can only know a committed ID, so a match with the latest configuration is enough.
  if (clusterId !== null && clusterId !== configuration.history) {
    const committed = committedClusterId(status);
    if (committed !== null && committed !== clusterId) {
      return errorReply(
        'OTHER_HISTORY',
        `cluster ID mismatch: the request is for cluster ID ${clusterId}, but this cluster has ID ` +
          `${committed}. The cluster was re-created or restored, or another cluster now uses this ` +
          'address. Call status to get the current ID, and discard the old sessions, leases and revs',
      );
    }
    if (committed === null && findOperation(op)?.kind !== 'local') return CLUSTER_ID_UNKNOWN;
  }
  if (configuration.history !== undefined || !needsClusterId(configuration)) return null;
  const isInSession = session !== null && !isReadOnly(op);
  return isInSession || findOperation(op)?.renewsTtl ? CLUSTER_ID_PENDING : null;
}

const CLUSTER_ID_UNKNOWN = errorReply(
  'NOT_READY',
  'this node does not know its cluster ID yet; retry shortly or use another node',
);

/**
 * Session and lease IDs are derived from the cluster ID, so none is issued or accepted before that
 * exists. In a restored cluster, an old ID could otherwise match another client's by chance.
 */
const CLUSTER_ID_PENDING = errorReply(
  'NOT_READY',
  'sessions and leases are unavailable until the cluster ID is assigned; retry shortly',
);

const UNKNOWN_CONNECTION = errorReply(
  'UNAUTHORIZED',
  'this node cannot identify the client of this connection; reconnect',
);

/** Checks requests against the client's role, when authentication is enabled. */
export class Authorizer {
  readonly #context: Pick<ServiceContext, 'stateMachine' | 'accessMetrics'>;
  readonly #logger: Logger;

  constructor(
    context: Pick<ServiceContext, 'stateMachine' | 'accessMetrics' | 'logger' | 'clock'>,
  ) {
    this.#context = context;
    this.#logger = rateLimited(context.logger, { by: ['client'], now: context.clock.now });
  }

  /** Returns an error if the principal may not perform `op`, and logs and counts the denial. */
  check(principal: Principal, op: string): ErrorReply | null {
    if (this.isAllowed(principal, op)) return null;
    const { name, role } = principal;
    this.#context.accessMetrics?.countDeniedRequest(role);
    if (name === null) return UNKNOWN_CONNECTION;
    this.#logger.warn('access.denied', { client: name, op, role });
    if (principal.isSuspended) {
      return errorReply(
        'NOT_READY',
        `this node cannot use the key file of client ${name}; raftmq health says how to repair it`,
      );
    }
    const hint =
      role === null
        ? `permission denied: the key of client ${name} has been revoked`
        : `permission denied: ${op} requires the ${this.#requiredRole(op)} role, ` +
          `but client ${name} has the ${role} role`;
    return errorReply('UNAUTHORIZED', hint);
  }

  isAllowed({ role }: Principal, op: string): boolean {
    if (role === null || role === 'admin') return role === 'admin';
    return ROLES.indexOf(role) >= ROLES.indexOf(this.#requiredRole(op));
  }

  /**
   * Returns the role that `op` requires. The state machine is consulted too, because a custom one
   * may use the name of a built-in read for a write.
   */
  #requiredRole(op: string): Role {
    const { stateMachine } = this.#context;
    const isOwn = isRouted(stateMachine, op);
    const builtInRole = findOperation(op, !isOwn || isBuiltIn(stateMachine))?.role ?? 'read';
    const isWrite = isOwn && stateMachine.route(op) === 'write';
    return builtInRole !== 'admin' && isWrite ? 'write' : builtInRole;
  }
}
