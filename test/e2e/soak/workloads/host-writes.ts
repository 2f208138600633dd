import { retryUntilDone } from '../../support/cluster.ts';
import type { Workload } from '../context.ts';
import { WRITE_PREFIX } from '../hosts/protocol.ts';
import { isRunning } from '../process-usage.ts';

/** Audits the writes that the processes of shared nodes make, including those of killed processes. */
export const start: Workload = async ({ hosts, report }) => {
  if (hosts === null || hosts.sharedIds.length === 0) return undefined;
  const { client } = hosts.cluster;
  const read = async () =>
    (await retryUntilDone(() => client.readAll({ prefix: WRITE_PREFIX }))).entries;
  return async () => {
    const ended = (await read()).filter(({ key }) => !isRunning(Number(key.split('/')[1])));
    for (const problem of await hosts.writes.audit(read)) report.fail('host writes', problem);
    for (const { key } of ended) {
      hosts.writes.forget(key);
      await retryUntilDone(() => client.delete(key));
    }
  };
};
