import { existsSync, readFileSync, statSync } from 'node:fs';
import type { Provider } from 'nconf';
import { REPLACEMENT } from '../lib/util/characters.ts';
import { throwConfigError, throwUnreadable } from '../lib/util/config-errors.ts';
import { decodeText } from '../lib/util/decode.ts';
import { readJson } from '../lib/util/json.ts';
import { type SettingError, toTree, Validator } from './validator.ts';

/**
 * Adds a store for a config file and returns the errors in its settings.
 *
 * nconf's file store reads regular UTF-8 files, with the strict JSON parser as its format. That store treats a missing
 * file as empty, replaces bytes that are not UTF-8, and cannot read a pipe twice, so `readConfigFile`
 * handles those cases.
 * @throws {ConfigError} if the file is unreadable or is not valid JSON.
 */
export function addFile(provider: Provider, name: string, file: string): readonly SettingError[] {
  const validator = new Validator();
  const parse = (text: string): object => {
    if (text.includes(REPLACEMENT)) throw new Error(`${file} may not be UTF-8`);
    return parseConfig(text, file, validator);
  };
  if (existsSync(file) && !isPipe(file)) {
    try {
      provider.file(name, { file, format: { parse, stringify: JSON.stringify } });
      return validator.errors;
    } catch {
      // nconf discards the original error. The read below decodes UTF-16 or reports the exact cause.
    }
  }
  provider.add(name, { type: 'literal', store: readConfigFile(file, validator) });
  return validator.errors;
}

/**
 * Reads a file or pipe in any supported encoding and returns its valid settings, nested by section.
 * @throws {ConfigError} if the file is unreadable or is not valid JSON.
 */
export function readConfigFile(file: string, validator = new Validator()): object {
  const decoded = decodeText(readBytes(file));
  if ('problem' in decoded)
    throwConfigError(`config file ${file} cannot be decoded: ${decoded.problem}`);
  return parseConfig(decoded.text, file, validator);
}

function parseConfig(text: string, file: string, validator: Validator): object {
  const parsed = readJson(text);
  if ('problem' in parsed)
    throwConfigError(`config file ${file} is not valid JSON: ${parsed.problem}`);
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
