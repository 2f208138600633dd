import { hasFeature } from '../../../../lib/raft/membership/cluster-version.ts';
import type { Workload } from '../context.ts';
import { startCounter } from '../gateway/counter.ts';
import { startGateway } from '../gateway/gateway.ts';
import { startJobs } from '../gateway/jobs.ts';

/** Uses keys, a watch and a queue through the HTTP gateway. */
export const start: Workload = async (soak, random) => {
  const gateway = await startGateway(soak);
  const audits = [startCounter(soak, gateway)];
  if (hasFeature(soak.clusterVersion, 'queues'))
    audits.push(await startJobs(soak, gateway, random));
  return async () => {
    for (const audit of audits) await audit();
  };
};
