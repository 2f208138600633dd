/** The entry point of the dashboard in the browser. It connects the model to the views. */
import { nothing, render } from 'lit-html';
import type { JobListing, KeyListing, QueueResults } from '../protocol/dashboard-events.ts';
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
import { LiveConnection, look } from './live.ts';
import { linkTo } from './navigation.ts';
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
/** The interval at which the figures, the timeline and the pages of queues are updated. */
const REFRESH_MS = 1000;

const selection = {
  /** The width of the visible time range, in ms. */
  span: SPANS[0]?.[1] as number,
  /** The term whose election is shown, or null for the latest. */
  term: null as number | null,
  key: null as string | null,
  /** The revision of the key's earlier version that is shown in full. */
  rev: null as string | null,
};

/** The address can select a queue or a search for queues, which then replaces the page of the cluster. */
const params = new URLSearchParams(location.search);
const [jobQuery, queueQuery] = [parseJobQuery(params), parseQueueQuery(params)];
const showsCluster = jobQuery === null && queueQuery === null;
let queuePage = jobQuery && new QueuePage(jobQuery);
let queueResults: QueueResults | null = null;
let isReadingPage = false;
let timeline: Timeline = { leaderships: [], outages: [], items: [] };
/** The model's `eventsVersion` at the last full render. */
let renderedEventsVersion = -1;
/** The second of `model.now` in which the last full render ran. */
let renderedSecond = -1;
let isRenderScheduled = false;

const live = new LiveConnection((message) => {
  if (message && 'hello' in message) reset();
  if (message && 'report' in message && !keyQuery.isPending) {
    if (keyQuery.applied !== live.model.localNode?.report?.applied) void queryKeys();
  }
  scheduleRender();
});

/** Forgets what an earlier connection has shown. */
function reset(): void {
  queuePage = jobQuery && new QueuePage(jobQuery);
  [queueResults, renderedEventsVersion, renderedSecond] = [null, -1, -1];
  timeline = buildTimeline(live.model);
  void queryKeys();
  void refreshQueuePage();
}

async function refreshQueuePage(): Promise<void> {
  const { model, isConnected } = live;
  if (showsCluster || !isConnected || !model.hello?.seesKeys || isReadingPage) return;
  isReadingPage = true;
  const result = await look<JobListing | QueueResults>(location.search);
  isReadingPage = false;
  if (model !== live.model) return;
  if (queuePage) queuePage.update(result as JobListing, performance.now());
  else queueResults = result as QueueResults;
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
 * Renders the dashboard. The figures and the timeline update only once per second or for an event, so
 * that they stay readable.
 * @param isUserAction Render everything immediately, because the user changed the selection.
 */
function renderAll(isUserAction = false): void {
  const { model } = live;
  renderHeader();
  element('cluster').hidden = !model.isComplete || !showsCluster;
  element('queue-page').hidden = model.hello === null || showsCluster;
  if (!model.hello?.seesKeys) renderInto('queue-page', nothing);
  else if (queuePage) renderInto('queue-page', renderQueuePage(queuePage, model.hello.target));
  else if (queueQuery) renderInto('queue-page', renderQueueResults(queueQuery, queueResults));
  renderInto('nodes', renderNodes(model));
  renderInto('legend', renderLegend(model));
  element('queues').hidden = model.queues.count === 0;
  renderInto('queues-summary', describeQueues(model));
  renderInto('queue-search', renderQueueSearch(''));
  renderInto('queue-table', renderQueues(model.queues.rows));
  element('store').hidden = !model.hello?.seesKeys;
  renderInto('keys', renderKeys(model));
  const second = model.isComplete ? Math.floor(model.now / REFRESH_MS) : -1;
  const hasNewEvents = renderedEventsVersion !== model.eventsVersion;
  if (second === renderedSecond && !hasNewEvents && !isUserAction) return;
  const isFirst = renderedSecond === -1;
  [renderedSecond, renderedEventsVersion] = [second, model.eventsVersion];
  if (hasNewEvents || isFirst) timeline = buildTimeline(model);
  renderInto('figures', renderStats(model));
  renderTimelineSection();
  if (hasNewEvents || isFirst || isUserAction) renderElection();
}

function renderHeader(): void {
  const headline = formatHeadline(live);
  document.title = `${headline} · ${live.model.hello?.cluster ?? 'raftmq'}`;
  renderInto('headline', headline);
  renderInto('summary', renderSummary(live, timeline));
  renderInto('notice', renderNotice(live));
  renderInto('login', renderLogin(live));
  document.body.classList.toggle('stale', !live.isConnected);
}

/**
 * Renders the timeline, and the events up to its right edge. It scrolls from right to left, so it stays
 * at the present when its size changes.
 */
function renderTimelineSection(): void {
  // A node's clock may be ahead of the browser's, but no event should appear in the future.
  const now = Math.max(live.model.toEpoch(), timeline.items[0]?.at ?? 0);
  const range = chooseTimeRange(timeline, selection.span, now);
  const ids = live.model.memberNodes.map(({ id }) => id);
  renderInto('spans', renderSpanButtons(selection.span));
  renderInto('timeline', renderTimeline(timeline, ids, range, selectedElection()?.term ?? null));
  const { scrollLeft, scrollWidth } = element('timeline');
  const until = scrollLeft > -2 ? null : now + (scrollLeft / scrollWidth) * (now - range.from);
  renderInto('items', renderEventList(timeline.items, until));
}

function selectedElection() {
  const { leaderships } = timeline;
  return leaderships.find(({ term }) => term === selection.term) ?? leaderships.at(-1) ?? null;
}

function renderElection(): void {
  const leadership = selectedElection();
  element('election').hidden = leadership === null;
  if (leadership === null || element('cluster').hidden) return;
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
  const ids = live.model.memberNodes.map(({ id }) => id);
  const diagram = buildElectionDiagram(live.model, leadership, previous);
  renderInto('diagram', renderElectionDiagram(diagram, ids, element('diagram').clientWidth));
}

/**
 * The latest key query: its sequence number, whether it is pending, and the applied index when it
 * was sent.
 */
const keyQuery = { sequence: 0, isPending: false, applied: -1 };

async function queryKeys(): Promise<void> {
  const { model } = live;
  if (!model.hello?.seesKeys || !showsCluster) return;
  keyQuery.sequence += 1;
  const { sequence } = keyQuery;
  Object.assign(keyQuery, { isPending: true, applied: model.localNode?.report?.applied });
  const { value: prefix } = element('prefix') as HTMLInputElement;
  const result = await look<KeyListing>(linkTo({ prefix, key: selection.key, rev: selection.rev }));
  if (sequence !== keyQuery.sequence) return;
  keyQuery.isPending = false;
  // The next report repeats a query that has failed, or that has not found all versions yet.
  if ('problem' in result || result.isSearching) keyQuery.applied = -1;
  model.updateKeys(result);
  scheduleRender();
}

const ACTIONS: Readonly<Record<string, (data: DOMStringMap) => void>> = {
  span: ({ ms }) => {
    selection.span = Number(ms ?? selection.span);
    element('timeline').scrollLeft = 0;
  },
  election: ({ term }) => {
    selection.term = Number(term);
    element('election').scrollIntoView({ block: 'nearest', behavior: 'smooth' });
  },
  key: ({ key = null, rev = null }) => {
    Object.assign(selection, { key, rev });
    void queryKeys();
  },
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
setInterval(refreshQueuePage, REFRESH_MS);
await live.open();
