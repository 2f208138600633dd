/** The links and forms that lead from one page of the dashboard to another. */
import { html, nothing, type TemplateResult } from 'lit-html';

type Params = Readonly<Record<string, string | null>>;

/** Returns an address relative to the dashboard. */
export function linkTo(params: Params): string {
  const given = Object.entries(params).filter((it): it is [string, string] => it[1] !== null);
  return `?${new URLSearchParams(given)}`;
}

/** Renders a form that opens the page with `params`, and with its text as the parameter `name`. */
export function renderSearch(
  label: string,
  params: Params,
  name: string,
  text: string | null,
): TemplateResult {
  // The content security policy forbids submitting a form, so the handler navigates instead.
  const onSubmit = (event: SubmitEvent): void => {
    event.preventDefault();
    const entered = new FormData(event.target as HTMLFormElement).get(name);
    location.assign(linkTo({ ...params, [name]: `${entered}`.trim() }));
  };
  return html`<form role="search" aria-label=${label} @submit=${onSubmit}>
    <input name=${name} type="search" value=${text ?? ''} placeholder=${label}
      aria-label=${label} autocomplete="off" spellcheck="false">
    <button>Find</button>
  </form>`;
}

/** Renders the links to other pages of the current listing. */
export function renderPages(next: string | null): TemplateResult {
  const params = Object.fromEntries(new URLSearchParams(location.search));
  return html`<p class="pages">
    ${'after' in params ? html`<a href=${linkTo({ ...params, after: null })}>First page</a>` : nothing}
    ${next === null ? nothing : html`<a href=${linkTo({ ...params, after: next })}>Next page</a>`}
  </p>`;
}
