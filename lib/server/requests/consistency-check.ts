import { type MachineDigest, MachineDigests } from '../../machine/digests.ts';
import { isDigest, TRUST } from '../../machine/reports.ts';
import { decodeReply, encodeRequest, type Reply } from '../../protocol/client/request.ts';
import { encodeForward, type ForwardReply } from '../../protocol/peer/envelope.ts';
import { committedClusterId } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index, Millis, NodeId } from '../../raft/types.ts';
import { DigestComparer } from '../../storage/digest-comparer.ts';
import type { StateDigest } from '../../storage/state-machine-hooks.ts';
import { DivergenceError } from '../../util/errors.ts';
import type { Timer } from '../common/timer.ts';
import { type DigestVerdict, judgeDigests, type StateSums } from './digest-verdict.ts';
import type { RequestContext } from './responder.ts';

/** The minimum interval between two checks starts short, to report mistakes in new code early. */
const FIRST_INTERVAL_MS = 250;
const CHECK_INTERVAL_MS = 10_000;

/**
 * Detects states that have diverged, and stops this node if a majority outvotes it (digest-verdict.ts).
 *
 * After computing a new digest, a node requests those of all other members with the `digest` operation.
 * It asks once more if one of them lacked that digest. An idle cluster computes no new digests, so it
 * sends nothing. While a node differs, the checks continue, so that the alarm ends with its cause.
 */
export class ConsistencyCheck {
  readonly #context: RequestContext;
  readonly #timer: Timer;
  #intervalMs = FIRST_INTERVAL_MS;
  #requestedAt: Millis = Number.NEGATIVE_INFINITY;
  /** The index of this node's newest digest at the time of the last check. */
  #checkedIndex: Index = 0;
  /** Whether the last check was the first one of that digest. */
  #isFirstCheck = false;
  /** Whether to check again without a new digest. */
  #mustRepeat = false;
  /** The replies to the last check. */
  readonly #reports = new Map<NodeId, StateSums>();
  /** The nodes that have not yet replied to the last check, by internal request ID. */
  readonly #outstanding = new Map<number, NodeId>();

  constructor(context: RequestContext) {
    this.#context = context;
    this.#timer = context.createTimer(() => this.onApplied());
  }

  /** Starts a check if there is a new digest and the interval has passed. */
  onApplied(): void {
    const status = this.#context.getStatus();
    const { digests } = this.#context.stateMachine;
    const newestIndex = digests?.recent.at(-1)?.index ?? 0;
    if ((newestIndex === this.#checkedIndex && !this.#mustRepeat) || !status?.leader) return;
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
    this.#isFirstCheck = newestIndex !== this.#checkedIndex;
    this.#checkedIndex = newestIndex;
    this.#requestedAt = now;
    this.#mustRepeat = false;
    this.#outstanding.clear();
    // A dispute ends once the other side no longer replies.
    if (digests instanceof DigestComparer) digests.isDisputed &&= this.#judge().kind === 'disputed';
    this.#reports.clear();
    const { network, identity } = this.#context;
    const frame = encodeRequest(1, 'digest', { history: clusterId });
    const members = status.configuration.members.map(({ id }) => id);
    if (digests instanceof DigestComparer) digests.retainMembers(members);
    if (digests?.differing.length) this.#scheduleRepeat();
    for (const node of members.filter((id) => id !== identity.node)) {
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
      const listed = decoded.reply['machineDigests'] ?? decoded.reply['digests'];
      if (!Array.isArray(listed)) continue;
      const digests = listed.filter(isDigest);
      this.#compare(from, digests);
      if (isWitness(decoded.reply)) this.#reports.set(from, toStateSums(digests));
      this.#enforce(this.#judge());
    }
  }

  #compare(node: NodeId, digests: readonly StateDigest[]): void {
    const { logger, stateMachine } = this.#context;
    const wasAlreadyDiffering = stateMachine.digests?.differing.includes(node);
    const comparison = stateMachine.digests?.compare(node, digests);
    if (this.#isFirstCheck && (comparison?.index ?? 0) < this.#checkedIndex) this.#scheduleRepeat();
    if (comparison?.isSame === false && !wasAlreadyDiffering) {
      const { index } = comparison;
      this.#scheduleRepeat();
      if (stateMachine.machineName === undefined) logger.error('database.differs', { node, index });
      else logger.error('machine.nondeterministic', { peer: node, index });
    }
  }

  #scheduleRepeat(): void {
    this.#mustRepeat = true;
    if (!this.#timer.isPending) this.#timer.start(this.#intervalMs);
  }

  #judge(): DigestVerdict {
    const own = toStateSums(this.#context.stateMachine.digests?.recent ?? []);
    // A check starts only once there is a status.
    return judgeDigests(this.#context.getStatus() as RaftStatus, own, this.#reports);
  }

  #enforce(verdict: DigestVerdict): void {
    const { stateMachine, identity, fail } = this.#context;
    const { digests } = stateMachine;
    if (digests instanceof DigestComparer) {
      const isAwaitingReplies = digests.isDisputed && this.#outstanding.size > 0;
      digests.isDisputed = verdict.kind !== 'undisputed' || isAwaitingReplies;
    }
    if (verdict.kind !== 'outvoted' || isStarting(stateMachine)) return;
    fail(
      new DivergenceError(
        `node ${identity.node} has stopped, because its state after entry ${verdict.index} differs ` +
          `from that of nodes ${verdict.nodes.join(', ')}, which agree`,
      ),
    );
  }
}

type CheckedMachine = Pick<RequestContext['stateMachine'], 'digests' | 'deployment'>;

/** Returns the reply to another node's check. An embedded machine's digests have a field of their own. */
export function replyToCheck(stateMachine: CheckedMachine): Reply {
  const { digests } = stateMachine;
  const field = digests instanceof MachineDigests ? 'machineDigests' : 'digests';
  return {
    ok: true,
    [field]: digests?.recent,
    ...(digests instanceof MachineDigests && { isServing: !isStarting(stateMachine) }),
  };
}

/**
 * A machine that is starting may have caught up with changed code. It must outvote no other node, and
 * its own check (lib/machine/start-check.ts) stops it in a way that the previous code can undo.
 */
function isStarting({ deployment }: CheckedMachine): boolean {
  return deployment !== undefined && deployment.report(false).trust !== TRUST.serving;
}

/**
 * Returns whether a reply may outvote this node. A machine of release 0.9.0 does not say whether it
 * serves, and its digest of a float array depends on the bits of a NaN.
 */
function isWitness(reply: Reply): boolean {
  return reply['machineDigests'] === undefined || reply['isServing'] === true;
}

/** A machine's `sum` also covers results, which a reworded `Rejection` changes without any harm. */
function toStateSums(digests: readonly (StateDigest & Partial<MachineDigest>)[]): StateSums {
  return new Map(digests.map(({ index, sum, stateSum }) => [index, stateSum ?? sum]));
}
