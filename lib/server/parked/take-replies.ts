import { encodePlainJobs, type PlainJob } from '../../protocol/client/fast-jobs.ts';
import type { TakenJob } from '../../protocol/client/queue-fields.ts';
import type { Reply, Request } from '../../protocol/client/request.ts';
import type { Raw } from '../../protocol/msgpack/raw.ts';
import { readString } from '../../protocol/msgpack/scan.ts';
import { StorageError } from '../../util/errors.ts';
import type { PendingRequest } from '../requests/pending.ts';
import { type RequestContext, runOrFail } from '../requests/responder.ts';

/** The limit on the jobs that are read per event loop iteration, as for the replies to reads. */
const JOB_BYTES_MAX = 1 << 20;

type AppliedTake = {
  readonly pending: PendingRequest;
  readonly reply: Reply;
  readonly claim: number;
};

/**
 * Adds the jobs to the results of applied takes, and sends them in order. A take is a small log
 * entry, so one batch can claim hundreds of megabytes, which must not be read in one turn.
 */
export class TakeReplies {
  readonly #context: RequestContext;
  readonly #waiting: AppliedTake[] = [];
  /** The size of the jobs that were read since this class last yielded to the event loop. */
  #jobBytes = 0;

  constructor(context: RequestContext) {
    this.#context = context;
  }

  add(take: AppliedTake): void {
    if (this.#jobBytes >= JOB_BYTES_MAX) this.#waiting.push(take);
    else this.#send(take);
  }

  /** Forgets the waiting takes, because the node has stopped and closed its database. */
  stop(): void {
    this.#waiting.length = 0;
  }

  #send({ pending, reply, claim }: AppliedTake): void {
    const { stateMachine, responder, exceptions, clock } = this.#context;
    // The take has timed out, or has failed because a snapshot is replacing the database.
    if (pending.remaining === 0 || !stateMachine.queues) return;
    try {
      const queue = queueOf(pending.request as Request);
      const jobs = stateMachine.queues.readClaim(queue, claim);
      const maxAttempts = stateMachine.queues.findMaxAttempts(queue) ?? undefined;
      const redeliver = stateMachine.queues.redelivers(queue) || undefined;
      const resultBytes = stateMachine.queues.history.isKeptBy(queue)
        ? this.#context.limits.valueBytes
        : undefined;
      for (const { value } of jobs) this.#jobBytes += value.bytes.length;
      const encoded = jobs.every(isPlain) ? encodePlainJobs(jobs) : jobs;
      // A spread would be slower, and the encoder omits a field that is undefined.
      const { index } = reply;
      responder.reply(pending, {
        ok: true,
        claim,
        index,
        jobs: encoded,
        maxAttempts,
        redeliver,
        resultBytes,
      });
    } catch (error) {
      // Reading the jobs can find a damaged database, which must stop the node.
      if (error instanceof StorageError) throw error;
      responder.reply(pending, exceptions.reportUnsendable(error, pending.request.op));
    }
    if (this.#jobBytes >= JOB_BYTES_MAX) clock.defer(() => this.#resume());
  }

  #resume(): void {
    this.#jobBytes = 0;
    if (this.#waiting.length === 0) return;
    runOrFail(this.#context, () => {
      while (this.#waiting.length > 0 && this.#jobBytes < JOB_BYTES_MAX) {
        this.#send(this.#waiting.shift() as AppliedTake);
      }
    });
  }
}

/** Returns whether the fast encoder can write all fields of a job. */
function isPlain(job: TakenJob<Raw>): job is PlainJob {
  const { publishedAt, tickAt, maxAttempts, crashes } = job;
  return publishedAt !== undefined && tickAt === undefined && !maxAttempts && !crashes;
}

export function queueOf({ args }: Request): string {
  const queue = args.get('queue');
  return (queue && readString(queue)) ?? '';
}
