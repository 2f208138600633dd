import { html, nothing, svg, type TemplateResult } from 'lit-html';
import type { NodeReport } from '../protocol/dashboard-events.ts';
import { count, duration, size, whole } from './format.ts';
import type { KnownNode, Model, Role } from './model.ts';

const ENTRIES_MIN = 100;
/** It shows so many times as much as the slowest of those that are reached lacks, and what is written in so many s. */
const TIMES_LACKED = 5;
const SECONDS = 5;
/** Who lacks no more than what is written in so many s keeps up: it is on its way. */
const ON_THEIR_WAY = 1;
const WIDTH = 1000;

type Window = { readonly from: number; readonly to: number; readonly commit: number };

export function drawNodes(model: Model): readonly TemplateResult[] {
  const leader = model.leader;
  const others = new Map((leader?.report?.others ?? []).map((other) => [other[0], other]));
  const window = windowOf(model);
  return model.everybody.map((node) => {
    const [, known = null, delay = null] = others.get(node.id) ?? [];
    const last = node.report?.last ?? 0;
    const lacks = known ?? Math.max(0, (leader?.report?.last ?? last) - last);
    return drawNode(node, model.role(node), { model, window, lacks, delay });
  });
}

export function drawLegend(model: Model): TemplateResult {
  const { from, to } = windowOf(model);
  return html`<span class="sample applied">applied</span>
    <span class="sample committed">committed</span>
    <span class="sample stored">stored</span>
    <span class="sample commit">committed by the cluster</span>
    <span>${to === 0 ? '' : `entries ${whole(from + 1)} to ${whole(to)}`}</span>`;
}

function windowOf(model: Model): Window {
  const reached = model.everybody.filter((node) => model.isReached(node));
  const leader = model.leader;
  const known = leader ? [leader] : reached;
  const to = Math.max(0, ...known.map(({ report }) => report?.last ?? 0));
  const commit = Math.max(0, ...known.map(({ report }) => report?.commit ?? 0));
  const others = leader?.report?.others ?? [];
  const followers = others.filter(([id]) => reached.some((node) => node.id === id));
  const lacks = Math.max(0, ...followers.map(([, known]) => known ?? 0));
  const written = (model.rates.now('writes', model.now) ?? 0) * SECONDS;
  const wanted = Math.max(ENTRIES_MIN, TIMES_LACKED * lacks, written);
  const step = 10 ** Math.floor(Math.log10(wanted));
  // in few steps, or it would never stand still
  const span = step * ([1, 2, 5, 10].find((times) => times * step >= wanted) ?? 10);
  return { from: Math.max(0, to - span), to, commit };
}

type Surroundings = {
  readonly model: Model;
  readonly window: Window;
  /** Entries of the leader that it does not have, and how long it takes to answer that, in ms. */
  readonly lacks: number;
  readonly delay: number | null;
};

function drawNode(node: KnownNode, role: Role, around: Surroundings): TemplateResult {
  const { id, report } = node;
  return html`<article class="node" data-node=${id} data-role=${role}>
    <div class="who">
      <span class="dot" aria-hidden="true"></span>
      <h3>Node ${id}</h3>
      <span class="role">${ROLES[role]}</span>
      <p>${report ? tellNode(report, around) : 'nothing is known of it'}</p>
    </div>
    ${drawLog(node, role, around)}
    <div class="how">
      <p>${tellProgress(node, role, around)}</p>
      <p>${tellDetails(node, role, around).join(' · ')}</p>
    </div>
  </article>`;
}

function tellNode({ term, logBytes, version }: NodeReport, { model }: Surroundings): string {
  const isMixed = model.everybody.some(({ report }) => report && report.version !== version);
  return `term ${whole(term)} · log ${size(logBytes)}${isMixed ? ` · ${version}` : ''}`;
}

const ROLES: Readonly<Record<Role, string>> = {
  leader: 'leads',
  follower: 'follows',
  learner: 'learns',
  candidate: 'asks for votes',
  down: 'not reached',
};

function drawLog({ report }: KnownNode, role: Role, { window, lacks, model }: Surroundings) {
  const { from, to, commit } = window;
  const x = (index: number): number => {
    const part = (index - from) / Math.max(1, to - from);
    return Math.round(Math.min(1, Math.max(0, part)) * WIDTH);
  };
  // reports come at different moments: what a node lacks is measured by the leader, at one
  const isMeasured = role !== 'down' && model.leader !== null;
  const last = isMeasured ? to - lacks : (report?.last ?? 0);
  const shift = last - (report?.last ?? 0);
  const place = (index: number): number => x(Math.min(last, index + shift));
  const first = x((report?.first ?? 1) - 1);
  // at the very end half of it would be cut off
  const line = Math.min(WIDTH - 1, x(commit));
  const bar = (kind: string, from: number, to: number): TemplateResult =>
    svg`<rect class=${kind} x=${from} y="9" width=${Math.max(0, to - from)} height="12" />`;
  return html`<svg class="log" viewBox="0 0 ${WIDTH} 30" preserveAspectRatio="none" role="img">
    <title>${report ? tellLog(report) : 'nothing is known of its log'}</title>
    ${bar('track', 0, WIDTH)}
    ${
      report && [
        bar('stored', first, place(report.last)),
        bar('committed', first, place(report.commit)),
        bar('applied', first, place(report.applied)),
        bar('gone', 0, first),
      ]
    }
    ${to > 0 ? svg`<line class="commit" x1=${line} x2=${line} y1="0" y2="30" />` : nothing}
  </svg>`;
}

function tellLog({ first, applied, commit, last }: NonNullable<KnownNode['report']>): string {
  if (last === 0) return 'its log is empty';
  return `has entries ${whole(first)} to ${whole(last)}, committed up to ${whole(commit)}, applied up to ${whole(applied)}`;
}

function tellProgress(node: KnownNode, role: Role, { lacks, model }: Surroundings): string {
  const { report, heardAt } = node;
  if (role === 'down') {
    if (!report) return 'has not been heard yet';
    return `last heard ${duration(Math.max(1000, model.now - heardAt))} ago`;
  }
  if (!report) return 'runs an older program, which tells pages nothing';
  if (role === 'leader') return `${whole(report.last)} entries`;
  if (model.leader === null) return 'knows no leader';
  if (lacks === 0) return 'up to date';
  const isOnTheirWay = lacks <= (model.rates.now('writes', model.now) ?? 0) * ON_THEIR_WAY;
  if (isOnTheirWay) return `keeps up, ${whole(lacks)} on their way`;
  return `${count(lacks, 'entry', 'entries')} behind`;
}

function tellDetails(node: KnownNode, role: Role, around: Surroundings): readonly string[] {
  const { report, rates } = node;
  const { delay, lacks, model } = around;
  if (!report) return [];
  if (role === 'down') return lacks === 0 ? [] : [`lacks ${count(lacks, 'entry', 'entries')}`];
  const sync = rates.quantile('syncs', 0.5, model.now);
  return [
    ...(delay ? [`delay ${duration(delay)}`] : []),
    ...(sync === null ? [] : [`sync ${duration(sync)}`]),
  ];
}
