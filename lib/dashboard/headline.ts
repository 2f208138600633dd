import { html, nothing, type TemplateResult } from 'lit-html';
import { begun, clock, count, duration, nodes, whole } from './format.ts';
import type { Model } from './model.ts';
import type { Kind } from './rates.ts';
import { type Past, partOf } from './timeline.ts';

export function tellCluster(model: Model): string {
  if (model.refusal !== null) return model.refusal.isLocked ? 'This cluster has keys' : 'Not yet';
  const all = model.everybody;
  if (all.length === 0) return 'Looking for the cluster';
  if (!model.isConnected) return `Node ${model.hello?.node} does not answer any more`;
  const up = all.filter((node) => model.isReached(node)).length;
  const leader = model.leader;
  const who = leader ? `Node ${leader.id} leads` : 'Nobody leads';
  return `${who}, ${partOf(up, all.length)} ${up === 1 ? 'is' : 'are'} up`;
}

export function tellMore(model: Model, past: Past) {
  const { hello, members } = model;
  if (!hello || model.everybody.length === 0) return nothing;
  const leader = model.leader;
  const term = leader?.report?.term;
  const since = past.leaderships.find((one) => one.term === term)?.from;
  const during = since === undefined ? '' : ` since ${clock(since)}`;
  const isChanging = members.outgoing.length > 0;
  return html`Cluster <b>${hello.cluster}</b>${term && `, term ${whole(term)}${during}`}.
    ${leader && tellSpare(model.spare)}
    ${isChanging ? `The voters are being changed to ${nodes(members.voters)}.` : nothing}
    Seen from node ${hello.node}.`;
}

function tellSpare(spare: number): string {
  if (spare < 0) return 'Nothing can be written: too few voters are up.';
  if (spare === 0) return 'If one more voter fails, nothing can be written.';
  return `${begun(count(spare, 'more voter'))} may fail before writes stop.`;
}

/** What the page itself lacks: its node, or the way of that to the others. */
export function drawNotice(model: Model) {
  const { hello, refusal } = model;
  if (refusal !== null) return html`<p>${withCode(`${begun(refusal.why)}.`)}</p>`;
  if (!hello || model.everybody.length === 0) return nothing;
  const others = model.everybody.filter(({ id }) => id !== hello.node);
  const reached = others.filter((node) => model.isReached(node));
  const isCutOff = model.isConnected && model.leader === null && model.spare < 0;
  if (model.isConnected && !isCutOff) return nothing;
  const whom = reached.length === 0 ? 'no other node' : nodes(reached.map(({ id }) => id));
  const what = isCutOff
    ? `Node ${hello.node}, which shows this page, is cut off: it reaches ${whom}. The others may well have a leader.`
    : `What you see is as node ${hello.node} told it last. The page goes on once it answers.`;
  const links = others.map(({ id, report }) =>
    report?.http ? html`<a href="${report.http}/">node ${id}</a> ` : nothing,
  );
  return html`<p>${what}</p><p>Ask another node: ${links}</p>`;
}

/** A sentence of ours; what stands between backticks in it is to be typed. */
export function withCode(text: string) {
  return text.split('`').map((part, i) => (i % 2 === 0 ? part : html`<code>${part}</code>`));
}

const WIDTH = 120;
const HEIGHT = 28;

export function drawFigures({ rates, now }: Model): readonly TemplateResult[] {
  const timed = (part: number, kind: Kind = 'writes'): string => {
    const ms = rates.quantile(kind, part, now);
    return ms === null ? '–' : duration(ms);
  };
  return [
    figure(perSecond(rates.now('writes', now)), 'writes a second', rates.series('writes', now)),
    figure(perSecond(rates.now('reads', now)), 'reads a second', rates.series('reads', now)),
    figure(timed(0.5), 'a write takes, median'),
    figure(timed(0.99), 'the slowest of a hundred'),
    figure(timed(0.5, 'syncs'), 'a disk takes to sync'),
  ];
}

function perSecond(rate: number | null): string {
  if (rate === null) return '–';
  return rate > 0 && rate < 10 ? rate.toFixed(1) : whole(rate);
}

function figure(value: string, name: string, series: readonly number[] = []): TemplateResult {
  const picture = series.length > 1 ? drawSeries(series) : nothing;
  return html`<div class="figure"><b>${value}</b><span>${name}</span>${picture}</div>`;
}

function drawSeries(series: readonly number[]): TemplateResult {
  const most = Math.max(1, ...series);
  const x = (i: number): number => Math.round((i / (series.length - 1)) * WIDTH * 10) / 10;
  const y = (value: number): number =>
    Math.round((HEIGHT - 2 - (value / most) * (HEIGHT - 4)) * 10) / 10;
  const line = series.map((value, i) => `${x(i)} ${y(value)}`).join('L');
  return html`<svg viewBox="0 0 ${WIDTH} ${HEIGHT}" preserveAspectRatio="none" aria-hidden="true">
    <path class="area" d="M0 ${HEIGHT}L${line}L${WIDTH} ${HEIGHT}Z" />
    <path class="line" d="M${line}" />
  </svg>`;
}
