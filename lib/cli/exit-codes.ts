/** The exit codes that shells use for a command that did not run, or did not exit by itself. */
import { constants } from 'node:os';
import { warn } from './terminal.ts';

const EXIT_CANNOT_EXECUTE = 126;
const EXIT_NOT_FOUND = 127;
const EXIT_SIGNAL_BASE = 128;

export function exitCodeOf(signal: NodeJS.Signals): number {
  return EXIT_SIGNAL_BASE + constants.signals[signal];
}

/** Prints why a program could not be started, and returns the exit code for that. */
export function reportStartFailure(program: string, reason: unknown): number {
  const { code, message } = reason as NodeJS.ErrnoException;
  const cause =
    code === 'ENOENT'
      ? 'command not found; if the file exists, check its #! line, which must not end in a carriage return, and that it is executable'
      : message;
  warn(`raftmq: cannot run ${JSON.stringify(program)}: ${cause}`);
  return code === 'ENOENT' ? EXIT_NOT_FOUND : EXIT_CANNOT_EXECUTE;
}
