import type { Introduction } from '../../protocol/peer/handshake.ts';
import type { Input } from '../../raft/input.ts';
import { NEWEST_VERSION, spokenBy, versionOf } from '../../raft/membership/cluster-version.ts';
import type { Outcome } from '../../raft/output.ts';
import type { View } from '../../raft/state/status.ts';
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
  #settled: View['configuration'] | null = null;
  #view: View | null = null;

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
  onIntroduction(introduction: Introduction, version: number): void {
    const { from: id, incarnation, peer, client, events } = introduction;
    this.#heard.set(id, { id, peer, client, events, incarnation, version });
    this.#settled = null;
    this.#look();
  }

  onDecided({ view, refused }: Outcome): void {
    const { configuration, configurationIndex } = view;
    const own = refused.find(({ tokens }) => tokens.includes(REGISTRAR));
    const isHeldUp = own?.reason === 'ConfigInProgress';
    if (own?.reason === 'BadChange') this.#logger.warn('members.wrong', { reason: own.why });
    if (isHeldUp) this.#settled = null;
    else if (view === this.#view) return;
    const hasMoved = view.commit > (this.#view?.commit ?? -1);
    // Only once it is committed: until then another change would be refused.
    const isNews = configuration !== this.#settled && view.commit >= configurationIndex;
    this.#view = view;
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
      return heard && isOther(member, heard, versionOf(configuration)) ? [heard] : [];
    });
    if (members.length === 0) return;
    const changes = members.map((member) => ({ kind: 'update', member }) as const);
    this.#submit({ kind: 'Reconfigured', token: REGISTRAR, changes });
  }
}

/**
 * True if the process that was heard is the member, and the member's entry does not say all of it.
 *
 * @param version that is switched on: what does not speak it is refused, and no news.
 */
function isOther(member: Member, heard: Member, version: number): boolean {
  if (!isSame(member, heard.incarnation ?? 0) || spokenBy(heard) < version) return false;
  const isTold = spokenBy(member) === spokenBy(heard);
  return member.incarnation === null || !isThere(member, heard) || !isTold;
}
