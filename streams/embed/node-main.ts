/** The entry point of the child process in which `startNode` runs its node. */
import { ApplicationLink } from '../../lib/server/embed/application-link.ts';
import type { ToNode } from '../../lib/server/embed/node-process.ts';
import { tuneProcess } from '../../lib/server/startup/tune-process.ts';

const application = new ApplicationLink();

async function run({ options, applicationPid }: ToNode & { kind: 'start' }): Promise<void> {
  tuneProcess();
  // These imports come after `tuneProcess`, and their failures must reach the application.
  const { controlNode, runEmbedded } = await import('./run-embedded.ts');
  const { setLockOwner } = await import('../../lib/storage/data-dir/lock.ts');
  setLockOwner(applicationPid);
  const starting = new AbortController();
  const { signal } = starting;
  void application.stopRequested.then(() => starting.abort());
  const node = await runEmbedded({ ...options, logger: application.logger, signal }).catch(
    (error: unknown) => (error === signal.reason ? null : Promise.reject(error)),
  );
  if (node === null) return;
  const control = await controlNode(options.id, node);
  let configuration: unknown;
  node.status$.subscribe((status) => {
    if (status.configuration === configuration) return;
    configuration = status.configuration;
    application.send({ kind: 'membership', isMember: control.isMember() });
  });
  application.send({ kind: 'started', clientEndpoint: control.clientEndpoint });
  void application.stopRequested.then(control.stop);
  await control.closed;
}

application.startRequested.then(run).then(
  () => application.exit(null),
  (error: unknown) => application.exit({ error }),
);
