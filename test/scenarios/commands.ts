import type { Input } from '../../lib/raft/input.ts';
import type { Envelope } from '../../lib/raft/message.ts';
import type { NodeId } from '../../lib/raft/types.ts';
import { from } from '../unit/raft/builders.ts';
import { tellMail, tellNews, tellReign } from './format.ts';
import type { ModelServer } from './model-node.ts';
import { isOn, type Link } from './script.ts';

/** Servers with their disks and clocks, and the post between them: each thing that one can do. */
export class Actors {
  readonly post = new Post();
  /** All that was told of since the stage was set. */
  readonly news: string[] = [];
  /** Of that, who began or ceased to lead. */
  readonly reigns: string[] = [];
  /** Told before anything happens while servers live together. */
  beforeStep: () => void = () => {};
  readonly all = new Map<NodeId, ModelServer>();

  get ids(): readonly NodeId[] {
    return [...this.all.keys()];
  }

  isUp(id: NodeId): boolean {
    return this.all.get(id)?.isUp === true;
  }

  server(id: NodeId): ModelServer {
    const server = this.all.get(id);
    if (!server?.isUp) throw new Error(server ? `n${id} is down` : `there is no server n${id}`);
    return server;
  }

  /** Clocks go on, also of servers that are down. */
  wait(ms: number, ids: readonly NodeId[]): void {
    for (const [id, server] of this.all) if (ids.includes(id)) server.now += ms;
  }

  /** How long until the server has to have a turn. */
  restOf(id: NodeId): number {
    const { now, wakeAt } = this.server(id);
    return Math.max(0, wakeAt - now);
  }

  /** Its clock goes on to the deadline that it waits for. */
  wake(id: NodeId): void {
    this.wait(this.restOf(id), [id]);
    this.turn(id, []);
  }

  turn(id: NodeId, inputs: readonly Input[]): void {
    const server = this.server(id);
    const { view, now } = server;
    const told = server.done.length;
    const outcome = server.take({ now, inputs });
    const { beat, free } = outcome;
    this.post.send(free);
    if (beat) this.post.send(this.#others(id).map((to) => ({ from: id, to, message: beat })));
    const news = tellNews(view, outcome, server.done.slice(told));
    this.news.push(...news.map((line) => `  ${line}`));
    const reign = tellReign(view, outcome.view);
    if (reign !== null) this.reigns.push(reign);
  }

  #others(id: NodeId): readonly NodeId[] {
    return this.ids.filter((other) => other !== id);
  }

  deliver(to: NodeId, mail: readonly Envelope[]): void {
    this.news.push(...mail.map(tellMail));
    this.turn(
      to,
      mail.map((one) => from(one.from, one.message)),
    );
  }

  /** The disk does its first `jobs`. @returns the mail that waited for them, and leaves now. */
  sync(id: NodeId, jobs?: number): readonly Envelope[] {
    const { receipts, oaths } = this.server(id).sync(jobs);
    const mail = oaths.map(({ envelope }) => envelope);
    this.post.send(mail);
    if (receipts.length > 0) this.turn(id, receipts);
    return mail;
  }
}

/** The mail between servers: it waits to be delivered, is held up, or is lost where a link is cut. */
export class Post {
  #waiting: Envelope[] = [];
  #held: Envelope[] = [];
  #cut: Link[] = [];
  /** All that was ever sent, arrived or not. */
  readonly sent: Envelope[] = [];

  /** Mail over a link that is cut is sent, but never arrives. */
  send(mail: readonly Envelope[]): void {
    this.sent.push(...mail);
    const isLost = (one: Envelope): boolean => this.#cut.some((link) => isOn(one, link));
    this.#waiting.push(...mail.filter((one) => !isLost(one)));
  }

  /** Takes out what `isMeant`, in the order in which it was sent. */
  take(isMeant: (envelope: Envelope) => boolean): readonly Envelope[] {
    const taken = this.#waiting.filter(isMeant);
    this.#waiting = this.#waiting.filter((envelope) => !isMeant(envelope));
    return taken;
  }

