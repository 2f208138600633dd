import { types } from 'node:util';

/** @throws {TypeError} if a handler has returned a promise. */
export function requireSynchronous<T>(result: T): T {
  if (typeof result !== 'object' || !types.isPromise(result)) return result;
  result.catch(() => {}); // The call already fails, and an unhandled rejection would end the process.
  throw new TypeError('the handler returned a promise, but it must be synchronous');
}
