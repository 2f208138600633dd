import { html, nothing, svg, type TemplateResult } from 'lit-html';
import type { DataReport, NodeReport } from '../protocol/dashboard-events.ts';
import { formatBytes } from '../util/bytes.ts';
import { formatCount, formatDuration, formatInteger } from './format.ts';
import type { DashboardModel, DisplayRole, NodeModel } from './model.ts';

const MIN_WINDOW_ENTRIES = 100;
/**
 * The log window covers at least this multiple of the largest lag among reachable followers, and at
 * least `WINDOW_SECONDS` of writes.
 */
const WINDOW_LAG_FACTOR = 5;
const WINDOW_SECONDS = 5;
/** A follower that lags by at most this many seconds of writes is shown as keeping up. */
const IN_FLIGHT_SECONDS = 1;
const WIDTH = 1000;
const ROLE_LABELS: Record<string, string> = { precandidate: 'pre-candidate', down: 'unreachable' };

/** The range of log indexes that the bars show, and the commit index of the cluster. */
type LogWindow = { readonly from: number; readonly to: number; readonly commit: number };

/** Renders one row per member, with its role, its log position and its replication lag. */
export function renderNodes(model: DashboardModel): readonly TemplateResult[] {
  const leader = model.leader;
  const followers = new Map((leader?.report?.others ?? []).map((report) => [report[0], report]));
  const window = chooseLogWindow(model);
  return model.memberNodes.map((node) => {
    const [, reportedLag = null, roundTripMs = null] = followers.get(node.id) ?? [];
    const last = node.report?.last ?? 0;
    const lag = reportedLag ?? Math.max(0, (leader?.report?.last ?? last) - last);
    return renderNode(node, model.role(node), { model, window, lag, roundTripMs });
  });
}

export function renderLegend(model: DashboardModel): TemplateResult {
  const { from, to } = chooseLogWindow(model);
  return html`<span class="sample applied">applied</span>
    <span class="sample committed">committed</span>
    <span class="sample stored">appended</span>
    <span class="sample commit">cluster commit index</span>
    <span>${to === 0 ? '' : `entries ${formatInteger(from + 1)} to ${formatInteger(to)}`}</span>`;
}

function chooseLogWindow(model: DashboardModel): LogWindow {
  const reachable = model.memberNodes.filter((node) => model.isReachable(node));
  const leader = model.leader;
  const sources = leader ? [leader] : reachable;
  const to = Math.max(0, ...sources.map(({ report }) => report?.last ?? 0));
  const commit = Math.max(0, ...sources.map(({ report }) => report?.commit ?? 0));
  const allFollowers = leader?.report?.others ?? [];
  const followers = allFollowers.filter(([id]) => reachable.some((node) => node.id === id));
  const lag = Math.max(0, ...followers.map(([, followerLag]) => followerLag ?? 0));
  const recentWrites = (model.rates.current('writes', model.now) ?? 0) * WINDOW_SECONDS;
  const minSpan = Math.max(MIN_WINDOW_ENTRIES, WINDOW_LAG_FACTOR * lag, recentWrites);
  const step = 10 ** Math.floor(Math.log10(minSpan));
  // Round to a 1-2-5 scale, so that the window does not resize with every report.
  const span = step * ([1, 2, 5, 10].find((times) => times * step >= minSpan) ?? 10);
  return { from: Math.max(0, to - span), to, commit };
}

type RowContext = {
  readonly model: DashboardModel;
  readonly window: LogWindow;
  /** The node's lag behind the leader, in entries. */
  readonly lag: number;
  /** The node's heartbeat round-trip time. */
  readonly roundTripMs: number | null;
};

function renderNode(node: NodeModel, role: DisplayRole, context: RowContext): TemplateResult {
  const { id, report } = node;
  const problems = context.model.problems(node).map(({ message }) => message);
  const isUnhealthy = problems.length > 0;
  const warnings = (role !== 'down' && report?.space?.warnings) || [];
  return html`<article class="node" data-node=${id} data-role=${role} ?data-unhealthy=${isUnhealthy}>
    <div class="identity">
      <span class="dot" aria-hidden="true"></span>
      <h3>Node ${id}</h3>
      <span class="role">${ROLE_LABELS[role] ?? role}</span>
      <p>${report ? describeNode(report, context) : 'no data'}</p>
      ${report?.space ? html`<p>${describeData(report.space)}</p>` : nothing}
    </div>
    ${renderLogBar(node, role, context)}
    <div class="progress">
      <p>${describeProgress(node, role, context)}</p>
      <p>${listDetails(node, role, context).join(' · ')}</p>
    </div>
    ${isUnhealthy ? html`<p class="problems">Unhealthy: ${problems.join('; ')}</p>` : nothing}
    ${warnings.map((warning) => html`<p class="warning">Warning: ${warning}</p>`)}
  </article>`;
}