  /** Puts back what was taken; it waits behind all the rest. */
  putBack(mail: readonly Envelope[]): void {
    this.#waiting.push(...mail);
  }

  hold(mail: readonly Envelope[]): void {
    this.#held.push(...mail);
  }

  release(): void {
    this.#waiting.push(...this.#held.splice(0));
  }

  /** What is sent over `links` from now on is lost; what waits already still arrives. */
  cut(links: readonly Link[]): void {
    this.#cut.push(...links);
  }

  /** Mends `links`, or whatever is cut if none is named. */
  heal(links: readonly Link[]): void {
    const isMended = ({ from, to }: Link): boolean =>
      links.length === 0 || links.some((link) => link.from === from && link.to === to);
    this.#cut = this.#cut.filter((link) => !isMended(link));
  }
}

const SETTLE_MAX = 200;

/** Mail among these is delivered and their disks sync until all is quiet; no clock goes on. */
export function settle(actors: Actors, ids: readonly NodeId[]): void {
  for (let round = 0; ids.filter((id) => stir(actors, id, ids)).length > 0; round += 1) {
    if (round === SETTLE_MAX) throw new Error('they never settle');
  }
}

/** @returns false if nothing waited for this server. */
function stir(actors: Actors, id: NodeId, ids: readonly NodeId[]): boolean {
  const may = (): boolean => {
    actors.beforeStep();
    return actors.isUp(id);
  };
  if (!may()) return false;
  const mail = actors.post.take(({ from, to }) => to === id && ids.includes(from));
  if (mail.length > 0) actors.deliver(id, mail);
  const owes = may() && actors.server(id).jobs > 0;
  if (owes) actors.sync(id);
  return mail.length > 0 || owes;
}

/**
 * These live together for `ms`: whoever's time has come has a turn, and what comes of it settles at
 * once, as if mail and disks took no time.
 */
export function run(actors: Actors, ms: number, ids: readonly NodeId[]): void {
  settle(actors, ids);
  for (let left = ms; ; ) {
    const next = soonest(actors, ids);
    const rest = next === null ? left : Math.min(left, actors.restOf(next));
    actors.wait(rest, ids);
    left -= rest;
    if (next === null || left === 0) return;
    actors.wake(next);
    settle(actors, ids);
  }
}

/** Whoever has to have a turn first. */
function soonest(actors: Actors, ids: readonly NodeId[]): NodeId | null {
  const up = ids.filter((id) => actors.isUp(id));
  const rests = up.map((id) => actors.restOf(id));
  return up[rests.indexOf(Math.min(...rests))] ?? null;
}

/**
 * `id` times out and stands, and hears only `voters`. Mail of elections that goes elsewhere is lost;
 * a term that was news takes another try.
 *
 * @returns true if it leads now.
 */
export function elect(actors: Actors, id: NodeId, voters: readonly NodeId[]): boolean {
  const leads = (): boolean => actors.server(id).view.role === 'leader';
  for (let tries = 0; tries < 3 && !leads(); tries += 1) {
    actors.wake(id);
    for (const kind of ['PreVote', 'RequestVote']) {
      actors.sync(id);
      for (const voter of voters) {
        pass(actors, id, voter, kind);
        actors.sync(voter);
        pass(actors, voter, id, `${kind}Reply`);
      }
      actors.post.take(({ from, message }) => from === id && message.kind === kind);
    }
  }
  return leads();
}

/** Delivers what there is of a kind on one link, if anything. */
function pass(actors: Actors, from: NodeId, to: NodeId, kind: string): void {
  const isMeant = (envelope: Envelope): boolean =>
    envelope.from === from && envelope.to === to && envelope.message.kind === kind;
  const mail = actors.post.take(isMeant);
  if (mail.length > 0) actors.deliver(to, mail);
}
