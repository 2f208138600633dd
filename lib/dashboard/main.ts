/** The entry point of the dashboard in the browser. It connects the model to the views. */
import { nothing, render } from 'lit-html';
import type { DashboardHello, JobListing, QueueResults } from '../protocol/dashboard-events.ts';
import { parseJobQuery, parseQueueQuery } from '../protocol/dashboard-query.ts';
import { buildElectionDiagram } from './election-diagram.ts';
import { renderElectionDiagram } from './election-diagram-view.ts';
import { capitalize, formatDuration } from './format.ts';
import {
  formatHeadline,
  renderLogin,
  renderNotice,
  renderStats,
  renderSummary,
} from './headline.ts';
import { renderKeys } from './keys-view.ts';
import { LiveConnection } from './live.ts';
import { DashboardModel } from './model.ts';
import { renderLegend, renderNodes } from './nodes-view.ts';
import { QueuePage } from './queue-page.ts';
import { renderQueuePage } from './queue-page-view.ts';
import {
  describeQueues,
  renderQueueResults,
  renderQueueSearch,
  renderQueues,
} from './queues-view.ts';
import { buildTimeline, type Timeline } from './timeline.ts';
import {
  chooseTimeRange,
  renderEventList,
  renderSpanButtons,
  renderTimeline,
  SPANS,
} from './timeline-view.ts';

/** The shortest time between two renders. */
const RENDER_DELAY_MS = 250;
/** The longest time between two renders. */
const REFRESH_MS = 1000;

const selection = {
  /** The width of the visible time range, in ms. */
  span: SPANS[0]?.[1] as number,
  /** The term whose election is shown, or null for the latest. */
  term: null as number | null,
  key: null as string | null,
};

/** The address can select a queue or a search for queues, which then replaces the page of the cluster. */
const params = new URLSearchParams(location.search);
const [jobQuery, queueQuery] = [parseJobQuery(params), parseQueueQuery(params)];
const showsCluster = jobQuery === null && queueQuery === null;
const queuePage = jobQuery && new QueuePage(jobQuery);
let queueResults: QueueResults = { rows: [], next: null, problem: 'Loading the queues…' };
const model = new DashboardModel();
let timeline: Timeline = { leaderships: [], outages: [], items: [] };
/** The model's `eventsVersion` at the last full render. */
let renderedEventsVersion = -1;
/** The second of `model.now` in which the last full render ran. */
let renderedSecond = -1;
let isRenderScheduled = false;
/** The raftmq version that served these scripts. */
let loadedVersion: string | null = null;

const live = new LiveConnection(model, (message) => {
  if (message && 'hello' in message) onHello(message.hello);
  if (message && 'report' in message) refreshKeys();
  scheduleRender();
});

function onHello({ version }: DashboardHello): void {
  // Reload the scripts if the node has restarted with a different version.
  if (loadedVersion !== null && loadedVersion !== version) location.reload();
  loadedVersion = version;
  void queryKeys();
  void refreshQueuePage();
}

async function refreshQueuePage(): Promise<void> {
  if (showsCluster || !model.isConnected || !model.hello?.seesKeys) return;
  await queuePage?.refresh(() => live.queryPage<JobListing>());
  if (queueQuery) queueResults = (await live.queryPage<QueueResults>()) ?? queueResults;
  scheduleRender();
}

function element(id: string): HTMLElement {
  return document.getElementById(id) as HTMLElement;
}

function renderInto(id: string, content: unknown): void {
  render(content, element(id));
}

function scheduleRender(): void {
  if (isRenderScheduled) return;
  isRenderScheduled = true;
  setTimeout(() => {
    isRenderScheduled = false;
    renderAll();
  }, RENDER_DELAY_MS);
}

/**
 * Renders the dashboard. The statistics and the timeline update only once per second, so that they
 * stay readable.
 * @param isUserAction Render everything immediately, because the user changed the selection.
 */
function renderAll(isUserAction = false): void {
  // Time stops while disconnected, so that the last known state stays on screen.
  if (model.isConnected) model.now = performance.now();
  renderCluster();
  if (!model.hello?.seesKeys) renderInto('queue-page', nothing);
  else if (queuePage) renderInto('queue-page', renderQueuePage(queuePage, model.hello.target));
  else if (queueQuery) renderInto('queue-page', renderQueueResults(queueQuery, queueResults));
  renderQueueSection();
  element('store').hidden = !model.hello?.seesKeys;
  renderInto('keys', renderKeys(model));
  const second = Math.floor(model.now / REFRESH_MS);
  if (second === renderedSecond && !isUserAction) return;
  renderedSecond = second;
  const hasNewEvents = renderedEventsVersion !== model.eventsVersion;
  renderedEventsVersion = model.eventsVersion;
  if (hasNewEvents) timeline = buildTimeline(model);
  renderInto('figures', renderStats(model));
  renderTimelineSection();
  if (hasNewEvents || isUserAction) renderElection();
}

