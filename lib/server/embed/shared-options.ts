import { isDeepStrictEqual } from 'node:util';
import { applyNodeOptions, type EmbeddedOptions, type NodeOptions } from './options.ts';
import { readOptions, readPublishedOptions } from './options-file.ts';

/** Combines the options of one caller with those that its shared node already has. */
export class SharedOptions {
  /** True once the node has had this caller's options. From then on, later callers override them. */
  wereApplied = false;
  readonly #path: string;
  readonly #caller: EmbeddedOptions;
  readonly #given: NodeOptions;
  /** False if the caller only says which node it means, as a script does. */
  readonly #configuresNode: boolean;

  constructor(path: string, caller: EmbeddedOptions) {
    this.#path = path;
    this.#caller = caller;
    this.#given = caller.given ?? {};
    this.#configuresNode = Object.keys(this.#given).some((name) => name !== 'cluster');
  }

  /** Returns the names of the options for which the node must restart. */
  listChanges(): readonly string[] {
    if (!this.#configuresNode) return [];
    const recorded = readOptions(this.#path) ?? {};
    return Object.keys(this.#given).filter((name) =>
      this.wereApplied
        ? recorded[name] === undefined
        : !isDeepStrictEqual(recorded[name], this.#given[name]),
    );
  }

  /**
   * Returns the options with which this caller would run the node now.
   *
   * @param isFirst whether the caller has found the node stopped. It can then remove an option by
   * omission, except the keys.
   * @throws {ConfigError} if the caller's options conflict with the inherited ones.
   */
  resolve(isFirst = false): EmbeddedOptions {
    const given = this.#given;
    const recorded = readOptions(this.#path);
    const isKept = ([name]: [string, unknown]): boolean =>
      !(isFirst && this.#configuresNode) ||
      name === 'cluster' ||
      (name.startsWith('access.') && !('access.keys' in given));
    // Only a caller that takes the published keys also takes the `access.plain` that goes with them.
    const { 'access.plain': plain, ...published } = readPublishedOptions(this.#path) ?? {};
    const takesPlain = plain !== undefined && !('access.keys' in { ...recorded, ...given });
    const previous = { ...published, ...(takesPlain && { 'access.plain': plain }), ...recorded };
    const inherited = Object.fromEntries(Object.entries(previous).filter(isKept));
    const options = { ...inherited, ...given, ...(this.wereApplied && recorded) };
    return applyNodeOptions(this.#caller, options);
  }

  listInherited({ given = {} }: EmbeddedOptions): readonly string[] {
    const isOn = (name: string): boolean =>
      name === 'access.plain' ? given[name] !== 'never' : Boolean(given[name]);
    return Object.keys(given).filter((name) => !(name in this.#given) && isOn(name));
  }

  /** Logs the inherited options, because the caller may have omitted them in order to remove them. */
  warnOfInherited(options: EmbeddedOptions): void {
    const { logger } = options;
    const path = this.#path;
    const inherited = this.listInherited(options);
    if (inherited.includes('access.keys')) {
      logger.warn('shared.keys', { path, hasKeys: true });
    }
    const names = inherited.filter((name) => name !== 'access.keys' && name !== 'cluster');
    if (this.#configuresNode && names.length > 0) {
      logger.warn('shared.options', { why: 'inherited', path, names });
    }
  }
}
