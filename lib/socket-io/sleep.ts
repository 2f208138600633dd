import { setTimeout } from '../util/real-timers.ts';

/** Like `setTimeout` of `node:timers/promises`, which a test runner's fake timers replace. */
export function sleep(ms: number, { ref = true } = {}): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms);
    if (!ref) timer.unref();
  });
}
