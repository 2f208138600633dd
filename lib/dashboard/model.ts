import {
  addToTimeline,
  type DashboardHello,
  type DashboardMessage,
  type KeyListing,
  type NodeReport,
  type NodeTimeline,
} from '../protocol/dashboard-events.ts';
import { majority } from '../util/majority.ts';
import { Rates } from './rates.ts';

/** A node that has not reported for so long is taken to be gone, in ms: it does so every second at least. */
const SILENT_MS = 3500;
/** Happenings and letters of a node that are kept: a page may be open for months. */
const REMEMBERED_MAX = 2000;
/** What was sent before a link broke comes within this time; a node that goes on to report is reached some way. */
const LATE_MS = 1000;

export type Role = 'leader' | 'follower' | 'learner' | 'candidate' | 'down';

/** Why the node shows nothing; `isLocked` if it never will without a link. */
export type Refusal = { readonly why: string; readonly isLocked: boolean };

export type KnownNode = NodeTimeline & {
  readonly id: number;
  report: NodeReport | null;
  /** When it reported last, by the clock of the browser. */
  heardAt: number;
  readonly rates: Rates;
};

/** Messages of the node, folded one after the other. Pictures are drawn from this and from nothing else. */
export class Model {
  hello: DashboardHello | null = null;
  /** The moment that is shown, by the clock of the browser. */
  now = 0;
  isConnected = false;
  /** What has to be done to see anything; null if nothing. */
  refusal: Refusal | null = null;
  readonly nodes = new Map<number, KnownNode>();
  readonly #lost = new Map<number, number>();
  readonly rates = new Rates();
  keys: KeyListing | null = null;
  /** Keys of the list whose values are new. */
  fresh: ReadonlySet<string> = new Set();
  /** How often there was news of the past. */
  happened = 0;

  take(message: DashboardMessage, now: number): void {
    this.refusal = null;
    if ('hello' in message) this.hello = message.hello;
    else if ('report' in message) {
      const node = Object.assign(this.#node(message.node), {
        report: message.report,
        heardAt: now,
      });
      if (node === this.own) this.#follow(message.report, now);
      for (const rates of [node.rates, this.rates]) rates.note(node.id, message.report, now);
    } else {
      this.happened += 1;
      addToTimeline(this.#node(message.node), message.news, REMEMBERED_MAX);
    }
  }

  #node(id: number): KnownNode {
    const known = this.nodes.get(id);
    if (known) return known;
    const node = {
      id,
      report: null,
      heardAt: Number.NEGATIVE_INFINITY,
      happenings: new Map(),
      letters: new Map(),
      rates: new Rates(),
    };
    this.nodes.set(id, node);
    return node;
  }

  get own(): KnownNode | null {
    return this.nodes.get(this.hello?.node ?? 0) ?? null;
  }

  get members(): NodeReport['members'] {
    const all = [...this.nodes.values()].flatMap(({ report }) => (report ? [report.members] : []));
    return all.reduce((newest, one) => (one.index > newest.index ? one : newest), NOBODY);
  }

  get everybody(): readonly KnownNode[] {
    const { voters, outgoing, learners } = this.members;
    const ids = [...new Set([...voters, ...outgoing, ...learners])];
    return ids.sort((a, b) => a - b).map((id) => this.#node(id));
  }

  isReached(node: KnownNode): boolean {
    if (node.id === this.hello?.node) return this.isConnected;
    const lostAt = this.#lost.get(node.id);
    if (this.now - node.heardAt > SILENT_MS) {
      // an older program reports nothing, but the link to it tells
      return node.report === null && this.own?.report?.links.includes(node.id) === true;
    }
    return lostAt === undefined || node.heardAt > lostAt + LATE_MS;
  }

  see(keys: KeyListing): void {
    const before = new Map(listedIn(this.keys).map(([key, rev]) => [key, rev]));
    this.keys = keys;
    const listed = listedIn(keys);
    const changed = listed.filter(([key, rev]) => before.get(key) !== rev);
    // others are listed once another beginning is looked for
    const isOfOthers = listed.every(([key]) => !before.has(key));
    if (changed.length > 0) this.fresh = new Set(isOfOthers ? [] : changed.map(([key]) => key));
  }

  /** Notes since when the node of the page has no link to the others. */
  #follow({ links }: NodeReport, now: number): void {
    for (const id of links) this.#lost.delete(id);
    for (const id of this.nodes.keys()) {
      if (!links.includes(id) && !this.#lost.has(id)) this.#lost.set(id, now);
    }
  }

  /** Whom the newest term has for its leader, if that can be reached. */
  get leader(): KnownNode | null {
    const leading = this.everybody.filter((node) => {
      return node.report?.role === 'leader' && this.isReached(node);
    });
    const term = Math.max(...leading.map(({ report }) => report?.term ?? 0));
    const known = Math.max(...this.everybody.map(({ report }) => report?.term ?? 0));
    return leading.find(({ report }) => report?.term === term && term === known) ?? null;
  }

  role(node: KnownNode): Role {
    if (!this.isReached(node)) return 'down';
    if (this.leader === node) return 'leader';
    if (node.report?.role === 'candidate' || node.report?.role === 'precandidate')
      return 'candidate';
    return this.members.learners.includes(node.id) && !this.members.voters.includes(node.id)
      ? 'learner'
      : 'follower';
  }

  /** How many more voters may go before nothing can be written any more; negative if that is so now. */
  get spare(): number {
    const spareOf = (ids: readonly number[]): number => {
      const up = ids.filter((id) => this.isReached(this.#node(id))).length;
      return up - majority(ids.length);
    };
    const { voters, outgoing } = this.members;
    return outgoing.length === 0 ? spareOf(voters) : Math.min(spareOf(voters), spareOf(outgoing));
  }
}

function listedIn(seen: KeyListing | null) {
  return seen !== null && 'keys' in seen ? seen.keys : [];
}

const NOBODY: NodeReport['members'] = { index: -1, voters: [], outgoing: [], learners: [] };
