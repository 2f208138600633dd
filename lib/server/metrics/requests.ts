import { findOperation, OPERATIONS } from '../../protocol/client/operations.ts';
import { ERROR_CODES, type ErrorReply, type Reply } from '../../protocol/client/request.ts';
import type { StateMachine } from '../../storage/state-machine.ts';
import { Histogram, type HistogramData, type MetricValues } from '../../util/metrics.ts';
import { EventLoopMetrics } from './event-loop.ts';

/** Those of a user's state machine are told as one: they may have any name. */
const OPS = [...Object.keys(OPERATIONS), 'other'];
const OP_INDEXES: ReadonlyMap<string, number> = new Map(OPS.map((op, opIndex) => [op, opIndex]));
const RESULTS = ['ok', 'rejected', 'unknown'] as const;
const CODE_LABELS = Object.keys(ERROR_CODES);

/** What came of the requests of this node's clients, since it started. */
class RequestMetrics {
  static readonly SLOTS = OPS.length * (RESULTS.length + Histogram.SLOTS) + CODE_LABELS.length + 1;
  readonly #results: Float64Array;
  readonly #errors: Float64Array;
  readonly #exceptions: Float64Array;
  readonly #durations: readonly Histogram[];

  constructor(allocate: (slots: number) => Float64Array) {
    this.#results = allocate(OPS.length * RESULTS.length);
    this.#errors = allocate(CODE_LABELS.length);
    this.#exceptions = allocate(1);
    this.#durations = OPS.map(() => new Histogram(allocate(Histogram.SLOTS)));
  }

  /** @param ms since the request arrived at this node. @param times how many of a run ended so. */
  recordReply(op: string, reply: Reply | ErrorReply, ms: number, count = 1): void {
    const opIndex = OP_INDEXES.get(op) ?? OPS.length - 1;
    const result = reply.ok ? 'ok' : reply.outcome;
    (this.#results[opIndex * RESULTS.length + RESULTS.indexOf(result)] as number) += count;
    if (!reply.ok) (this.#errors[CODE_LABELS.indexOf(reply.code)] as number) += count;
    // what is refused is refused at once, and would make a slow node look fast
    if (result !== 'rejected') this.#durations[opIndex]?.add(ms, count);
  }

  /** Counts an exception that failed a request on this node, including a forwarded request. */
  countException(): void {
    (this.#exceptions[0] as number) += 1;
  }

  /** Writes, or reads, and how long they took, without those that were rejected. */
  read(kind: 'write' | 'read'): HistogramData {
    return Histogram.read(
      this.#durations.filter((_, i) => findOperation(OPS[i] as string)?.kind === kind),
    );
  }

  get metrics(): MetricValues {
    return {
      raftmq_requests_total: OPS.flatMap((op, opIndex) =>
        RESULTS.map((result, i) => {
          return [{ op, result }, this.#results[opIndex * RESULTS.length + i] as number] as const;
        }),
      ),
      raftmq_requests_refused_total: CODE_LABELS.map((code, i) => {
        return [{ code }, this.#errors[i] as number];
      }),
      raftmq_request_exceptions_total: this.#exceptions[0] as number,
      raftmq_request_duration_seconds: OPS.flatMap((op, opIndex) => {
        const durations = this.#durations[opIndex];
        return durations?.count ? [[{ op }, durations] as const] : [];
      }),
    };
  }
}

const GAUGES = ['pendingRequests', 'pendingBytes', 'sessions', 'leases'] as const;
type Gauge = (typeof GAUGES)[number];
const SLOTS = RequestMetrics.SLOTS + 2 * EventLoopMetrics.SLOTS + Histogram.SLOTS + GAUGES.length;

/**
 * What was done for clients since the start of the node. The threads of a node count in the same memory, each number in
 * one of them; whoever is asked for the numbers reads them there, however busy the other thread is.
 */
export class ServiceMetrics {
  readonly memory: SharedArrayBuffer;
  readonly requests: RequestMetrics;
  /** By the thread: `raft` is the one that has the loop of the node, and `service` that of clients. */
  readonly loops: { readonly raft: EventLoopMetrics; readonly service: EventLoopMetrics };
  /** Transactions of the database, each of a batch of entries. */
  readonly applies: Histogram;
  readonly #gauges: Float64Array;

  /** @param memory of the counts that another thread has made. */
  constructor(memory = new SharedArrayBuffer(SLOTS * Float64Array.BYTES_PER_ELEMENT)) {
    this.memory = memory;
    let at = 0;
    const allocate = (slots: number): Float64Array => {
      const view = new Float64Array(memory, at, slots);
      at += view.byteLength;
      return view;
    };
    this.requests = new RequestMetrics(allocate);
    this.loops = { raft: new EventLoopMetrics(allocate), service: new EventLoopMetrics(allocate) };
    this.applies = new Histogram(allocate(Histogram.SLOTS));
    this.#gauges = allocate(GAUGES.length);
  }

  gauge(name: Gauge): number {
    return this.#gauges[GAUGES.indexOf(name)] as number;
  }

  setGauge(name: Gauge, count: number): void {
    this.#gauges[GAUGES.indexOf(name)] = count;
  }

  recordApply({ sizes }: Pick<StateMachine, 'sizes'>, ms: number): void {
    this.applies.add(ms);
    if (!sizes) return;
    this.setGauge('sessions', sizes.sessions);
    this.setGauge('leases', sizes.leases);
  }
}
