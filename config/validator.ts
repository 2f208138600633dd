import nconf from 'nconf';
import { unambiguous } from '../lib/util/characters.ts';
import { nearest } from '../lib/util/suggest.ts';
import { PATHS, SECTIONS, SETTING_TYPES } from './schema.ts';
import { formatValue, isPlainObject } from './values.ts';

/** An error in one source. `path` is the setting that it concerns, if that is known. */
export type SettingError = { readonly path: string | null; readonly message: string };

/** Other users can read command lines, and files end up in version control. */
const SECRET_HINT = 'to give the secret, set the variable RAFTMQ_SECRET';

/** A valid setting in the form that nconf stores: `{ key: 'raft:heartbeat', value: 40 }`. */
export type StoreEntry = { readonly key: string; readonly value: unknown };

/**
 * Validates the settings of one source and collects its errors. nconf accepts any name and value, so only
 * the entries that this class returns may reach a store. That also keeps out names such as `__proto__`.
 *
 * The `origin` parameters say where a value comes from, for error messages: `in cluster.json`.
 */
export class Validator {
  readonly errors: SettingError[] = [];

  /** Records an error, and returns null so that an nconf transform can drop the entry. */
  reject(path: string | null, message: string): null {
    this.errors.push({ path, message });
    return null;
  }

  /** Parses and validates the string form of a setting. Returns null if it is invalid. */
  string(path: string, input: string, origin: string): StoreEntry | null {
    const type = SETTING_TYPES.get(path);
    if (type === undefined) return this.#rejectUnknown(path, '', origin);
    return this.#value(path, type.parse(input), origin);
  }

  /** Validates an object of sections and settings, and returns its valid entries. */
  tree(tree: unknown, origin: string, prefix = ''): readonly StoreEntry[] {
    if (!isPlainObject(tree)) {
      const name = prefix === '' ? 'the configuration' : prefix.slice(0, -1);
      const found = formatValue(tree);
      this.reject(null, `${name} ${origin}: found ${found}, expected an object of settings`);
      return [];
    }
    return Object.entries(tree).flatMap(([name, value]) => {
      const path = prefix + name;
      if (SECTIONS.includes(path)) return this.tree(value, origin, `${path}.`);
      if (PATHS.includes(path)) return this.#value(path, value, origin) ?? [];
      return this.#rejectUnknown(path, prefix, origin) ?? [];
    });
  }

  #value(path: string, value: unknown, origin: string): StoreEntry | null {
    const errors = SETTING_TYPES.get(path)?.validate(value) ?? [];
    for (const { location, message } of errors) {
      this.reject(path, `${path}${location} (${origin}): ${message}`);
    }
    return errors.length === 0 ? { key: path.replaceAll('.', ':'), value } : null;
  }

  #rejectUnknown(path: string, prefix: string, origin: string): null {
    if (path === 'secret' || path === 'access.secret')
      return this.reject(null, `unknown setting ${path} ${origin}; ${SECRET_HINT}`);
    const intended = nearest(path, [...PATHS, ...SECTIONS]);
    const hint =
      intended === null ? `valid names are ${listNames(prefix)}` : `did you mean ${intended}?`;
    return this.reject(intended, `unknown setting ${unambiguous(path)} ${origin}; ${hint}`);
  }
}

/** Nests entries into sections, which is the form that nconf's file and literal stores hold. */
export function toTree(entries: readonly StoreEntry[]): object {
  const memory = new nconf.Provider().use('memory');
  for (const { key, value } of entries) memory.set(key, value);
  return memory.get();
}

/** Lists the settings and sections directly below `prefix`, which is '' or ends with a dot. */
function listNames(prefix: string): string {
  const names = PATHS.filter((path) => path.startsWith(prefix)).map(
    (path) => prefix + (path.slice(prefix.length).split('.')[0] ?? ''),
  );
  return [...new Set(names)].join(', ');
}
