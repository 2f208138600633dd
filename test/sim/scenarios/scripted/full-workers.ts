import type { Client, Job } from '../../../../lib/client/client.ts';
import { ScriptedCluster } from '../cluster.ts';
import { getOutcome, startApplication } from '../library.ts';
import { expect, expectEqual } from '../scenario.ts';

export const QUOTA_BYTES = 50_000;
export const LARGE = 'x'.repeat(20_000);

type Handler = (job: Job, client: Client) => Promise<unknown>;

// biome-ignore lint/suspicious/noThenProperty: the protocol defines this field name
const ackWith = (job: Job, step: object) => job.ack({ then: [step as never] });

/** The ways in which a job can meet a lack of space. Each succeeds once there is space. */
export const HANDLERS: Readonly<Record<string, Handler>> = {
  acknowledgement: (job) => ackWith(job, { op: 'put', key: 'result', value: LARGE }),
  unawaited: async (job) => {
    ackWith(job, { op: 'put', key: 'result', value: LARGE }).catch(() => {});
  },
  retried: (job) =>
    ackWith(job, { op: 'put', key: 'result', value: LARGE }).catch(() => job.retry()),
  write: (_, client) => client.put('result', LARGE),
  wrapped: (_, client) =>
    client.put('result', LARGE).catch((cause: unknown) => {
      throw new AggregateError([new Error('cannot save the result', { cause })]);
    }),
  'full queue': (job) => ackWith(job, { op: 'queue.publish', queue: 'next', values: ['ab'] }),
};

/** Runs jobs with one and two attempts through each handler at the quota, and then frees space. */
export async function runWorkersAtQuota(seed: number): Promise<void> {
  const cluster = new ScriptedCluster(1, { seed, disk: { segmentBytes: 1 << 20 } });
  cluster.node(1).setup = { quotaBytes: QUOTA_BYTES };
  cluster.node(1).storage.limitSize(2 ** 32);
  cluster.start(1);
  await cluster.replicate(1);
  const { client } = startApplication(cluster);
  await cluster.complete(client.queue('next').configure({ maxBytes: 1 }));
  await cluster.complete(client.put('ballast', 'x'.repeat(40_000)));
  const outcome = await cluster.complete(getOutcome(client.put('result', LARGE)));
  expectEqual(outcome, 'NO_SPACE rejected', 'the outcome of a write above the quota');
  const checks = await cluster.complete(
    Promise.all(
      Object.keys(HANDLERS).flatMap((name) => [1, 2].map((limit) => startJob(client, name, limit))),
    ),
  );
  await cluster.run(3000);
  await cluster.complete(client.delete('ballast'));
  await cluster.complete(client.queue('next').configure({ maxBytes: 1000 }));
  // A job that lacked space returns after a delay, which `idle` does not wait for.
  await cluster.run(15_000);
  for (const check of checks) await cluster.complete(check());
}

/** Resolves to a function that waits for the job to finish, and checks its attempts. */
async function startJob(
  client: Client,
  name: string,
  maxAttempts: number,
): Promise<() => Promise<void>> {
  const queue = client.queue(`${name} ${maxAttempts}`);
  await queue.configure({ maxAttempts });
  await queue.publish(1);
  const attempts: number[] = [];
  const worker = queue.work((job) => {
    attempts.push(job.attempt);
    return HANDLERS[name]?.(job, client);
  });
  return async () => {
    await queue.idle();
    await worker.close();
    const { dead, acknowledged } = await queue.info();
    if (maxAttempts === 1) {
      const subject = `the result of the job of "${name}" with one attempt`;
      return expectEqual({ dead, attempts }, { dead: 1, attempts: [1] }, subject);
    }
    expectEqual({ dead, acknowledged }, { dead: 0, acknowledged: 1 }, `the queue "${name}"`);
    expect(attempts.length > 1, `the job of "${name}" is delivered again`);
    expect(
      attempts.every((attempt) => attempt === 1),
      `the job of "${name}" uses no attempt`,
    );
  };
}
