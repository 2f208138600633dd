import { runOrWarn } from './warning.ts';

type Registration = { readonly callback: () => void };

const registrations = new WeakMap<AbortSignal, Set<Registration>>();

/**
 * Calls `callback` when `signal` aborts, and returns a function that cancels the call. As with
 * `addEventListener`, the callback never runs if the signal has already aborted.
 *
 * All callbacks of a signal share one event listener. Node.js warns about a leak when a signal has
 * more than ten listeners, and takes linear time to add each one.
 */
export function onAbort(signal: AbortSignal, callback: () => void): () => void {
  const registered = registrations.getOrInsertComputed(signal, () => new Set());
  if (registered.size === 0) signal.addEventListener('abort', runCallbacks);
  const registration = { callback };
  registered.add(registration);
  return () => {
    // Node.js keeps a timeout signal or a composite signal alive while it has a listener.
    if (registered.delete(registration) && registered.size === 0)
      signal.removeEventListener('abort', runCallbacks);
  };
}

function runCallbacks(this: AbortSignal): void {
  for (const { callback } of registrations.get(this) ?? []) runOrWarn(callback);
}

/** Settles like `promise`, or rejects with the reason of `signal` as soon as that aborts. */
export function abortable<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (!signal) return promise;
  return new Promise((resolve, reject) => {
    if (signal.aborted) reject(signal.reason);
    const cancel = onAbort(signal, () => reject(signal.reason));
    promise.then(resolve, reject).finally(cancel);
  });
}

/**
 * Starts a generator whose `return` and `throw` first abort its controller. They would otherwise wait
 * for a pending `next`, which may never end.
 */
export function interruptible<T>(
  start: (controller: AbortController) => AsyncGenerator<T, void, undefined>,
): AsyncGenerator<T, void, undefined> {
  const controller = new AbortController();
  const generator = start(controller);
  for (const method of ['return', 'throw'] as const) {
    const finish = generator[method].bind(generator);
    generator[method] = (value: undefined) => {
      controller.abort();
      return finish(value);
    };
  }
  return generator;
}
