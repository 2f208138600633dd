import { decodeReply, encodeRequest } from '../../protocol/client/request.ts';
import { isUint } from '../../protocol/codec.ts';
import { isObject } from '../../protocol/msgpack/decode.ts';
import { encodeForward, type ForwardReply } from '../../protocol/peer/envelope.ts';
import { committedClusterId } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index, Millis, NodeId } from '../../raft/types.ts';
import type { StateDigest } from '../../storage/state-machine.ts';
import type { RequestContext } from './responder.ts';

/** Nodes ask each other at most this often, in ms. */
const INTERVAL_MS = 10_000;

/**
 * Finds out whether the databases of two nodes have come to differ, which nothing else would show. After
 * a new digest of its own a node asks others for theirs, as a client would: a follower the leader, the
 * leader all others. So both sides of a difference notice it. Where nothing is written there is nothing
 * to compare, and nothing is sent.
 */
export class ConsistencyCheck {
  readonly #context: RequestContext;
  #requestedAt: Millis = Number.NEGATIVE_INFINITY;
  /** Of our digests, the newest one when we asked last. */
  #checkedIndex: Index = 0;
  /** Whom we asked then, by token. */
  readonly #outstanding = new Map<number, NodeId>();

  constructor(context: RequestContext) {
    this.#context = context;
  }

  /** Asks the others if it is time to. */
  onApplied(): void {
    const view = this.#context.getStatus();
    const newest = this.#context.stateMachine.digests?.recent.at(-1)?.index ?? 0;
    if (newest === this.#checkedIndex || !view?.leader) return;
    const now = this.#context.clock.now();
    const history = committedClusterId(view);
    if (now - this.#requestedAt < INTERVAL_MS || history === null) return;
    this.#checkedIndex = newest;
    this.#requestedAt = now;
    this.#outstanding.clear();
    const { network, identity } = this.#context;
    const frame = encodeRequest(1, 'digest', { history });
    for (const node of selectPeers(view, identity.node)) {
      const internalId = this.#context.pending.allocateIds();
      this.#outstanding.set(internalId, node);
      // who cannot be reached now is asked another time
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
      const digests = typeof decoded === 'object' && decoded.reply.ok && decoded.reply['digests'];
      if (Array.isArray(digests)) this.#compare(from, digests.filter(isDigest));
    }
  }

  #compare(node: NodeId, digests: readonly StateDigest[]): void {
    const { logger, stateMachine } = this.#context;
    const isKnown = stateMachine.digests?.differing.includes(node);
    const compared = stateMachine.digests?.compare(node, digests);
    if (compared?.isSame === false && !isKnown) {
      logger.error('database.differs', { node, index: compared.index });
    }
  }
}

function selectPeers({ leader, configuration }: RaftStatus, self: NodeId): readonly NodeId[] {
  if (leader !== null && leader !== self) return [leader];
  return configuration.members.map(({ id }) => id).filter((id) => id !== self);
}

function isDigest(value: unknown): value is StateDigest {
  return isObject(value) && isUint(value['index']) && isUint(value['sum']);
}
