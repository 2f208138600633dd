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

/** The request ID of the updater's own changes. It is above the ID of any client request. */
export const MEMBER_UPDATE_ID = 2 ** 52;

/**
 * Keeps the member records in the Raft configuration up to date while this node is the leader. It
 * pins the incarnation of the first process that sends a hello under a member's ID, and it records
 * changes of address and of supported version.
 *
 * Followers also remember each member's hello, so that a new leader does not have to wait for the
 * next one. A change is proposed only if a record differs.
 */
export class MemberInfoUpdater {
  readonly #submit: (input: Input) => void;
  readonly #logger: Logger;
  /** The member record that each node reported in its latest hello. */
  readonly #reported = new Map<NodeId, Member>();
  /** The last configuration that was checked, which needs no further check. */
  #checkedConfiguration: RaftStatus['configuration'] | null = null;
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

  /** @param version the highest cluster version that the sender supports. */
  onHello(hello: Hello, version: number): void {
    const { from: id, incarnation, peer, client, events } = hello;
    this.#reported.set(id, { id, peer, client, events, incarnation, version });
    this.#checkedConfiguration = null;
    this.#updateIfNeeded();
  }

  onOutput({ status, rejected }: Output): void {
    const { configuration, configurationIndex } = status;
    const rejection = rejected.find(({ requestIds }) => requestIds.includes(MEMBER_UPDATE_ID));
    const isBlocked = rejection?.reason === 'ConfigInProgress';
    if (rejection?.reason === 'BadChange') {
      this.#logger.warn('members.wrong', { reason: rejection.detail });
    }
    if (isBlocked) this.#checkedConfiguration = null;
    else if (status === this.#status) return;
    const hasCommitAdvanced = status.commit > (this.#status?.commit ?? -1);
    // The core rejects a change until the previous one is committed.
    const needsCheck =
      configuration !== this.#checkedConfiguration && status.commit >= configurationIndex;
    this.#status = status;
    // A blocked change would be blocked again, unless this turn advanced the commit index.
    if (needsCheck && (hasCommitAdvanced || !isBlocked)) this.#updateIfNeeded();
  }

  #updateIfNeeded(): void {
    const status = this.#status;
    if (status?.role !== 'leader' || status.commit < status.configurationIndex) return;
    const { configuration } = status;
    if (configuration.outgoing.length > 0) return;
    this.#checkedConfiguration = configuration;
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
 * Returns true if the hello came from this member and differs from the member's record.
 *
 * @param version the enabled cluster version. A node that does not support it is rejected, so its
 * hello is not recorded.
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
