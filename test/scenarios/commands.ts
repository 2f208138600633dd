import type { Input } from '../../lib/raft/input.ts';
import type { Envelope } from '../../lib/raft/message.ts';
import type { NodeId } from '../../lib/raft/types.ts';
import { from } from '../unit/raft/builders.ts';
import { describeLeadershipChange, describeTurn, formatEnvelope } from './format.ts';
import type { ModelNode } from './model-node.ts';
import { isOnLink, type ScriptLink } from './script.ts';

/** The nodes of a scenario, with their disks and clocks, and the message queue between them. */
export class ScenarioCluster {
  readonly queue = new MessageQueue();
  /** The descriptions of all events so far. */
  readonly events: string[] = [];
  /** The events in which a node became leader or stepped down. */
  readonly leadershipChanges: string[] = [];
  /** Called before each step of `settle` and `run`, so that a test can inject a crash. */
  beforeStep: () => void = () => {};
  readonly nodes = new Map<NodeId, ModelNode>();

  get ids(): readonly NodeId[] {
    return [...this.nodes.keys()];
  }

  isUp(id: NodeId): boolean {
    return this.nodes.get(id)?.isUp === true;
  }

  node(id: NodeId): ModelNode {
    const node = this.nodes.get(id);
    if (!node?.isUp) throw new Error(node ? `n${id} is down` : `unknown node n${id}`);
    return node;
  }

  /** Advances the clocks of the given nodes, even if they are down. */
  wait(ms: number, ids: readonly NodeId[]): void {
    for (const [id, node] of this.nodes) if (ids.includes(id)) node.now += ms;
  }

  /** Returns the time until the node's next deadline. */
  msUntilDeadline(id: NodeId): number {
    const { now, wakeAt } = this.node(id);
    return Math.max(0, wakeAt - now);
  }

  /** Advances the node's clock to its next deadline and runs a turn. */
  timeout(id: NodeId): void {
    this.wait(this.msUntilDeadline(id), [id]);
    this.turn(id, []);
  }

  turn(id: NodeId, inputs: readonly Input[]): void {
    const node = this.node(id);
    const { status, now } = node;
    const acknowledgedCount = node.done.length;
    const output = node.runTurn({ now, inputs });
    const { heartbeat, messages } = output;
    this.queue.send(messages);
    if (heartbeat)
      this.queue.send(this.#others(id).map((to) => ({ from: id, to, message: heartbeat })));
    const events = describeTurn(status, output, node.done.slice(acknowledgedCount));
    this.events.push(...events.map((line) => `  ${line}`));
    const change = describeLeadershipChange(status, output.status);
    if (change !== null) this.leadershipChanges.push(change);
  }

  #others(id: NodeId): readonly NodeId[] {
    return this.ids.filter((other) => other !== id);
  }

  deliver(to: NodeId, envelopes: readonly Envelope[]): void {
    this.events.push(...envelopes.map(formatEnvelope));
    this.turn(
      to,
      envelopes.map((envelope) => from(envelope.from, envelope.message)),
    );
  }

  /**
   * Completes the node's first `jobs` disk jobs, then sends and returns the messages that waited
   * for them.
   */
  sync(id: NodeId, jobs?: number): readonly Envelope[] {
    const { acks, deferred } = this.node(id).sync(jobs);
    const envelopes = deferred.map(({ envelope }) => envelope);
    this.queue.send(envelopes);
    if (acks.length > 0) this.turn(id, acks);
    return envelopes;
  }
}

/**
 * The messages in transit. Each is waiting for delivery, is held back, or is lost on a cut link.
 */
export class MessageQueue {
  #waiting: Envelope[] = [];
  #held: Envelope[] = [];
  #cut: ScriptLink[] = [];
  /** Every message ever sent, whether or not it arrived. */
  readonly sent: Envelope[] = [];

  /** Queues messages for delivery, except those on a cut link. */
  send(envelopes: readonly Envelope[]): void {
    this.sent.push(...envelopes);
    const isLost = (envelope: Envelope): boolean =>
      this.#cut.some((link) => isOnLink(envelope, link));
    this.#waiting.push(...envelopes.filter((envelope) => !isLost(envelope)));
  }

  /** Removes and returns the matching messages, in the order in which they were sent. */
  take(matches: (envelope: Envelope) => boolean): readonly Envelope[] {
    const matching = this.#waiting.filter(matches);
    this.#waiting = this.#waiting.filter((envelope) => !matches(envelope));
    return matching;
  }

