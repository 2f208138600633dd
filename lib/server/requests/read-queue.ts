import { FastPathBatch } from '../../protocol/client/fast-batch.ts';
import type { Request } from '../../protocol/client/request.ts';
import { readUint } from '../../protocol/msgpack/scan.ts';
import type { Index, Millis } from '../../raft/types.ts';
import { assert } from '../../util/assert.ts';
import type { Pending } from './pending.ts';
import type { DeskWorld } from './responder.ts';

/** Replies in one trip of the loop, in bytes: what comes behind a large range must not wait for all of it. */
const BYTES_MAX = 1 << 20;

type Waiting = {
  readonly pending: Pending;
  readonly index: Index;
  readonly rev: number;
  readonly since: Millis;
};

/**
 * Reads that wait until the state machine is far enough: at a log index, and at a rev. One whose time
 * was up meanwhile has had its answer, and gets no other.
 */
export class ReadQueue {
  readonly #world: DeskWorld;
  #waiting: Waiting[] = [];
  readonly #ready: Pending[] = [];
  #notBefore: Index = 0;
  /** Of replies, since they were last made to wait for a trip of the loop. */
  #bytes = 0;

  constructor(world: DeskWorld) {
    this.#world = world;
  }

  /**
   * @param index what must be applied first; 0 for a stale read.
   * @param rev how many writes it must have seen: what the client wants, as a rule.
   */
  add(pending: Pending, index: Index, rev = atLeastOf(pending)): void {
    this.#waiting.push({ pending, index, rev, since: this.#world.clock.now() });
  }

  /** Serves nothing until `index` is applied: the state is being replaced. */
  pause(index: Index): void {
    this.#notBefore = index;
  }

  /**
   * Takes out what has waited for `ms` for an index: the disk of this node is slow, or stuck. Forgets what has had an
   * answer, as its time was up: what it waits for may never come.
   */
  takeLate(ms: Millis): readonly Pending[] {
    const { machine, clock } = this.#world;
    const until = clock.now() - ms;
    const late: Pending[] = [];
    this.#waiting = this.#waiting.filter(({ pending, index, since }) => {
      const isLate = index > machine.applied && since <= until;
      if (isLate && pending.left > 0) late.push(pending);
      return !isLate && pending.left > 0;
    });
    return late;
  }

  /** Serves what may be served, in the order in which it came; of very much a part in each trip of the loop. */
  serve(): void {
    if (this.#world.machine.applied < this.#notBefore) return;
    this.#wake();
    let served = 0;
    while (served < this.#ready.length && this.#bytes < BYTES_MAX) {
      const pending = this.#ready[served] as Pending;
      if (pending.left > 0) this.#answer(pending);
      if (pending.left === 0) served += 1;
    }
    this.#ready.splice(0, served);
  }

  #answer(pending: Pending): void {
    const { answers, machine, clock } = this.#world;
    const { asked } = pending;
    if (asked instanceof FastPathBatch) {
      assert(machine.keys !== undefined, 'only a machine that has keys is asked for them');
      this.#bytes += answers.read(pending, asked, machine.keys, BYTES_MAX - this.#bytes);
    } else this.#bytes += this.#read(pending, asked);
    if (this.#bytes < BYTES_MAX) return;
    clock.defer(() => {
      this.#bytes = 0;
      this.serve();
      this.#world.replies.flush();
    });
  }

  /** Serves one read that is not on the fast path, and returns the size of its reply. */
  #read(pending: Pending, request: Request): number {
    const { answers, exceptions, machine } = this.#world;
    const { term } = pending;
    try {
      const reply = machine.read(request);
      return answers.give(pending, reply.ok && term !== null ? { ...reply, term } : reply);
    } catch (error) {
      return answers.give(pending, exceptions.report(error, request.op));
    }
  }

  /** Moves those that need not wait any more. */
  #wake(): void {
    if (this.#waiting.length === 0) return;
    const { applied, rev } = this.#world.machine;
    const still: Waiting[] = [];
    for (const read of this.#waiting) {
      if (read.index <= applied && read.rev <= rev) this.#ready.push(read.pending);
      else still.push(read);
    }
    this.#waiting = still;
  }
}

function atLeastOf({ asked }: Pending): number {
  const atLeast = asked instanceof FastPathBatch ? undefined : asked.args.get('atLeast');
  return (atLeast && readUint(atLeast)) ?? 0;
}
