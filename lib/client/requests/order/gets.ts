/** The options of a get that a logged read has to apply to its result. */
export type LoggedGetOptions = { readonly withTtl: boolean; readonly atLeast: number };

/**
 * The unfinished gets of a position, with their options. Most positions have only one, for which a `Map`
 * would add a tenth to the CPU time of the call.
 */
export class Gets<Request> {
  #first: readonly [Request, LoggedGetOptions] | null = null;
  #others: Map<Request, LoggedGetOptions> | null = null;

  get size(): number {
    return (this.#first === null ? 0 : 1) + (this.#others?.size ?? 0);
  }

  add(get: Request, options: LoggedGetOptions): void {
    if (this.size === 0) this.#first = [get, options];
    else this.#others = (this.#others ?? new Map()).set(get, options);
  }

  has(get: Request): boolean {
    return this.#first?.[0] === get || this.#others?.has(get) === true;
  }

  delete(get: Request): void {
    if (this.#first?.[0] === get) this.#first = null;
    else this.#others?.delete(get);
  }

  /** Returns a copy, oldest first. */
  list(): (readonly [Request, LoggedGetOptions])[] {
    return [...(this.#first === null ? [] : [this.#first]), ...(this.#others ?? [])];
  }
}
