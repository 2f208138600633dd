/** Workers whose jobs publish to a queue that is full (docs/queues.md#when-space-runs-out). */

import type { Client, Job } from '../../../../lib/client/client.ts';
import { ScriptedCluster } from '../cluster.ts';
import { startApplication } from '../library.ts';
import { expect, type Scenario } from '../scenario.ts';

const VALUE = 'x'.repeat(100);
/** The queue `small` has room for ten values. */
const SMALL_BYTES = 1024;
const JOBS = 70;

/** A worker that passes each job on to the queue that its value names. */
class Router {
  readonly cluster: ScriptedCluster;
  client!: Client;
  calls = 0;

  constructor(seed: number) {
    this.cluster = new ScriptedCluster(1, { seed });
  }

  async start(maxAttempts = 5): Promise<this> {
    const { cluster } = this;
    cluster.start(...cluster.ids);
    await cluster.leader();
    this.client = startApplication(cluster, 0).client;
    await cluster.complete(this.client.queue('small').configure({ maxBytes: SMALL_BYTES }));
    await cluster.complete(this.client.queue('inbox').configure({ maxAttempts }));
    await this.publish('small');
    const route = async (job: Job<string>): Promise<void> => {
      this.calls += 1;
      const then = [{ op: 'queue.publish', queue: job.value, values: [VALUE] }] as const;
      await job.ack({ then });
    };
    this.client.queue<string>('inbox').work(route, { concurrency: 20, onError: () => {} });
    return this;
  }

  async publish(target: string): Promise<void> {
    const jobs = Array.from({ length: JOBS }, () => this.client.queue('inbox').publish(target));
    await this.cluster.complete(Promise.all(jobs));
  }

  async checkArrival(target: string, withinMs: number): Promise<void> {
    await this.cluster.run(withinMs);
    const { published } = await this.cluster.complete(this.client.queue(target).info());
    expect(published === JOBS, `${JOBS} jobs reach ${target} in ${withinMs} ms, not ${published}`);
  }
}

async function routeBesideFullQueue(seed: number): Promise<void> {
  const router = await new Router(seed).start();
  await router.cluster.run(20_000);
  expect(router.calls < 10 * JOBS, `the delays grow, but the handler ran ${router.calls} times`);
  await router.publish('other');
  await router.checkArrival('other', 1000);
  await router.cluster.complete(router.client.queue('small').configure({ maxBytes: 1 << 20 }));
  await router.checkArrival('small', 10_000);
}

async function feedSlowStage(seed: number): Promise<void> {
  const router = await new Router(seed).start();
  const [{ eventQueue }, stageMs] = [router.cluster.sim, 100];
  router.client
    .queue('small')
    .work(() => new Promise<void>((resolve) => eventQueue.after(stageMs, resolve)));
  await router.checkArrival('small', 1.5 * JOBS * stageMs);
}

async function spareSingleAttempts(seed: number): Promise<void> {
  const { cluster, client } = await new Router(seed).start(1);
  await cluster.run(5000);
  const { dead } = await cluster.complete(client.queue('inbox').info());
  expect(dead > 0 && dead < JOBS / 2, `most of the ${JOBS} jobs survive, but ${dead} are dead`);
}

export const FULL_QUEUE_SCENARIOS: Readonly<Record<string, Scenario>> = {
  'a full queue delays only the jobs that publish to it': routeBesideFullQueue,
  'a bounded pipeline keeps its slow stage busy': feedSlowStage,
  'a full queue does not end a whole backlog of jobs with one attempt': spareSingleAttempts,
};
