import type { Hello } from '../../protocol/peer/handshake.ts';
import type { Input } from '../../raft/input.ts';
import {
  enabledVersion,
  maxSupportedVersion,
  NEWEST_VERSION,
} from '../../raft/membership/cluster-version.ts';
import type { RejectedRequests } from '../../raft/output.ts';
import type { Member, NodeId } from '../../raft/types.ts';
import { type Logger, rateLimited } from '../../util/logger.ts';
import type { RaftContext } from '../context.ts';
import { type AddressBook, isSameEndpoints, matchesIncarnation } from './address-book.ts';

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
  readonly #addressBook: Pick<AddressBook, 'status'>;
  readonly #self: NodeId;
  /** The members as of the last call of `updateIfNeeded`. */
  #members: readonly Member[];

  constructor(context: RaftContext, addressBook: AddressBook, submit: (input: Input) => void) {
    this.#addressBook = addressBook;
    this.#submit = submit;
    const { identity, endpoints, clock, logger } = context;
    this.#self = identity.node;
    this.#members = addressBook.status.configuration.members;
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
    this.updateIfNeeded();
  }

  onRejected({ requestIds, reason, detail }: RejectedRequests): void {
    if (reason !== 'BadChange' || !requestIds.includes(MEMBER_UPDATE_ID)) return;
    this.#logger.warn('members.wrong', { reason: detail });
  }

  /**
   * Call this after each change of the status. The core rejects an update until the previous change
   * and an entry of this term are committed, and both of those commits change the status.
   */
  updateIfNeeded(): void {
    const { role, commit, configuration, configurationIndex } = this.#addressBook.status;
    this.#forgetMoved(configuration.members);
    if (role !== 'leader' || commit < configurationIndex) return;
    if (configuration.outgoing.length > 0) return;
    const changes = configuration.members.flatMap((recorded) => {
      const member = this.#reported.get(recorded.id);
      if (!member || !needsUpdate(recorded, member, enabledVersion(configuration))) return [];
      return { kind: 'update', member } as const;
    });
    if (changes.length === 0) return;
    this.#submit({ kind: 'ReconfigureRequested', requestId: MEMBER_UPDATE_ID, changes });
  }

  /** The last hello of a stopped node must not revert a `member.update` that came after it. */
  #forgetMoved(members: readonly Member[]): void {
    if (members === this.#members) return;
    for (const member of members) {
      const previous = this.#members.find(({ id }) => id === member.id);
      const hasMoved = previous !== undefined && !isSameEndpoints(previous, member);
      if (hasMoved && member.id !== this.#self) this.#reported.delete(member.id);
    }
    this.#members = members;
  }
}

/**
 * Returns true if the hello came from this member and differs from the member's record.
 *
 * @param version the enabled cluster version. A node that does not support it is rejected, so its
 * hello is not recorded.
 */
function needsUpdate(member: Member, reported: Member, version: number): boolean {
  if (!matchesIncarnation(member, reported.incarnation ?? 0)) return false;
  if (maxSupportedVersion(reported) < version) return false;
  const isVersionRecorded = maxSupportedVersion(member) === maxSupportedVersion(reported);
  return member.incarnation === null || !isSameEndpoints(member, reported) || !isVersionRecorded;
}