  /** Puts messages back at the end of the queue. */
  requeue(envelopes: readonly Envelope[]): void {
    this.#waiting.push(...envelopes);
  }

  hold(envelopes: readonly Envelope[]): void {
    this.#held.push(...envelopes);
  }

  release(): void {
    this.#waiting.push(...this.#held.splice(0));
  }

  /** Drops all future messages on `links`. Messages that are already queued still arrive. */
  cut(links: readonly ScriptLink[]): void {
    this.#cut.push(...links);
  }

  /** Restores `links`, or all links if the list is empty. */
  heal(links: readonly ScriptLink[]): void {
    const isHealed = ({ from, to }: ScriptLink): boolean =>
      links.length === 0 || links.some((link) => link.from === from && link.to === to);
    this.#cut = this.#cut.filter((link) => !isHealed(link));
  }
}

const SETTLE_ROUNDS_MAX = 200;

/** Delivers messages and syncs disks among the given nodes until they are idle. No time passes. */
export function settle(cluster: ScenarioCluster, ids: readonly NodeId[]): void {
  for (let round = 0; ids.filter((id) => stepNode(cluster, id, ids)).length > 0; round += 1) {
    if (round === SETTLE_ROUNDS_MAX)
      throw new Error(`the nodes did not settle within ${SETTLE_ROUNDS_MAX} rounds`);
  }
}

/** Delivers a node's messages and syncs its disk. Returns false if there was nothing to do. */
function stepNode(cluster: ScenarioCluster, id: NodeId, ids: readonly NodeId[]): boolean {
  const isStillUp = (): boolean => {
    cluster.beforeStep();
    return cluster.isUp(id);
  };
  if (!isStillUp()) return false;
  const envelopes = cluster.queue.take(({ from, to }) => to === id && ids.includes(from));
  if (envelopes.length > 0) cluster.deliver(id, envelopes);
  const hasWrites = isStillUp() && cluster.node(id).jobs > 0;
  if (hasWrites) cluster.sync(id);
  return envelopes.length > 0 || hasWrites;
}

/** Runs the given nodes for `ms`, with instantaneous messages and disks. */
export function run(cluster: ScenarioCluster, ms: number, ids: readonly NodeId[]): void {
  settle(cluster, ids);
  for (let remainingMs = ms; ;) {
    const next = findNextToWake(cluster, ids);
    const delay =
      next === null ? remainingMs : Math.min(remainingMs, cluster.msUntilDeadline(next));
    cluster.wait(delay, ids);
    remainingMs -= delay;
    if (next === null || remainingMs === 0) return;
    cluster.timeout(next);
    settle(cluster, ids);
  }
}

/** Returns the running node with the earliest deadline. */
function findNextToWake(cluster: ScenarioCluster, ids: readonly NodeId[]): NodeId | null {
  const up = ids.filter((id) => cluster.isUp(id));
  const delays = up.map((id) => cluster.msUntilDeadline(id));
  return up[delays.indexOf(Math.min(...delays))] ?? null;
}

/**
 * Has node `id` time out and campaign, exchanging election messages only with `voters`. Its
 * requests to other nodes are dropped. It retries, because the first attempt may only reveal a
 * higher term.
 *
 * @returns true if the node became leader.
 */
export function elect(cluster: ScenarioCluster, id: NodeId, voters: readonly NodeId[]): boolean {
  const isLeader = (): boolean => cluster.node(id).status.role === 'leader';
  for (let attempt = 0; attempt < 3 && !isLeader(); attempt += 1) {
    cluster.timeout(id);
    for (const kind of ['PreVote', 'RequestVote']) {
      cluster.sync(id);
      for (const voter of voters) {
        deliverKind(cluster, id, voter, kind);
        cluster.sync(voter);
        deliverKind(cluster, voter, id, `${kind}Reply`);
      }
      cluster.queue.take(({ from, message }) => from === id && message.kind === kind);
    }
  }
  return isLeader();
}

/** Delivers any queued messages of one kind on one link. */
function deliverKind(cluster: ScenarioCluster, from: NodeId, to: NodeId, kind: string): void {
  const matches = (envelope: Envelope): boolean =>
    envelope.from === from && envelope.to === to && envelope.message.kind === kind;
  const envelopes = cluster.queue.take(matches);
  if (envelopes.length > 0) cluster.deliver(to, envelopes);
}
