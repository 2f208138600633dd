import { ScriptedCluster } from '../cluster.ts';
import { getOutcome, startApplication } from '../library.ts';
import { expectEqual } from '../scenario.ts';

const QUOTA_BYTES = 50_000;
const VALUE = 'x'.repeat(10_000);
/** The limit on the time from a call to the notice for which it makes room. */
const FORWARD_MS = 110;

/** Lets a job die at the quota. Its notice must wait without exceeding it, until a delete or the letter's own expiry frees space. */
export async function runNoticeAtQuota(seed: number): Promise<void> {
  const cluster = new ScriptedCluster(1, { seed, disk: { segmentBytes: 1 << 20 } });
  cluster.node(1).setup = { quotaBytes: QUOTA_BYTES };
  cluster.node(1).storage.limitSize(2 ** 32);
  cluster.start(1);
  await cluster.replicate(1);
  const { client } = startApplication(cluster);
  const [queue, notices] = [client.queue('jobs'), client.queue('notices')];
  const count = async (): Promise<object> => {
    const [{ dead }, { ready }] = await Promise.all([queue.info(), notices.info()]);
    return { dead, notices: ready };
  };
  const failAtQuota = async (): Promise<void> => {
    await cluster.complete(queue.publish(VALUE));
    await cluster.complete(client.put('ballast', 'x'.repeat(30_000)));
    const outcome = await cluster.complete(getOutcome(notices.publish(VALUE)));
    expectEqual(outcome, 'NO_SPACE rejected', 'the outcome of a publish of the size of the notice');
    const worker = queue.work((job) => job.fail('it failed'), { onError() {} });
    await cluster.run(2500);
    await cluster.complete(worker.close());
    expectEqual(await cluster.complete(count()), { dead: 1, notices: 0 }, 'the count at the quota');
  };
  await cluster.complete(queue.configure({ deadLetterQueue: 'notices' }));
  await failAtQuota();
  await cluster.complete(client.delete('ballast'));
  await cluster.run(FORWARD_MS);
  expectEqual(await cluster.complete(count()), { dead: 1, notices: 1 }, 'the count with space');

  await cluster.complete(Promise.all([queue.purge({ state: 'dead' }), notices.purge()]));
  await failAtQuota();
  await cluster.complete(queue.configure({ keepDead: { count: 0 } }));
  await cluster.run(FORWARD_MS);
  expectEqual(await cluster.complete(count()), { dead: 0, notices: 1 }, 'the count after keepDead');
}
