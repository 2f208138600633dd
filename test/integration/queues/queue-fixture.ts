import type { Client, Queue, QueueInfo, RaftmqError } from '../../../lib/client/client.ts';
import { until } from '../../support/wait.ts';

type Counts = Partial<Omit<QueueInfo, 'name'>>;

export function range(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i);
}

/** Waits until the queue reports all of these counts. */
export function untilCounts(queue: Queue<unknown>, counts: Counts): Promise<QueueInfo> {
  const names = Object.keys(counts) as (keyof Counts)[];
  return until(
    `the queue ${queue.name} to have ${JSON.stringify(counts)}`,
    () => queue.info(),
    (info) => names.every((name) => info[name] === counts[name]),
  );
}

/** Resolves to `ok`, or to the code and outcome of the error. */
export function outcomeOf(request: Promise<unknown>): Promise<string> {
  return request.then(
    () => 'ok',
    ({ code, outcome }: RaftmqError) => `${code} ${outcome}`,
  );
}

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

export type TakenJob<Value> = { id: number; attempt: number; value: Value };

/** Takes all ready jobs in their order, without the library's workers. They stay running. */
export async function takeAll<Value>(client: Client, queue: string): Promise<TakenJob<Value>[]> {
  const all: TakenJob<Value>[] = [];
  for (;;) {
    // A lease gets only one of the jobs that are isolated.
    const { lease } = await client.grantLease(600_000);
    const { jobs } = await client.request('queue.take', { queue, lease, limit: 1000 });
    if ((jobs as unknown[]).length === 0) return all;
    for (const { id, attempt, value } of jobs as TakenJob<Value>[])
      all.push({ id, attempt, value });
  }
}

/** A promise that a test resolves to let a handler continue. */
export function createGate(): { readonly opened: Promise<void>; readonly open: () => void } {
  let open!: () => void;
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { opened, open };
}

/** Returns an `onError` for a worker, and the messages of the errors that it has received. */
export function recordMessages(): { messages: string[]; onError: (error: Error) => void } {
  const messages: string[] = [];
  return { messages, onError: ({ message }) => void messages.push(message) };
}
