import { parseOperation } from '../../protocol/client/command.ts';
import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { Request } from '../../protocol/client/request.ts';
import type { Applied } from '../../storage/state-machine.ts';
import { Groups } from '../../util/groups.ts';
import type { ServiceContext } from '../context.ts';
import { isBuiltIn } from '../requests/built-in.ts';
import type { AnyReply, PendingRequest } from '../requests/pending.ts';
import type { ParkedRead, ParkedReads } from './reads.ts';

/** What a read waits for: a key that changes, or a lease that loses a job. */
type Subject = string | number;

/**
 * Holds each `lock.wait` with `wait` while an older key is ahead of the waiter's, and each such `queue.lost` while it has
 * nothing to report. When either key changes or the lease loses a job, the read runs again, and gets its reply or keeps waiting.
 */
export class RepeatedReads {
  readonly #context: ServiceContext;
  readonly #parked: ParkedReads;
  readonly #bySubject = new Groups<Subject, ParkedRead>();

  constructor(context: ServiceContext, parked: ParkedReads) {
    this.#context = context;
    this.#parked = parked;
  }

  /** Returns the reply to send for one of those reads, or null if it waits. */
  intercept(pending: PendingRequest, reply: AnyReply): AnyReply | null {
    const subjects =
      isBuiltIn(this.#context.stateMachine) && findSubjects(pending.request as Request, reply);
    if (!subjects) return reply;
    return this.#parked.park(pending, reply, (read) => this.#index(read, subjects));
  }

  onRemovals(): void {
    for (const lease of this.#context.stateMachine.queues?.leasesWithRemovals ?? []) {
      for (const read of [...this.#bySubject.get(lease)]) this.#readAgain(read);
      this.#parked.sendLater();
    }
  }

  onChanges(batch: readonly Applied[]): void {
    if (this.#bySubject.isEmpty) return;
    const affected = new Set<ParkedRead>();
    for (const { changes } of batch)
      for (const { key } of changes)
        for (const read of this.#bySubject.get(key)) affected.add(read);
    for (const read of affected) this.#readAgain(read);
    if (affected.size > 0) this.#parked.send();
  }

  #readAgain(read: ParkedRead): void {
    read.reply = this.#context.stateMachine.read(read.request);
    const subjects = findSubjects(read.request, read.reply);
    if (subjects === null) return this.#parked.finish(read);
    read.onEnd();
    this.#index(read, subjects);
  }

  #index(read: ParkedRead, subjects: readonly Subject[]): void {
    for (const it of subjects) this.#bySubject.add(it, read);
    read.onEnd = () => {
      for (const it of subjects) this.#bySubject.delete(it, read);
    };
  }
}

/** Returns what a read must wait for, or null if its reply has news. */
function findSubjects(request: Request, reply: AnyReply): readonly Subject[] | null {
  if (!reply.ok) return null;
  const { ahead, lost, removals } = reply;
  if (typeof ahead === 'string')
    return [(parseOperation(request) as ParsedOperation<'lock.wait'>).key.text, ahead];
  if (!Array.isArray(lost) || lost.length > 0) return null;
  const known = parseOperation(request) as ParsedOperation<'queue.lost'>;
  return known.removals !== null && Number(removals) > known.removals ? null : [known.lease];
}
