/**
 * Supervisors and file watchers send these to every process of a service. The application decides
 * what they mean, and may need its node until it has finished its jobs.
 */
export const IGNORED_SIGNALS: readonly NodeJS.Signals[] = [
  'SIGHUP',
  'SIGINT',
  'SIGQUIT',
  'SIGTERM',
  'SIGUSR1',
  'SIGUSR2',
];

/** Returns `env` without what makes a process of raftmq's own load the application's loaders and agents. */
export function withoutPreloads(env: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  // With WATCH_REPORT_DEPENDENCIES, which `node --watch` sets, Node.js sends its own IPC messages.
  const { NODE_OPTIONS, WATCH_REPORT_DEPENDENCIES: _, ...rest } = env;
  // Yarn's Plug'n'Play resolves modules through a loader in NODE_OPTIONS.
  return process.versions['pnp'] ? { ...rest, NODE_OPTIONS } : rest;
}
