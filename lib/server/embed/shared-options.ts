import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { valueAt } from '../../../config/schema.ts';
import { readKeyFile } from '../../auth/key-file.ts';
import { CLUSTER_KEY_NAME } from '../../auth/keyring.ts';
import { tryParse } from '../../util/config-errors.ts';
import { applyNodeOptions, type EmbeddedOptions, type NodeOptions } from './options.ts';
import {
  readInheritedNames,
  readOptions,
  readPublishedOptions,
  recordOptions,
} from './options-file.ts';

export type ResolvedOptions = EmbeddedOptions & {
  readonly given: NodeOptions;
  /** The names of the options that come from other callers. */
  readonly inherited: readonly string[];
};

/** A caller that runs a shared node uses every option that it gave, and inherits the others. */
export class SharedOptions {
  /** True once the node has had this caller's options. From then on, a later holder overrides them. */
  wereApplied = false;
  readonly #path: string;
  readonly #caller: EmbeddedOptions;
  readonly #given: NodeOptions;
  readonly #areKeysRequired: () => boolean;
  /** False if the caller only says which node it means, as a script does. */
  readonly #configuresNode: boolean;
  readonly #turnsKeysOff: boolean;
  #loggedNames: readonly string[] = [];
  #hasWarnedOfKeys = false;

  /** @param areKeysRequired returns whether a running caller has given keys. */
  constructor(path: string, caller: EmbeddedOptions, areKeysRequired: () => boolean) {
    this.#path = path;
    this.#caller = caller;
    this.#given = caller.given ?? {};
    this.#areKeysRequired = areKeysRequired;
    this.#configuresNode = Object.keys(this.#given).some((name) => name !== 'cluster');
    this.#turnsKeysOff = this.#given['access.keys'] === '';
  }

  /** Returns the names of the options for which this caller needs a handover. */
  listChanges(): readonly string[] {
    if (!this.#configuresNode) return [];
    const [own, recorded] = [this.#selectOwn(), readOptions(this.#path) ?? {}];
    const names = listDifferences(own, recorded);
    if (names.length === 0) return [];
    const inherited = readInheritedNames(this.#path);
    const isHolders = (name: string): boolean => name in recorded && !inherited.includes(name);
    return this.wereApplied ? names.filter((name) => !isHolders(name)) : names;
  }

  /** Returns the names of the options that later callers have changed. */
  listOverridden(): readonly string[] {
    return this.wereApplied ? listDifferences(this.#given, readOptions(this.#path) ?? {}) : [];
  }

  /**
   * Returns the options with which this caller would run the node now, and logs the inherited ones.
   *
   * @param isFirst whether the caller has found the node stopped. It can then remove an option by
   * omission, except the keys.
   * @param isFallback whether the options that last worked replace the caller's, which have failed.
   * @throws {ConfigError} if the caller's options conflict with the inherited ones.
   */
  resolve(isFirst: boolean, isFallback: boolean): ResolvedOptions {
    const own = this.#selectOwn();
    const recorded = readOptions(this.#path) ?? {};
    const isKept = ([name]: [string, unknown]): boolean =>
      !(isFirst && this.#configuresNode) ||
      name === 'cluster' ||
      (name === 'access.keys' && !('access.keys' in own));
    const previous = { ...readPublishedOptions(this.#path), ...recorded };
    const kept = Object.fromEntries(Object.entries(previous).filter(isKept));
    const given = { ...kept, ...own, ...(isFallback && withKeysOn(recorded, own)) };
    const inherited = Object.keys(given).filter((name) => !(name in own));
    const options = { ...applyNodeOptions(this.#caller, given), given, inherited };
    this.#warnOfNew(this.listInherited(options));
    if (!isFirst && !this.wereApplied) this.#warnOfOtherKeys(recorded['access.keys']);
    return options;
  }

  /** Records the options of a node that this caller has started. Returns false if it cannot. */
  async record(
    { given, inherited, logger }: ResolvedOptions,
    isHandover: boolean,
  ): Promise<boolean> {
    // The list only shrinks while callers restore their values, so they cannot take turns forever.
    const open = this.wereApplied && isHandover ? readInheritedNames(this.#path) : inherited;
    const names = inherited.filter((name) => open.includes(name));
    const isRecorded = await recordOptions(this.#path, given, logger, names);
    this.wereApplied ||= isRecorded;
    return isRecorded;
  }

  /** Returns whether this caller has kept the keys on for callers that have all ended since. */
  canTurnKeysOff(options: ResolvedOptions): boolean {
    if (!this.#turnsKeysOff) return false;
    return this.listInherited(options).includes('access.keys') && !this.#areKeysRequired();
  }

  /** Returns the names of the inherited options that differ from their defaults. */
  listInherited({ given, inherited }: ResolvedOptions): readonly string[] {
    return inherited.filter((name) => {
      const standard = valueAt(this.#caller.config, name);
      return standard === undefined ? given[name] : !isDeepStrictEqual(given[name], standard);
    });
  }

  /** Returns the caller's options, without those that would turn off the keys of a running caller. */
  #selectOwn(): NodeOptions {
    if (!this.#turnsKeysOff || !this.#areKeysRequired()) return this.#given;
    const { 'access.keys': _, ...others } = this.#given;
    return others;
  }

  /** The node's other clients get no explanation for their rejected keys. */
  #warnOfOtherKeys(previous: unknown): void {
    const keys = this.#given['access.keys'];
    if (!keys || !previous || keys === previous || this.#hasWarnedOfKeys) return;
    // Each release of a service may have its own copy of the same keys.
    if (readClusterKey(keys) === readClusterKey(previous)) return;
    this.#hasWarnedOfKeys = true;
    const names = ['access.keys'];
    this.#caller.logger.warn('shared.options', { why: 'replaced', path: this.#path, names });
  }

  /** The caller may have omitted an option in order to remove it, as in a rollback. */
  #warnOfNew(inherited: readonly string[]): void {
    const [{ logger }, path] = [this.#caller, this.#path];
    const added = inherited.filter((name) => !this.#loggedNames.includes(name));
    this.#loggedNames = [...new Set(inherited)];
    if (added.includes('access.keys')) logger.warn('shared.keys', { path, hasKeys: true });
    const names = added.filter((name) => name !== 'access.keys' && name !== 'cluster');
    if (names.length > 0) logger.warn('shared.options', { why: 'inherited', path, names });
  }
}

function readClusterKey(directory: unknown): string | null {
  return tryParse([], () => readKeyFile(join(`${directory}`, `${CLUSTER_KEY_NAME}.key`)).publicKey);
}

function listDifferences(own: NodeOptions, recorded: NodeOptions): readonly string[] {
  return Object.keys(own).filter((name) => !isDeepStrictEqual(recorded[name], own[name]));
}

/** A caller that gave keys never falls back to options that admit clients without one. */
function withKeysOn(recorded: NodeOptions, own: NodeOptions): NodeOptions {
  if (!own['access.keys']) return recorded;
  const keys = recorded['access.keys'] || own['access.keys'];
  return { ...recorded, 'access.keys': keys };
}
