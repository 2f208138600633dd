import type { Input } from '../../lib/raft/input.ts';
import type { Envelope } from '../../lib/raft/message.ts';
import type { NodeId } from '../../lib/raft/types.ts';
import { from } from '../unit/raft/builders.ts';
import { describeLeadershipChange, describeTurn, formatEnvelope } from './format.ts';
import type { ModelNode } from './model-node.ts';
import { isOnLink, type ScriptLink } from './script.ts';

/** Servers with their disks and clocks, and the post between them: each thing that one can do. */
export class ScenarioCluster {
  readonly queue = new MessageQueue();
  /** All that was told of since the stage was set. */
  readonly events: string[] = [];
  /** Of that, who began or ceased to lead. */
  readonly leadershipChanges: string[] = [];
  /** Told before anything happens while servers live together. */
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
    if (!node?.isUp) throw new Error(node ? `n${id} is down` : `there is no server n${id}`);
    return node;
  }

  /** Clocks go on, also of servers that are down. */
  wait(ms: number, ids: readonly NodeId[]): void {
    for (const [id, node] of this.nodes) if (ids.includes(id)) node.now += ms;
  }

  /** How long until the server has to have a turn. */
  msUntilDeadline(id: NodeId): number {
    const { now, wakeAt } = this.node(id);
    return Math.max(0, wakeAt - now);
  }

  /** Its clock goes on to the deadline that it waits for. */
  timeout(id: NodeId): void {
    this.wait(this.msUntilDeadline(id), [id]);
    this.turn(id, []);
  }

  turn(id: NodeId, inputs: readonly Input[]): void {
    const node = this.node(id);
    const { status, now } = node;
    const doneBefore = node.done.length;
    const output = node.runTurn({ now, inputs });
    const { heartbeat, messages } = output;
    this.queue.send(messages);
    if (heartbeat)
      this.queue.send(this.#others(id).map((to) => ({ from: id, to, message: heartbeat })));
    const events = describeTurn(status, output, node.done.slice(doneBefore));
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
      envelopes.map((one) => from(one.from, one.message)),
    );
  }

  /** The disk does its first `jobs`. @returns the mail that waited for them, and leaves now. */
  sync(id: NodeId, jobs?: number): readonly Envelope[] {
    const { acks, deferred } = this.node(id).sync(jobs);
    const envelopes = deferred.map(({ envelope }) => envelope);
    this.queue.send(envelopes);
    if (acks.length > 0) this.turn(id, acks);
    return envelopes;
  }
}

/** The mail between servers: it waits to be delivered, is held up, or is lost where a link is cut. */
export class MessageQueue {
  #waiting: Envelope[] = [];
  #held: Envelope[] = [];
  #cut: ScriptLink[] = [];
  /** All that was ever sent, arrived or not. */
  readonly sent: Envelope[] = [];

  /** Mail over a link that is cut is sent, but never arrives. */
  send(envelopes: readonly Envelope[]): void {
    this.sent.push(...envelopes);
    const isLost = (one: Envelope): boolean => this.#cut.some((link) => isOnLink(one, link));
    this.#waiting.push(...envelopes.filter((one) => !isLost(one)));
  }

  /** Takes out what `isMeant`, in the order in which it was sent. */
  take(matches: (envelope: Envelope) => boolean): readonly Envelope[] {
    const taken = this.#waiting.filter(matches);
    this.#waiting = this.#waiting.filter((envelope) => !matches(envelope));
    return taken;
  }

  /** Puts back what was taken; it waits behind all the rest. */
  requeue(envelopes: readonly Envelope[]): void {
    this.#waiting.push(...envelopes);
  }

  hold(envelopes: readonly Envelope[]): void {
    this.#held.push(...envelopes);
  }

  release(): void {
    this.#waiting.push(...this.#held.splice(0));
  }

  /** What is sent over `links` from now on is lost; what waits already still arrives. */
  cut(links: readonly ScriptLink[]): void {
    this.#cut.push(...links);
  }

  /** Mends `links`, or whatever is cut if none is named. */
  heal(links: readonly ScriptLink[]): void {
    const isHealed = ({ from, to }: ScriptLink): boolean =>
      links.length === 0 || links.some((link) => link.from === from && link.to === to);
    this.#cut = this.#cut.filter((link) => !isHealed(link));
  }
}

const SETTLE_MAX = 200;

/** Mail among these is delivered and their disks sync until all is quiet; no clock goes on. */
export function settle(cluster: ScenarioCluster, ids: readonly NodeId[]): void {
  for (let round = 0; ids.filter((id) => stepNode(cluster, id, ids)).length > 0; round += 1) {
    if (round === SETTLE_MAX) throw new Error('they never settle');
  }
}

/** @returns false if nothing waited for this server. */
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

/**
 * These live together for `ms`: whoever's time has come has a turn, and what comes of it settles at
 * once, as if mail and disks took no time.
 */
export function run(cluster: ScenarioCluster, ms: number, ids: readonly NodeId[]): void {
  settle(cluster, ids);
  for (let left = ms; ; ) {
    const next = findNextToWake(cluster, ids);
    const delay = next === null ? left : Math.min(left, cluster.msUntilDeadline(next));
    cluster.wait(delay, ids);
    left -= delay;
    if (next === null || left === 0) return;
    cluster.timeout(next);
    settle(cluster, ids);
  }
}

/** Whoever has to have a turn first. */
function findNextToWake(cluster: ScenarioCluster, ids: readonly NodeId[]): NodeId | null {
  const up = ids.filter((id) => cluster.isUp(id));
  const delays = up.map((id) => cluster.msUntilDeadline(id));
  return up[delays.indexOf(Math.min(...delays))] ?? null;
}

/**
 * `id` times out and stands, and hears only `voters`. Mail of elections that goes elsewhere is lost;
 * a term that was news takes another try.
 *
 * @returns true if it leads now.
 */
export function elect(cluster: ScenarioCluster, id: NodeId, voters: readonly NodeId[]): boolean {
  const leads = (): boolean => cluster.node(id).status.role === 'leader';
  for (let tries = 0; tries < 3 && !leads(); tries += 1) {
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
  return leads();
}

/** Delivers what there is of a kind on one link, if anything. */
function deliverKind(cluster: ScenarioCluster, from: NodeId, to: NodeId, kind: string): void {
  const matches = (envelope: Envelope): boolean =>
    envelope.from === from && envelope.to === to && envelope.message.kind === kind;
  const envelopes = cluster.queue.take(matches);
  if (envelopes.length > 0) cluster.deliver(to, envelopes);
}
