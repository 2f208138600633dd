export type Stop = () => unknown;
export type OnValue = (value: unknown) => void;

/** What an application does with a system. A driver has the methods that its system offers. */
export type Operations = {
  put(key: string, value: unknown): Promise<unknown>;
  get(key: string): Promise<unknown>;
  delete(key: string): Promise<unknown>;
  putWithTtl(key: string, value: unknown, seconds: number): Promise<unknown>;
  /** Writes a key that has the revision `rev`, or is absent if that is 0, and returns its new revision. */
  cas(key: string, rev: number, value: unknown): Promise<number>;
  /** Writes `value` to `key` and 1 to `other`, on the condition that `absent` does not exist. */
  txn(absent: string, key: string, value: unknown, other: string): Promise<unknown>;
  increment(key: string): Promise<unknown>;
  /** Adds an item for `list`. It is `put` unless the system has no ordered keys. */
  addItem(prefix: string, name: string, value: unknown): Promise<unknown>;
  list(prefix: string): Promise<unknown>;
  /** Writes a key for `watch`. It is `put` unless the writer must announce its change. */
  putWatched(prefix: string, name: string, value: unknown): Promise<unknown>;
  watch(prefix: string, onValue: OnValue): Promise<Stop>;
  /** Acquires a free lock, and releases it. */
  lock(name: string): Promise<unknown>;
  publish(queue: string, value: unknown): Promise<unknown>;
  work(queue: string, concurrency: number, onValue: OnValue): Promise<Stop>;
  /** Starts a worker that returns the value of each job as its result. */
  serve(queue: string, concurrency: number): Promise<Stop>;
  /** Publishes a job, and returns its result. */
  call(queue: string, value: unknown): Promise<unknown>;
  deleteQueue(queue: string): Promise<unknown>;
  send(channel: string, value: unknown): Promise<unknown>;
  subscribe(channel: string, onValue: OnValue): Promise<Stop>;
};

export type Driver = Partial<Operations>;

/** The number of completed jobs that a queue keeps for `call`, unless more callers could miss theirs. */
export const KEPT_RESULTS = 100;

/** Fails a load whose write did not take effect, because it would look fast. */
export function requireSuccess(succeeded: unknown, what: string): void {
  if (!succeeded) throw new Error(`${what} did not take effect`);
}

/** Ends the process, because a load would wait forever for what a failed background task delivers. */
export function abort(reason: unknown): never {
  console.error(reason);
  process.exit(1);
}
