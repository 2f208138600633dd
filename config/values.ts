import { existsSync, readdirSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { printable, unambiguous } from '../lib/util/characters.ts';
import { isListenHost, validateEndpoint } from '../lib/util/endpoint.ts';
import { readJson } from '../lib/util/json.ts';
import { suggestion } from '../lib/util/suggest.ts';

/** The type of a setting or option: how to parse it from a string and how to validate it. */
export type ValueType<Value = unknown> = {
  /** Never set. It carries the type of a valid value for the compiler. */
  readonly sample?: Value;
  /** Describes the valid values. It completes the phrase "expected …". */
  readonly expected: string;
  /** Parses a flag or an environment variable. Unparsable input is returned as is, for `validate` to report. */
  parse(input: string): unknown;
  /** Returns every error in the value, or an empty array if the value is valid. */
  validate(value: unknown): readonly ValueError[];
};

/** `location` is '' for the whole value, or names a part of it, such as `[2].peer`. */
export type ValueError = { readonly location: string; readonly message: string };

/** @param test returns true for a valid value, and false or a more specific message for an invalid one. */
function defineType<Value>(
  expected: string,
  test: (value: unknown) => boolean | string,
  parse: ValueType['parse'] = (input) => input,
): ValueType<Value> {
  const validate = (value: unknown): readonly ValueError[] => {
    const result = test(value);
    if (result === true) return [];
    return [result === false ? mismatch(value, expected) : { location: '', message: result }];
  };
  return { expected, parse, validate };
}

export function matching(expected: string, pattern: RegExp): ValueType<string> {
  return defineType(expected, (value) => typeof value === 'string' && pattern.test(value));
}

export function choice<const Option extends string>(options: readonly Option[]): ValueType<Option> {
  return defineType(`one of ${options.join(', ')}`, (value) => options.includes(value as Option));
}

export function integer(min: number, max: number, unit = ''): ValueType<number> {
  const expected = `an integer from ${min} to ${max}${unit === '' ? '' : ` (${unit})`}`;
  return defineType(expected, (value) => isIntegerBetween(value, min, max), parseNumber);
}

export function decimal(min: number, max: number): ValueType<number> {
  const isValid = (value: unknown): boolean => Number(value) >= min && Number(value) <= max;
  return defineType(`a number from ${min} to ${max}`, isValid, Number);
}

/** An array of integers. Its string form is `300,600` or `[300,600]`. */
export function integerList<List extends readonly number[]>(
  expected: string,
  [minLength, maxLength]: readonly [number, number],
  element: ValueType<number>,
): ValueType<List> {
  const isValid = (value: unknown): boolean =>
    Array.isArray(value) &&
    isIntegerBetween(value.length, minLength, maxLength) &&
    value.every((item) => element.validate(item).length === 0);
  return defineType(expected, isValid, (input) => {
    const parts = input.replace(/^\[(.*)\]$/s, '$1').split(',');
    const numbers = parts.map(parseNumber);
    return numbers.every((number) => typeof number === 'number') ? numbers : input;
  });
}

export function range(
  min: number,
  max: number,
  unit: string,
): ValueType<readonly [number, number]> {
  const expected = `two integers from ${min} to ${max} (${unit}), such as [300, 600]`;
  return integerList(expected, [2, 2], integer(min, max));
}

/**
 * A directory path. Paths that look unexpanded (`~`, `$HOME`) or badly quoted are rejected, because a node
 * would otherwise start with empty state in an unintended directory.
 */
export const DIRECTORY: ValueType<string> = defineType('a directory path', (value) => {
  if (typeof value !== 'string' || /^$|\0/.test(value)) return false;
  const error = findPathError(value);
  return error === null || containsNodeData(value) || `found ${formatValue(value)}, but ${error}`;
});

export const LISTEN_HOST: ValueType<string> = defineType(
  'an IP address or host name without a port, such as 0.0.0.0, or * for all addresses',
  (value) => typeof value === 'string' && isListenHost(value),
);

export function orEmpty(type: ValueType<string>): ValueType<string> {
  return {
    ...type,
    expected: `${type.expected}, or an empty string`,
    validate: (value) => (value === '' ? [] : type.validate(value)),
  };
}

/** Also accepts 0, with which a node chooses the value itself. */
export function orZero(type: ValueType<number>): ValueType<number> {
  const isValid = (value: unknown): boolean => value === 0 || type.validate(value).length === 0;
  return defineType(`${type.expected}, or 0`, isValid, type.parse);
}

/** Matches whitespace or a quote at either end, and the replacement of undecodable bytes. */
const STRAY_CHARACTER = /^[\s"'\p{Pi}\p{Pf}„‚]|[\s"']$|\ufffd/u;

function findPathError(path: string): string | null {
  if (STRAY_CHARACTER.test(path) || printable(path) !== path)
    return 'it has a surrounding space or quote, or an invisible or undecodable character: remove that';
  if (/^~(?=\/|$)/.test(path)) return `~ is not expanded: use ${join(homedir(), path.slice(1))}`;
  const variable = /^~[^/]*(?=\/)|\$\w+|\$\{\w+\}|%\w+%/.exec(path)?.[0];
  if (variable !== undefined) return `${variable} is not expanded: replace it with its value`;
  return /^\w+:(?:\/\/|\\)/.test(path) ? 'it is a URL or a Windows path: use a POSIX path' : null;
}

/** Returns true if the directory already holds a node's data, which proves that its odd name is intended. */
function containsNodeData(path: string): boolean {
  try {
    return readdirSync(path).some((name) => existsSync(join(path, name, 'identity.json')));
  } catch {
    return false; // The path is missing, unreadable or not a directory.
  }
}

/** A node's ID and the endpoints it listens on. Without `http`, the node runs no HTTP server. */
export type NodeAddress = {
  readonly id: number;
  readonly peer: string;
  readonly client: string;
  readonly events: string;
  readonly http?: string;
};

export const NODES: ValueType<readonly NodeAddress[]> = {
  expected:
    'a list of nodes such as {"id": 1, "peer": "tcp://10.0.0.1:7101", "client": "tcp://10.0.0.1:7201", "events": "tcp://10.0.0.1:7301"}',
  parse: (input) => {
    const parsed = readJson(input);
    return 'value' in parsed ? parsed.value : input;
  },
  validate: (value) => {
    const parsed = typeof value === 'string' && /^\s*[[{]/.test(value) ? readJson(value) : null;
    if (parsed !== null && 'problem' in parsed) {
      return [{ location: '', message: `invalid JSON: ${parsed.problem}` }];
    }
    if (!Array.isArray(value) || value.length === 0) return [mismatch(value, NODES.expected)];
    return value.flatMap((node: unknown, index) =>
      validateNode(node).map((error) => ({ ...error, location: `[${index}]${error.location}` })),
    );
  },
};

const MAX_NODE_ID = 2 ** 31 - 1;

const ENDPOINT = defineType<string>('an endpoint such as tcp://10.0.0.1:7101', (value) => {
  return typeof value === 'string' && (validateEndpoint(value) ?? true);
});

const NODE_FIELDS: Readonly<Record<string, ValueType>> = {
  id: integer(1, MAX_NODE_ID),
  peer: ENDPOINT,
  client: ENDPOINT,
  events: ENDPOINT,
  http: defineType(
    'an address such as http://127.0.0.1:7401',
    (value) => value === undefined || isHttpAddress(value),
  ),
};

function validateNode(node: unknown): readonly ValueError[] {
  const fields = 'id, peer, client, events and http';
  if (!isPlainObject(node)) return [mismatch(node, `an object with ${fields}`)];
  const invalid = Object.entries(NODE_FIELDS).flatMap(([name, type]) =>
    type.validate(node[name]).map(({ message }) => ({ location: `.${name}`, message })),
  );
  const unknown = Object.keys(node)
    .filter((name) => !Object.hasOwn(NODE_FIELDS, name))
    .map((name) => {
      const hint = suggestion(name, Object.keys(NODE_FIELDS), `valid fields are ${fields}`);
      return { location: '', message: `unknown field ${JSON.stringify(name)}; ${hint}` };
    });
  return [...invalid, ...unknown];
}

export function isHttpAddress(value: unknown): boolean {
  if (typeof value !== 'string' || !URL.canParse(value)) return false;
  const { protocol, port, pathname, search, hash, username } = new URL(value);
  // URL reports the default port 80 as ''.
  const hasPort = port !== '' || /:80\/?$/.test(value);
  return protocol === 'http:' && hasPort && pathname + search + hash + username === '/';
}

export function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Formats a value for an error message, as JSON of at most 80 characters. */
export function formatValue(value: unknown): string {
  if (value === undefined) return 'nothing';
  if (typeof value === 'bigint') return `${value}`;
  const replacer = (_: string, part: unknown) => (typeof part === 'bigint' ? `${part}` : part);
  const json = unambiguous(JSON.stringify(value, replacer));
  return json.length <= 80 ? json : `${json.slice(0, 77)}...`;
}

function mismatch(value: unknown, expected: string): ValueError {
  return { location: '', message: `found ${formatValue(value)}, expected ${expected}` };
}

function isIntegerBetween(value: unknown, min: number, max: number): boolean {
  return Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max;
}

/** Parses plain decimal notation only. `1_000`, `0x10`, `1e3` and '' stay strings and fail validation. */
function parseNumber(input: string): unknown {
  return /^\s*-?\d+(\.\d+)?\s*$/.test(input) ? Number(input) : input;
}
