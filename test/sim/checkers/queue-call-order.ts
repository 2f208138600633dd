/** Compares one client's calls for two queues without workers with running them one after another. */
import { isDeepStrictEqual } from 'node:util';

/** A queue starts with these jobs. The delayed ones take two requests to remove or promote. */
export const STORED_JOBS = { dead: 2, delayed: 110 };

type Of<Op, Fields = unknown> = { readonly op: Op; readonly queue: number } & Fields;
export type QueueStep =
  | Of<'publish', { readonly value: number; readonly key?: string; readonly isDelayed?: boolean }>
  | Of<'remove', { readonly key: string }>
  | { readonly op: 'increment'; readonly key: string };
export type QueueCall =
  | QueueStep
  | { readonly op: 'txn'; readonly steps: readonly QueueStep[] }
  | Of<'get', { readonly key: string }>
  | Of<'configure', { readonly jobsMax: number }>
  | Of<'removeStored' | 'promote' | 'retryDead' | 'purge' | 'purgeDelayed'>
  | Of<'pause' | 'resume' | 'delete' | 'info'>;

/** The result of a call that the queue has no room for, and of one that has failed without an effect. */
export const FULL = 'QUEUE_FULL';
export const REJECTED = 'rejected';

export type EndedQueueCall = { readonly call: QueueCall; readonly result: unknown };
/** What is left of a queue: the values of its jobs, the ready ones in order, and its `info`. */
export type QueueContents = Record<'ready' | 'delayed' | 'dead', number[]> & { info: string };

type Job = { readonly value: number; readonly key?: string | undefined; readonly state: string };
type ModelQueue = {
  readonly jobs: readonly Job[];
  readonly published: number;
  readonly isPaused: boolean;
  readonly jobsMax: number;
};
type State = {
  readonly queues: readonly ModelQueue[];
  readonly counters: Readonly<Record<string, number>>;
};

const EMPTY: ModelQueue = { jobs: [], published: 0, isPaused: false, jobsMax: Infinity };
const STORED_COUNT = STORED_JOBS.dead + STORED_JOBS.delayed;
const STORED: ModelQueue = {
  ...EMPTY,
  published: STORED_COUNT,
  jobs: Array.from({ length: STORED_COUNT }, (_, value) => ({
    value,
    state: value < STORED_JOBS.dead ? 'dead' : 'delayed',
  })),
};
export const FIRST_STATE: State = { queues: [STORED, STORED], counters: {} };
/** The values of published jobs start here. */
export const FIRST_VALUE = STORED_COUNT;

/** Returns the next state and the result of a call. */
export function applyQueueCall(state: State, call: QueueCall): readonly [State, unknown] {
  if (call.op === 'increment') {
    const value = (state.counters[call.key] ?? 0) + 1;
    return [{ ...state, counters: { ...state.counters, [call.key]: value } }, value];
  }
  if (call.op !== 'txn') {
    const [queue, result] = applyToQueue(state.queues[call.queue] as ModelQueue, call);
    return [{ ...state, queues: state.queues.with(call.queue, queue) }, result];
  }
  let next = state;
  const results = call.steps.map((step) => {
    const [after, result] = applyQueueCall(next, step);
    next = after;
    return result;
  });
  return results.includes(FULL) ? [state, FULL] : [next, results];
}

