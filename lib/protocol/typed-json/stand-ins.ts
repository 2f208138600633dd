import { attempt } from '../../util/attempt.ts';
import { isObject } from '../msgpack/decode.ts';
import { fromTypedJson } from './parse.ts';

/** The tags with which plain JSON shows the types that it lacks. */
const STAND_INS: ReadonlyMap<string | undefined, string> = new Map([
  ['$bytes', 'binary data'],
  ['$map', 'a Map'],
  ['$msgpack', 'a msgpack value'],
  ['$float64', 'a float'],
]);

/**
 * Describes the first part of plain JSON that stands for another type, or returns null. Storing it as
 * an object would damage a value that was read and is written back.
 */
export function findStandIn(json: unknown, path: string): string | null {
  const found = find(json);
  return found && path + found;
}

function find(json: unknown): string | null {
  if (typeof json !== 'object') return null;
  if (Array.isArray(json)) {
    for (let i = 0; i < json.length; i++) {
      const found = find(json[i]);
      if (found !== null) return `[${i}]${found}`;
    }
  }
  if (!isObject(json)) return null;
  const names = Object.keys(json);
  const type = names.length === 1 ? STAND_INS.get(names[0]) : undefined;
  if (type !== undefined && isTag(json))
    return ` stands for ${type}, but would be stored as an object with the field ${names[0]}`;
  for (const name of names) {
    const found = find(json[name]);
    if (found !== null) return `.${name}${found}`;
  }
  return null;
}

function isTag(json: Readonly<Record<string, unknown>>): boolean {
  // The entries of a map are plain JSON too, so they need not be valid typed JSON.
  if ('$map' in json) return Array.isArray(json['$map']) && json['$map'].every(Array.isArray);
  return attempt(() => fromTypedJson(json)) !== null;
}
