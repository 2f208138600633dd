import type { LogEvent, TracedMessage } from '../protocol/dashboard-events.ts';
import { formatLogMessage } from '../util/log-messages.ts';
import { capitalize, formatCount, formatDuration } from './format.ts';
import type { DashboardModel } from './model.ts';

/** The period during which one node was the leader. `until` is null while it still is. */
export type Leadership = {
  readonly node: number;
  readonly term: number;
  readonly from: number;
  until: number | null;
  endReason: string | null;
  /** How long the cluster had no leader before this one, or null if that is unknown. */
  readonly gapMs: number | null;
};

export type NodeOutage = { readonly node: number; readonly from: number; until: number | null };

export type TimelineItem = {
  readonly id: string;
  readonly at: number;
  readonly kind: 'leader' | 'warning' | 'members' | 'node' | 'snapshot';
  readonly text: string;
  readonly term?: number;
};

export type Timeline = ReturnType<typeof buildTimeline>;

type NodeEvent = {
  readonly node: number;
  readonly at: number;
  readonly level: LogEvent[2];
  readonly event: string;
  readonly fields: LogEvent[4];
};

/** Events from different nodes within this time are assumed to have the same cause. */
const CORRELATION_WINDOW_MS = 5000;

/** Merges the log events of all nodes into leaderships, outages and a newest-first event list. */
export function buildTimeline(model: DashboardModel) {
  const events = [...model.nodes.values()]
    .flatMap(({ id, events: logEvents }) => {
      return [...logEvents.values()].map(([, at, level, event, fields]): NodeEvent => {
        return { node: id, at, level, event, fields };
      });
    })
    .sort((a, b) => a.at - b.at);
  const leaderships = findLeaderships(events, model);
  const ids = new Set(model.memberNodes.map(({ id }) => id));
  // A removed node is expected to be unreachable, so it has no outage.
  const outages = findOutages(events).filter(({ node }) => ids.has(node));
  const items = [
    ...leaderships.flatMap(leadershipItems),
    ...outages.flatMap(outageItems),
    ...eventItems(events),
  ];
  return { leaderships, outages, items: items.sort((a, b) => b.at - a.at) };
}

function findLeaderships(
  events: readonly NodeEvent[],
  model: DashboardModel,
): readonly Leadership[] {
  const leaderships: Leadership[] = [];
  for (const { node, term, from } of findElections(events)) {
    const previous = leaderships.at(-1);
    const heardAt = previous ? findLastHeartbeat(model, node, previous, from) : null;
    // The previous leader may have led on while the new one was down.
    const wasDown = events.some(
      (it) =>
        it.event === 'node.start' && it.node === node && it.at > (heardAt ?? from) && it.at <= from,
    );
    const lastHeartbeatAt = wasDown ? null : heardAt;
    if (previous) {
      const lostAt = events.find((record) => isLeadershipLoss(record, previous))?.at ?? from;
      previous.until = Math.max(previous.from, lastHeartbeatAt ?? Math.min(lostAt, from));
      previous.endReason = explainEnd(previous, from, events, model);
    }
    leaderships.push({
      node,
      term,
      from,
      until: null,
      endReason: null,
      gapMs: lastHeartbeatAt && from - lastHeartbeatAt,
    });
  }
  const last = leaderships.at(-1);
  const lost = last && events.find((record) => isLeadershipLoss(record, last));
  if (last && lost) {
    last.until = lost.at;
    last.endReason = explainEnd(last, lost.at + CORRELATION_WINDOW_MS, events, model);
  }
  return leaderships;
}

/**
 * Finds the leader and the election time of each term. The leader's own log event is preferred; if
 * it is unavailable, the first follower's is used.
 */
function findElections(events: readonly NodeEvent[]) {
  const elections = new Map<number, Pick<Leadership, 'node' | 'term' | 'from'>>();
  const byLeaders = events.filter((it) => it.event === 'role' && it.fields['role'] === 'leader');
  const byFollowers = events.filter(({ event }) => event === 'leader');
  for (const { node, at, event, fields } of [...byLeaders, ...byFollowers]) {
    const [term, leader] = [Number(fields['term']), event === 'role' ? node : fields['leader']];
    if (!elections.has(term)) elections.set(term, { node: Number(leader), term, from: at });
  }
  return [...elections.values()].sort((a, b) => a.term - b.term);
}

/** Returns when `observer` last saw a heartbeat of the previous leader, on its own clock. */
function findLastHeartbeat(
  model: DashboardModel,
  observer: number,
  previous: Leadership,
  before: number,
): number | null {
  const isHeartbeat = ([at, direction, peer, kind, term]: TracedMessage): boolean => {
    const isFromPreviousTerm = kind === 'Heartbeat' && term === previous.term && at <= before;
    return (
      isFromPreviousTerm &&
      (direction === 'from' ? peer === previous.node : observer === previous.node)
    );
  };
  return model.listMessages(observer).findLast(isHeartbeat)?.[0] ?? null;
}

function isLeadershipLoss(
  { node, at, event, fields }: NodeEvent,
  { node: leader, term, from }: Leadership,
) {
  if (at <= from) return false;
  if (event === 'leader.left') return node === leader && fields['term'] === term;
  return event === 'leader.lost' && fields['former'] === leader && Number(fields['term']) >= term;
}

