const SYMBOLS = new FinalizationRegistry<() => void>((callback) => callback());

/**
 * Calls `callback` once, after the next full garbage collection. V8 allocates symbols in the old
 * generation, whereas a minor collection would finalize a new object.
 */
export function afterFullCollection(callback: () => void): void {
  SYMBOLS.register(Symbol(), callback);
}
