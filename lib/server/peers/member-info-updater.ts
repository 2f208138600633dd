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
import type { LoopWorld } from '../context.ts';
import { isSame, isThere } from './address-book.ts';

/** The name of the registrar's own changes: no request of a client has so large a one. */
export const REGISTRAR = 2 ** 52;

/**
 * The leader's clerk: keeps the entries of the members true. The first process that is heard under
 * the name of a member is that member from then on (its incarnation is pinned), a member that has
 * moved is written down where it is, and one whose program is another with what that speaks.
 *
 * What members say is remembered wherever they say it, so that a new leader need not wait; a change
 * is asked for only if there is something to change.
 */
export class Registrar {
  readonly #submit: (input: Input) => void;
  readonly #logger: Logger;
  readonly #heard = new Map<NodeId, Member>();
  /** What was looked at last, and needs no change. */
  #settled: RaftStatus['configuration'] | null = null;
  #view: RaftStatus | null = null;

  constructor(world: LoopWorld, submit: (input: Input) => void) {
    this.#submit = submit;
    const { identity, listens, clock, logger } = world;
    this.#logger = rateLimited(logger, { by: ['reason'], now: clock.now });
    this.#heard.set(identity.node, {
      id: identity.node,
      ...listens,
      incarnation: identity.incarnation,
      version: identity.version ?? NEWEST_VERSION,
    });
  }

  /** @param version that its program speaks. */
  onIntroduction(introduction: Hello, version: number): void {
    const { from: id, incarnation, peer, client, events } = introduction;
    this.#heard.set(id, { id, peer, client, events, incarnation, version });
    this.#settled = null;
    this.#look();
  }

  onDecided({ status, rejected }: Output): void {
    const { configuration, configurationIndex } = status;
    const own = rejected.find(({ requestIds }) => requestIds.includes(REGISTRAR));
    const isHeldUp = own?.reason === 'ConfigInProgress';
    if (own?.reason === 'BadChange') this.#logger.warn('members.wrong', { reason: own.detail });
    if (isHeldUp) this.#settled = null;
    else if (status === this.#view) return;
    const hasMoved = status.commit > (this.#view?.commit ?? -1);
    // Only once it is committed: until then another change would be refused.
    const isNews = configuration !== this.#settled && status.commit >= configurationIndex;
    this.#view = status;
    // What was held up would be so again, unless this turn has committed something.
    if (isNews && (hasMoved || !isHeldUp)) this.#look();
  }

  #look(): void {
    const view = this.#view;
    if (view?.role !== 'leader' || view.commit < view.configurationIndex) return;
    const { configuration } = view;
    if (configuration.outgoing.length > 0) return;
    this.#settled = configuration;
    const members = configuration.members.flatMap((member) => {
      const heard = this.#heard.get(member.id);
      return heard && isOther(member, heard, enabledVersion(configuration)) ? [heard] : [];
    });
    if (members.length === 0) return;
    const changes = members.map((member) => ({ kind: 'update', member }) as const);
    this.#submit({ kind: 'ReconfigureRequested', requestId: REGISTRAR, changes });
  }
}

/**
 * True if the process that was heard is the member, and the member's entry does not say all of it.
 *
 * @param version that is switched on: what does not speak it is refused, and no news.
 */
function isOther(member: Member, heard: Member, version: number): boolean {
  if (!isSame(member, heard.incarnation ?? 0) || maxSupportedVersion(heard) < version) return false;
  const isTold = maxSupportedVersion(member) === maxSupportedVersion(heard);
  return member.incarnation === null || !isThere(member, heard) || !isTold;
}