function renderCluster(): void {
  const headline = formatHeadline(model);
  document.title = `${headline} · ${model.hello?.cluster ?? 'raftmq'}`;
  renderInto('headline', headline);
  renderInto('summary', renderSummary(model, timeline));
  renderInto('notice', renderNotice(model));
  renderInto('login', renderLogin(model));
  element('cluster').hidden = model.memberNodes.length === 0 || !showsCluster;
  element('queue-page').hidden = model.hello === null || showsCluster;
  renderInto('nodes', renderNodes(model));
  renderInto('legend', renderLegend(model));
  document.body.classList.toggle('stale', !model.isConnected);
}

/**
 * Renders the timeline, which stays scrolled to the present unless the user has scrolled back. The
 * event list follows the visible range.
 */
function renderTimelineSection(): void {
  const container = element('timeline');
  // A node's clock may be ahead of the browser's, but no event should appear in the future.
  const now = Math.max(Date.now(), timeline.items[0]?.at ?? 0);
  const isAtEnd = container.scrollLeft + container.clientWidth >= container.scrollWidth - 2;
  const range = chooseTimeRange(timeline, selection.span, now);
  const ids = model.memberNodes.map(({ id }) => id);
  renderInto('spans', renderSpanButtons(selection.span));
  renderInto('timeline', renderTimeline(timeline, ids, range, selectedElection()?.term ?? null));
  if (isAtEnd) container.scrollLeft = container.scrollWidth;
  const rightEdgeFraction = (container.scrollLeft + container.clientWidth) / container.scrollWidth;
  const until = isAtEnd ? now : range.from + rightEdgeFraction * (range.to - range.from);
  renderInto('items', renderEventList(timeline.items, until, now));
}

function selectedElection() {
  const { leaderships } = timeline;
  return leaderships.find(({ term }) => term === selection.term) ?? leaderships.at(-1) ?? null;
}

function renderElection(): void {
  const leadership = selectedElection();
  element('election').hidden = leadership === null;
  if (leadership === null || !showsCluster) return;
  const previous = timeline.leaderships[timeline.leaderships.indexOf(leadership) - 1] ?? null;
  const isLast = leadership === timeline.leaderships.at(-1);
  const { term, node, gapMs } = leadership;
  const title = isLast ? 'Latest election' : `Election of node ${node}`;
  const gap = gapMs === null ? '' : `No leader for ${formatDuration(gapMs)}. `;
  const reason = previous?.endReason
    ? `The previous leader was node ${previous.node}: ${previous.endReason}.`
    : '';
  renderInto('election-title', `${title} (term ${term})`);
  renderInto('election-summary', capitalize(`${gap}${reason}`));
  const ids = model.memberNodes.map(({ id }) => id);
  const diagram = buildElectionDiagram(model, leadership, previous);
  renderInto('diagram', renderElectionDiagram(diagram, ids, element('diagram').clientWidth));
}

function renderQueueSection(): void {
  element('queues').hidden = model.queues.count === 0;
  renderInto('queues-summary', describeQueues(model.queues));
  renderInto('queue-search', renderQueueSearch(''));
  renderInto('queue-table', renderQueues(model.queues.rows));
}

/**
 * The latest key query: its sequence number, whether it is pending, and the applied index when it
 * was sent.
 */
const keyQuery = { sequence: 0, isPending: false, applied: -1 };

async function queryKeys(): Promise<void> {
  if (!model.hello?.seesKeys || !showsCluster) return;
  keyQuery.sequence += 1;
  const { sequence } = keyQuery;
  Object.assign(keyQuery, { isPending: true, applied: model.localNode?.report?.applied });
  const { value: prefix } = element('prefix') as HTMLInputElement;
  const result = await live.queryKeys({ prefix, key: selection.key });
  if (sequence !== keyQuery.sequence) return;
  keyQuery.isPending = false;
  if (result === null || 'problem' in result) keyQuery.applied = -1;
  if (result !== null && model.hello.seesKeys) model.updateKeys(result);
  scheduleRender();
}

function refreshKeys(): void {
  if (!keyQuery.isPending && keyQuery.applied !== model.localNode?.report?.applied)
    void queryKeys();
}

function selectKey(key: string | null): void {
  selection.key = key;
  void queryKeys();
}

const ACTIONS: Readonly<Record<string, (data: DOMStringMap) => void>> = {
  span: ({ ms }) => {
    selection.span = Number(ms);
    element('timeline').scrollLeft = element('timeline').scrollWidth;
  },
  election: ({ term }) => {
    selection.term = Number(term);
    element('election').scrollIntoView({ block: 'nearest', behavior: 'smooth' });
  },
  key: ({ key }) => selectKey(key ?? null),
  close: () => selectKey(null),
};

document.addEventListener('click', ({ target }) => {
  const control = (target as Element).closest<HTMLElement>('[data-do]');
  if (!control) return;
  ACTIONS[control.dataset['do'] ?? '']?.(control.dataset);
  renderAll(true);
});
element('prefix').addEventListener('input', () => void queryKeys());
element('timeline').addEventListener('scroll', renderTimelineSection);
addEventListener('resize', renderElection);
setInterval(scheduleRender, REFRESH_MS);
setInterval(refreshQueuePage, REFRESH_MS);
await live.open();
