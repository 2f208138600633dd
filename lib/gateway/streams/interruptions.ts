import type { Client } from '../../client/client.ts';
import { clearInterval, setInterval } from '../../util/real-timers.ts';
import type { Call } from '../call.ts';

const PROBE_INTERVAL_MS = 15_000;

/**
 * Ends a stream with the error of `probe` during an outage. The client would retry forever, and the
 * keep-alives would hide from the caller that it must try another gateway.
 */
export function interruptOnOutage(call: Call, client: Client, probe: () => Promise<unknown>): void {
  const timer = setInterval(() => {
    if (client.state === 'unavailable') probe().catch((error: Error) => call.interrupt(error));
  }, PROBE_INTERVAL_MS);
  void call.responder.ended.then(() => clearInterval(timer));
}

/** Waits for `promise`, or forever without one. It rejects as soon as the call is interrupted. */
export function waitUnlessInterrupted<T = never>(call: Call, promise?: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    promise?.then(resolve, reject);
    call.onInterrupt = reject;
    call.throwIfInterrupted();
  });
}