function applyToQueue(
  queue: ModelQueue,
  call: Extract<QueueCall, { queue: number }>,
): readonly [ModelQueue, unknown] {
  const { jobs } = queue;
  const move = (isMoved: (job: Job) => boolean, state?: 'ready') => {
    const moved = state ? jobs.filter(isMoved).map((job) => ({ ...job, state })) : [];
    const rest = jobs.filter((job) => !isMoved(job));
    return [{ ...queue, jobs: [...rest, ...moved] }, jobs.length - rest.length] as const;
  };
  const isStored = ({ value }: Job): boolean => value < STORED_COUNT;
  switch (call.op) {
    case 'publish': {
      const { value, key, isDelayed } = call;
      if (key && jobs.some((job) => job.key === key)) return [queue, false];
      if (jobs.length >= queue.jobsMax) return [queue, FULL];
      const job = { value, key, state: isDelayed ? 'delayed' : 'ready' };
      return [{ ...queue, jobs: [...jobs, job], published: queue.published + 1 }, true];
    }
    case 'remove':
      return move(({ key }) => key === call.key);
    case 'removeStored':
      return move(isStored);
    case 'promote':
      return move((job) => isStored(job) && job.state === 'delayed', 'ready');
    case 'retryDead':
      return move(({ state }) => state === 'dead', 'ready');
    case 'purge':
      return move(() => true);
    case 'purgeDelayed':
      return move(({ state }) => state === 'delayed');
    case 'configure':
      return [{ ...queue, jobsMax: call.jobsMax }, null];
    case 'delete':
      return [EMPTY, null];
    case 'get':
      return [queue, jobs.find(({ key }) => key === call.key)?.value ?? null];
    case 'info':
      return [queue, describeInfo(queue.published, queue.isPaused)];
    default:
      return [{ ...queue, isPaused: call.op === 'pause' }, null];
  }
}

export function describeInfo(published: number, isPaused: boolean): string {
  return `${published} published${isPaused ? ', paused' : ''}`;
}

/**
 * Returns the first difference, or null.
 * @param seen What another client has read meanwhile with `info` of the first queue, one read after another.
 */
export function findQueueDisorder(
  ended: readonly EndedQueueCall[],
  contents: readonly QueueContents[],
  seen: readonly string[],
): string | null {
  const calls = ended.filter(({ result }) => result !== REJECTED);
  const states = [FIRST_STATE];
  for (const { call } of calls) states.push(applyQueueCall(states.at(-1) as State, call)[0]);
  const show = JSON.stringify;
  for (const [i, { call, result }] of calls.entries()) {
    const visible = states.slice(i, findLastVisible(calls, i) + 1);
    const allowed = visible.map((state) => applyQueueCall(state, call)[1]);
    if (allowed.some((it) => isDeepStrictEqual(it, result))) continue;
    return `call ${i}, ${show(call)}, returned ${show(result)} instead of ${show(allowed[0])}`;
  }
  for (const [i, queue] of (states.at(-1) as State).queues.entries()) {
    const [actual, expected] = [contents[i], listContents(queue)];
    if (!isDeepStrictEqual(actual, expected))
      return `queue ${i} ended as ${show(actual)} instead of ${show(expected)}`;
  }
  const infos = states.map((state) => applyQueueCall(state, { op: 'info', queue: 0 })[1]);
  let at = 0;
  for (const info of seen) {
    at = infos.indexOf(info, at);
    if (at < 0) return `another client saw "${info}", which no further calls in order give`;
  }
  return null;
}

/** Returns the last state that a call may see. A read may see later calls, unless they name its key. */
function findLastVisible(calls: readonly EndedQueueCall[], at: number): number {
  const read = (calls[at] as EndedQueueCall).call;
  if (read.op !== 'get') return read.op === 'info' ? calls.length : at;
  const namesKey = (call: QueueCall): boolean =>
    call.op === 'txn'
      ? call.steps.some(namesKey)
      : (call.op === 'publish' || call.op === 'remove') &&
        call.queue === read.queue &&
        call.key === read.key;
  const next = calls.findIndex(({ call }, i) => i > at && namesKey(call));
  return next < 0 ? calls.length : next;
}

function listContents({ jobs, published, isPaused }: ModelQueue): QueueContents {
  const list = (state: string): number[] =>
    jobs.flatMap((it) => (it.state === state ? it.value : []));
  const info = describeInfo(published, isPaused);
  const delayed = list('delayed').sort((a, b) => a - b);
  return { ready: list('ready'), delayed, dead: list('dead'), info };
}
