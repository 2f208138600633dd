import { until } from '../../../support/wait.ts';
import { retryUntilDone } from '../../support/cluster.ts';
import { checkResults } from '../checks/hosts.ts';
import type { Workload } from '../context.ts';
import { QUEUE, RESULT_PREFIX } from '../hosts/protocol.ts';

const INTERVAL_MS = 400;
/** Faults make handlers fail, and no job may become a dead letter. */
const SETTINGS = { maxAttempts: 100, backoffMs: 50 } as const;

/** Publishes numbered jobs for the workers of the hosts, and checks that each has one result. */
export const start: Workload = async ({ hosts, load, report }) => {
  if (hosts === null) return undefined;
  const { client } = hosts.cluster;
  const queue = client.queue<number>(QUEUE);
  await retryUntilDone(() => queue.configure(SETTINGS));
  let isUnconfirmed = false;
  /** After an error, the next call repeats the job with its `once` key. */
  const publish = async (): Promise<void> => {
    const number = hosts.nextJob;
    isUnconfirmed = true;
    await hosts.requests.measure(() => queue.publish(number, { once: `${number}` }));
    isUnconfirmed = false;
    hosts.nextJob = number + 1;
  };
  load.every('jobs of the hosts', INTERVAL_MS, publish, { isUnpaced: true });

  let firstJob = hosts.nextJob;
  return async () => {
    if (isUnconfirmed) await retryUntilDone(publish);
    await until(
      'the queue of the hosts to drain',
      () => queue.info(),
      ({ ready, running, delayed }) => ready + running + delayed === 0,
    );
    const { entries } = await retryUntilDone(() => client.readAll({ prefix: RESULT_PREFIX }));
    for (const problem of checkResults(entries, firstJob, hosts.nextJob)) {
      report.fail('host results', problem);
    }
    firstJob = hosts.nextJob;
    await retryUntilDone(() => client.deletePrefix(RESULT_PREFIX));
  };
};
