import type { Hello } from '../../protocol/peer/handshake.ts';
import type { Input } from '../../raft/input.ts';
import {
  enabledVersion,
  maxSupportedVersion,
  NEWEST_VERSION,
} from '../../raft/membership/cluster-version.ts';
import type { Output } from '../../raft/output.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Member, NodeId } from '../../raft/types.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import type { RaftContext } from '../context.ts';
import { isSameEndpoints, matchesIncarnation } from './address-book.ts';

/** The name of the registrar's own changes: no request of a client has so large a one. */
export const MEMBER_UPDATE_ID = 2 ** 52;

/**
 * The leader's clerk: keeps the entries of the members true. The first process that is heard under
 * the name of a member is that member from then on (its incarnation is pinned), a member that has
 * moved is written down where it is, and one whose program is another with what that speaks.
 *
 * What members say is remembered wherever they say it, so that a new leader need not wait; a change
 * is asked for only if there is something to change.
 */
export class MemberInfoUpdater {
  readonly #submit: (input: Input) => void;
  readonly #logger: Logger;
  readonly #reported = new Map<NodeId, Member>();
  /** What was looked at last, and needs no change. */
  #upToDate: RaftStatus['configuration'] | null = null;
  #status: RaftStatus | null = null;

  constructor(context: RaftContext, submit: (input: Input) => void) {
    this.#submit = submit;
    const { identity, endpoints, clock, logger } = context;
    this.#logger = rateLimited(logger, { by: ['reason'], now: clock.now });
    this.#reported.set(identity.node, {
      id: identity.node,
      ...endpoints,
      incarnation: identity.incarnation,
      version: identity.version ?? NEWEST_VERSION,
    });
  }

  /** @param version that its program speaks. */
  onHello(hello: Hello, version: number): void {
    const { from: id, incarnation, peer, client, events } = hello;
    this.#reported.set(id, { id, peer, client, events, incarnation, version });
    this.#upToDate = null;
    this.#updateIfNeeded();
  }

  onOutput({ status, rejected }: Output): void {
    const { configuration, configurationIndex } = status;
    const rejection = rejected.find(({ requestIds }) => requestIds.includes(MEMBER_UPDATE_ID));
    const isBlocked = rejection?.reason === 'ConfigInProgress';
    if (rejection?.reason === 'BadChange')
      this.#logger.warn('members.wrong', { reason: rejection.detail });
    if (isBlocked) this.#upToDate = null;
    else if (status === this.#status) return;
    const hasCommitAdvanced = status.commit > (this.#status?.commit ?? -1);
    // Only once it is committed: until then another change would be refused.
    const needsCheck = configuration !== this.#upToDate && status.commit >= configurationIndex;
    this.#status = status;
    // What was held up would be so again, unless this turn has committed something.
    if (needsCheck && (hasCommitAdvanced || !isBlocked)) this.#updateIfNeeded();
  }

  #updateIfNeeded(): void {
    const view = this.#status;
    if (view?.role !== 'leader' || view.commit < view.configurationIndex) return;
    const { configuration } = view;
    if (configuration.outgoing.length > 0) return;
    this.#upToDate = configuration;
    const members = configuration.members.flatMap((member) => {
      const reported = this.#reported.get(member.id);
      return reported && needsUpdate(member, reported, enabledVersion(configuration))
        ? [reported]
        : [];
    });
    if (members.length === 0) return;
    const changes = members.map((member) => ({ kind: 'update', member }) as const);
    this.#submit({ kind: 'ReconfigureRequested', requestId: MEMBER_UPDATE_ID, changes });
  }
}

/**
 * True if the process that was heard is the member, and the member's entry does not say all of it.
 *
 * @param version that is switched on: what does not speak it is refused, and no news.
 */
function needsUpdate(member: Member, reported: Member, version: number): boolean {
  if (
    !matchesIncarnation(member, reported.incarnation ?? 0) ||
    maxSupportedVersion(reported) < version
  )
    return false;
  const isVersionRecorded = maxSupportedVersion(member) === maxSupportedVersion(reported);
  return member.incarnation === null || !isSameEndpoints(member, reported) || !isVersionRecorded;
}
