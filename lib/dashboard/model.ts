import {
  addToTimeline,
  type DashboardHello,
  type DashboardMessage,
  type KeyListing,
  type NodeReport,
  type NodeTimeline,
  type QueueListing,
  type TracedMessage,
} from '../protocol/dashboard-events.ts';
import { listProblems, type Problem } from '../protocol/health.ts';
import { majority } from '../util/majority.ts';
import { Rates } from './rates.ts';

/** Nodes report at least once per second. A node that has not reported for this long is down. */
const REPORT_TIMEOUT_MS = 3500;
/**
 * Limits the log events and the messages kept per node, because a dashboard may stay open for
 * months.
 */
const MAX_RETAINED_EVENTS = 2000;
/**
 * Reports sent before a peer connection broke arrive within this time. A later report shows that
 * the node is still reachable.
 */
const LATE_REPORT_MS = 1000;

export type DisplayRole = 'leader' | 'follower' | 'learner' | 'precandidate' | 'candidate' | 'down';

export type NodeModel = NodeTimeline & {
  readonly id: number;
  report: NodeReport | null;
  /** When the last report arrived, on the browser's clock. */
  lastReportAt: number;
  readonly rates: Rates;
};

/**
 * The state of the cluster, built from the messages of one connection. Each connection has a new model,
 * because the node may since have been replaced by one of another cluster, or the login may have ended.
 */
export class DashboardModel {
  hello: DashboardHello | null = null;
  /** When the node last sent anything, on the browser's clock. Time stops here if it falls silent. */
  now = 0;
  #openedAt = 0;
  readonly nodes = new Map<number, NodeModel>();
  readonly #disconnectedAt = new Map<number, number>();
  readonly rates = new Rates();
  keys: KeyListing | null = null;
  /** The listed keys that changed most recently, for highlighting. */
  changedKeys: ReadonlySet<string> = new Set();
  queues: QueueListing = { count: 0, rows: [] };
  /** When `queues` arrived. The node sends nothing while it cannot read them. */
  queuesAt = 0;
  /** Increases whenever timeline events arrive. */
  eventsVersion = 0;
  /**
   * Whether enough is known to call a node down. That is so once the leader and all its peers are
   * reachable, or after the time in which they must report.
   */
  isComplete = false;

