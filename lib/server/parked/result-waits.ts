import { parseOperation } from '../../protocol/client/command.ts';
import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { JobObserver } from '../../storage/queue-hooks.ts';
import { Groups } from '../../util/groups.ts';
import type { ServiceContext } from '../context.ts';
import type { AnyReply, PendingRequest } from '../requests/pending.ts';
import type { ParkedRead, ParkedReads } from './reads.ts';

/** Holds each `queue.result` with `wait` whose job is unfinished, until this node applies the end of that job. */
export class ResultWaits {
  readonly #context: ServiceContext;
  readonly #parked: ParkedReads;
  readonly #byJob = new Groups<number, ParkedRead>();
  #observer: JobObserver | undefined;

  constructor(context: ServiceContext, parked: ParkedReads) {
    this.#context = context;
    this.#parked = parked;
  }

  /** Returns the reply to send for a read, or null if the read waits. */
  intercept(pending: PendingRequest, reply: AnyReply): AnyReply | null {
    if (pending.request.op !== 'queue.result' || !reply.ok || reply['completed']) return reply;
    if (!this.#context.stateMachine.queues) return reply;
    return this.#parked.park(pending, reply, (read) => {
      const { queue, job } = parseOperation(read.request) as ParsedOperation<'queue.result'>;
      this.#followDatabase();
      this.#byJob.add(job, read);
      this.#observer?.add(queue, job);
      read.onEnd = () => {
        this.#byJob.delete(job, read);
        if (this.#byJob.get(job).size === 0) this.#observer?.delete(job);
      };
    });
  }

  onApplied(): void {
    if (this.#byJob.isEmpty) return;
    this.#followDatabase();
    const ended = this.#observer?.ended;
    if (!ended?.size) return;
    for (const [job, reply] of ended)
      for (const read of this.#byJob.get(job)) this.#parked.finish(read, reply);
    this.#parked.send();
  }

  /** A defragmentation reopens the database, which then observes no jobs, so the clients must ask again. */
  #followDatabase(): void {
    const observer = this.#context.stateMachine.queues?.history.awaited;
    if (observer === this.#observer) return;
    for (const read of this.#byJob.values()) this.#parked.finish(read);
    this.#observer = observer;
    this.#parked.sendLater();
  }
}
