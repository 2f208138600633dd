/**
 * Handles the signals, other than SIGINT and SIGTERM, whose default action would kill a node
 * without a log message or open the inspector. This module imports none of the program, so that the
 * entry point can install the handlers before it loads the rest.
 */
import { closeSync } from 'node:fs';
import { isatty } from 'node:tty';

/** The commands that run servers. Other commands keep the default actions, as other tools do. */
const SERVER_COMMANDS: readonly string[] = ['node', 'start', 'gateway'];

/** SIGXCPU warns that SIGKILL will follow, so the node uses the time to shut down. */
const STOP_SIGNALS: readonly NodeJS.Signals[] = ['SIGQUIT', 'SIGXCPU'];

/** Node.js itself ignores SIGPIPE and SIGXFSZ, and its CPU profiler needs SIGPROF. */
const IGNORED_SIGNALS: readonly NodeJS.Signals[] = [
  'SIGHUP',
  'SIGUSR1',
  'SIGUSR2',
  'SIGALRM',
  'SIGVTALRM',
  'SIGIO',
  'SIGPWR',
  'SIGSTKFLT',
];

/** The signals other than SIGINT and SIGTERM that end a process or open the inspector by default. */
export const INTERCEPTED_SIGNALS: readonly NodeJS.Signals[] = [...STOP_SIGNALS, ...IGNORED_SIGNALS];

type SignalHandler = (signal: string) => void;

/** The signals that arrived before the command was ready for them. */
const earlySignals = new Set<NodeJS.Signals>();
let onSignal = (signal: NodeJS.Signals): void => void earlySignals.add(signal);

/** Replaces the default actions for the rest of the life of the process. */
export function interceptSignals(command: string): void {
  // The inspector lets any local user run code, and every command may hold a secret key.
  process.on('SIGUSR1', () => {});
  // At exit, Node.js restores the mode of each open terminal, and crashes if one has hung up.
  const terminals = [0, 1, 2].filter((fd) => isatty(fd));
  process.on('exit', () => {
    for (const fd of terminals) if (!isatty(fd)) closeSync(fd);
  });
  if (!SERVER_COMMANDS.includes(command)) return;
  for (const signal of INTERCEPTED_SIGNALS) process.on(signal, () => onSignal(signal));
}

/** Passes the intercepted signals to the handlers, starting with those that have already arrived. */
export function handleSignals(stop: SignalHandler, onIgnored: SignalHandler): void {
  // On a terminal, SIGHUP means that the user has left. Elsewhere it comes from log rotation.
  const isOnTerminal = process.stdout.isTTY || process.stderr.isTTY;
  onSignal = (signal) => {
    if (STOP_SIGNALS.includes(signal) || (signal === 'SIGHUP' && isOnTerminal)) stop(signal);
    else onIgnored(signal);
  };
  for (const signal of earlySignals) onSignal(signal);
  earlySignals.clear();
}
