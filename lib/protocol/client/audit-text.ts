import { printable } from '../../util/characters.ts';
import { isObject } from '../msgpack/decode.ts';

/** The length at which one argument is cut, and all of them together. */
const CHARACTERS_MAX = { argument: 128, line: 1024 };

/** Formats the arguments that are set as JSON on one line, with invisible characters escaped. */
export function formatArgs(args: object): string {
  const json = JSON.stringify(args, (_name, parsed: unknown) => {
    const value = isParsedKey(parsed) ? parsed.text : parsed;
    if (value === null || value === false) return undefined;
    return typeof value === 'string' ? truncate(value, CHARACTERS_MAX.argument) : value;
  });
  return truncate(printable(json), CHARACTERS_MAX.line);
}

/** A parsed key has both its text and its bytes. */
function isParsedKey(value: unknown): value is { readonly text: unknown } {
  return isObject(value) && 'text' in value && value['bytes'] instanceof Uint8Array;
}

function truncate(text: string, lengthMax: number): string {
  return text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text;
}