/** Returns null if no event has the cause, as after a restart of the nodes that logged it. */
function explainEnd(
  { node, from, until }: Leadership,
  windowEnd: number,
  events: readonly NodeEvent[],
  model: DashboardModel,
): string | null {
  const windowStart = Math.max(from, (until ?? from) - CORRELATION_WINDOW_MS);
  const isNear = (at: number): boolean => at > windowStart && at <= windowEnd;
  const near = events.filter(({ at }) => isNear(at));
  const sentTimeoutNow = model.listMessages(node).some(([at, direction, , kind]) => {
    return kind === 'TimeoutNow' && direction === 'to' && isNear(at);
  });
  const own = near.filter((record) => record.node === node);
  const stepDown = String(own.find(({ event }) => event === 'leader.left')?.fields['why']);
  const reasons = near
    .filter(({ event, fields }) => event === 'leader.lost' && fields['former'] === node)
    .map(({ fields }) => fields['why']);
  if (own.some(({ event }) => event === 'stopping')) return 'it was shutting down';
  if ([stepDown, ...reasons].includes('removed')) return 'it was removed from the voters';
  if (sentTimeoutNow) return 'it transferred leadership';
  // Followers may disagree, so pick the most informative reason.
  const cause = ['gone', 'silent', 'paused'].find((reason) => reasons.includes(reason));
  return STEP_DOWN_REASONS[stepDown] ?? LEADER_LOST_REASONS[cause ?? ''] ?? null;
}

/** Explanations for the `why` field of the leader's `leader.left` event. */
const STEP_DOWN_REASONS: Readonly<Record<string, string>> = {
  disk: 'its disk stalled',
  gone: 'it lost contact with the quorum',
  paused: 'its process was paused',
  replication: 'its entries did not reach a quorum',
  silent: 'the quorum was connected but did not respond',
};
/** Explanations for the `why` field of a follower's `leader.lost` event. */
const LEADER_LOST_REASONS: Readonly<Record<string, string>> = {
  gone: 'all connections to it closed (process or host failure)',
  silent: 'it was connected but unresponsive (overloaded, paused or cut off by the network)',
  paused: 'a follower was paused and missed its heartbeats',
};

function leadershipItems(leadership: Leadership): readonly TimelineItem[] {
  const { node, term, from, until, endReason, gapMs } = leadership;
  const gap = gapMs === null ? '' : ` after ${formatDuration(gapMs)} without a leader`;
  const text = `Node ${node} became leader in term ${term}${gap}`;
  const elected: TimelineItem = { id: `leads ${term}`, at: from, kind: 'leader', text, term };
  if (until === null) return [elected];
  const endText = endReason
    ? `Node ${node} lost leadership after ${formatDuration(until - from)}: ${endReason}`
    : `Node ${node} had lost leadership by this time; the cause is not known`;
  return [elected, { id: `left ${term}`, at: until, kind: 'warning', text: endText }];
}

/**
 * Finds outages. An outage starts when any node loses its connection to a peer, and ends when any
 * node reconnects to the peer or the peer restarts.
 */
function findOutages(events: readonly NodeEvent[]): readonly NodeOutage[] {
  const outages: NodeOutage[] = [];
  const open = new Map<unknown, NodeOutage>();
  for (const { node, at, event, fields } of events) {
    const { peer } = fields;
    if (event === 'peer.down' && !open.has(peer)) {
      const outage: NodeOutage = { node: Number(peer), from: at, until: null };
      open.set(peer, outage);
      outages.push(outage);
    }
    const recoveredNode = event === 'peer.up' ? peer : event === 'node.start' ? node : null;
    const outage = open.get(recoveredNode);
    if (!outage) continue;
    outage.until = at;
    open.delete(recoveredNode);
  }
  return outages;
}

function outageItems({ node, from, until }: NodeOutage): readonly TimelineItem[] {
  const id = `${node} ${from}`;
  const text = `Node ${node} is unreachable`;
  const start: TimelineItem = { id: `gone ${id}`, at: from, kind: 'warning', text };
  if (until === null) return [start];
  const endText = `Node ${node} is reachable again after ${formatDuration(until - from)}`;
  return [start, { id: `back ${id}`, at: until, kind: 'node', text: endText }];
}

/** Events that are already covered by leadership items, outage items or another event. */
const SKIPPED_EVENTS = [
  'role',
  'leader',
  'leader.lost',
  'leader.left',
  'peer.up',
  'peer.down',
  'stopped',
];

/**
 * The item kind of each routine event. Events with the same value in the `groupBy` field are one
 * item, even if several nodes logged them.
 */
const ITEM_KINDS: Readonly<
  Record<string, readonly [kind: TimelineItem['kind'], groupBy?: string]>
> = {
  'node.start': ['node'],
  stopping: ['node'],
  members: ['members', 'index'],
  'cluster.version': ['members', 'to'],
  'snapshot.taken': ['snapshot'],
  'snapshot.sent': ['snapshot'],
};

/** Converts log events to timeline items, using their log messages and removing duplicates. */
function eventItems(events: readonly NodeEvent[]): readonly TimelineItem[] {
  const items = new Map<string, TimelineItem>();
  for (const { node, at, level, event, fields } of events) {
    const [kind, groupBy] = ITEM_KINDS[event] ?? [level === 'info' ? null : 'warning'];
    if (!kind || SKIPPED_EVENTS.includes(event)) continue;
    const id = groupBy ? `${event} ${fields[groupBy]}` : `${event} ${node} ${at}`;
    // Nodes do not publish their file paths.
    const { text } = formatLogMessage(event, { data: 'its data directory', ...fields });
    const label = groupBy ? capitalize(text) : `Node ${node}: ${text}`;
    if (!items.has(id)) items.set(id, { id, at, kind, text: label });
  }
  return [...items.values()];
}

export function formatNodeShare(part: number, total: number): string {
  if (part === 1 && total === 1) return 'the only node';
  return part === total
    ? `all ${formatCount(total, 'node')}`
    : `${part} of ${formatCount(total, 'node')}`;
}
