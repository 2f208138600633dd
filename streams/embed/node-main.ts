/** The entry point of the child process in which `startNode` runs its node. */
import '../../lib/util/require-node.ts';
import { ApplicationLink } from '../../lib/server/embed/application-link.ts';
import { tuneProcess } from '../../lib/server/startup/tune-process.ts';
import { cacheCompiledCode } from '../../lib/util/compile-cache.ts';
import type { RunningNode } from '../startup/run-node.ts';

const application = new ApplicationLink();

async function run(): Promise<void> {
  cacheCompiledCode();
  tuneProcess();
  // These imports come after those calls, and their failures must reach the application.
  const { runEmbedded } = await import('./run-embedded.ts');
  void application.loadRequested.then(() => application.send({ kind: 'loaded' }));
  const { options, lock, link } = await application.startRequested;
  const starting = new AbortController();
  const { signal } = starting;
  void application.stopRequested.then(() => starting.abort());
  const reportMembership = (node: RunningNode): void => {
    let configuration: unknown;
    node.status$.subscribe((status) => {
      if (status.configuration === configuration) return;
      configuration = status.configuration;
      const isMember = status.configuration.members.some(({ id }) => id === options.id);
      application.send({ kind: 'membership', isMember });
    });
  };
  const { logger } = application;
  const control = await runEmbedded(
    { ...options, logger, signal, link },
    lock,
    reportMembership,
  ).catch((error: unknown) => (error === signal.reason ? null : Promise.reject(error)));
  if (control === null) return;
  const { endpoints, secret } = control;
  application.send({ kind: 'started', endpoints, secret });
  void application.stopRequested.then(control.stop);
  await control.closed;
}

run().then(
  () => application.exit(null),
  (error: unknown) => application.exit({ error }),
);
