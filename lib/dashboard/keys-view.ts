import { html, nothing, type TemplateResult } from 'lit-html';
import { repeat } from 'lit-html/directives/repeat.js';
import type { KeyDetails, KeyListing, KeyVersion } from '../protocol/dashboard-events.ts';
import { formatCount, formatInteger } from './format.ts';
import type { DashboardModel } from './model.ts';

type SuccessfulListing = Extract<KeyListing, { keys: unknown }>;

/** The keys that were looked for, and the chosen one with its past. All of it is text of users. */
export function renderKeys({ keys, changedKeys }: DashboardModel): TemplateResult {
  if (keys === null) return html`<p class="quiet">Reading the keys</p>`;
  if ('problem' in keys) return html`<p class="quiet">${keys.problem}</p>`;
  const { chosen } = keys;
  const rows = repeat(
    keys.keys,
    ([key]) => key,
    ([key, rev, value]) => html`<li class=${changedKeys.has(key) ? 'fresh' : ''}>
      <button type="button" data-do="key" data-key=${key} aria-pressed=${chosen?.key === key}>
        <b>${key}</b><span>${value}</span>
        <small title="the write that gave it this value">${formatInteger(rev)}</small>
      </button></li>`,
  );
  return html`${chosen && renderSelectedKey(chosen, keys.versions)}
    <ul class="keys">${rows}</ul>
    <p class="quiet">${describeListing(keys)}</p>`;
}

function describeListing({ prefix, keys, more }: SuccessfulListing): string {
  if (keys.length > 0)
    return more ? `the first ${formatCount(keys.length, 'key')}` : formatCount(keys.length, 'key');
  return prefix === '' ? 'There are no keys yet.' : 'No key begins so.';
}

function renderSelectedKey(selected: KeyDetails, versions: readonly KeyVersion[]): TemplateResult {
  const earlier = [...versions].reverse().slice(selected.found ? 1 : 0);
  const rows = earlier.map(([rev, value]) => {
    const content =
      value === null ? html`<span class="quiet">deleted</span>` : html`<span>${value}</span>`;
    return html`<li><small>${formatInteger(rev)}</small>${content}</li>`;
  });
  return html`<article class="chosen">
    <div class="head">
      <h3>${selected.key}</h3><button type="button" data-do="close">close</button>
    </div>
    ${selected.found ? html`<pre tabindex="0">${prettyPrint(selected.value)}</pre>` : nothing}
    <p class="quiet">${describeKey(selected)}</p>
    ${earlier.length > 0 ? html`<h4>Before that</h4><ol>${rows}</ol>` : nothing}
  </article>`;
}

function describeKey(selected: KeyDetails): string {
  if (!selected.found) return 'This key is not there.';
  const { rev, created, version } = selected;
  if (version === 1) return `Written once, as write ${formatInteger(rev)} of the cluster.`;
  return `Written ${formatInteger(version)} times since write ${formatInteger(created)} of the cluster, last by write ${formatInteger(rev)}.`;
}

/** JSON over several lines; what would not be the same afterwards stays as it is. */
function prettyPrint(text: string): string {
  if (!/^[{[]/.test(text)) return text;
  try {
    const value: unknown = JSON.parse(text);
    return JSON.stringify(value) === text ? JSON.stringify(value, null, 2) : text;
  } catch {
    return text;
  }
}
