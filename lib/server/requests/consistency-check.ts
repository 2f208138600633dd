import { MachineDigests } from '../../machine/digests.ts';
import { isDigest } from '../../machine/reports.ts';
import { decodeReply, encodeRequest, type Reply } from '../../protocol/client/request.ts';
import { encodeForward, type ForwardReply } from '../../protocol/peer/envelope.ts';
import { committedClusterId } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index, Millis, NodeId } from '../../raft/types.ts';
import { DigestComparer } from '../../storage/digest-comparer.ts';
import type { DigestTracker, StateDigest } from '../../storage/state-machine-hooks.ts';
import { Timer } from '../common/timer.ts';
import type { RequestContext } from './responder.ts';

/** The minimum interval between two checks starts short, to report mistakes in new code early. */
const FIRST_INTERVAL_MS = 250;
const CHECK_INTERVAL_MS = 10_000;

/**
 * Detects databases that have diverged, which would otherwise go unnoticed.
 *
 * After computing a new digest, a node requests other nodes' digests with the `digest` operation. A
 * follower asks the leader and the leader asks all followers, so both sides notice a mismatch. An
 * idle cluster computes no new digests, so it sends nothing. A node that differs is asked again until it
 * matches or has left, so that the alarm ends with its cause.
 */
export class ConsistencyCheck {
  readonly #context: RequestContext;
  readonly #timer: Timer;
  #intervalMs = FIRST_INTERVAL_MS;
  #requestedAt: Millis = Number.NEGATIVE_INFINITY;
  /** The index of this node's newest digest at the time of the last check. */
  #checkedIndex: Index = 0;
  /** Whether any node differed at the last check. */
  #isAlarmed = false;
  /** The nodes that have not yet replied to the last check, by internal request ID. */
  readonly #outstanding = new Map<number, NodeId>();

  constructor(context: RequestContext) {
    this.#context = context;
    this.#timer = new Timer(context.clock, () => this.onApplied());
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Starts a check if there is a new digest and the interval has passed. */
  onApplied(): void {
    const status = this.#context.getStatus();
    const { digests } = this.#context.stateMachine;
    const newestIndex = digests?.recent.at(-1)?.index ?? 0;
    if ((newestIndex === this.#checkedIndex && !this.#isAlarmed) || !status?.leader) return;
    const now = this.#context.clock.now();
    const clusterId = committedClusterId(status);
    if (clusterId === null) return;
    const waitMs = this.#requestedAt + this.#intervalMs - now;
    if (waitMs > 0) {
      // The cluster may become idle, so a later call is not certain.
      if (!this.#timer.isPending) this.#timer.start(waitMs);
      return;
    }
    this.#intervalMs = Math.min(2 * this.#intervalMs, CHECK_INTERVAL_MS);
    this.#checkedIndex = newestIndex;
    this.#requestedAt = now;
    this.#outstanding.clear();
    const { network, identity } = this.#context;
    const frame = encodeRequest(1, 'digest', { history: clusterId });
    const members = status.configuration.members.map(({ id }) => id);
    if (digests instanceof DigestComparer) digests.retainMembers(members);
    const differing = digests?.differing ?? [];
    this.#isAlarmed = differing.length > 0;
    if (this.#isAlarmed) this.#timer.start(CHECK_INTERVAL_MS);
    for (const node of new Set([...selectPeers(status, identity.node), ...differing])) {
      const internalId = this.#context.pending.allocateIds();
      this.#outstanding.set(internalId, node);
      // An unreachable node is covered by a later check.
      for (const frames of encodeForward([{ internalId, frame }], node, identity)) {
        network.toPeer(node, frames);
      }
    }
  }

  onReply(from: NodeId, { items: replies }: ForwardReply): void {
    if (this.#outstanding.size === 0) return;
    for (const { internalId, frame } of replies) {
      if (this.#outstanding.get(internalId) !== from) continue;
      this.#outstanding.delete(internalId);
      const decoded = decodeReply(frame);
      if (typeof decoded !== 'object' || !decoded.reply.ok) continue;
      const digests = readDigests(decoded.reply);
      if (digests) this.#compare(from, digests);
    }
  }

  #compare(node: NodeId, digests: readonly StateDigest[]): void {
    const { logger, stateMachine } = this.#context;
    const wasAlreadyDiffering = stateMachine.digests?.differing.includes(node);
    const comparison = stateMachine.digests?.compare(node, digests);
    if (comparison?.isSame === false && !wasAlreadyDiffering) {
      const { index } = comparison;
      this.#isAlarmed = true;
      if (!this.#timer.isPending) this.#timer.start(CHECK_INTERVAL_MS);
      if (stateMachine.machineName === undefined) logger.error('database.differs', { node, index });
      else logger.error('machine.nondeterministic', { peer: node, index });
    }
  }
}

/** Returns the reply to another node's check. An embedded machine's digests have a field of their own. */
export function replyToCheck(digests: DigestTracker): Reply {
  const field = digests instanceof MachineDigests ? 'machineDigests' : 'digests';
  return { ok: true, [field]: digests.recent };
}

/** Returns the digests in such a reply, or null if it is malformed. */
function readDigests(reply: Reply): readonly StateDigest[] | null {
  const digests = reply['machineDigests'] ?? reply['digests'];
  return Array.isArray(digests) ? digests.filter(isDigest) : null;
}

function selectPeers({ leader, configuration }: RaftStatus, self: NodeId): readonly NodeId[] {
  if (leader !== null && leader !== self) return [leader];
  return configuration.members.map(({ id }) => id).filter((id) => id !== self);
}