  handleMessage(message: DashboardMessage, now: number): void {
    if ('hello' in message) [this.hello, this.#openedAt] = [message.hello, now];
    else if ('queues' in message) [this.queues, this.queuesAt] = [message.queues, now];
    else if ('report' in message) {
      const node = this.#node(message.node);
      [node.report, node.lastReportAt] = [message.report, now];
      if (node === this.localNode) this.#trackLinks(message.report, now);
      for (const rates of [node.rates, this.rates]) rates.record(node.id, message.report, now);
      const isLate = now - this.#openedAt > REPORT_TIMEOUT_MS && this.memberNodes.length > 0;
      this.isComplete ||= isLate || this.#haveAllReported();
    } else {
      this.eventsVersion += 1;
      addToTimeline(this.#node(message.node), message.news, MAX_RETAINED_EVENTS);
    }
  }

  #haveAllReported(): boolean {
    const links = this.leader?.report?.links;
    if (links === undefined || this.failuresTolerated < 0) return false;
    return links.every((id) => this.isReachable(this.#node(id)));
  }

  /** Returns whether something that arrived at `at` should have been followed by more. */
  isOverdue(at: number): boolean {
    return this.now - at > REPORT_TIMEOUT_MS;
  }

  /** Converts a time on the browser's clock to ms since the epoch. */
  toEpoch(at = this.now): number {
    return Date.now() - (performance.now() - at);
  }

  #node(id: number): NodeModel {
    if (!this.nodes.has(id)) {
      const timeline = { events: new Map(), messages: new Map() };
      this.nodes.set(id, {
        id,
        report: null,
        lastReportAt: -Infinity,
        rates: new Rates(),
        ...timeline,
      });
    }
    return this.nodes.get(id) as NodeModel;
  }

  get localNode(): NodeModel | null {
    return this.nodes.get(this.hello?.node ?? 0) ?? null;
  }

  get members(): NodeReport['members'] {
    const known = [...this.nodes.values()].map(({ report }) => report?.members ?? NO_MEMBERS);
    return known.reduce((newest, it) => (it.index > newest.index ? it : newest), NO_MEMBERS);
  }

  get memberNodes(): readonly NodeModel[] {
    const { voters, outgoing, learners } = this.members;
    const ids = [...new Set([...voters, ...outgoing, ...learners])];
    return ids.sort((a, b) => a - b).map((id) => this.#node(id));
  }

  listMessages(id: number): readonly TracedMessage[] {
    return [...(this.nodes.get(id)?.messages.values() ?? [])];
  }

  isReachable(node: NodeModel): boolean {
    if (this.isOverdue(node.lastReportAt)) {
      // The peer connection decides only until a first report is due, because a frozen node keeps it.
      const isNew = node.report === null && !this.isOverdue(this.#openedAt);
      return isNew && this.localNode?.report?.links.includes(node.id) === true;
    }
    const lostAt = this.#disconnectedAt.get(node.id);
    if (lostAt === undefined || node === this.localNode) return true;
    return node.lastReportAt > lostAt + LATE_REPORT_MS;
  }

  updateKeys(keys: KeyListing): void {
    const before = new Map(listedKeys(this.keys).map(([key, rev]) => [key, rev]));
    this.keys = keys;
    const listed = listedKeys(keys);
    const changed = listed.filter(([key, rev]) => before.get(key) !== rev);
    // A listing for a different prefix contains different keys, which should not be highlighted.
    const isNewListing = listed.every(([key]) => !before.has(key));
    if (changed.length > 0)
      this.changedKeys = new Set(isNewListing ? [] : changed.map(([key]) => key));
  }

  /** Records when the local node lost its connection to each peer. */
  #trackLinks({ links }: NodeReport, now: number): void {
    for (const id of links) this.#disconnectedAt.delete(id);
    for (const id of this.nodes.keys()) {
      if (!links.includes(id) && !this.#disconnectedAt.has(id)) this.#disconnectedAt.set(id, now);
    }
  }

  /** The leader of the highest known term, or null if there is none or it is unreachable. */
  get leader(): NodeModel | null {
    const leaders = this.memberNodes.filter((node) => {
      return node.report?.role === 'leader' && this.isReachable(node);
    });
    const highestTerm = Math.max(...this.memberNodes.map(({ report }) => report?.term ?? 0));
    return leaders.find(({ report }) => report?.term === highestTerm) ?? null;
  }

  role(node: NodeModel): DisplayRole {
    if (!this.isReachable(node)) return 'down';
    if (this.leader === node) return 'leader';
    if (node.report?.role === 'candidate' || node.report?.role === 'precandidate')
      return node.report.role;
    return this.members.learners.includes(node.id) && !this.members.voters.includes(node.id)
      ? 'learner'
      : 'follower';
  }

  /** The failed health checks of a node, as it reports them and as the leader observes them. */
  problems(node: NodeModel): readonly Problem[] {
    if (!this.isReachable(node)) return [];
    return listProblems(node.id, node.report?.health, this.leader?.report?.health);
  }

  /**
   * How many more voters can fail without affecting writes. Negative if quorum is already lost. The
   * leader judges that, but its report may predate a failure.
   */
  get failuresTolerated(): number {
    const reported = this.leader?.report?.health?.failuresTolerated ?? Number.POSITIVE_INFINITY;
    const spareVoters = (ids: readonly number[]): number => {
      const up = ids.filter((id) => this.isReachable(this.#node(id))).length;
      return up - majority(ids.length);
    };
    const { voters, outgoing } = this.members;
    const groups = outgoing.length === 0 ? [voters] : [voters, outgoing];
    return Math.min(reported, ...groups.map(spareVoters));
  }
}

function listedKeys(result: KeyListing | null) {
  return result !== null && 'keys' in result ? result.keys : [];
}

const NO_MEMBERS: NodeReport['members'] = { index: -1, voters: [], outgoing: [], learners: [] };
