import type { Argument, ArgumentTable } from '../protocol/client/operations.ts';
import { quote } from '../protocol/quote.ts';
import { throwBadRequest } from './errors.ts';

export type Query = Readonly<Record<string, string | number | boolean | undefined>>;

/** Every route accepts `?typed`, which selects typed JSON for values. */
export const COMMON_QUERY = { typed: { type: 'boolean', optional: true } } as const;

/** `URLSearchParams` is not used, because it silently replaces invalid UTF-8. */
export function parseQuery(text: string, table: ArgumentTable): Query {
  const query: Record<string, Query[string]> = {};
  if (text === '') return query;
  for (const pair of text.replaceAll('+', ' ').split('&')) {
    if (pair === '') continue;
    const [name = '', ...parts] = pair.split('=').map(decodeUrlPart);
    if (!Object.hasOwn(table, name)) {
      const names = Object.keys(table).join(', ');
      throwBadRequest(`unknown query parameter ${quote(name)}; this route accepts only ${names}`);
    }
    if (name in query) throwBadRequest(`the query parameter ${name} is repeated; give it once`);
    query[name] = parseParameter(name, parts.join('='), table[name] as Argument);
  }
  return query;
}

function parseParameter(name: string, text: string, { type }: Argument): Query[string] {
  const fail = (expected: string): never =>
    throwBadRequest(`the query parameter ${name} must be ${expected}, but it is ${quote(text)}`);
  if (type === 'uint')
    return /^\d{1,15}$/.test(text) ? Number(text) : fail('a non-negative integer');
  if (type !== 'boolean') return text;
  if (/^(?:|1|true)$/i.test(text)) return true;
  return /^(?:0|false)$/i.test(text) ? false : fail('true or false');
}

export function decodeUrlPart(text: string): string {
  if (!/[%\x80-\xff]/.test(text)) return text;
  try {
    // Node.js passes on the unescaped bytes of a URL as Latin-1.
    return decodeURIComponent(
      text.replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`),
    );
  } catch {
    return throwBadRequest(
      `${quote(text)} in the URL is not percent-encoded UTF-8; write % as %25`,
    );
  }
}
