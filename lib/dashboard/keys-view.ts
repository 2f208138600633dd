import { html, nothing, type TemplateResult } from 'lit-html';
import { repeat } from 'lit-html/directives/repeat.js';
import type { KeyDetails, KeyListing, KeyVersion } from '../protocol/dashboard-events.ts';
import { count, whole } from './format.ts';
import type { Model } from './model.ts';

type Listed = Extract<KeyListing, { keys: unknown }>;

/** The keys that were looked for, and the chosen one with its past. All of it is text of users. */
export function drawKeys({ keys, fresh }: Model): TemplateResult {
  if (keys === null) return html`<p class="quiet">Reading the keys</p>`;
  if ('problem' in keys) return html`<p class="quiet">${keys.problem}</p>`;
  const { chosen } = keys;
  const rows = repeat(
    keys.keys,
    ([key]) => key,
    ([key, rev, value]) => html`<li class=${fresh.has(key) ? 'fresh' : ''}>
      <button type="button" data-do="key" data-key=${key} aria-pressed=${chosen?.key === key}>
        <b>${key}</b><span>${value}</span>
        <small title="the write that gave it this value">${whole(rev)}</small>
      </button></li>`,
  );
  return html`${chosen && drawChosen(chosen, keys.versions)}
    <ul class="keys">${rows}</ul>
    <p class="quiet">${tellList(keys)}</p>`;
}

function tellList({ prefix, keys, more }: Listed): string {
  if (keys.length > 0)
    return more ? `the first ${count(keys.length, 'key')}` : count(keys.length, 'key');
  return prefix === '' ? 'There are no keys yet.' : 'No key begins so.';
}

function drawChosen(chosen: KeyDetails, versions: readonly KeyVersion[]): TemplateResult {
  const past = [...versions].reverse().slice(chosen.found ? 1 : 0);
  const rows = past.map(([rev, value]) => {
    const what =
      value === null ? html`<span class="quiet">deleted</span>` : html`<span>${value}</span>`;
    return html`<li><small>${whole(rev)}</small>${what}</li>`;
  });
  return html`<article class="chosen">
    <div class="head">
      <h3>${chosen.key}</h3><button type="button" data-do="close">close</button>
    </div>
    ${chosen.found ? html`<pre tabindex="0">${indented(chosen.value)}</pre>` : nothing}
    <p class="quiet">${tellChosen(chosen)}</p>
    ${past.length > 0 ? html`<h4>Before that</h4><ol>${rows}</ol>` : nothing}
  </article>`;
}

function tellChosen(chosen: KeyDetails): string {
  if (!chosen.found) return 'This key is not there.';
  const { rev, created, version } = chosen;
  if (version === 1) return `Written once, as write ${whole(rev)} of the cluster.`;
  return `Written ${whole(version)} times since write ${whole(created)} of the cluster, last by write ${whole(rev)}.`;
}

/** JSON over several lines; what would not be the same afterwards stays as it is. */
function indented(text: string): string {
  if (!/^[{[]/.test(text)) return text;
  try {
    const value: unknown = JSON.parse(text);
    return JSON.stringify(value) === text ? JSON.stringify(value, null, 2) : text;
  } catch {
    return text;
  }
}
