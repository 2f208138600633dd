import { findOperation, OPERATIONS } from '../../protocol/client/operations.ts';
import { ERROR_CODES, type ErrorReply, type Reply } from '../../protocol/client/request.ts';
import type { StateMachine } from '../../storage/state-machine.ts';
import { Durations, type DurationsRead, type Numbers } from '../../util/metrics.ts';
import { LoopCounts } from './event-loop.ts';

/** Those of a user's state machine are told as one: they may have any name. */
const OPS = [...Object.keys(OPERATIONS), 'other'];
const OP_PLACES: ReadonlyMap<string, number> = new Map(OPS.map((op, place) => [op, place]));
const RESULTS = ['ok', 'rejected', 'unknown'] as const;
const REFUSALS = Object.keys(ERROR_CODES);

/** What came of the requests of this node's clients, since it started. */
class RequestCounts {
  static readonly PLACES = OPS.length * (RESULTS.length + Durations.PLACES) + REFUSALS.length + 1;
  readonly #results: Float64Array;
  readonly #refusals: Float64Array;
  readonly #exceptions: Float64Array;
  readonly #durations: readonly Durations[];

  constructor(take: (places: number) => Float64Array) {
    this.#results = take(OPS.length * RESULTS.length);
    this.#refusals = take(REFUSALS.length);
    this.#exceptions = take(1);
    this.#durations = OPS.map(() => new Durations(take(Durations.PLACES)));
  }

  /** @param ms since the request arrived at this node. @param times how many of a run ended so. */
  answered(op: string, reply: Reply | ErrorReply, ms: number, times = 1): void {
    const place = OP_PLACES.get(op) ?? OPS.length - 1;
    const result = reply.ok ? 'ok' : reply.outcome;
    (this.#results[place * RESULTS.length + RESULTS.indexOf(result)] as number) += times;
    if (!reply.ok) (this.#refusals[REFUSALS.indexOf(reply.code)] as number) += times;
    // what is refused is refused at once, and would make a slow node look fast
    if (result !== 'rejected') this.#durations[place]?.add(ms, times);
  }

  /** Counts an exception that failed a request on this node, including a forwarded request. */
  countException(): void {
    (this.#exceptions[0] as number) += 1;
  }

  /** Writes, or reads, and how long they took, without those that were rejected. */
  read(kind: 'write' | 'read'): DurationsRead {
    return Durations.read(
      this.#durations.filter((_, i) => findOperation(OPS[i] as string)?.kind === kind),
    );
  }

  get numbers(): Numbers {
    return {
      raftmq_requests_total: OPS.flatMap((op, place) =>
        RESULTS.map((result, i) => {
          return [{ op, result }, this.#results[place * RESULTS.length + i] as number] as const;
        }),
      ),
      raftmq_requests_refused_total: REFUSALS.map((code, i) => {
        return [{ code }, this.#refusals[i] as number];
      }),
      raftmq_request_exceptions_total: this.#exceptions[0] as number,
      raftmq_request_duration_seconds: OPS.flatMap((op, place) => {
        const durations = this.#durations[place];
        return durations?.count ? [[{ op }, durations] as const] : [];
      }),
    };
  }
}

const HELD = ['pendingRequests', 'pendingBytes', 'sessions', 'leases'] as const;
type Held = (typeof HELD)[number];
const PLACES = RequestCounts.PLACES + 2 * LoopCounts.PLACES + Durations.PLACES + HELD.length;

/**
 * What was done for clients since the start of the node. The threads of a node count in the same memory, each number in
 * one of them; whoever is asked for the numbers reads them there, however busy the other thread is.
 */
export class ServiceCounts {
  readonly memory: SharedArrayBuffer;
  readonly requests: RequestCounts;
  /** By the thread: `raft` is the one that has the loop of the node, and `service` that of clients. */
  readonly loops: { readonly raft: LoopCounts; readonly service: LoopCounts };
  /** Transactions of the database, each of a batch of entries. */
  readonly applies: Durations;
  readonly #held: Float64Array;

  /** @param memory of the counts that another thread has made. */
  constructor(memory = new SharedArrayBuffer(PLACES * Float64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    let at = 0;
    const take = (places: number): Float64Array => {
      const numbers = new Float64Array(memory, at, places);
      at += numbers.byteLength;
      return numbers;
    };
    this.requests = new RequestCounts(take);
    this.loops = { raft: new LoopCounts(take), service: new LoopCounts(take) };
    this.applies = new Durations(take(Durations.PLACES));
    this.#held = take(HELD.length);
  }

  held(what: Held): number {
    return this.#held[HELD.indexOf(what)] as number;
  }

  hold(what: Held, count: number): void {
    this.#held[HELD.indexOf(what)] = count;
  }

  applied({ sizes }: Pick<StateMachine, 'sizes'>, ms: number): void {
    this.applies.add(ms);
    if (!sizes) return;
    this.hold('sessions', sizes.sessions);
    this.hold('leases', sizes.leases);
  }
}
