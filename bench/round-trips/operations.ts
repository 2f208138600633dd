/** The operations whose round trips are counted, in the groups that `--rows` selects. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../lib/client/client.ts';
import type { CommonClient } from './etcd-client.ts';

export type Sample = {
  /** A name that no other sample uses. */
  readonly name: string;
  readonly isFirst: boolean;
  readonly rttMs: number;
  /** Records the duration of `work` for a row of the table. */
  time<T>(row: string, work: () => Promise<T>): Promise<T>;
};

type Groups<C> = Readonly<Record<string, (client: C, sample: Sample) => Promise<void>>>;

/** A client has opened its connections and subscriptions after this many round trips. */
const SETTLE_TRIPS = 8;

export const COMMON_OPERATIONS: Groups<CommonClient> = {
  async keys(client, { name, time }) {
    await time('Put', () => client.put(name, 'v'));
    await time('Get', () => client.get(name));
  },
  async watches(client, { name: key, isFirst, rttMs, time }) {
    const watch = client.watch({ key });
    const items = watch[Symbol.asyncIterator]();
    const change = () => Promise.all([items.next(), client.put(key, 'v')]);
    if (isFirst) {
      await time('First watch, until ready', () => watch.ready);
      await time('First watch, put to event', change);
      await sleep(SETTLE_TRIPS * rttMs);
    }
    await watch.ready;
    await time('Put to event', change);
    watch.close();
  },
  async locks(client, { name, rttMs, time }) {
    const held = await time('Lock', () => client.lock(name));
    const waiting = client.lock(name);
    await sleep(SETTLE_TRIPS * rttMs);
    const [next] = await Promise.all([time('Lock handover', () => waiting), held.release()]);
    await next.release();
  },
};

export const RAFTMQ_OPERATIONS: Groups<Client> = {
  async locks(client, { name, time }) {
    const held = await time('`tryLock`', () => client.tryLock(name));
    if (held === null) throw new Error(`tryLock did not get the free lock ${name}`);
    await held.release();
    const election = client.election(name);
    await time('`campaign`', () => election.campaign('v'));
    await election.resign();
  },
  async queues(client, sample) {
    const { name, rttMs, time } = sample;
    const queue = client.queue(name);
    let onJob = (): void => {};
    const nextJob = (): Promise<void> =>
      new Promise((resolve) => {
        onJob = resolve;
      });
    await timeBehindAnother(sample, 'Publish behind another', () => queue.publish(1));
    const worker = queue.work(() => onJob(), { concurrency: 1 });
    await nextJob();
    await time('Next job, at concurrency 1', nextJob);
    await sleep(SETTLE_TRIPS * rttMs);
    await time('Publish to handler', () => Promise.all([nextJob(), queue.publish(1)]));
    await worker.close();
  },
  async channels(client, sample) {
    const { name, isFirst, time } = sample;
    const channel = client.channel(name);
    const first = channel.subscribe({ onGap() {} });
    await (isFirst ? time('First subscription', () => first.ready) : first.ready);
    const next = client.channel(`${name}/next`).subscribe({ onGap() {} });
    await time('Next subscription', () => next.ready);
    await time('Send', () => channel.send(1));
    await timeBehindAnother(sample, 'Send behind another', () => channel.send(1));
    first.close();
    next.close();
  },
};

/** Times a call that starts a tenth of a round trip after another one. */
async function timeBehindAnother(
  { rttMs, time }: Sample,
  row: string,
  call: () => Promise<unknown>,
): Promise<void> {
  await Promise.all([call(), sleep(rttMs / 10).then(() => time(row, call))]);
}
