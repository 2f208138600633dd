import { LRUCache } from 'lru-cache';
import { parseCommand } from '../../protocol/client/command.ts';
import type { Request } from '../../protocol/client/request.ts';
import { readFromJob } from '../../protocol/client/sessions.ts';
import type { Millis } from '../../raft/types.ts';
import type { JobSizes } from '../../storage/queue-hooks.ts';

/** A writer that has asked for more than all running jobs would free gets no credit for this long. */
const EXCLUSION_MS = 5000;
/** The time between write-offs starts here, and doubles with each such share of the queues' size. */
const WRITE_OFF = { intervalMs: 1000, share: 1 / 100 };
/** The leader forgets the least recent writers and worker sessions beyond this number. */
const TRACKED_MAX = 10_000;
/** Matches `results/` in `results/17`, and nothing in a key that starts with an ID. */
const KEY_PREFIX = /^\D{1,32}?[\W_]/;

/** A write with `fromJob`, another write of a session that settles jobs, and any other write. */
const RANKS = { handler: 0, worker: 1, other: 2 } as const;

type Writer = {
  /** The total of its requests, as a position on the scale of `JobSizes.ended`. */
  askedUntil: number;
  excludedUntil: Millis;
};

/** A request to write `bytes` beyond a limit. */
export type Loan = {
  readonly request: Request;
  readonly bytes: number;
  /** False if the client repeats a refused write, which must then not count twice. */
  readonly isFinal: boolean;
};

/**
 * Lets a backlog drain beyond a limit. Writes may borrow the space that the running jobs will free,
 * and finished jobs repay it, so the data does not grow on balance. Each term starts without debt.
 *
 * A write does not name its job, and may come from another process than the worker. Two rules therefore
 * keep other writers from using up the credit. A write is limited only by the debt of those that are at
 * least as likely to come from a job. And a writer that asks for more than the jobs free is excluded,
 * since it drains nothing.
 */
export class JobCredit {
  /** One for each rank. Each includes the loans of the ranks before it. */
  readonly #debts = [new Debt(), new Debt(), new Debt()] as const;
  readonly #workerSessions = new LRUCache<number, true>({ max: TRACKED_MAX });
  readonly #writers = new LRUCache<string, Writer>({ max: TRACKED_MAX });

  /** Records a write that settles jobs, and whose other steps use `reusedBytes` of their space. */
  onSettlement({ session }: Request, reusedBytes: number, jobs: JobSizes): void {
    if (session !== null) this.#workerSessions.set(session, true);
    this.#charge(session === null ? RANKS.other : RANKS.handler, reusedBytes, jobs);
  }

  /** Returns whether the running jobs cover a write, and charges it if they do. */
  borrow({ request, bytes, isFinal }: Loan, jobs: JobSizes, now: Millis): boolean {
    // One oversized result must not exclude the other jobs of its worker.
    if (jobs.running > 0 && (bytes === 0 || bytes > jobs.running)) return bytes === 0;
    const isFromJob = readFromJob(request) === true;
    const name = `${isFromJob} ${identifyWriter(request)}`;
    const writer = this.#writers.get(name) ?? { askedUntil: 0, excludedUntil: now };
    this.#writers.set(name, writer);
    const askedUntil = Math.max(writer.askedUntil, jobs.ended) + bytes;
    if (jobs.running === 0 || askedUntil > jobs.ended + jobs.running)
      writer.excludedUntil = now + EXCLUSION_MS;
    const isWorker = request.session !== null && this.#workerSessions.has(request.session);
    const sessionRank = isWorker ? RANKS.worker : RANKS.other;
    const rank = isFromJob ? RANKS.handler : sessionRank;
    const isGranted = now >= writer.excludedUntil && this.#debts[rank].makeRoom(bytes, jobs, now);
    if (isGranted || isFinal) writer.askedUntil = Math.min(askedUntil, jobs.ended + jobs.running);
    if (isGranted) this.#charge(rank, bytes, jobs);
    return isGranted;
  }

  #charge(rank: number, bytes: number, jobs: JobSizes): void {
    for (const debt of this.#debts.slice(rank)) debt.add(bytes, jobs);
  }
}

/**
 * The space that was borrowed and not repaid. Jobs that write and then fail leave a debt that would
 * block all others, so enough for one more job is written off from time to time. The intervals grow
 * exponentially, so that jobs that fail forever cannot fill the disk.
 */
class Debt {
  #bytes = 0;
  /** `JobSizes.finished` at the last repayment. */
  #finished = 0;
  #doublings = 0;
  #lastWriteOff = { at: Number.NEGATIVE_INFINITY, ended: 0 };

  add(bytes: number, jobs: JobSizes): void {
    this.#repay(jobs);
    this.#bytes += bytes;
  }

  /** Returns whether the running jobs cover `bytes` more, after a write-off if one is due. */
  makeRoom(bytes: number, jobs: JobSizes, now: Millis): boolean {
    this.#repay(jobs);
    if (this.#bytes + bytes <= jobs.running) return true;
    const { at, ended } = this.#lastWriteOff;
    if (jobs.ended === ended || now < at + WRITE_OFF.intervalMs * 2 ** this.#doublings)
      return false;
    const remaining = jobs.running - Math.max(bytes, jobs.running / jobs.runningCount);
    this.#doublings += Math.min(1, countShares(this.#bytes - remaining, jobs));
    this.#bytes = remaining;
    this.#lastWriteOff = { at: now, ended: jobs.ended };
    return true;
  }

  /** A surplus makes up for earlier write-offs. It is not saved, or the data could grow back later. */
  #repay(jobs: JobSizes): void {
    const surplus = jobs.finished - this.#finished - this.#bytes;
    this.#finished = jobs.finished;
    this.#bytes = Math.max(0, -surplus);
    if (surplus > 0) this.#doublings = Math.max(0, this.#doublings - countShares(surplus, jobs));
  }
}

function countShares(bytes: number, { stored }: JobSizes): number {
  return bytes / (stored * WRITE_OFF.share);
}

/** An application or a gateway has one session for all its work, so the queue or key prefix counts too. */
function identifyWriter(request: Request): string {
  const command = parseCommand(request);
  const step = ('ok' in command || command.op !== 'txn' ? command : command.then?.[0]) ?? command;
  const { queue, key } = step as { readonly queue?: string; readonly key?: { text: string } };
  return `${request.session} ${request.op} ${queue ?? key?.text.match(KEY_PREFIX)?.[0] ?? ''}`;
}
