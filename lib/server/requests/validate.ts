import { parseOperation } from '../../protocol/client/command.ts';
import { findOperation, isReadOnly, ROLES, type Role } from '../../protocol/client/operations.ts';
import { type ErrorReply, errorReply, type Request } from '../../protocol/client/request.ts';
import { needsClusterId } from '../../raft/membership/cluster-id.ts';
import { NEWEST_VERSION, OLDEST_VERSION } from '../../raft/membership/cluster-version.ts';
import { committedClusterId, committedVersion } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { StateMachine } from '../../storage/state-machine.ts';
import type { Principal } from '../../transport/authenticator.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import type { ServiceContext } from '../context.ts';
import type { RequestKind } from './pending.ts';

type Validator = Pick<StateMachine, 'route' | 'check' | 'logTime'>;

/** What has to be done with a request, or why it cannot be taken. */
export function classifyRequest(
  request: Request,
  stateMachine: Validator,
  view: RaftStatus | null,
): RequestKind | ErrorReply {
  const { op } = request;
  const kind = findOperation(op)?.kind;
  // it takes no arguments, and never minded any
  if (kind === 'snapshot') return kind;
  if (kind === 'transfer' || kind === 'change') {
    const error = checkVersion(view, (version) => {
      const parsed = parseOperation(request, undefined, version);
      return 'ok' in parsed ? parsed : null;
    });
    return error ?? kind;
  }
  // all others are the machine's: that of a user has operations of its own, maybe under the same names
  const route = stateMachine.route(op);
  if (route === null) return errorReply('UNKNOWN_OP', `no operation is called ${op}`);
  if (route === 'write' && request.session !== null && !stateMachine.logTime) {
    // a promise that an effect happens once must not be broken in silence
    return errorReply('SESSION_EXPIRED', 'this state machine keeps no sessions; leave session out');
  }
  return checkVersion(view, (version) => stateMachine.check(request, version)) ?? route;
}

/**
 * Why a request is not for this cluster, or not yet, as far as histories tell (docs/protocol.md); mostly
 * null. An address may have passed to another cluster, and a cluster to another history: what a client
 * knows of sessions, leases and revs would be taken for something else here.
 */
export function checkClusterId(
  { history, op, session }: Pick<Request, 'history' | 'op' | 'session'>,
  view: RaftStatus,
): ErrorReply | null {
  const { configuration } = view;
  // the one that is effective is the committed one, if any client knows it
  if (history !== null && history !== configuration.history) {
    const committed = committedClusterId(view);
    if (committed !== null && committed !== history) {
      return errorReply(
        'OTHER_HISTORY',
        `this cluster has the history ${committed}, and the request is for ${history}: it was founded anew or restored since, or its address passed to this one. Ask status, and begin anew: sessions, leases and revs of the other one mean nothing here`,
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
  'this node does not know yet which history its cluster has: ask again, or another node',
);

/**
 * Numbers of sessions and leases come from the history, so none is given before there is one, and none is
 * believed: in a cluster that was restored it could be that of another client by chance.
 */
const CLUSTER_ID_PENDING = errorReply(
  'NOT_READY',
  'the history of this cluster is about to begin, and with it sessions and leases: ask again',
);

/**
 * Why a request cannot be taken, as far as that depends on what the cluster has switched on. What it has
 * not is refused before it is in the log, where older programs would read it otherwise; only a committed
 * configuration counts, because one that is not may be replaced.
 *
 * A cluster that has just begun, or was just upgraded, switches in a moment: as long as nobody is known to
 * speak less, the client is told to ask again.
 *
 * @param check looks at the request as if that version were on.
 */
export function checkVersion(
  view: RaftStatus | null,
  check: (version: number) => ErrorReply | null,
): ErrorReply | null {
  const version = view ? committedVersion(view) : OLDEST_VERSION;
  const error = check(version);
  if (error === null || !view) return error;
  let needed = version + 1;
  while (needed <= NEWEST_VERSION && check(needed) !== null) needed += 1;
  if (needed > NEWEST_VERSION) return error;
  const { members } = view.configuration;
  const older = members.find((member) => (member.version ?? needed) < needed);
  if (older) {
    const hint = `Node ${older.id} speaks version ${older.version} at most: start it with a newer program, or without the setting clusterVersion`;
    return { ...error, message: `${error.message}. ${hint}` };
  }
  const unreported = members.filter((member) => member.version === undefined).map(({ id }) => id);
  const progress = unreported.length === 0 ? 'All do' : `Not heard yet: ${unreported.join(', ')}`;
  return errorReply('NOT_READY', `${error.message}. ${progress}, so ask again in a moment`);
}

const UNKNOWN_CONNECTION = errorReply(
  'UNAUTHORIZED',
  'this node does not know whose connection this is: connect again',
);

/** Who may ask what, where clients have keys. */
export class Authorizer {
  readonly #context: Pick<ServiceContext, 'stateMachine' | 'accessMetrics'>;
  readonly #logger: Logger;

  constructor(
    context: Pick<ServiceContext, 'stateMachine' | 'accessMetrics' | 'logger' | 'clock'>,
  ) {
    this.#context = context;
    this.#logger = rateLimited(context.logger, { by: ['client'], now: context.clock.now });
  }

  /** Why whoever that is may not ask for `op`; null if it may. */
  check(principal: Principal, op: string): ErrorReply | null {
    if (this.isAllowed(principal, op)) return null;
    const { name, role } = principal;
    this.#context.accessMetrics?.countDeniedRequest(role);
    if (name === null) return UNKNOWN_CONNECTION;
    this.#logger.warn('access.denied', { client: name, op, role });
    const hint =
      role === null
        ? `the key of ${name} has been taken away`
        : `${op} needs the role ${this.#requiredRole(op)}, and ${name} has ${role}`;
    return errorReply('UNAUTHORIZED', hint);
  }

  isAllowed({ role }: Principal, op: string): boolean {
    if (role === null || role === 'admin') return role === 'admin';
    return ROLES.indexOf(role) >= ROLES.indexOf(this.#requiredRole(op));
  }

  /** A state machine of a user has writes of its own, maybe under the name of a read of ours. */
  #requiredRole(op: string): Role {
    const known = findOperation(op)?.role ?? 'read';
    return known !== 'admin' && this.#context.stateMachine.route(op) === 'write' ? 'write' : known;
  }
}
