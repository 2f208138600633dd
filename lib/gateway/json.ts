/** Converts between the JSON of callers and the values of the protocol. */
import { unpack } from '../protocol/msgpack/decode.ts';
import { pack } from '../protocol/msgpack/encode.ts';
import { Raw } from '../protocol/msgpack/raw.ts';
import { formatNumber, isPlainJson, toJson } from '../protocol/msgpack/to-text.ts';
import { toTypedJson } from '../protocol/typed-json/print.ts';
import { decodeText } from '../util/decode.ts';
import { readJson } from '../util/json.ts';
import { throwBadRequest } from './errors.ts';

/** The content type is ignored, because `curl -d` declares every body to be a form. */
export function parseBody(body: Uint8Array): unknown {
  const decoded = decodeText(body);
  const json = 'problem' in decoded ? decoded : readJson(decoded.text, true);
  return 'problem' in json
    ? throwBadRequest(`the body is not valid JSON: ${json.problem}`)
    : json.value;
}

/** The fields of a reply that hold users' values. */
const VALUE_FIELDS: ReadonlySet<unknown> = new Set(['value', 'current', 'result', 'progress']);

/** Formats a reply or a list of changes. */
export function formatResult(result: unknown, isTyped: boolean): string {
  if (typeof result !== 'object' || result === null) return formatPlain(result);
  return formatContainer(result, (part, name) =>
    VALUE_FIELDS.has(name) ? formatValue(part, isTyped) : formatResult(part, isTyped),
  );
}

/** @param value is decoded, or `Raw` if the client has the option `rawValues`. */
export function formatValue(value: unknown, isTyped: boolean): string {
  const bytes = value instanceof Raw ? value.bytes : null;
  if (isTyped) return JSON.stringify(toTypedJson(bytes ?? pack(value)));
  const decoded = bytes === null ? value : (unpack(bytes) as { readonly value: unknown }).value;
  return isPlainJson(decoded) ? JSON.stringify(decoded) : formatPlain(decoded);
}

/** Like `toJson`, but a large integer stays a number, and NaN and the infinities get a tag. */
function formatPlain(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value);
  if (typeof value === 'number')
    return Number.isFinite(value) ? formatNumber(value) : `{"$float64":"${value}"}`;
  if (typeof value !== 'object' || value === null) return `${value ?? null}`;
  if (value instanceof Map) return `{"$map":${formatPlain([...value])}}`;
  const isOpaque = ArrayBuffer.isView(value) || value instanceof Date || value instanceof Raw;
  return isOpaque ? toJson(value) : formatContainer(value, formatPlain);
}

function formatContainer(
  container: object,
  format: (part: unknown, name?: string) => string,
): string {
  if (Array.isArray(container)) return `[${container.map((item) => format(item)).join()}]`;
  let fields = '';
  for (const name of Object.keys(container)) {
    const part = (container as Record<string, unknown>)[name];
    if (part === undefined) continue;
    const quoted = /^\w*$/.test(name) ? `"${name}"` : JSON.stringify(name);
    fields += `${fields && ','}${quoted}:${format(part, name)}`;
  }
  return `{${fields}}`;
}
