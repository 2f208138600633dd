import { html, nothing, type TemplateResult } from 'lit-html';
import {
  capitalize,
  formatCount,
  formatDuration,
  formatInteger,
  formatNodes,
  formatTime,
} from './format.ts';
import type { LiveConnection } from './live.ts';
import type { DashboardModel } from './model.ts';
import { formatTarget } from './queue-commands.ts';
import type { RateKind } from './rates.ts';
import { formatNodeShare, type Timeline } from './timeline.ts';

/** Summarizes the cluster in one line: the leader and the number of nodes that are up. */
export function formatHeadline({ model, isConnected, error }: LiveConnection): string {
  if (model.hello && !isConnected) return `Lost connection to node ${model.hello.node}`;
  if (error !== null) return 'Dashboard unavailable';
  if (!model.isComplete) return 'Connecting to the cluster';
  const members = model.memberNodes;
  const up = members.filter((node) => model.isReachable(node)).length;
  const leader = model.leader;
  const leaderText = leader ? `Node ${leader.id} is the leader` : 'No leader';
  return `${leaderText}, ${formatNodeShare(up, members.length)} ${up === 1 ? 'is' : 'are'} up`;
}

export function renderSummary({ model, isConnected }: LiveConnection, timeline: Timeline) {
  const { hello, members } = model;
  if (!hello || !isConnected || !model.isComplete) return nothing;
  const leader = model.leader;
  const term = leader?.report?.term;
  const since = timeline.leaderships.find((leadership) => leadership.term === term)?.from;
  const sinceText = since === undefined ? '' : ` since ${formatTime(since)}`;
  const isChanging = members.outgoing.length > 0;
  return html`Cluster <b>${hello.cluster}</b>${term && `, term ${formatInteger(term)}${sinceText}`}.
    ${leader && formatFaultTolerance(model.failuresTolerated)}
    ${isChanging ? `A membership change to ${formatNodes(members.voters)} is in progress.` : nothing}
    Served by node ${hello.node}.`;
}

function formatFaultTolerance(tolerated: number): string {
  if (tolerated < 0) return 'Quorum is lost: the cluster cannot accept writes.';
  if (tolerated === 0) return 'The cluster will lose quorum if one more voter fails.';
  return `The cluster can tolerate ${formatCount(tolerated, 'more voter failure')}.`;
}

/** Renders a warning if the page cannot show the present state, with links to nodes that may. */
export function renderNotice({ model, isConnected, error }: LiveConnection) {
  const reason = error && html`<p>${renderInlineCode(`${capitalize(error)}.`)}</p>`;
  const notice = isConnected
    ? describeIsolation(model)
    : `Showing the data of ${formatTime(model.toEpoch())}. The dashboard will reconnect automatically.`;
  if (notice === null || !model.isComplete) return reason ?? nothing;
  // Nodes that each listen on their own loopback address all report the same URL.
  const links = model.memberNodes
    .filter(({ report }) => report?.http && report.http !== model.localNode?.report?.http)
    .map(({ id, report }) => html`<a href="${report?.http}/">node ${id}</a> `);
  return html`${reason}<p>${notice}</p>${links.length > 0 ? html`<p>Try another node: ${links}</p>` : nothing}`;
}

/** The health checks that fail while a node does not get or apply the cluster's writes. */
const LAG_CHECKS = ['member', 'leader', 'database', 'disk', 'replication'];

/** Keys and queues come from the node that serves the dashboard, even if it has missed writes. */
function describeIsolation(model: DashboardModel): string | null {
  const { localNode: local } = model;
  if (local === null) return null;
  const subject = `Node ${local.id}, which serves this dashboard,`;
  const caveat = 'Its keys and queues may be out of date';
  if (model.leader === null && model.failuresTolerated < 0) {
    const others = model.memberNodes.filter((node) => node !== local && model.isReachable(node));
    const peers = others.length === 0 ? 'no other node' : formatNodes(others.map(({ id }) => id));
    return `${subject} cannot reach a quorum. It is connected to ${peers}. ${caveat}, because the other nodes may still have a leader.`;
  }
  const problem = model.problems(local).find(({ check }) => LAG_CHECKS.includes(check));
  return problem ? `${subject} is unhealthy: ${problem.message}. ${caveat}.` : null;
}

/** Explains to a browser without a login how to get one, and why its link or its last login does not work. */
export function renderLogin({ model: { hello }, loginProblem }: LiveConnection) {
  if (hello?.seesKeys) return nothing;
  const problem =
    loginProblem && html`<p><b>${renderInlineCode(`${capitalize(loginProblem)}.`)}</b></p>`;
  if (hello === null) return problem ?? nothing;
  const command = `\`raftmq page ${formatTarget(hello.target)}\``;
  const source = hello.target.needsData
    ? `${command} prints for the application's data directory`
    : `${command} prints, or with the one from \`raftmq start\``;
  const advice = `To see keys, queues and jobs, log in with the link that ${source}.`;
  return html`${problem}<p>${renderInlineCode(advice)}</p>`;
}

/** Renders text between backticks as code. The text must not come from users. */
export function renderInlineCode(text: string) {
  return text.split('`').map((part, i) => (i % 2 === 0 ? part : html`<code>${part}</code>`));
}

const SPARKLINE_WIDTH = 120;
const SPARKLINE_HEIGHT = 28;

export function renderStats({ rates, now }: DashboardModel): readonly TemplateResult[] {
  const latency = (quantile: number, kind: RateKind = 'writes'): string => {
    const ms = rates.quantile(kind, quantile, now);
    return ms === null ? '–' : formatDuration(ms);
  };
  return [
    renderStat(formatRate(rates.current('writes', now)), 'writes/s', rates.series('writes', now)),
    renderStat(formatRate(rates.current('reads', now)), 'reads/s', rates.series('reads', now)),
    renderStat(latency(0.5), 'write latency, p50'),
    renderStat(latency(0.99), 'write latency, p99'),
    renderStat(latency(0.5, 'syncs'), 'fsync latency, p50'),
  ];
}

function formatRate(rate: number | null): string {
  if (rate === null) return '–';
  return rate > 0 && rate < 10 ? rate.toFixed(1) : formatInteger(rate);
}

function renderStat(value: string, name: string, series: readonly number[] = []): TemplateResult {
  const sparkline = series.length > 1 ? renderSparkline(series) : nothing;
  return html`<div class="figure"><b>${value}</b><span>${name}</span>${sparkline}</div>`;
}

function renderSparkline(series: readonly number[]): TemplateResult {
  const max = Math.max(1, ...series);
  const x = (i: number): number =>
    Math.round((i / (series.length - 1)) * SPARKLINE_WIDTH * 10) / 10;
  const y = (value: number): number =>
    Math.round((SPARKLINE_HEIGHT - 2 - (value / max) * (SPARKLINE_HEIGHT - 4)) * 10) / 10;
  const line = series.map((value, i) => `${x(i)} ${y(value)}`).join('L');
  return html`<svg viewBox="0 0 ${SPARKLINE_WIDTH} ${SPARKLINE_HEIGHT}" preserveAspectRatio="none" aria-hidden="true">
    <path class="area" d="M0 ${SPARKLINE_HEIGHT}L${line}L${SPARKLINE_WIDTH} ${SPARKLINE_HEIGHT}Z" />
    <path class="line" d="M${line}" />
  </svg>`;
}
