import { html, nothing, type TemplateResult } from 'lit-html';
import { repeat } from 'lit-html/directives/repeat.js';
import type { KeyDetails, KeyListing } from '../protocol/dashboard-events.ts';
import { printable, unambiguous } from '../util/characters.ts';
import { formatCount, formatInteger } from './format.ts';
import type { DashboardModel } from './model.ts';

type SuccessfulListing = Extract<KeyListing, { keys: unknown }>;

/**
 * Renders the key list and the selected key with its previous versions. Keys and values are
 * untrusted input and must only be rendered as text.
 */
export function renderKeys({ keys, changedKeys }: DashboardModel): TemplateResult {
  if (keys === null) return html`<p class="muted">Loading keys…</p>`;
  if ('problem' in keys) return html`<p class="muted">${keys.problem}</p>`;
  const { chosen: selected } = keys;
  const rows = repeat(
    keys.keys,
    ([key]) => key,
    ([key, rev, value]) => html`<li class=${changedKeys.has(key) ? 'fresh' : ''}>
      <button type="button" data-do="key" data-key=${key} aria-pressed=${selected?.key === key}>
        <b>${unambiguous(key)}</b><span>${printable(value)}</span>
        <small title="Revision of the last write">${formatInteger(rev)}</small>
      </button></li>`,
  );
  return html`${selected && renderSelectedKey(selected, keys)}
    <ul class="keys">${rows}</ul>
    <p class="muted">${describeListing(keys)}</p>`;
}

function describeListing({ prefix, keys, more }: SuccessfulListing): string {
  if (keys.length > 0)
    return more ? `first ${formatCount(keys.length, 'key')}` : formatCount(keys.length, 'key');
  return prefix === '' ? 'There are no keys yet.' : 'No keys match this prefix.';
}

function renderSelectedKey(selected: KeyDetails, listing: SuccessfulListing): TemplateResult {
  const { versions, opened, isSearching } = listing;
  const earlier = versions.filter(
    ([rev]) => !isSearching && !(selected.found && rev >= selected.rev),
  );
  const rows = earlier.toReversed().map(([rev, value]) => {
    const preview =
      value === null
        ? html`<span class="muted">deleted</span>`
        : html`<button type="button" data-do="key" data-key=${selected.key} data-rev=${rev}
            title="Show the whole value">${printable(value)}</button>`;
    const content = opened?.[0] === rev && opened[1] !== null ? renderValue(opened[1]) : preview;
    return html`<li><small>${formatInteger(rev)}</small>${content}</li>`;
  });
  const isCut = selected.found && earlier.length < selected.version - 1;
  const omission = isCut
    ? 'Older versions are no longer kept, or exceed the length of this list.'
    : '';
  return html`<article class="selected">
    <div class="head">
      <h3>${unambiguous(selected.key)}</h3><button type="button" data-do="key">Close</button>
    </div>
    ${selected.found ? renderValue(selected.value) : nothing}
    <p class="muted">${describeKey(selected)}</p>
    ${rows.length > 0 ? html`<h4>Previous versions</h4><ol>${rows}</ol>` : nothing}
    <p class="muted">${isSearching ? 'Searching for previous versions…' : omission}</p>
  </article>`;
}

function renderValue(text: string): TemplateResult {
  return html`<pre tabindex="0">${prettyPrint(text).split('\n').map(printable).join('\n')}</pre>`;
}

function describeKey(selected: KeyDetails): string {
  if (!selected.found) return 'This key does not exist.';
  const { rev, created, version } = selected;
  if (version === 1) return `Version 1, created at revision ${formatInteger(rev)}.`;
  return (
    `Version ${formatInteger(version)}, created at revision ${formatInteger(created)}, ` +
    `last modified at revision ${formatInteger(rev)}.`
  );
}

/** Indents a JSON value. Text that would not survive a round trip is returned unchanged. */
function prettyPrint(text: string): string {
  if (!/^[{[]/.test(text)) return text;
  try {
    const value: unknown = JSON.parse(text);
    return JSON.stringify(value) === text ? JSON.stringify(value, null, 2) : text;
  } catch {
    return text;
  }
}
