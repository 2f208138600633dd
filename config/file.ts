import { readFileSync, statSync } from 'node:fs';
import type { Provider } from 'nconf';
import { throwConfigError, throwUnreadable } from '../lib/util/config-errors.ts';
import { decodeText } from '../lib/util/decode.ts';
import { readJson } from '../lib/util/json.ts';
import { type SettingError, toTree, Validator } from './validator.ts';

/**
 * Adds a store for a config file and returns the errors in its settings. nconf's file store would treat
 * a missing file as empty, and replace invalid bytes.
 * @throws {ConfigError} if the file is unreadable or is not valid JSON.
 */
export function addFile(provider: Provider, name: string, file: string): readonly SettingError[] {
  const validator = new Validator();
  provider.add(name, { type: 'literal', store: readConfigFile(file, validator) });
  return validator.errors;
}

/**
 * Reads a file or pipe and returns its valid settings, nested by section.
 * @throws {ConfigError} if the file is unreadable or is not valid JSON.
 */
export function readConfigFile(file: string, validator = new Validator()): object {
  const decoded = decodeText(readBytes(file));
  const parsed = 'problem' in decoded ? decoded : readJson(decoded.text);
  if ('problem' in parsed) throwConfigError(`cannot parse config file ${file}: ${parsed.problem}`);
  return toTree(validator.tree(parsed.value, `in ${file}`));
}

/** The contents of pipes such as `--config <(…)`, which can be read only once. */
const pipeContents = new Map<string, Buffer>();

/** Returns true for a pipe, standard input or a similar file, which another process cannot read again. */
export function isPipe(file: string): boolean {
  if (pipeContents.has(file) || /^\/(?:dev|proc)\//.test(file)) return true;
  return statSync(file, { throwIfNoEntry: false })?.isFile() === false;
}

function readBytes(file: string): Buffer {
  const cached = pipeContents.get(file);
  if (cached) return cached;
  try {
    const shouldCache = isPipe(file);
    const bytes = readFileSync(file);
    if (shouldCache) pipeContents.set(file, bytes);
    return bytes;
  } catch (error) {
    return throwUnreadable(`config file ${file}`, error);
  }
}
