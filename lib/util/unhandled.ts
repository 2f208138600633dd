import { describeException } from './describe-exception.ts';
import { setTimeout } from './real-timers.ts';

/** The time for a listener of `unhandledRejection` to report the error, or to begin a graceful shutdown. */
const EXIT_AFTER_MS = 5000;

/**
 * Ends the process soon with `error`, unless the application has noticed it by then. An unhandled rejection
 * does not suffice, because PM2, Next.js and error trackers only log those. The service would stay up and do no work.
 */
export function exitUnlessNoticed(error: unknown, isNoticed: () => boolean): void {
  const exit = (): void => {
    if (isNoticed()) return;
    console.error('raftmq: ending the process: %s', describeException(error).reason);
    process.exit(1);
  };
  setTimeout(exit, EXIT_AFTER_MS).unref();
}

/** Ends the process with an error that the application has no handler for, as Node.js does. */
export function raiseUnhandled(error: unknown, isNoticed: () => boolean): void {
  process.exitCode ||= 1;
  void Promise.reject(error);
  exitUnlessNoticed(error, isNoticed);
}