function describeNode({ term, logBytes, version }: NodeReport, { model }: RowContext): string {
  const isMixed = model.memberNodes.some(({ report }) => report && report.version !== version);
  return `term ${formatInteger(term)} · log ${formatBytes(logBytes)}${isMixed ? ` · ${version}` : ''}`;
}

function describeData({ data, dataLimit }: DataReport): string {
  return `data ${formatBytes(data)}${dataLimit === null ? '' : ` of ${formatBytes(dataLimit)}`}`;
}

function renderLogBar(
  { report }: NodeModel,
  role: DisplayRole,
  { window, lag, model }: RowContext,
) {
  const { from, to, commit } = window;
  const x = (index: number): number => {
    const fraction = (index - from) / Math.max(1, to - from);
    return Math.round(Math.min(1, Math.max(0, fraction)) * WIDTH);
  };
  // Reports from different nodes are taken at different times. Use the lag that the leader
  // measured, which is consistent across nodes.
  const isMeasured = role !== 'down' && model.leader !== null;
  const last = isMeasured ? to - lag : (report?.last ?? 0);
  const shift = last - (report?.last ?? 0);
  const position = (index: number): number => x(Math.min(last, index + shift));
  const first = x((report?.first ?? 1) - 1);
  // Keep the line inside the viewport, or half of its width would be clipped.
  const line = Math.min(WIDTH - 1, x(commit));
  const bar = (kind: string, from: number, to: number): TemplateResult =>
    svg`<rect class=${kind} x=${from} y="9" width=${Math.max(0, to - from)} height="12" />`;
  return html`<svg class="log" viewBox="0 0 ${WIDTH} 30" preserveAspectRatio="none" role="img">
    <title>${report ? describeLog(report) : 'No log data'}</title>
    ${bar('track', 0, WIDTH)}
    ${
      report && [
        bar('stored', first, position(report.last)),
        bar('committed', first, position(report.commit)),
        bar('applied', first, position(report.applied)),
        bar('compacted', 0, first),
      ]
    }
    ${to > 0 ? svg`<line class="commit" x1=${line} x2=${line} y1="0" y2="30" />` : nothing}
  </svg>`;
}

function describeLog({ first, applied, commit, last }: NonNullable<NodeModel['report']>): string {
  if (last === 0) return 'The log is empty';
  return (
    `Entries ${formatInteger(first)} to ${formatInteger(last)}, commit index ` +
    `${formatInteger(commit)}, applied index ${formatInteger(applied)}`
  );
}

function describeProgress(node: NodeModel, role: DisplayRole, { lag, model }: RowContext): string {
  const { report, lastReportAt } = node;
  if (role === 'down') {
    if (!report) return 'no report received';
    return `last seen ${formatDuration(Math.max(1000, model.now - lastReportAt))} ago`;
  }
  if (!report) return 'no report yet';
  if (role === 'leader') return `last index ${formatInteger(report.last)}`;
  if (model.leader === null) return 'no leader';
  if (lag === 0) return 'up to date';
  const isKeepingUp = lag <= (model.rates.current('writes', model.now) ?? 0) * IN_FLIGHT_SECONDS;
  if (isKeepingUp) return `replicating, ${formatInteger(lag)} in flight`;
  return `${formatCount(lag, 'entry', 'entries')} behind`;
}

function listDetails(node: NodeModel, role: DisplayRole, context: RowContext): readonly string[] {
  const { report, rates } = node;
  const { roundTripMs, lag, model } = context;
  if (!report) return [];
  if (role === 'down') return lag === 0 ? [] : [`${formatCount(lag, 'entry', 'entries')} behind`];
  const sync = rates.quantile('syncs', 0.5, model.now);
  return [
    ...(roundTripMs ? [`RTT ${formatDuration(roundTripMs)}`] : []),
    ...(sync === null ? [] : [`fsync ${formatDuration(sync)}`]),
  ];
}
