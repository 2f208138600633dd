import { render } from 'lit-html';
import type { DashboardHello } from '../protocol/dashboard-events.ts';
import { sceneOf } from './election-diagram.ts';
import { drawScene } from './election-diagram-view.ts';
import { begun, duration } from './format.ts';
import { drawFigures, drawNotice, tellCluster, tellMore, withCode } from './headline.ts';
import { drawKeys } from './keys-view.ts';
import { Live } from './live.ts';
import { Model } from './model.ts';
import { drawLegend, drawNodes } from './nodes-view.ts';
import { type Past, pastOf } from './timeline.ts';
import { drawItems, drawRibbon, drawSpans, extentOf, SPANS } from './timeline-view.ts';

/** Pictures are drawn so often at most, and at least, in ms. */
const SOON_MS = 250;
const CALM_MS = 1000;

const chosen = {
  span: SPANS[0]?.[1] as number,
  /** The term whose election is shown; null for the newest. */
  term: null as number | null,
  key: null as string | null,
};

const model = new Model();
let past: Past = { leaderships: [], absences: [], items: [] };
/** How much had happened that is drawn, and in which second that was. */
let happened = -1;
let drawnIn = -1;
let isDue = false;
let drawnTerm = 0;
/** The version of the node that this page came from. */
let known: string | null = null;

const live = new Live(model, (message) => {
  if (message && 'hello' in message) greet(message.hello);
  if (message && 'report' in message) lookAgain();
  soon();
});

function greet({ version }: DashboardHello): void {
  // the node runs another program since this page was loaded
  if (known !== null && known !== version) location.reload();
  known = version;
  void look();
}

function element(id: string): HTMLElement {
  return document.getElementById(id) as HTMLElement;
}

function draw(id: string, what: unknown): void {
  render(what, element(id));
}

function soon(): void {
  if (isDue) return;
  isDue = true;
  setTimeout(() => {
    isDue = false;
    drawAll();
  }, SOON_MS);
}

/** @param isAsked somebody has chosen what to see: while much happens, once a second is enough to read it. */
function drawAll(isAsked = false): void {
  // once the node is gone its last words stand still
  if (model.isConnected) model.now = performance.now();
  drawCluster();
  drawStore();
  const second = Math.floor(model.now / CALM_MS);
  if (second === drawnIn && !isAsked) return;
  drawnIn = second;
  const isNews = happened !== model.happened;
  happened = model.happened;
  if (isNews) past = pastOf(model);
  draw('figures', drawFigures(model));
  drawTime();
  if (isNews || isAsked) drawElection();
}

function drawCluster(): void {
  const headline = tellCluster(model);
  document.title = `${headline} · ${model.hello?.cluster ?? 'raftmq'}`;
  draw('headline', headline);
  draw('about', tellMore(model, past));
  draw('notice', drawNotice(model));
  element('cluster').hidden = model.everybody.length === 0;
  draw('nodes', drawNodes(model));
  draw('legend', drawLegend(model));
  document.body.classList.toggle('stale', !model.isConnected);
}

/** The time line stays at its end unless somebody has scrolled back; the list follows what is seen of it. */
function drawTime(): void {
  const ribbon = element('ribbon');
  // clocks differ: what has happened is not in the future
  const today = Math.max(Date.now(), past.items[0]?.at ?? 0);
  const isAtEnd = ribbon.scrollLeft + ribbon.clientWidth >= ribbon.scrollWidth - 2;
  const extent = extentOf(past, chosen.span, today);
  const ids = model.everybody.map(({ id }) => id);
  draw('spans', drawSpans(chosen.span));
  draw('ribbon', drawRibbon(past, ids, extent, shownElection()?.term ?? null));
  if (isAtEnd) ribbon.scrollLeft = ribbon.scrollWidth;
  const seen = (ribbon.scrollLeft + ribbon.clientWidth) / ribbon.scrollWidth;
  const until = isAtEnd ? today : extent.from + seen * (extent.to - extent.from);
  draw('items', drawItems(past.items, until, today));
}

function shownElection() {
  const { leaderships } = past;
  return leaderships.find(({ term }) => term === chosen.term) ?? leaderships.at(-1) ?? null;
}

function drawElection(): void {
  const leadership = shownElection();
  element('election').hidden = leadership === null;
  if (leadership === null) return;
  const former = past.leaderships[past.leaderships.indexOf(leadership) - 1] ?? null;
  const isLast = leadership === past.leaderships.at(-1);
  const { term, node, gapMs } = leadership;
  const what = isLast ? 'The last change of leader' : `How node ${node} came to lead term ${term}`;
  const gap = gapMs === null ? '' : `${duration(gapMs)} without a leader. `;
  const why = former?.end ? `Node ${former.node} led before: ${former.end}.` : '';
  draw('change', `${what}, message by message`);
  draw('marks', begun(`${gap}${why}`));
  const ids = model.everybody.map(({ id }) => id);
  draw('scene', drawScene(sceneOf(model, leadership, former), ids));
  // where there is no room for all of it, how it ended comes first
  if (drawnTerm !== term) element('scene').scrollLeft = element('scene').scrollWidth;
  drawnTerm = term;
}

function drawStore(): void {
  element('store').hidden = model.hello === null;
  element('prefix').hidden = model.hello?.seesKeys === false;
  if (model.hello?.seesKeys === false) {
    const way =
      'Keys are shown on the machine of the node, and to whoever comes by a link of `raftmq page`.';
    return draw('keys', withCode(way));
  }
  draw('keys', drawKeys(model));
}

/** The newest question about keys: while it is open, and up to which entry the answer is true. */
const question = { number: 0, isOpen: false, applied: -1 };

async function look(): Promise<void> {
  if (!model.hello?.seesKeys) return;
  question.number += 1;
  const { number } = question;
  Object.assign(question, { isOpen: true, applied: model.own?.report?.applied });
  const { value: prefix } = element('prefix') as HTMLInputElement;
  const seen = await live.look({ prefix, key: chosen.key });
  if (number !== question.number) return;
  question.isOpen = false;
  if (seen === null || 'problem' in seen) question.applied = -1;
  if (seen !== null) model.see(seen);
  soon();
}

function lookAgain(): void {
  if (!question.isOpen && question.applied !== model.own?.report?.applied) void look();
}

const DEEDS: Readonly<Record<string, (data: DOMStringMap) => void>> = {
  span: ({ ms }) => {
    chosen.span = Number(ms);
    element('ribbon').scrollLeft = element('ribbon').scrollWidth;
  },
  election: ({ term }) => {
    chosen.term = Number(term);
    element('election').scrollIntoView({ block: 'nearest', behavior: 'smooth' });
  },
  key: ({ key }) => {
    chosen.key = key ?? null;
    void look();
  },
  close: () => {
    chosen.key = null;
    void look();
  },
};

document.addEventListener('click', ({ target }) => {
  const pressed = (target as Element).closest<HTMLElement>('[data-do]');
  if (!pressed) return;
  DEEDS[pressed.dataset['do'] ?? '']?.(pressed.dataset);
  drawAll(true);
});
element('prefix').addEventListener('input', () => void look());
element('ribbon').addEventListener('scroll', drawTime);
setInterval(soon, CALM_MS);
await live.open();
