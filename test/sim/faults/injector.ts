import type { Millis, NodeId } from '../../../lib/raft/types.ts';
import type { SimLink } from '../../../lib/sim/env/connections.ts';
import {
  type FaultHandler,
  type FaultHandlers,
  FaultInjector,
} from '../../../lib/sim/faults/injector.ts';
import type { Fault } from '../../../lib/sim/faults/kinds.ts';
import { isSpare } from '../../../lib/sim/identity.ts';
import { derivePrng } from '../../../lib/sim/prng.ts';
import type { Principal } from '../../../lib/transport/authenticator.ts';
import type { FullNode } from '../env/node.ts';
import type { FullSimulation } from '../simulation.ts';
import { applyFirewallRule } from './firewall.ts';
import { generateInvalidHeartbeat, generateInvalidMessage } from './malformed-messages.ts';
import { FullOperator } from './operator.ts';
import { type FullAction, formatFault, maxFailures, type RAFTMQ_FAULTS } from './schedule.ts';

/** Clients that must not be able to write: one is read-only, and the other's key was revoked. */
const UNAUTHORIZED_CLIENTS: readonly Principal[] = [
  { name: 'reader', role: 'read' },
  { name: 'removed', role: null },
];

/** Also injects the scheduled faults that test raftmq itself. */
export class FullInjector extends FaultInjector {
  declare protected readonly sim: FullSimulation;
  declare readonly operator: FullOperator;

  constructor(sim: FullSimulation) {
    super(sim, new FullOperator(sim));
  }

  override start(actions = this.sim.plan.actions): void {
    this.sim.network.resumeFaults();
    super.start(actions);
  }

  protected override getHandler(fault: Fault): FaultHandler {
    const own = this.#handlers[fault as keyof typeof RAFTMQ_FAULTS] as FaultHandler | undefined;
    return (node, action) => {
      this.sim.trace('onNote', node.id, formatFault(action));
      return (own ?? super.getHandler(fault))(node, action);
    };
  }

  readonly #handlers: FaultHandlers<typeof RAFTMQ_FAULTS, FullNode> = {
    slowLink: (node, action) => this.#slowDownLinks(node, action),
    firewall: ({ id }, { except, ms, ...rule }) => {
      const { nodes, network } = this.sim;
      const peers = nodes
        .map((node) => node.id)
        .filter((peer) => peer !== id && !except.includes(peer));
      this.endAfter(ms, applyFirewallRule(network.connections, id, peers, rule));
      return peers.length > 0;
    },
    rot: (_, { place, bit }) => this.#injectBitRot(place, bit),
    wipe: (_, { place, downMs }) => this.#wipe(place, downMs),
    reconfigure: (node, { changes, deafMs }) =>
      deafMs > 0
        ? this.#changeToDeafVoters(changes, deafMs)
        : this.operator.changeVotes(node, changes),
    stranger: ({ id, isServing }, { at, peer, kind }) => {
      const { network, plan, clients } = this.sim;
      const prng = derivePrng(plan.seed, 'stranger', at, kind);
      if (!isServing) return false;
      // If this write succeeded, other clients would read a value that is not in the history.
      const write = { key: 'k1', value: 'stolen' };
      clients.sendAndForget(id, 'put', write, prng.pick(UNAUTHORIZED_CLIENTS));
      if (prng.happens(0.3))
        return network.inject('heartbeats', peer, id, generateInvalidHeartbeat(prng, peer));
      return network.inject('fromPeers', peer, id, generateInvalidMessage(prng, peer, id));
    },
  };

  #slowDownLinks(node: FullNode, action: FullAction & { fault: 'slowLink' }): boolean {
    const { between, except, direction, ms } = action;
    const { nodes, network } = this.sim;
    const peers = nodes.map(({ id }) => id).filter((id) => id !== node.id && !except.includes(id));
    const clients = this.clientAddresses;
    const others = { peers, clients, all: [...peers, ...clients] }[between];
    const outgoing = others.map((other): SimLink => [node.id, other]);
    const incoming = others.map((other): SimLink => [other, node.id]);
    const links = { outgoing, incoming, both: [...outgoing, ...incoming] }[direction];
    const restore = network.connections.slowDown(links, action);
    if (between === 'peers') this.endAfter(ms, restore);
    else this.endOutageAfter(node, ms, restore);
    return links.length > 0;
  }

  /**
   * Drops the heartbeats to the voters that `changes` leave in place, until after the change. The
   * fault waits until one of those voters leads.
   */
  #changeToDeafVoters(changes: readonly { readonly id: NodeId }[], deafMs: Millis): void {
    if (this.isStopped) return;
    const { nodes, network, eventQueue, plan, leaders, clients } = this.sim;
    const { electionMsMin } = plan.settings;
    const remaining = nodes.filter(({ id }) => changes.every((change) => change.id !== id));
    const leader = remaining.find(({ state }) => state?.status.hasCommitted);
    if (!leader) {
      for (const { id } of leaders) clients.sendAndForget(id, 'transfer', { to: plan.size });
      eventQueue.after(electionMsMin, () => this.#changeToDeafVoters(changes, deafMs));
      return;
    }
    for (const { id } of remaining) network.dropHeartbeats(id, deafMs + electionMsMin);
    eventQueue.after(deafMs, () => {
      if (!this.isStopped) this.operator.changeVotes(leader, changes);
    });
  }

  /**
   * Picks a node from the fixed minority that may lose its data. Damaging a majority would cause
   * data loss that Raft cannot prevent.
   * @param position a random number from 0 to 1 that selects the node.
   */
  #pickExpendableNode(position: number): FullNode | null {
    const count = maxFailures(this.sim.plan.size);
    return count === 0 ? null : this.sim.node(1 + (Math.floor(position * 1000) % count));
  }

  #injectBitRot(position: number, bit: number): boolean {
    const { plan, unrecoverable, leaders } = this.sim;
    // Prefer to corrupt a leader's snapshot, because it may have to be sent.
    const leader = leaders.find(
      (candidate) => bit % 2 === 1 && candidate.id <= maxFailures(plan.size),
    );
    const node = leader ?? this.#pickExpendableNode(position);
    const location = node?.storage.flipRandomBit(position, bit);
    if (!node || !location) return false;
    unrecoverable.set(node.id, 'has a flipped bit on its disk');
    this.sim.trace('onNote', node.id, `has a flipped bit in ${location}`);
    return true;
  }

  /**
   * Wipes a disk once all peers know the node's incarnation. A peer that does not know the old
   * incarnation would accept the wiped node.
   */
  #wipe(position: number, downMs: Millis): void {
    const { eventQueue, plan, unrecoverable, nodes, offline } = this.sim;
    const node = this.#pickExpendableNode(position);
    if (!node || unrecoverable.has(node.id) || this.isStopped) return;
    const others = nodes.filter(
      (candidate) => candidate !== node && !(isSpare(candidate.id) && offline.has(candidate.id)),
    );
    if (!others.every((other) => other.knowsIncarnation(node))) {
      eventQueue.after(plan.settings.electionMsMin / 2, () => this.#wipe(position, downMs));
      return;
    }
    node.wipe();
    this.sim.faults.wipe += 1;
    this.sim.distrust(node, 'loses its disk');
    this.restart(node, downMs);
  }
}
