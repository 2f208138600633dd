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
