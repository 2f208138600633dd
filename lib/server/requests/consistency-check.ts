import { decodeReply, encodeRequest } from '../../protocol/client/request.ts';
import { isUint } from '../../protocol/codec.ts';
import { isObject } from '../../protocol/msgpack/decode.ts';
import { encodeForward, type ForwardReply } from '../../protocol/peer/envelope.ts';
import { committedClusterId } from '../../raft/state/configurations.ts';
import type { RaftStatus } from '../../raft/state/status.ts';
import type { Index, Millis, NodeId } from '../../raft/types.ts';
import type { StateDigest } from '../../storage/state-machine.ts';
import type { DeskWorld } from './responder.ts';

/** Nodes ask each other at most this often, in ms. */
const INTERVAL_MS = 10_000;

/**
 * Finds out whether the databases of two nodes have come to differ, which nothing else would show. After
 * a new digest of its own a node asks others for theirs, as a client would: a follower the leader, the
 * leader all others. So both sides of a difference notice it. Where nothing is written there is nothing
 * to compare, and nothing is sent.
 */
export class DatabaseComparison {
  readonly #world: DeskWorld;
  #askedAt: Millis = Number.NEGATIVE_INFINITY;
  /** Of our digests, the newest one when we asked last. */
  #newest: Index = 0;
  /** Whom we asked then, by token. */
  readonly #asked = new Map<number, NodeId>();

  constructor(world: DeskWorld) {
    this.#world = world;
  }

  /** Asks the others if it is time to. */
  onApplied(): void {
    const view = this.#world.getStatus();
    const newest = this.#world.machine.digests?.recent.at(-1)?.index ?? 0;
    if (newest === this.#newest || !view?.leader) return;
    const now = this.#world.clock.now();
    const history = committedClusterId(view);
    if (now - this.#askedAt < INTERVAL_MS || history === null) return;
    this.#newest = newest;
    this.#askedAt = now;
    this.#asked.clear();
    const { network, identity } = this.#world;
    const frame = encodeRequest(1, 'digest', { history });
    for (const node of othersOf(view, identity.node)) {
      const internalId = this.#world.pending.takeTokens();
      this.#asked.set(internalId, node);
      // who cannot be reached now is asked another time
      for (const frames of encodeForward([{ internalId, frame }], node, identity)) {
        network.toPeer(node, frames);
      }
    }
  }

  onAnswer(from: NodeId, { items: answers }: ForwardReply): void {
    if (this.#asked.size === 0) return;
    for (const { internalId, frame } of answers) {
      if (this.#asked.get(internalId) !== from) continue;
      this.#asked.delete(internalId);
      const decoded = decodeReply(frame);
      const told = typeof decoded === 'object' && decoded.reply.ok && decoded.reply['digests'];
      if (Array.isArray(told)) this.#compare(from, told.filter(isDigest));
    }
  }

  #compare(node: NodeId, theirs: readonly StateDigest[]): void {
    const { logger, machine } = this.#world;
    const isKnown = machine.digests?.differing.includes(node);
    const compared = machine.digests?.compare(node, theirs);
    if (compared?.isSame === false && !isKnown) {
      logger.error('database.differs', { node, index: compared.index });
    }
  }
}

function othersOf({ leader, configuration }: RaftStatus, own: NodeId): readonly NodeId[] {
  if (leader !== null && leader !== own) return [leader];
  return configuration.members.map(({ id }) => id).filter((id) => id !== own);
}

function isDigest(one: unknown): one is StateDigest {
  return isObject(one) && isUint(one['index']) && isUint(one['sum']);
}
