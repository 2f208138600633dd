import { parseOperation } from '../../protocol/client/command.ts';
import type { ParsedOperation } from '../../protocol/client/operations.ts';
import type { Applied } from '../../storage/state-machine.ts';
import { Groups } from '../../util/groups.ts';
import type { ServiceContext } from '../context.ts';
import { isBuiltIn } from '../requests/built-in.ts';
import type { AnyReply, PendingRequest } from '../requests/pending.ts';
import type { ParkedRead, ParkedReads } from './reads.ts';

/**
 * Holds each `lock.wait` with `wait` while an older key is ahead of the waiter's. When either key changes,
 * the read runs again, and the waiter gets its reply or waits for the next older key.
 */
export class LockWaits {
  readonly #context: ServiceContext;
  readonly #parked: ParkedReads;
  readonly #byKey = new Groups<string, ParkedRead>();

  constructor(context: ServiceContext, parked: ParkedReads) {
    this.#context = context;
    this.#parked = parked;
  }

  /** Returns the reply to send for a `lock.wait`, or null if it waits. */
  intercept(pending: PendingRequest, reply: AnyReply): AnyReply | null {
    const ahead = isBuiltIn(this.#context.stateMachine) ? findAhead(reply) : null;
    if (ahead === null) return reply;
    return this.#parked.park(pending, reply, (read) => this.#index(read, ahead));
  }

  onApplied(batch: readonly Applied[]): void {
    if (this.#byKey.isEmpty) return;
    const affected = new Set<ParkedRead>();
    for (const { changes } of batch)
      for (const { key } of changes) for (const read of this.#byKey.get(key)) affected.add(read);
    for (const read of affected) this.#readAgain(read);
    if (affected.size > 0) this.#parked.send();
  }

  #readAgain(read: ParkedRead): void {
    read.reply = this.#context.stateMachine.read(read.request);
    const ahead = findAhead(read.reply);
    if (ahead === null) return this.#parked.finish(read);
    read.onEnd();
    this.#index(read, ahead);
  }

  #index(read: ParkedRead, ahead: string): void {
    const { key } = parseOperation(read.request) as ParsedOperation<'lock.wait'>;
    const keys = [key.text, ahead];
    for (const it of keys) this.#byKey.add(it, read);
    read.onEnd = () => {
      for (const it of keys) this.#byKey.delete(it, read);
    };
  }
}

function findAhead(reply: AnyReply): string | null {
  return reply.ok && typeof reply['ahead'] === 'string' ? reply['ahead'] : null;
}
