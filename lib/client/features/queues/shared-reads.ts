import type { Result } from '../../common/request.ts';

/**
 * Keeps one read in flight for each queue, however many callers poll it. The callers that arrive during
 * a read share the next one, because an earlier read could miss their writes.
 */
export class SharedReads {
  readonly #send: (queue: string) => Promise<Result>;
  readonly #inFlight = new Map<string, { read: Promise<Result>; next: Promise<Result> | null }>();

  constructor(send: (queue: string) => Promise<Result>) {
    this.#send = send;
  }

  read(queue: string): Promise<Result> {
    const current = this.#inFlight.get(queue);
    if (current === undefined) return this.#start(queue);
    const start = (): Promise<Result> => this.#start(queue);
    current.next ??= current.read.then(start, start);
    return current.next;
  }

  #start(queue: string): Promise<Result> {
    const entry = { read: this.#send(queue), next: null };
    const forget = (): boolean => entry.next === null && this.#inFlight.delete(queue);
    entry.read.then(forget, forget);
    this.#inFlight.set(queue, entry);
    return entry.read;
  }
}
